/** `follow` refuses a migration after which green would silently miss some of blue's writes. */
import { expect, it, onTestFinished } from 'vitest';
import type { FollowRequest } from '../../../../compute-node/deploy/api.ts';
import { checkRules } from '../../../../compute-node/deploy/rules.ts';
import { MemoryEngine } from '../../../support/memory-engine.ts';

async function engineWith(script: string): Promise<MemoryEngine> {
  const engine = new MemoryEngine();
  onTestFinished(() => engine.close());
  await (await engine.connect({ readonly: false })).runScript(script, { consistency: 'strong' });
  return engine;
}

/** Blue's table is empty, so no verification could find values that are missing from green. */
async function check(migration: string, request: Partial<FollowRequest> = {}) {
  const schema = 'CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT)';
  const [blue, green] = [await engineWith(schema), await engineWith(`${schema}; ${migration}`)];
  return (await checkRules(blue, green, { maps: {}, mapsBack: {}, own: [], ...request })).plan;
}

it('asks whether a new column replaces a dropped one, and accepts either answer', async () => {
  const migration = 'ALTER TABLE users RENAME COLUMN email TO mail';
  await expect(check(migration)).rejects.toMatchObject({
    message: expect.stringContaining('may be a renamed column'),
    nextStep: expect.stringContaining("'users=SELECT *, email AS mail FROM users' if it is"),
  });
  for (const [users, defaulted] of [
    ['SELECT *, email AS mail FROM users', []],
    ['SELECT * FROM users', ['mail']],
  ] as const)
    expect((await check(migration, { maps: { users } })).tables).toMatchObject([{ defaulted }]);
});

it.each([
  ['table', 'DROP TABLE users', /may be a renamed table/],
  ['column', 'ALTER TABLE users DROP COLUMN email', /may have moved there/],
])('asks whether a new table without rows replaces a dropped %s', async (_, drop, question) => {
  const migration = `CREATE TABLE people (id INTEGER PRIMARY KEY, email TEXT); ${drop}`;
  await expect(check(migration)).rejects.toThrow(question);
  await check(migration, { own: ['people'] });
  await check(migration, { maps: { people: 'SELECT * FROM users' } });
});

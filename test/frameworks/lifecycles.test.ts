/** Each framework starts, seeds, rebuilds a parent table and resets as on a file, or stops unharmed with advice that works. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { startEngineServer } from '../support/clients/engine-server.ts';

const isInstalled = existsSync(new URL('node_modules/better-auth', import.meta.url));
const MISSING = 'The frameworks are not installed: run `npm ci --prefix test/frameworks`.';
if (!isInstalled && process.env.CI !== undefined) throw new Error(MISSING);
if (!isInstalled) console.warn(`Skipping their lifecycles. ${MISSING}`);

type Steps = { step?: string; error?: string; counts: Record<string, number> }[];

/** Runs the framework on a file, and on a new volume for each suffix of its URL. */
async function stepsOf(framework: string, ...suffixes: string[]): Promise<Steps[]> {
  const cwd = await mkdtemp(join(tmpdir(), 'tidemark-lifecycle-'));
  const servers = await Promise.all(suffixes.map(() => startEngineServer()));
  onTestFinished(async () => {
    for (const server of servers) await server.close();
    await rm(cwd, { recursive: true });
  });
  const urls = [`file:${join(cwd, 'file.db')}`, ...servers.map(({ url }, i) => `${url}/main${suffixes[i]}/`)];
  const program = join(import.meta.dirname, 'lifecycle-program.mjs');
  const { stdout } = await promisify(execFile)(process.execPath, [program, framework, ...urls], { cwd });
  const all: Steps[] = JSON.parse(stdout.trim().split('\n').at(-1) ?? '');
  expect(all[0]?.map(({ step, error }) => step ?? error)).toContain('reset');
  return all;
}

it.runIf(isInstalled).each(['typeorm', 'mikro', 'better-auth'])('%s works unchanged', async (framework) => {
  const [file, volume] = await stepsOf(framework, '');
  expect(volume).toEqual(file);
});

it.runIf(isInstalled).each(['knex', 'knex-native'])(
  '%s also keeps the children that it loses on a file',
  async (framework) => {
    const [file = [], volume] = await stepsOf(framework, '');
    const kept = { step: 'rebuild', counts: { orphans: 0, users: 3, posts: 3 } };
    expect(volume).toEqual(file.map((each) => (each.step === kept.step ? kept : each)));
  },
);

it.runIf(isInstalled).each([
  ['drizzle', 'reset'],
  ['prisma', 'rebuild'],
  ['kysely', 'rebuild'],
])('%s stops before its %s, and works with the advice', async (framework, refused) => {
  const [file = [], volume, advised] = await stepsOf(framework, '', '~foreign_keys=off');
  const before = file.slice(
    0,
    file.findIndex(({ step }) => step === refused),
  );
  const stop = { error: expect.stringContaining('add ~foreign_keys=off'), counts: before.at(-1)?.counts };
  expect(volume).toEqual([...before, stop]);
  expect(advised).toEqual(file);
});

/** A connection that stays open returns the scratch space of the temporary data that it has deleted. */
import { expect, it } from 'vitest';
import { KIB, MIB } from '../../../../src/base/limits.ts';
import { CoreHarness } from '../../../support/engine/core-harness.ts';
import { openPlainDatabase } from '../../../support/sqlite/plain-sqlite.ts';

const rows = (kib: number) =>
  `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${kib / 4}) SELECT i, zeroblob(4000) AS v FROM n`;
/** SQLite's own cache holds the first 16 MB of a temporary database. */
const STAGE = `CREATE TEMP TABLE staged AS ${rows(18_000)}`;

async function expectSpaceAfter(script: string, tempBytes: number) {
  const h = await CoreHarness.create({ limits: { transactionMemoryBytes: 64 * KIB, tempBytes } });
  expect(h.script(h.connect(), script)).toBeNull();
  h.ok(h.connect(), `CREATE TABLE t AS ${rows(3_200)}`);
}

it.each([
  [
    'a dropped table beside one that stays',
    `${STAGE}; CREATE TEMP TABLE kept AS SELECT 1; DROP TABLE staged`,
  ],
  [
    'deleted rows, after other transactions on the connection',
    `CREATE TABLE m(x); BEGIN IMMEDIATE; COMMIT; BEGIN; CREATE TABLE temp.x(y); ROLLBACK; ${STAGE}; DELETE FROM staged`,
  ],
])('returns the space of %s', (_, script) => expectSpaceAfter(script, 20 * MIB));

it('returns the space of the journal of a statement', () =>
  expectSpaceAfter(
    `BEGIN; CREATE TEMP TABLE staged AS ${rows(2_400)}; SAVEPOINT s; UPDATE staged SET i = -i; RELEASE s; COMMIT`,
    4 * MIB,
  ));

it.each([
  '',
  'PRAGMA auto_vacuum = FULL',
  'PRAGMA auto_vacuum = INCREMENTAL',
  'CREATE TABLE first(x); PRAGMA auto_vacuum = incremental',
  'PRAGMA auto_vacuum = 1; CREATE TABLE first(x); PRAGMA auto_vacuum = NONE',
])('leaves the mode of the volume after a VACUUM as SQLite does: %s', async (before) => {
  const script = `${before}; CREATE TABLE t(x); CREATE TEMP TABLE staged(x); VACUUM`;
  const [h, plain] = [await CoreHarness.create(), await openPlainDatabase()];
  const c = h.connect();
  expect(h.script(c, script)?.message ?? null).toBe(plain.run(script));
  expect(h.rows(c, 'PRAGMA auto_vacuum').join()).toBe(plain.rows('PRAGMA auto_vacuum').join());
});

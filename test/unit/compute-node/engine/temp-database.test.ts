/** A connection that stays open returns the scratch space of the temporary data that it has deleted. */
import { expect, it } from 'vitest';
import { KIB, MIB } from '../../../../src/base/limits.ts';
import { CoreHarness } from '../../../support/core-harness.ts';
import { openPlainDatabase } from '../../../support/plain-sqlite.ts';

const rows = (kib: number) =>
  `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${kib / 4}) SELECT i, zeroblob(4000) AS v FROM n`;
const STAGE = `CREATE TEMP TABLE staged AS ${rows(2_400)}`;

it.each([
  ['a dropped table', `${STAGE}; DROP TABLE staged`],
  ['deleted rows', `${STAGE}; DELETE FROM staged`],
  ['a table beside one that stays', `${STAGE}; CREATE TEMP TABLE kept AS SELECT 1; DROP TABLE staged`],
  ['a table that was rolled back', `BEGIN; ${STAGE}; ROLLBACK`],
  [
    'a table after one that was rolled back',
    `BEGIN; CREATE TABLE temp.x(y); ROLLBACK; ${STAGE}; DROP TABLE staged`,
  ],
  [
    'the journal of a statement',
    `BEGIN; ${STAGE}; SAVEPOINT s; UPDATE staged SET i = -i; RELEASE s; COMMIT; DROP TABLE staged`,
  ],
])('returns the space of %s', async (_, script) => {
  const h = await CoreHarness.create({ limits: { transactionMemoryBytes: 64 * KIB, tempBytes: 6 * MIB } });
  expect(h.script(h.connect(), script)).toBeNull();
  h.ok(h.connect(), `CREATE TABLE t AS ${rows(5_200)}`);
});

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

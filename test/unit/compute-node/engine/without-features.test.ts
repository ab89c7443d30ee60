/** The engine's core with an empty list of features. */
import { beforeEach, expect, it } from 'vitest';
import { type RowFates, readFates } from '../../../../compute-node/engine/database-file/row-fates.ts';
import { databasePages } from '../../../../compute-node/engine/database-file/sqlite-header.ts';
import { toPageNumber } from '../../../../src/log/lsn.ts';
import { CoreHarness } from '../../../support/engine/core-harness.ts';

let h: CoreHarness;
let client: number;

beforeEach(async () => {
  h = await CoreHarness.create({ features: [] });
  client = h.connect();
  h.run(client, 'CREATE TABLE t (v)', 'CREATE TABLE other (v)');
});

const errorsOf = (...statements: string[]) =>
  h.run(client, ...statements).map(({ error }) => error?.message ?? null);

it.each([
  ['BEGIN CONCURRENT', 'near "CONCURRENT": syntax error'],
  ["SELECT 'a' REGEXP 'a'", 'no such function: REGEXP'],
  ["SELECT vector('[1]')", 'no such function: vector'],
  ['SELECT uuid4()', 'no such function: uuid4'],
  ["SELECT model_embed('m', 'a')", 'no such function: model_embed'],
])('refuses %s as SQLite does', (sql, message) => {
  expect(errorsOf(sql)).toEqual([message]);
});

it('replays a deferred transaction whose reads still hold, and refuses one whose reads do not', () => {
  const other = h.connect();
  h.run(client, 'BEGIN', 'SELECT count(*) FROM t');
  h.run(other, 'INSERT INTO other VALUES (1)');
  expect(errorsOf('INSERT INTO t VALUES (1)', 'COMMIT')).toEqual([null, null]);

  h.run(client, 'BEGIN', 'SELECT count(*) FROM t');
  h.run(other, 'INSERT INTO t VALUES (2)');
  expect(errorsOf('INSERT INTO t VALUES (3)')).toEqual([expect.stringContaining('SQLITE_BUSY_SNAPSHOT')]);
  expect(h.run(other, 'SELECT v FROM t')[0]?.rows).toEqual([[1n], [2n]]);
});

it('takes the writer lock for BEGIN IMMEDIATE although the volume asks for concurrent transactions', () => {
  h.configure({ concurrentTransactions: true });
  const run = h.startSteps(client, 'BEGIN IMMEDIATE');
  h.finish(run);
  expect(h.output(run).done?.holdsWriterLock).toBe(true);
});

it('says that the fates of its rows are unknown in a commit that must carry them', () => {
  const fatesOfInsert = (): RowFates => {
    h.run(client, 'INSERT INTO t VALUES (1)');
    const read = (page: number): Uint8Array => h.volume.pageAt(toPageNumber(page), h.volume.headLsn).data;
    const sizePages = databasePages(read(1));
    const isWritten = read(sizePages + 1).length > 0;
    return isWritten ? readFates({ read }, new Set([sizePages + 1]), sizePages) : [];
  };
  expect(fatesOfInsert()).toEqual([]);
  h.core.accept({ kind: 'fates', isOn: true });
  expect(fatesOfInsert()).toBe('unknown');
});

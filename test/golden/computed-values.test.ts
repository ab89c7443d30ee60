/**
 * Values that SQLite computes from a stored row each time it reads the row or looks for its index entry. A stamp stands for
 * these values, so a build that changes one needs a stamp of its own (docs/internals/sqlite-versions.md).
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { expect, it } from 'vitest';
import { PREVIOUS_SQLITE } from '../../compute-node/engine/wasm/sqlite-builds.ts';
import { SqliteLibrary } from '../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import { PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import { toPageNumber } from '../../src/log/lsn.ts';
import { CoreHarness } from '../support/engine/core-harness.ts';
import { MemoryVolume } from '../support/engine/memory-volume.ts';

const builds = [
  await CoreHarness.create({ lib: await SqliteLibrary.load(PREVIOUS_SQLITE) }),
  await CoreHarness.create(),
].map((harness) => ({ harness, connection: harness.connect() }));

const inEach = (sql: string): unknown[] =>
  builds.map(({ harness, connection }) => harness.rows(connection, sql)[0]?.[0]);

it.each([
  ['sqlite_version()', '3.54.1', '3.55.0'],
  ["CAST('inf' AS REAL)", 0, Number.POSITIVE_INFINITY],
  ["datetime('2024-01-01', '+24:00')", '2024-01-01 00:00:00', '2024-01-02 00:00:00'],
  ["datetime('2023-02-31', 'subsec')", '2023-02-31 00:00:00.000', '2023-03-03 00:00:00.000'],
  ["date('2024-01-31', '+1 month', 'start of month', 'floor')", '2024-02-28', '2024-03-01'],
  ['log(0.5, 8)', null, -3],
  ["printf('%.15g', sqrt(2762))", '52.5547333738836', '52.5547333738837'],
  ["printf('%#08x', 255)", '0x000000ff', '0x0000ff'],
  ["json('0xFFFFFFFFFFFFFFFF')", '18446744073709551615', '1.8446744073709552e+19'],
])('computes %s as its stamp says', (expression, ...values) => {
  expect(inEach(`SELECT ${expression}`)).toEqual(values);
});

it('gives the rows from before ADD COLUMN the default as its stamp says', () => {
  for (const { harness, connection } of builds) {
    harness.ok(
      connection,
      'CREATE TABLE item (id INTEGER PRIMARY KEY)',
      'INSERT INTO item VALUES (1)',
      'ALTER TABLE item ADD COLUMN price TEXT DEFAULT 0.00',
    );
  }
  expect(inEach('SELECT price FROM item')).toEqual(['0.00', '0.0']);
});

it('reads and converts a database that release 0.10.0 has written', async () => {
  const file = gunzipSync(
    readFileSync(join(import.meta.dirname, '../fixtures/computed/tenth-release.db.gz')),
  );
  const volume = new MemoryVolume();
  const changes = Array.from({ length: file.length / PAGE_SIZE_BYTES }, (_, i) => ({
    page: toPageNumber(i + 1),
    kind: 'image' as const,
    body: file.subarray(i * PAGE_SIZE_BYTES, (i + 1) * PAGE_SIZE_BYTES),
  }));
  volume.submit({ changes });
  const harness = await CoreHarness.create({ volume });
  const connection = harness.connect();
  const infinite = 'SELECT id, price, amount FROM t WHERE CAST(x AS REAL) = 9e999';
  expect(harness.rows(connection, infinite)).toEqual([[1n, '0.00', 1000n]]);
  harness.ok(connection, 'UPDATE t SET id = id + 10');
  expect(harness.rows(connection, infinite)).toEqual([[11n, '0.00', 1000n]]);
  expect(harness.rows(connection, 'PRAGMA integrity_check')).toEqual([['ok']]);
});

/**
 * Tests two write-ahead logs, where more of the second than of the first had reached the disk at a power cut.
 */
import { mkdtemp, readFile, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { readLog } from '../../../../../storage-node/adapters/leveldb-files/log-format.ts';
import { repairStore } from '../../../../../storage-node/adapters/leveldb-files/store-repair.ts';
import { LevelStore } from '../../../../../storage-node/adapters/level-store.ts';

let directory = '';
/** The log's records, one per batch. */
let batches: readonly Uint8Array[] = [];
let log = '';

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'tidemark-logs-'));
  const store = await LevelStore.open(directory);
  for (const key of ['a', 'b', 'c']) {
    await store.batch([{ type: 'put', key: Buffer.from(key), value: Buffer.from(key) }], { sync: false });
  }
  await store.close();
  log = (await readdir(directory)).find((name) => name.endsWith('.log')) as string;
  const bytes = await readFile(join(directory, log));
  let from = 0;
  batches = readLog(bytes).records.map(({ endsAt }) => {
    const record = bytes.subarray(from, endsAt);
    from = endsAt;
    return record;
  });
});
afterEach(() => rm(directory, { recursive: true, force: true }));

it.each([
  ['nothing is lost', [0, 1], [2], 'abc'],
  ['the first has lost its end', [0], [2], 'a'],
  ['the first has lost everything', [], [2], ''],
])('shows a state that the store had: %s', async (_, first, second, shown) => {
  const bytesOf = (numbers: readonly number[]) =>
    Buffer.concat(numbers.map((number) => batches[number] as Uint8Array));
  await writeFile(join(directory, log), bytesOf(first));
  await writeFile(join(directory, '000099.log'), bytesOf(second));
  const repaired = await repairStore(directory, { isExpected: true });
  expect(repaired).toMatchObject({ findings: [], suspectRanges: [], isSalvaged: false });
  const store = await LevelStore.open(directory);
  const entries = await store.range({ gte: Buffer.from('a'), lt: Buffer.from('z') });
  await store.close();
  expect(entries.map(({ key }) => Buffer.from(key).toString()).join('')).toBe(shown);
});

/** A store that opens before its tables are checked never returns what a damaged table may have changed. */
import { existsSync } from 'node:fs';
import { cp, mkdtemp, readdir, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { nodeClock } from '../../../../../src/adapters/clock.ts';
import { silentLogger } from '../../../../../src/adapters/logger.ts';
import { LevelStore } from '../../../../../storage-node/adapters/level-store.ts';
import { EVERYTHING, surveyStore } from '../../../../../storage-node/adapters/leveldb-files/store-survey.ts';
import { after, KIND } from '../../../../../storage-node/core/api/keys.ts';
import { StoreFiles } from '../../../../../storage-node/store-files.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';

const TABLES = 8;
const KEYS_PER_TABLE = 10;
const DAMAGED_KEY = 5 * KEYS_PER_TABLE + 3;
const ALL = { gte: keyOf(0), lt: keyOf(TABLES * KEYS_PER_TABLE) };
const CORRUPT = { code: 'CORRUPT' };
const random = new SeededRandom(11);
/** Random values do not compress, so they can be found in the files. */
const values = Array.from({ length: TABLES * KEYS_PER_TABLE }, () =>
  Buffer.from(Array.from({ length: 300 }, () => Math.floor(random.next() * 256))),
);
const root = await mkdtemp(join(tmpdir(), 'tidemark-unchecked-'));
const original = join(root, 'original');
const home = join(root, 'node');
const storePath = join(home, 'store');
let files: StoreFiles | null = null;

function keyOf(index: number): Buffer {
  return Buffer.from(`~key${String(index).padStart(3, '0')}`);
}

beforeAll(async () => {
  const store = await LevelStore.open(original);
  for (const [index, value] of values.entries()) {
    await store.batch([{ type: 'put', key: keyOf(index), value }], { sync: false });
    if ((index + 1) % KEYS_PER_TABLE === 0) await store.flush();
  }
  await store.close();
});
beforeEach(async () => {
  await rm(home, { recursive: true, force: true });
  await cp(original, storePath, { recursive: true });
});
afterEach(close);
afterAll(() => rm(root, { recursive: true, force: true }));

async function close(): Promise<void> {
  await files?.close();
  files = null;
}

async function open(deferAboveBytes = 0): Promise<StoreFiles> {
  await close();
  files = await StoreFiles.open({
    directory: { storePath, logStorePath: join(home, 'log-store') },
    encryptor: null,
    isExpected: true,
    deferAboveBytes,
    logger: silentLogger,
    clock: nodeClock,
    readSpace: async () => ({ freeBytes: 1e9, totalBytes: 1e9 }),
    onProgress: () => undefined,
  });
  return files;
}

/** Flips a bit in one value, which LevelDB does not notice. Returns the table's path. */
async function damage(directory = storePath): Promise<string> {
  for (const { path } of (await surveyStore(directory)).tables) {
    const bytes = await readFile(path);
    const at = bytes.indexOf(values[DAMAGED_KEY]!);
    if (at < 0) continue;
    bytes[at]! ^= 1;
    await writeFile(path, bytes);
    return path;
  }
  throw new Error('no table holds the value');
}

/** Makes LevelDB rewrite the table, with new checksums. */
async function compactAway({ store }: StoreFiles, path: string): Promise<void> {
  const key = keyOf(DAMAGED_KEY + 1);
  await store.batch([{ type: 'put', key, value: values[DAMAGED_KEY + 1]! }], { sync: false });
  await store.reclaim({ gte: key, lt: keyOf(DAMAGED_KEY + 2) });
  expect(existsSync(path)).toBe(false);
}

const linkedTables = async (): Promise<number> =>
  (await readdir(`${storePath}.unchecked`)).filter((name) => name.endsWith('.ldb')).length;

test('a small store is checked before it opens', async () => {
  await damage();
  const { unchecked, faults } = await open(1e9);
  expect(unchecked).toEqual([]);
  expect(faults.findings).toHaveLength(1);
});

test('a read checks only the tables near its keys, and the pass checks the rest', async () => {
  const { store, unchecked } = await open();
  const linked = await linkedTables();
  // The start has read one table, to learn whether the store is divided.
  expect(linked).toBe(TABLES - 1);
  expect(await store.get(keyOf(35))).toEqual(values[35]);
  expect(await linkedTables()).toBe(linked - 1);
  expect(await store.range({ ...ALL, limit: 2 })).toHaveLength(2);
  expect(await store.range({ ...ALL, limit: 2, reverse: true })).toHaveLength(2);
  expect(await linkedTables()).toBeGreaterThan(0);
  while (!unchecked[0]!.isDone) await unchecked[0]!.checkNext();
  expect(await readdir(`${storePath}.unchecked`)).toEqual([]);
  expect((await store.range(ALL)).map(({ value }) => Buffer.from(value))).toEqual(values);
});

test.each([
  ['get', ({ store }) => store.get(keyOf(DAMAGED_KEY))],
  ['getMany', ({ store }) => store.getMany([keyOf(0), keyOf(DAMAGED_KEY)])],
  ['a range', ({ store }) => store.range(ALL)],
  ['a range with a limit', ({ store }) => store.range({ ...ALL, limit: DAMAGED_KEY + 1 })],
  ['a reverse range', ({ store }) => store.range({ ...ALL, reverse: true, limit: 3 * KEYS_PER_TABLE })],
  ['a range beside it', ({ store }) => store.range({ gte: keyOf(45), lt: keyOf(47) })],
] satisfies [string, (files: StoreFiles) => Promise<unknown>][])(
  'damage fails %s and all later reads, and the next start repairs it',
  async (_, read) => {
    await damage();
    const opened = await open();
    expect(await opened.store.get(keyOf(0))).toEqual(values[0]);
    await expect(read(opened)).rejects.toMatchObject(CORRUPT);
    await expect(opened.store.get(keyOf(0))).rejects.toMatchObject(CORRUPT);
    const { store, faults, unchecked } = await open();
    expect(unchecked).toEqual([]);
    expect(faults.suspectRanges).toHaveLength(1);
    expect(faults.suspectRanges).not.toEqual([EVERYTHING]);
    expect(await store.get(keyOf(DAMAGED_KEY))).toBeUndefined();
    expect(await store.get(keyOf(0))).toEqual(values[0]);
  },
);

test('a compaction of a damaged table fails every read after it', async () => {
  const path = await damage();
  const opened = await open();
  expect(await opened.store.get(keyOf(0))).toEqual(values[0]);
  await compactAway(opened, path);
  await expect(opened.store.get(keyOf(0))).rejects.toMatchObject(CORRUPT);
  expect((await open()).faults.suspectRanges).toEqual([EVERYTHING]);
});

describe('a reverse range, with a damaged key two tables above it,', () => {
  const RANGE = { gte: keyOf(35), lt: keyOf(39), reverse: true };
  const BETWEEN = { gte: keyOf(41), lt: keyOf(48) };

  /** Builds two levels of tables, and makes the keys from 50 to 59 of the upper one sort before all others. */
  async function build(isBetweenDeleted: boolean): Promise<StoreFiles> {
    await rm(storePath, { recursive: true });
    const store = await LevelStore.open(storePath);
    for (const isUpper of [false, true]) {
      for (const [index, value] of values.entries()) {
        const isDeleted = isUpper && isBetweenDeleted && index >= 40 && index < 50;
        const op = isDeleted ? ({ type: 'del' } as const) : ({ type: 'put', value } as const);
        if (isUpper || index % KEYS_PER_TABLE === 5)
          await store.batch([{ ...op, key: keyOf(index) }], { sync: false });
        if ((index + 1) % KEYS_PER_TABLE === 0) await store.reclaim({ gte: keyOf(998), lt: keyOf(999) });
      }
    }
    await store.close();
    const { tables } = await surveyStore(storePath);
    const { path } = tables.find(({ ref }) => keyOf(50).equals(ref!.smallest))!;
    const bytes = await readFile(path);
    bytes[bytes.indexOf('~key')]! ^= 0x40;
    await writeFile(path, bytes);
    return open();
  }

  test('is confirmed while an intact table lies between', async () => {
    expect(await (await build(false)).store.range(RANGE)).toHaveLength(4);
  });

  test('fails once a compaction has removed the table between', async () => {
    const { store } = await build(false);
    await store.reclaim(BETWEEN);
    await expect(store.range(RANGE)).rejects.toMatchObject(CORRUPT);
  });

  test('fails if the table between holds only deletions', async () => {
    const { store } = await build(true);
    await expect(store.range({ ...RANGE, lt: after(keyOf(39)) })).rejects.toMatchObject(CORRUPT);
  });
});

test('a compaction cannot hide damage across a clean restart', async () => {
  const path = await damage();
  await compactAway(await open(), path);
  expect((await open()).faults.suspectRanges).toEqual([EVERYTHING]);
  expect(existsSync(`${storePath}.unchecked`)).toBe(false);
});

test('a compaction of intact tables raises no doubt, and the next start defers again', async () => {
  const opened = await open();
  await opened.store.reclaim(ALL);
  const { faults, unchecked } = await open();
  expect(faults).toMatchObject({ findings: [], suspectRanges: [] });
  expect(unchecked).toHaveLength(1);
});

test('a start after a crash during the pass checks everything', async () => {
  await open();
  const image = join(root, 'image');
  await cp(`${storePath}.unchecked`, image, { recursive: true });
  await close();
  await cp(image, `${storePath}.unchecked`, { recursive: true });
  expect((await open()).unchecked).toEqual([]);
});

test('a table of the wrong size is found at the start', async () => {
  await truncate(await damage(), 100);
  const { unchecked, faults } = await open();
  expect(unchecked).toEqual([]);
  expect(faults.suspectRanges).toHaveLength(1);
});

test('the log store opens unchecked too, and returns no damaged chunk', async () => {
  const key = Uint8Array.of(KIND.chunk, 1);
  const first = await open();
  await first.store.batch([{ type: 'put', key, value: values[DAMAGED_KEY]! }], { sync: false });
  await first.store.flush();
  await close();
  await damage(join(home, 'log-store'));
  const second = await open();
  expect(second.unchecked).toHaveLength(2);
  await expect(second.store.get(key)).rejects.toMatchObject(CORRUPT);
  const third = await open();
  expect(third.faults.findings).toHaveLength(1);
});

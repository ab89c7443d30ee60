/** Tests a store with value files: against a map, under power cuts, with damaged files, and on a full disk. */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readlinkSync, statSync } from 'node:fs';
import { readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { nodeClock } from '../../../../../src/adapters/clock.ts';
import { Vault } from '../../../../../src/adapters/encryption/vault.ts';
import { silentLogger } from '../../../../../src/adapters/logger.ts';
import { loadSnappy } from '../../../../../src/adapters/snappy.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import type { KvOp } from '../../../../../src/env/env.ts';
import { LevelStore } from '../../../../../storage-node/adapters/level-store.ts';
import { BlockFiles, MAX_OPEN_FILES } from '../../../../../storage-node/adapters/value-files/block-files.ts';
import { Compression } from '../../../../../storage-node/adapters/value-files/compression.ts';
import { SUMMARIES } from '../../../../../storage-node/adapters/value-files/format.ts';
import { OpenFiles } from '../../../../../storage-node/adapters/open-files.ts';
import { ValueIndex } from '../../../../../storage-node/adapters/value-files/value-index.ts';
import { after, allOfKind, KIND } from '../../../../../storage-node/core/api/keys.ts';
import { StoreFiles } from '../../../../../storage-node/store-files.ts';
import { cutPowerAtEach, quickDirectory, writeImage } from '../../../../support/storage/power/cuts.ts';
import { DiskWitness } from '../../../../support/storage/power/disk-witness.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';
import {
  collectFiles,
  packed,
  type WriterOptions,
  writeValueFiles,
} from '../../../../support/storage/value-files.ts';

const VALUE_BYTES = 3_000;
const PAGES = allOfKind('page');
const [LOST, WRONG] = [0, -1];
const root = await quickDirectory();
const home = join(root, 'home');
const valuesPath = join(home, 'store.values');
let files: StoreFiles;

beforeEach(() => writeImage(new Map(), home));
afterEach(async () => {
  vi.restoreAllMocks();
  await files.close();
});
afterAll(() => rm(root, { recursive: true, force: true }));

const keyOf = (n: number) => Uint8Array.of(KIND.page, n);
const upTo = (count: number, from = 1) => Array.from({ length: count - from + 1 }, (_, i) => from + i);
const noise = (seed: number, outputLength: number) =>
  createHash('shake128', { outputLength }).update(String(seed)).digest();
/** A value begins with its version. Half of it compresses. */
const contentOf = (version: number, bytes = VALUE_BYTES) => noise(version, bytes).fill(version, 0, bytes / 2);
const put = (n: number, version = n, bytes = VALUE_BYTES): KvOp => ({
  type: 'put',
  key: keyOf(n),
  value: contentOf(version, bytes),
});
const puts = (...pages: number[]) => pages.map((n) => put(n));
const dels = (...pages: number[]) => pages.map((n): KvOp => ({ type: 'del', key: keyOf(n) }));
const intact = (...pages: number[]) => new Map(pages.map((n) => [n, n]));
const write = (ops: readonly KvOp[]) => files.store.batch(ops, { sync: false });
const paths = () =>
  (existsSync(valuesPath) ? readdirSync(valuesPath) : []).map((name) => join(valuesPath, name));
const diskBytes = () => paths().reduce((sum, path) => sum + statSync(path).size, 0);

type OpenOptions = Partial<Parameters<typeof StoreFiles.open>[0]> & { writer?: WriterOptions | null };

/** Unless `writer` is null, the large values of each batch go to a value file. */
async function open({ writer = {}, ...over }: OpenOptions = {}, directory = home) {
  await files?.close();
  files = await StoreFiles.open({
    directory: { storePath: join(directory, 'store'), logStorePath: join(directory, 'log-store') },
    encryptor: null,
    isExpected: false,
    hasValueFiles: () => true,
    logger: silentLogger,
    clock: nodeClock,
    readSpace: async () => ({ freeBytes: 1e9, totalBytes: 1e9 }),
    onProgress: () => undefined,
    ...over,
  });
  if (writer !== null) writeValueFiles(files.separated[0]!, writer);
}

function versionOf(value: Uint8Array): number {
  if (value.every((byte) => byte === 0)) return LOST;
  return contentOf(value[0]!, value.length).equals(value) ? value[0]! : WRONG;
}

async function contents() {
  return new Map((await files.store.range(PAGES)).map(({ key, value }) => [key[1]!, versionOf(value)]));
}

async function flip(path: string, at: number) {
  const bytes = await readFile(path);
  bytes[at]! ^= 0x10;
  await writeFile(path, bytes);
}

it('behaves as a map while it collects garbage and restarts, and frees all space in the end', async () => {
  const random = new SeededRandom(1);
  const twin = new Map<number, number>();
  let collecting = Promise.resolve();
  await open();
  for (let step = 1; step <= 150; step += 1) {
    const ops: KvOp[] = [];
    for (const n of upTo(1 + random.below(6)).map(() => random.below(30))) {
      if (random.chance(0.3)) {
        twin.delete(n);
        ops.push(...dels(n));
        continue;
      }
      twin.set(n, 1 + random.below(255));
      ops.push(put(n, twin.get(n), random.chance(0.25) ? 18 : VALUE_BYTES));
    }
    if (random.chance(0.1)) collecting = collectFiles(files, random.pick(['busy', 'idle', 'short'] as const));
    await write(ops);
    expect(await contents()).toEqual(twin);
    if (step % 50 === 0) await open({ writer: { isPacked: step === 50, valuesPerBlock: 2 } });
  }
  await collecting;
  await write(dels(...twin.keys()));
  for (const { name } of await files.tables.list()) expect(await files.tables.faultOf(name)).toBeNull();
  await collectFiles(files, 'busy');
  expect(paths()).toEqual([]);
});

it('puts new values into LevelDB, and leaves the live ones in files where they are', async () => {
  await open();
  await write(puts(1, 2));
  const before = paths();
  await open({ writer: null });
  await write(puts(...upTo(60, 3)));
  await collectFiles(files, 'idle');
  expect([paths(), diskBytes()]).toEqual([before, 8_192]);
  expect(await contents()).toEqual(intact(...upTo(60)));
});

it('frees a chunk that a replay of the journal overwrites', async () => {
  const chunk: KvOp = { type: 'put', key: Uint8Array.of(KIND.chunk, 1), value: contentOf(1, 32_768) };
  await open();
  await write([chunk]);
  await open({ writer: null });
  await write([chunk]);
  await collectFiles(files, 'busy');
  expect(paths()).toEqual([]);
});

it('notices that all its files are lost', async () => {
  await open();
  await write(puts(1, 2));
  await files.close();
  await rm(valuesPath, { recursive: true });
  await open({ writer: null });
  expect(files.faults.findings).toEqual([expect.stringContaining('missing')]);
  await write(puts(3, 4));
  expect(paths()).toEqual([]);
});

it('counts plaintext in the sizes of omitted values, and moves encrypted values', async () => {
  await open({ encryptor: Vault.create() });
  await write([{ type: 'put', key: keyOf(1), value: contentOf(1), label: 7 }, ...puts(2, 3, 4, 5, 6)]);
  await write(dels(3, 4, 5, 6));
  const [first, second] = await files.store.range({ ...PAGES, isLabelEnough: true });
  expect([first?.omitted, first?.value.length]).toEqual([{ label: 7, sizeBytes: VALUE_BYTES }, 0]);
  expect([second?.omitted, versionOf(second!.value)]).toEqual([undefined, 2]);
  await collectFiles(files, 'idle');
  expect([paths(), await contents()]).toEqual([[], intact(1, 2)]);
});

it('omits a labelled version only if a later one is returned', async () => {
  await open();
  const version = (page: number, n: number, label?: number): KvOp => ({
    ...put(page, 10 * page + n),
    key: Uint8Array.of(KIND.page, page, n),
    ...(label === undefined ? {} : { label }),
  });
  await write([
    version(1, 1, 7),
    version(1, 2),
    version(1, 3, 7),
    version(2, 1, 7),
    version(2, 2),
    version(3, 1, 7),
    version(3, 2, 7),
  ]);
  const entries = await files.store.range({ ...PAGES, versionBytes: 1, limit: 6 });
  expect(entries.map(({ value, omitted }) => omitted?.label ?? versionOf(value))).toEqual([
    7, 12, 13, 21, 22, 31,
  ]);
});

it('decompresses the values that it moves into LevelDB', async () => {
  await open({ writer: { isPacked: true, valuesPerBlock: 2 } });
  await write(puts(...upTo(6)));
  expect(diskBytes()).toBeLessThan(6 * VALUE_BYTES);
  await write(dels(1, 2, 3, 5));
  await collectFiles(files, 'busy');
  expect([paths(), await contents()]).toEqual([[], intact(4, 6)]);
});

it.skipIf(process.platform !== 'linux')('keeps few files open, and none that is deleted', async () => {
  const openFiles = () =>
    readdirSync('/proc/self/fd').filter(
      (fd) => existsSync(`/proc/self/fd/${fd}`) && readlinkSync(`/proc/self/fd/${fd}`).startsWith(valuesPath),
    );
  await open();
  const pages = upTo(MAX_OPEN_FILES + 9);
  for (const n of pages) await write(puts(n));
  expect(await Promise.all([contents(), contents()])).toEqual([intact(...pages), intact(...pages)]);
  expect(openFiles()).toHaveLength(MAX_OPEN_FILES);
  await write(dels(...pages));
  await collectFiles(files, 'busy');
  expect(openFiles()).toEqual([]);
});

it('refuses a read or a write that comes after it is closed', async () => {
  await open();
  await write(puts(1));
  const [{ values }] = files.separated as [(typeof files.separated)[number]];
  const [file] = values.files.sizes.keys();
  const closing = values.close();
  await expect(write(dels(1))).rejects.toThrow();
  await closing;
  await expect(values.files.list(file!)).rejects.toThrow(/closed/);
  expect(diskBytes()).toBe(4_096);
});

describe('a power cut', () => {
  it('never leaves a pointer to lost bytes, counts as no damage, and keeps what was flushed', async () => {
    let flushedFrom = 0;
    const steps = await DiskWitness.watch(home, { stores: ['store'] }, async (witness) => {
      await open();
      for (const pages of [upTo(6), [7, 8]]) await write(puts(...pages));
      await files.store.flush();
      witness.look();
      flushedFrom = witness.steps.length;
      await write(dels(1, 2, 3, 4, 5, 7));
      await collectFiles(files, 'busy');
      expect(paths()).toEqual([]);
      await files.close();
      return witness.steps;
    });
    const left = join(root, 'left');
    await cutPowerAtEach(
      steps,
      { phaseOf: (taken) => Number(taken >= flushedFrom) },
      async (image, taken) => {
        await writeImage(image, left);
        await open({}, left);
        expect(files.faults.suspectRanges).toEqual([]);
        await collectFiles(files, 'busy');
        const found = await contents();
        await files.close();
        expect(found).toEqual(intact(...found.keys()));
        if (taken >= flushedFrom) expect([...found.keys()]).toEqual(expect.arrayContaining([6, 8]));
      },
    );
  });
});

describe('garbage collection', () => {
  beforeEach(async () => {
    await open();
    await write(puts(...upTo(14)));
  });

  it('does not bring back a value that is deleted while it moves', async () => {
    await write(dels(...upTo(12)));
    let deleting: Promise<void> | null = null;
    const { read } = BlockFiles.prototype;
    vi.spyOn(BlockFiles.prototype, 'read').mockImplementationOnce(async function (this: BlockFiles, places) {
      deleting = write(dels(13));
      // A deletion that does not wait for its turn is done after these.
      for (const _ of upTo(3)) await files.store.flush();
      return read.call(this, places);
    });
    await collectFiles(files, 'busy');
    await deleting;
    expect(await contents()).toEqual(intact(14));
  });

  it.each(['range', 'getMany'] as const)('repeats a %s whose file was deleted meanwhile', async (method) => {
    await write(dels(...upTo(13)));
    const { read } = BlockFiles.prototype;
    vi.spyOn(BlockFiles.prototype, 'read').mockImplementationOnce(async function (this: BlockFiles, places) {
      await collectFiles(files, 'busy');
      return read.call(this, places);
    });
    const value =
      method === 'range' ? (await files.store.range(PAGES))[0]?.value : await files.store.get(keyOf(14));
    expect(versionOf(value!)).toBe(14);
  });

  it.each([
    ['its summary is lost', true, false],
    ['its list is damaged', false, true],
    ['both happen', true, true],
  ])("keeps a file's live values if %s", async (_, isSummaryLost, isListDamaged) => {
    const [path] = paths();
    await write(dels(...upTo(13)));
    if (isSummaryLost)
      await write((await files.store.range(SUMMARIES)).map(({ key }) => ({ type: 'del', key })));
    if (isListDamaged) await flip(path!, 11);
    await open();
    await collectFiles(files, 'busy');
    expect(paths()).not.toContain(path);
    expect(await contents()).toEqual(intact(14));
  });

  it('moves damage along with its value', async () => {
    await flip(paths()[0]!, 14 * VALUE_BYTES);
    const damaged = await files.store.get(keyOf(14));
    await write(dels(...upTo(12)));
    await collectFiles(files, 'busy');
    expect(await contents()).toEqual(intact(13).set(14, WRONG));
    expect(Buffer.compare((await files.store.get(keyOf(14)))!, damaged!)).toBe(0);
  });

  it('frees overwritten values once a scrub has recounted them', async () => {
    await write(upTo(14).map((n) => put(n, n, 100)));
    for (const { name } of await files.tables.list()) await files.tables.faultOf(name);
    await collectFiles(files, 'busy');
    expect(paths()).toEqual([]);
  });

  it.each([
    ['busy', 6, 8],
    ['idle', 2, 3],
    ['short', 1, 2],
  ] as const)(
    'under the load %s leaves a file with %i of 14 values dead, but not with %i',
    async (load, few, more) => {
      const before = paths();
      await write(dels(...upTo(few)));
      await collectFiles(files, load);
      expect(paths()).toEqual(before);
      await write(dels(...upTo(more)));
      await collectFiles(files, load);
      expect(paths()).toEqual([]);
    },
  );

  it('on a full disk deletes dead files, and then rewrites one file at a time', async () => {
    for (const from of [21, 41, 61]) await write(puts(...upTo(from + 13, from)));
    await write(dels(...upTo(14), 21, 22, 41, 42, 61, 62));
    const move = vi.spyOn(ValueIndex.prototype, 'move');
    await collectFiles(files, 'short', { spareBytes: () => 0 });
    expect([paths().length, move.mock.calls.length]).toEqual([3, 0]);
    const counts: number[] = [];
    await collectFiles(files, 'short', { pause: async () => void counts.push(paths().length) });
    expect(counts).toEqual([3, 2, 1]);
  });

  it('counts lost summaries again, and copies nothing for that', async () => {
    for (const from of [21, 41]) await write(puts(...upTo(from + 13, from)));
    const [before, summaries] = [paths(), new Map(files.separated[0]!.values.summaries)];
    await write((await files.store.range(SUMMARIES)).map(({ key }) => ({ type: 'del', key })));
    await open();
    await collectFiles(files, 'short', { spareBytes: () => 0 });
    expect(paths()).toEqual(before);
    expect(files.separated[0]!.values.summaries).toEqual(summaries);
  });

  it('corrects a summary that calls a live file dead, and copies nothing for that', async () => {
    const [before, { values }] = [paths(), files.separated[0]!];
    const summaries = new Map(values.summaries);
    for (const file of summaries.keys()) await values.amend(file, () => ({ liveBytes: 0 }));
    await collectFiles(files, 'short', { spareBytes: () => 0 });
    expect([paths(), values.summaries]).toEqual([before, summaries]);
  });

  it('stops a rewrite when another node takes the disk space, and continues it later', async () => {
    await write([...dels(...upTo(14)), ...upTo(24, 21).map((n) => put(n, n, 1_100_000))]);
    await write(dels(21));
    await collectFiles(files, 'short', { spareBytes: () => 0 });
    const [path] = paths();
    const move = vi.spyOn(ValueIndex.prototype, 'move');
    // The first step meets only the deleted value.
    await collectFiles(files, 'short', {
      spareBytes: () => (move.mock.calls.length < 2 ? 6_600_000 : 0),
    });
    expect([move.mock.calls.length, paths().includes(path!)]).toEqual([2, true]);
    await collectFiles(files, 'short', { spareBytes: () => 4_399_999 });
    expect(paths()).toContain(path);
    await collectFiles(files, 'short', { spareBytes: () => 4_400_000 });
    expect(paths()).not.toContain(path);
    expect(await contents()).toEqual(intact(22, 23, 24));
  });

  it('reads the values of a run one by one after an I/O error, and moves none that it cannot read', async () => {
    const error = Object.assign(new Error('EIO'), { code: 'EIO' });
    const use = vi.spyOn(OpenFiles.prototype, 'use').mockRejectedValueOnce(error);
    expect(await contents()).toEqual(intact(...upTo(14)));
    await write(dels(...upTo(14, 3)));
    use.mockRejectedValue(error);
    await collectFiles(files, 'idle');
    expect([...(await contents()).values()]).toEqual([LOST, LOST]);
    use.mockRestore();
    expect(await contents()).toEqual(intact(1, 2));
  });
});

describe('damage', () => {
  const cut = (path: string) => truncate(path, 2 * VALUE_BYTES);
  beforeEach(async () => {
    await open();
    await write(puts(3, 4, 5));
  });

  it.each([
    ['missing', (path: string) => rm(path), [LOST, LOST, LOST]],
    ['too short', cut, [3, WRONG, LOST]],
  ])("makes a file's keys suspect if it is %s, until they are repaired", async (what, harm, versions) => {
    await harm(paths()[0]!);
    const faults = await Promise.all(
      (await files.tables.list()).map(({ name }) => files.tables.faultOf(name)),
    );
    expect(faults.filter((fault) => fault !== null)).toHaveLength(1);
    await open();
    expect(files.faults.findings).toEqual([expect.stringContaining(what)]);
    expect([...(await contents()).values()]).toEqual(versions);
    await open();
    expect(files.faults).toMatchObject({
      findings: [],
      suspectRanges: [{ gte: keyOf(3), lt: after(keyOf(5)) }],
    });
    await write(puts(3, 4, 5));
    await rm(join(home, 'store.doubts'));
    await open();
    expect(files.faults.suspectRanges).toEqual([]);
    expect(await contents()).toEqual(intact(3, 4, 5));
  });

  it('to a table does not fail a deletion, which would end the process', async () => {
    vi.spyOn(LevelStore.prototype, 'getMany').mockRejectedValueOnce(new TidemarkError('CORRUPT', 'damaged'));
    await write(dels(3));
    expect(await contents()).toEqual(intact(4, 5));
  });

  it('to a compressed value changes neither its size nor the result without the addon', () => {
    const [native, portable] = [new Compression(), new Compression(loadSnappy(() => expect.fail()))];
    const value = contentOf(1, 200);
    const stored = packed(value);
    expect(stored.length).toBeLessThan(value.length);
    expect(versionOf(portable.decompress(stored, 200))).toBe(1);
    for (const at of stored.keys()) {
      const damaged = Uint8Array.from(stored, (byte, i) => (i === at ? byte ^ 0x84 : byte));
      for (const codec of [native, portable]) expect(codec.decompress(damaged, 200)).toHaveLength(200);
    }
  });
});

/** Moves value files into LevelDB: beside newer values, under power cuts, with damaged files, and on a full disk. */
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, afterEach, beforeEach, expect, it, vi } from 'vitest';
import { nodeClock } from '../../../../../src/adapters/clock.ts';
import { silentLogger } from '../../../../../src/adapters/logger.ts';
import { loadSnappy } from '../../../../../src/adapters/snappy.ts';
import type { KvOp } from '../../../../../src/env/env.ts';
import { LevelStore } from '../../../../../storage-node/adapters/level-store.ts';
import { SUMMARIES, summaryKey } from '../../../../../storage-node/old-formats/value-files/format.ts';
import { decompress, ValueFile } from '../../../../../storage-node/old-formats/value-files/value-file.ts';
import { after, allOfKind, KIND } from '../../../../../storage-node/core/api/keys.ts';
import { StoreFiles } from '../../../../../storage-node/store-files.ts';
import { cutPowerAtEach, quickDirectory, writeImage } from '../../../../support/storage/power/cuts.ts';
import { DiskWitness } from '../../../../support/storage/power/disk-witness.ts';
import { addValueFile, packed } from '../../../../support/storage/value-files.ts';

const VALUE_BYTES = 3_000;
const [LOST, WRONG] = [0, -1];
const root = await quickDirectory();
const home = join(root, 'home');
const storePath = join(home, 'store');
const valuesPath = `${storePath}.values`;
const pathOf = (file: number) => join(valuesPath, `${file}.values`);

beforeEach(() => writeImage(new Map(), home));
afterEach(() => vi.restoreAllMocks());
afterAll(() => rm(root, { recursive: true, force: true }));

const keyOf = (n: number) => Uint8Array.of(KIND.page, n);
/** A value begins with its version. Half of it compresses. */
const contentOf = (version: number, outputLength = VALUE_BYTES) =>
  createHash('shake128', { outputLength })
    .update(String(version))
    .digest()
    .fill(version, 0, outputLength / 2);

function versionOf(value: Uint8Array): number {
  if (value.every((byte) => byte === 0)) return LOST;
  return contentOf(value[0]!, value.length).equals(value) ? value[0]! : WRONG;
}

/** Leaves a store as an old release would: the first file has the pages 1 to 3, and the second, packed one 4 to 6. */
async function prepare(later: readonly KvOp[] = []): Promise<void> {
  const store = await LevelStore.open(storePath);
  const entries = [1, 2, 3, 4, 5, 6].map((n) => ({ key: keyOf(n), value: contentOf(n) }));
  await addValueFile(store, storePath, 1, entries.slice(0, 3));
  await addValueFile(store, storePath, 2, entries.slice(3), { isPacked: true, valuesPerBlock: 2 });
  if (later.length > 0) await store.batch(later, { sync: false });
  await store.flush();
  await store.close();
}

async function start({ directory = home, freeBytes = 1e9, deferAboveBytes = 1e9 } = {}) {
  const files = await StoreFiles.open({
    directory: { storePath: join(directory, 'store'), logStorePath: join(directory, 'log-store') },
    encryptor: null,
    isExpected: true,
    deferAboveBytes,
    logger: silentLogger,
    clock: nodeClock,
    readSpace: async () => ({ freeBytes, totalBytes: 1e9 }),
    onProgress: () => undefined,
  });
  const versions = (await files.store.range(allOfKind('page'))).map(({ value }) => versionOf(value));
  const isClean =
    (await files.store.range(SUMMARIES)).length === 0 && !existsSync(join(directory, 'store.values'));
  const { findings, suspectRanges } = files.faults;
  await files.close();
  return { versions, isClean, findings, suspectRanges };
}

async function flip(path: string, at: number) {
  const bytes = await readFile(path);
  bytes[at]! ^= 0x10;
  await writeFile(path, bytes);
}

const WHOLE = { versions: [1, 2, 3, 4, 5, 6], isClean: true, findings: [], suspectRanges: [] };

it('moves the live values, and brings back none that was deleted or replaced', async () => {
  await prepare([
    { type: 'del', key: keyOf(2) },
    { type: 'put', key: keyOf(5), value: contentOf(50) },
  ]);
  expect(await start()).toEqual({ ...WHOLE, versions: [1, 3, 4, 50, 6] });
});

it.each([
  ['its summary is lost', true, false],
  ['its list is damaged', false, true],
  ['both happen', true, true],
])("keeps a file's values if %s", async (_, isSummaryLost, isListDamaged) => {
  await prepare(isSummaryLost ? [{ type: 'del', key: summaryKey(1) }] : []);
  if (isListDamaged) await flip(pathOf(1), 11);
  expect(await start()).toEqual(WHOLE);
});

it('moves damage along with its value', async () => {
  await prepare();
  await flip(pathOf(1), 3 * VALUE_BYTES);
  expect((await start()).versions).toEqual([1, 2, WRONG, 4, 5, 6]);
});

it.each([
  ['missing', () => rm(pathOf(1)), [LOST, LOST, LOST]],
  ['too short', () => truncate(pathOf(1), 2 * VALUE_BYTES), [1, WRONG, LOST]],
  [
    'unreadable',
    () => {
      const { read } = ValueFile.prototype;
      vi.spyOn(ValueFile.prototype, 'read').mockImplementation(async function (this: ValueFile, pointer) {
        return pointer.file === 1 ? null : read.call(this, pointer);
      });
    },
    [LOST, LOST, LOST],
  ],
])("makes a file's keys suspect if it is %s, until they are repaired", async (what, harm, versions) => {
  await prepare();
  await harm();
  const found = { versions: [...versions, 4, 5, 6], suspectRanges: [{ gte: keyOf(1), lt: after(keyOf(3)) }] };
  expect(await start()).toMatchObject({ ...found, findings: [expect.stringContaining(what)] });
  expect(await start()).toMatchObject({ ...found, findings: [] });
});

it.each([0, 1e9])(
  'notices that all files are lost, if checks wait above %i bytes',
  async (deferAboveBytes) => {
    await prepare();
    await rm(valuesPath, { recursive: true });
    expect((await start({ deferAboveBytes })).findings).toHaveLength(2);
  },
);

it('says how much room it needs, and continues once it has that', async () => {
  await prepare();
  await expect(start({ freeBytes: 5 * VALUE_BYTES })).rejects.toMatchObject({ code: 'DISK_FULL' });
  expect([1, 2].map((file) => existsSync(pathOf(file)))).toEqual([true, false]);
  expect(await start({ freeBytes: 6 * VALUE_BYTES })).toEqual(WHOLE);
});

it('loses nothing in a power cut', async () => {
  await prepare();
  const { steps, from } = await DiskWitness.watch(
    home,
    { stores: ['store', 'log-store'] },
    async (witness) => {
      const from = witness.steps.length;
      await start();
      return { steps: witness.steps, from };
    },
  );
  const directory = join(root, 'left');
  await cutPowerAtEach(steps, { from, phaseOf: () => 0 }, async (image) => {
    await writeImage(image, directory);
    expect(await start({ directory })).toEqual(WHOLE);
  });
});

it('reads a damaged compressed value at its size, also without the addon', () => {
  const portable = loadSnappy(() => expect.fail());
  const stored = packed(contentOf(1, 200));
  expect(stored.length).toBeLessThan(200);
  expect(versionOf(decompress(stored, 200, portable))).toBe(1);
  for (const at of stored.keys()) {
    const damaged = Uint8Array.from(stored, (byte, i) => (i === at ? byte ^ 0x84 : byte));
    for (const snappy of [undefined, portable]) expect(decompress(damaged, 200, snappy)).toHaveLength(200);
  }
});

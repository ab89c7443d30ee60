/** The cache files of a compute node: what they keep, what they must forget, and how they share the disk. */
import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { CacheFile, VolumeHistory } from '../../../../../compute-node/engine/cache/cache-file.ts';
import { CacheFiles, type CacheFilesOptions } from '../../../../../compute-node/engine/cache/cache-files.ts';
import { pageChecksum } from '../../../../../compute-node/engine/cache/page-checksum.ts';
import { SharedPages } from '../../../../../compute-node/engine/cache/shared-pages.ts';
import { VolumeCache } from '../../../../../compute-node/engine/cache/volume-cache.ts';
import { nodeCrc32 } from '../../../../../src/adapters/crc32.ts';
import { masterKey } from '../../../../../src/adapters/encryption/master-keys.ts';
import { GIB, MIB, PAGE_SIZE_BYTES } from '../../../../../src/base/limits.ts';
import { type RunId, toLsn, type VolumeId } from '../../../../../src/log/lsn.ts';
import {
  CacheFileScenario,
  testCacheOptions,
  versionOf,
} from '../../../../support/engine/cache-file-scenario.ts';
import { tempCacheFile } from '../../../../support/engine/temp-cache-file.ts';

const SEEDS = Number(process.env.TIDEMARK_CACHE_SEEDS ?? 6);
const LSN = 0x0a0b_0c0d;
const UNCHANGED: VolumeHistory = {
  state: () => ({ run: 1 as RunId, lsn: toLsn(LSN), headEpoch: { number: 1, writerId: 'a' } }),
  changedSince: async () => new Set(),
};
const into = new Uint8Array(PAGE_SIZE_BYTES);

let directory: string;
let files: CacheFiles;
const views: SharedPages[] = [];
const unclosed = new Set<CacheFile>();

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'tidemark-test-cache-'));
});
afterEach(async () => {
  for (const view of views.splice(0)) view.close();
  for (const file of unclosed) await file.close(false, Promise.resolve()).then(() => file.settled);
  unclosed.clear();
  await files?.close();
  rmSync(directory, { recursive: true, force: true });
});

async function start(more: Partial<CacheFilesOptions> = {}) {
  await files?.close();
  files = (await CacheFiles.open(testCacheOptions(directory, more))) as CacheFiles;
}

async function open(volume = 'v', history = UNCHANGED, memoryPages = 8) {
  const file = files.fileFor(volume as VolumeId, history);
  const pages = SharedPages.create(memoryPages * PAGE_SIZE_BYTES, file.index.buffers);
  views.push(pages);
  unclosed.add(file);
  file.start(pages);
  await file.settled;
  const numbers = (count: number, first: number) => Array.from({ length: count }, (_, i) => first + i);
  return {
    file,
    pages,
    fill: (count = 100, first = 1) => {
      for (const page of numbers(count, first)) pages.putFetched(page, LSN, LSN, null, versionOf(LSN), 'now');
    },
    /** Counts the pages that either tier returns. */
    found: (count = 100, first = 1) =>
      numbers(count, first).filter((page) => pages.read(page, LSN, into) === 'data').length,
    close: async (mayKeep = true) => {
      unclosed.delete(file);
      void file.close(mayKeep, Promise.resolve());
      await files.settled();
    },
  };
}

async function keep(volume = 'v', count = 100) {
  const cache = await open(volume);
  cache.fill(count);
  await cache.close();
}

const stored = (suffix = '') =>
  readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name.endsWith(suffix))
    .map((entry) => join(entry.parentPath, entry.name));
const hasPlaintext = () =>
  stored().some((path) => readFileSync(path).includes(Buffer.from(versionOf(LSN).subarray(0, 16))));
const maintain = async () => {
  await files.maintain();
  await files.settled();
};

describe('a cache file', () => {
  it('returns only the versions of the read point, whatever happens to it', async () => {
    const counts = [];
    for (let seed = 1; seed <= SEEDS; seed += 1) counts.push(await CacheFileScenario.run(seed));
    expect(Math.min(...counts.map(({ fileHits }) => fileHits))).toBeGreaterThan(100);
    expect(Math.max(...counts.map(({ revived }) => revived))).toBeGreaterThan(100);
  });

  it('gets no pages while the volume fits in memory, and all of them at a close', async () => {
    await start();
    const cache = await open('v', UNCHANGED, 512);
    cache.fill();
    expect(files.status.bytes).toBe(0);
    await cache.close();
    await start();
    expect((await open()).found()).toBe(100);
  });

  it('has the checksums that the reference implementation of XXH32 computes', () => {
    expect(pageChecksum(new Uint8Array(PAGE_SIZE_BYTES).map((_, i) => i * 7))).toBe(0xc1ff_0304);
  });

  it('guards a slot with one lock, and allows it one write at a time', () => {
    const { index, remove } = tempCacheFile({ slots: 192 });
    remove();
    const pages = SharedPages.create(32 * MIB, index.buffers);
    for (let page = 1; page < 1_000; page += 1) expect(pages.partOf(page + 192)).toBe(pages.partOf(page));
    expect([index.claim(0, 1, 5, false), index.claim(0, 193, 5, false)]).toEqual([true, false]);
    index.finish(1, 0);
    expect(index.claim(0, 193, 5, false)).toBe(true);
  });

  it('lets a scan displace neither its pages nor those in memory', async () => {
    await start({ diskBytes: 64 * PAGE_SIZE_BYTES });
    const { pages, fill, found } = await open();
    fill(60);
    for (let page = 65; page < 300; page += 1) pages.putFetched(page, LSN, LSN, null, versionOf(LSN), 'scan');
    expect(found(60)).toBe(60);
    const before = pages.fileReads;
    expect([found(3), pages.fileReads - before]).toEqual([3, 0]);
  });

  it("forgets a damaged page for all threads, and survives another thread's end", async () => {
    await start();
    const { pages, fill, found, file } = await open();
    fill();
    const other = new SharedPages(pages.buffers);
    writeFileSync(file.index.buffers.path, Buffer.alloc(2 * PAGE_SIZE_BYTES, 1), { flag: 'r+' });
    expect([other.read(1, LSN, into), pages.has(1, LSN), files.status.errors]).toEqual(['nothing', false, 1]);
    other.close();
    expect(found()).toBe(99);
  });

  it('is replaced after it has been deleted with its folder', async () => {
    await start();
    const { fill, found } = await open();
    fill();
    rmSync(dirname(stored()[0] as string), { recursive: true });
    await maintain();
    fill();
    expect([found(), stored().length]).toEqual([100, 1]);
  });

  it('takes the pages that a shrinking cache drops', async () => {
    await start({ diskBytes: 8 * MIB });
    const file = files.fileFor('v' as VolumeId, UNCHANGED);
    const cache = new VolumeCache(4 * MIB, () => file);
    views.push(cache.pages);
    unclosed.add(file);
    cache.grow(2);
    await file.settled;
    for (let page = 1; page <= 900; page += 1)
      cache.pages.putFetched(page, LSN, LSN, null, versionOf(LSN), 'now');
    expect(cache.shrink(1)).toEqual([]);
    await file.settled;
    expect(cache.shrink(1)).toHaveLength(1);
    for (let page = 1; page <= 900; page += 1) expect(cache.pages.has(page, LSN)).toBe(true);
  });
});

describe('a kept file', () => {
  it('belongs to one volume, and goes when that is dropped', async () => {
    await start();
    await keep();
    const other = await open('clone');
    expect(other.found()).toBe(0);
    await other.close();
    files.forget((volume) => volume === 'v');
    await files.settled();
    expect(stored()).toEqual([]);
  });

  it('has no index while it is in use, so a crash leaves nothing', async () => {
    await start();
    await keep();
    expect(stored('.index')).toHaveLength(1);
    expect((await open()).found()).toBe(100);
    expect(stored('.index')).toEqual([]);
    await start();
    expect(stored()).toEqual([]);
  });

  it('goes straight to an engine that opens before the previous one has closed', async () => {
    await start();
    const replica = await open('v', UNCHANGED, 512);
    replica.fill();
    const opening = open();
    await replica.close();
    expect((await opening).found()).toBe(100);
  });

  it('lacks the parts that a dying thread had locked', async () => {
    await start();
    const cache = await open('v', UNCHANGED, 128);
    cache.fill();
    cache.pages.locks.lock(0);
    await cache.close();
    const { pages, found } = await open('v', UNCHANGED, 128);
    for (let page = 1; page <= 100; page += 1) expect(found(1, page)).toBe(pages.partOf(page) === 0 ? 0 : 1);
  });

  it.each([
    ['its state is no longer retained', { ...UNCHANGED, changedSince: async () => null }, null],
    ['its header is damaged', UNCHANGED, 20],
    ['its entries are damaged', UNCHANGED, -20],
  ])('is deleted if %s', async (_why, history, damagedAt) => {
    await start();
    await keep();
    const [path] = stored('.index') as [string];
    const bytes = readFileSync(path);
    if (damagedAt !== null)
      bytes.fill(
        7,
        (bytes.length + damagedAt) % bytes.length,
        ((bytes.length + damagedAt) % bytes.length) + 1,
      );
    writeFileSync(path, bytes);
    await start();
    expect((await open('v', history)).found()).toBe(0);
    expect(stored().map((file) => statSync(file).size)).toEqual([0]);
  });

  it('is deleted if it has the format of 0.5.0, which cannot prove its history', async () => {
    await start();
    await keep();
    const [path] = stored('.index') as [string];
    const bytes = readFileSync(path);
    bytes.write('"format":1', bytes.indexOf('"format":'));
    bytes.writeUInt32LE(nodeCrc32(bytes.subarray(8, 8 + bytes.readUInt32LE(4))));
    writeFileSync(path, bytes);
    await start();
    expect(stored()).toEqual([]);
  });

  it('is not made after a failure, or of a few pages', async () => {
    await start();
    const failed = await open();
    failed.fill();
    await failed.close(false);
    await keep('small', 10);
    expect(stored()).toEqual([]);
  });
});

describe('encryption', () => {
  const encrypted = { isStoragePlain: async () => false };

  it.each([
    ['the storage nodes encrypt', encrypted],
    ['no storage node responds', { isStoragePlain: () => Promise.reject(new Error('no response')) }],
  ])('leaves no plaintext if %s, and the master key reads it after a restart', async (_why, options) => {
    await start(options);
    await keep();
    expect([stored().length, hasPlaintext()]).toEqual([2, false]);
    await start(options);
    expect((await open()).found()).toBe(100);
  });

  it('gives up a file of another master key', async () => {
    await start(encrypted);
    await keep();
    await start({ ...encrypted, loadMasterKey: async () => masterKey(new Uint8Array(32).fill(1)) });
    expect((await open()).found()).toBe(0);
  });

  it('without a master key, keeps a file until the process ends', async () => {
    await start({ ...encrypted, loadMasterKey: async () => null });
    await keep();
    const again = await open();
    expect([again.found(), hasPlaintext()]).toEqual([100, false]);
    await again.close();
    await files.close();
    expect(readdirSync(directory)).toEqual([]);
  });

  it('removes all plaintext once the cluster is encrypted', async () => {
    let isPlain = true;
    await start({ isStoragePlain: async () => isPlain });
    await keep('closed');
    const { fill, found } = await open();
    fill();
    expect(hasPlaintext()).toBe(true);
    isPlain = false;
    await files.checkKeys();
    await maintain();
    fill();
    expect([found(), hasPlaintext()]).toEqual([100, false]);
  });
});

describe('the disk budget', () => {
  const pagesOnDisk = () =>
    stored('.pages').reduce((sum, path) => sum + (statSync(path).blocks * 512) / PAGE_SIZE_BYTES, 0);

  it('holds across volumes, and goes to an active one from kept files and then from idle ones', async () => {
    await start({ diskBytes: 256 * PAGE_SIZE_BYTES });
    await keep('closed');
    const [idle, active] = [await open('idle'), await open('active')];
    idle.fill(108);
    active.fill(250);
    expect([files.status.bytes / PAGE_SIZE_BYTES, active.found(250) < 70]).toEqual([256, true]);
    await maintain();
    expect([files.status.keptFiles, idle.file.index.get('used')]).toEqual([0, 100]);
    active.fill(250);
    await maintain();
    active.fill(250);
    expect([active.found(250), idle.file.index.get('used')]).toEqual([250, 0]);
    expect(pagesOnDisk()).toBeLessThanOrEqual(260);
  });

  it('is a fifth of the free space by default, and yields when others need the disk', async () => {
    let freeBytes = 5_000 * PAGE_SIZE_BYTES;
    await start({ diskBytes: null, readFreeSpace: async () => ({ freeBytes, totalBytes: GIB }) });
    expect(files.status.limitBytes).toBe(1_000 * PAGE_SIZE_BYTES);
    (await open()).fill(908);
    freeBytes = 2_000 * PAGE_SIZE_BYTES;
    await maintain();
    expect(files.status.bytes).toBe(900 * PAGE_SIZE_BYTES);
    freeBytes = 1_500 * PAGE_SIZE_BYTES;
    await maintain();
    expect([files.status.bytes, pagesOnDisk()]).toEqual([0, 0]);
  });

  it('lets a file that shares it follow a new workload', async () => {
    await start({ diskBytes: 256 * PAGE_SIZE_BYTES });
    const [busy, moving] = [await open('busy'), await open('moving')];
    busy.fill(200);
    moving.fill(72);
    for (let round = 0; round < 12; round += 1) {
      busy.found(200);
      if (moving.found(50, 100) < 50) moving.fill(50, 100);
      await maintain();
    }
    expect([busy.found(192), moving.found(50, 100)]).toEqual([192, 50]);
  });
});

describe('the cache directory', () => {
  it('is not used if others can write to it, or if it cannot be made', async () => {
    await start();
    await keep();
    chmodSync(dirname(stored()[0] as string), 0o777);
    expect(await CacheFiles.open(testCacheOptions(directory))).toBeNull();
    expect(await CacheFiles.open(testCacheOptions(stored()[0] as string))).toBeNull();
  });

  it('has its open files touched, so that no sweep deletes an idle one', async () => {
    await start();
    const { path } = (await open()).file.index.buffers;
    utimesSync(path, 1, 1);
    await expect.poll(() => statSync(path).mtimeMs).toBeGreaterThan(1_000);
    await testCacheOptions(directory).directory.sweep(() => false);
    expect(stored()).toEqual([path]);
  });

  it('loses the folders of nodes that have been gone for a week, and nothing else', async () => {
    const names = ['other', 'tidemark-cache-0000000000000000', 'tidemark-cache-1111111111111111'];
    for (const name of names) mkdirSync(join(directory, name), { mode: 0o700 });
    for (const name of names.slice(0, 2)) utimesSync(join(directory, name), 1, 1);
    await start();
    await expect
      .poll(() => readdirSync(directory).filter((name) => names.includes(name)))
      .toEqual([names[0], names[2]]);
  });
});

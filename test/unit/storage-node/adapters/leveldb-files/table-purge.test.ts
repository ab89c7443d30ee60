import { randomBytes } from 'node:crypto';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { KIB } from '../../../../../src/base/limits.ts';
import { LevelStore } from '../../../../../storage-node/adapters/level-store.ts';
import { TablePurge } from '../../../../../storage-node/adapters/leveldb-files/table-purge.ts';

const PAGES = 50;
const VALUE = new Uint8Array(randomBytes(4 * KIB));
const UNSYNCED = { sync: false };

let directory: string;
let store: LevelStore;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'tidemark-purge-'));
  store = await LevelStore.open(directory);
});
afterEach(async () => {
  await store.close();
  await rm(directory, { recursive: true });
});

const keysOf = (volume: number) =>
  Array.from({ length: PAGES }, (_, page) => Uint8Array.of(1, (volume * 37) % 256, page));
const write = (volume: number) =>
  store.batch(
    keysOf(volume).map((key) => ({ type: 'put', key, value: VALUE })),
    UNSYNCED,
  );
const drop = (volume: number) =>
  store.batch(
    keysOf(volume).map((key) => ({ type: 'del', key })),
    UNSYNCED,
  );

async function finish(purge = new TablePurge(store)): Promise<void> {
  for (let steps = 0; await purge.step(); steps += 1) expect(steps).toBeLessThan(50);
}

it.each([
  ['that share a table with their deletions', 10, false],
  ['in many tables', 150, false],
  ['after a restart', 150, true],
])('frees deleted values %s, keeps the others, and then rewrites nothing', async (_, count, restarts) => {
  const volumes = Array.from({ length: count }, (_, volume) => volume);
  const kept = volumes.filter((volume) => volume % 5 === 0);
  for (const volume of volumes) await write(volume);
  for (const volume of volumes) if (!kept.includes(volume)) await drop(volume);
  if (restarts) {
    await store.close();
    store = await LevelStore.open(directory);
  }
  await finish();
  expect(await store.sizeBytes()).toBeLessThan(1.05 * kept.length * PAGES * VALUE.length);
  for (const volume of volumes) {
    const intact = (await store.getMany(keysOf(volume))).filter(
      (value) => value && Buffer.compare(value, VALUE) === 0,
    );
    expect(intact.length).toBe(kept.includes(volume) ? PAGES : 0);
  }
  store.reclaim = store.flush = () => Promise.reject(new Error('nothing is left to do'));
  await finish();
});

it('notices deletions after it has ended', async () => {
  const purge = new TablePurge(store);
  await write(1);
  await finish(purge);
  await drop(1);
  await finish(purge);
  expect(store.tables()).toEqual([]);
});

it('ends at a table that has only one deletion', async () => {
  await store.batch([{ type: 'del', key: Uint8Array.of(1) }], UNSYNCED);
  await finish();
  expect(store.tables()).toHaveLength(1);
});

it('reports a damaged table instead of compacting it', async () => {
  await write(1);
  await drop(2);
  await store.flush();
  const { path } = store.tables()[0]!;
  await writeFile(path, (await readFile(path)).fill(0, 100, 200));
  await expect(finish()).rejects.toMatchObject({ code: 'CORRUPT' });
});

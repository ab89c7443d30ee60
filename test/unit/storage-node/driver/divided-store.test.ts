import { expect, test } from 'vitest';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import type { KvOp } from '../../../../src/env/env.ts';
import type { PgIndex, VolumeId } from '../../../../src/log/lsn.ts';
import { SegmentKeys, allOfKind } from '../../../../storage-node/core/api/keys.ts';
import { DividedStore } from '../../../../storage-node/driver/divided-store.ts';
import { MARKER_KEY, readMarker } from '../../../../storage-node/driver/journal-marker.ts';
import { divideStore, isDivided } from '../../../../storage-node/old-formats/undivided-store.ts';
import { MemoryKv } from '../../../support/storage/memory-kv.ts';

class Part extends MemoryKv {
  flushes = 0;
  async flush(): Promise<void> {
    this.flushes += 1;
  }
  async reclaim(): Promise<void> {}
}

const keys = new SegmentKeys('vol00000' as VolumeId, 0 as PgIndex);
const put = (key: Uint8Array, value = 1): KvOp => ({ type: 'put', key, value: Uint8Array.of(value) });
const ofLog = [keys.chunk(7 as never), keys.manifest, keys.retention];
const ofPages = [keys.image(3 as never, 7 as never), keys.progress, keys.round(7 as never)];

async function written() {
  const [pages, log] = [new Part(), new Part()];
  await pages.batch(
    [...ofLog, ...ofPages].map((key) => put(key)),
    { sync: false },
  );
  const divide = () => divideStore(pages, log, { logger: silentLogger });
  return { pages, log, store: new DividedStore(pages, log), divide };
}

const found = async (part: Part, wanted: readonly Uint8Array[]) =>
  (await part.getMany(wanted)).map((value) => value?.[0]);

test('a division makes the log separate, and leaves reads unchanged', async () => {
  const { pages, log, store, divide } = await written();
  expect(await found(pages, [...ofLog, ...ofPages])).toEqual([1, 1, 1, 1, 1, 1]);
  await divide();
  expect(await found(log, [...ofLog, ...ofPages])).toEqual([1, 1, 1, undefined, undefined, undefined]);
  expect(await found(pages, [...ofLog, ...ofPages])).toEqual([undefined, undefined, undefined, 1, 1, 1]);

  await store.batch([put(keys.manifest, 2), put(keys.progress, 2)], { sync: false });
  const values = await store.getMany([keys.chunk(7 as never), keys.manifest, keys.progress]);
  expect(values.map((value) => value?.[0])).toEqual([1, 2, 2]);
  expect([...(await store.range(allOfKind('manifest')))]).toMatchObject([{ value: Uint8Array.of(2) }]);
  expect(await found(log, [keys.manifest])).toEqual([2]);
});

test('an interrupted division is redone, and a completed one leaves both parts alone', async () => {
  const { pages, log, divide } = await written();
  // The copy is complete, but the original was only partly deleted.
  await log.batch(
    ofLog.map((key) => put(key)),
    { sync: false },
  );
  await pages.batch([{ type: 'del', key: keys.manifest }], { sync: false });
  expect(await isDivided(pages)).toBe(false);
  await divide();
  expect(await isDivided(pages)).toBe(true);
  expect(await found(log, ofLog)).toEqual([1, 1, 1]);

  const { flushes } = log;
  await divide();
  expect(log.flushes).toBe(flushes);
  expect(await found(log, ofLog)).toEqual([1, 1, 1]);
});

test('a range that needs both parts is refused', async () => {
  const { store } = await written();
  const range = { gte: keys.round(7 as never), lt: keys.progress };
  await expect(store.range(range)).rejects.toThrow('within one of the two stores');
});

test("the journal's marker in the page store counts until the log store has one", async () => {
  const { pages, store, divide } = await written();
  const marker = (sequence: number): KvOp[] => [
    { type: 'put', key: MARKER_KEY, value: new Uint8Array(8).with(7, sequence) },
  ];
  await divide();
  await pages.batch(marker(5), { sync: false });
  await divide();
  expect(await readMarker(store)).toBe(5);
  await store.batch(marker(6), { sync: false });
  await divide();
  expect(await readMarker(store)).toBe(6);
});

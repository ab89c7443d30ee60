/** The extent layer on a store and a disk in memory, with the store's writer and the collector. A test can delay any access. */
import assert from 'node:assert/strict';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import type { KvOp, KvRange } from '../../../src/env/env.ts';
import { type Lsn, NO_LSN, type PageNumber, type PgIndex, type VolumeId } from '../../../src/log/lsn.ts';
import { blockOf, PageRows, rowSeed } from '../../../src/log/page-rows.ts';
import { ExtentCollector } from '../../../storage-node/adapters/extents/collector.ts';
import type { ExtentDisk } from '../../../storage-node/adapters/extents/extent-disk.ts';
import { ExtentStore } from '../../../storage-node/adapters/extents/extent-store.ts';
import type { ExtentLimits } from '../../../storage-node/adapters/extents/parts.ts';
import type { Conditions } from '../../../storage-node/adapters/file-collector.ts';
import {
  allOfKind,
  type KIND,
  LAST_PAGE,
  parsePageKey,
  SegmentKeys,
} from '../../../storage-node/core/api/keys.ts';
import { decodeRecordEntry, type RowsPut, type StoreOp } from '../../../storage-node/core/api/rows.ts';
import { StoreWriter } from '../../../storage-node/driver/store-writer.ts';
import { SeededRandom } from '../seeded-random.ts';
import { ExtentDirectory, MemoryExtentDisk } from './memory-extent-disk.ts';
import { MemoryKv } from './memory-kv.ts';
import { kvOf } from './storage-disk.ts';

export const VOLUME = 'vol00000' as VolumeId;
export const PG = 0 as PgIndex;
export const KEYS = new SegmentKeys(VOLUME, PG);
export const ALL_PAGES = KEYS.pagesBetween(0 as PageNumber, LAST_PAGE);
export const BODY_BYTES = 100;
export const PLENTY: Conditions = {
  load: () => 'short',
  spareBytes: () => 1e9,
  pause: async () => undefined,
};
const LIMITS: ExtentLimits = {
  extentBytes: 300,
  fileBytes: 1e6,
  mapRows: 200,
  cachedMapBytes: 1e6,
  deadBytes: 600,
};

/** The writer's pause never ends, so only what is waited for gets written. */

type Access = 'disk read' | 'disk write' | 'store read' | 'store flush';

export const span = (first: number, count: number): number[] =>
  Array.from({ length: count }, (_, i) => first + i);

export function bodyOf(page: number, lsn: number): Uint8Array {
  return Uint8Array.from({ length: BODY_BYTES }, (_, i) => (page * 7 + lsn * 13 + i) % 251);
}

/** Returns rows for ascending pages, with their bodies in one block. The store takes any bytes for a chunk, so the block can be one. */
export function rowsPut(pages: readonly number[], lsn: number, isImage = true, volume = VOLUME): RowsPut {
  const table = PageRows.allocate(pages.length);
  for (const [i, page] of pages.entries())
    table.put(i, page as PageNumber, lsn as Lsn, isImage, NO_LSN, BODY_BYTES);
  const { bytes, rows } = blockOf(table, (i) => bodyOf(pages[i] as number, lsn));
  for (let i = 0; i < rows.length; i += 1) rows.addChecksum(i, bytes, rowSeed(volume, PG), nodeCrc32);
  return { type: 'rows', key: new SegmentKeys(volume, PG).pagePrefix, rows, sources: [bytes] };
}

export function deletions(pages: readonly number[], lsn: number): KvOp[] {
  return pages.map((page) => ({ type: 'del', key: KEYS.image(page as PageNumber, lsn as Lsn) }));
}

/** Lets everything run that is not held. The rig has no timers of its own. */
export async function settle(): Promise<void> {
  await nextTurn();
}

export class ExtentRig {
  extents!: ExtentStore;
  writer!: StoreWriter;
  collector!: ExtentCollector;
  isReplayed = true;
  unreadableWarnings = 0;
  readonly directory = new ExtentDirectory();
  readonly random: SeededRandom;
  kv = new MemoryKv();
  /** What the store had at its last flush. */
  flushed = new MemoryKv();
  readonly #limits: ExtentLimits;
  readonly #holds = new Map<Access, Promise<void>>();

  constructor(limits: Partial<ExtentLimits> = {}, seed = 1) {
    this.#limits = { ...LIMITS, ...limits };
    this.random = new SeededRandom(seed);
  }

  /** Starts a process on what the last one has left. */
  async start(wrap = (disk: ExtentDisk): ExtentDisk => disk): Promise<this> {
    const { kv, random } = this;
    const read = async <Result>(result: Result): Promise<Result> =>
      this.#pass('store read').then(() => result);
    const store = {
      get: (key: Uint8Array) => read(kv.getNow(key)),
      getMany: (keys: readonly Uint8Array[]) => read(keys.map((key) => kv.getNow(key))),
      range: (query: KvRange) => read(kv.rangeNow(query)),
      batch: async (ops: readonly KvOp[]) => kv.batchNow(ops),
      close: async () => undefined,
      flush: async () => {
        await this.#pass('store flush');
        this.flushed = kv.copy();
      },
    };
    const disk = new MemoryExtentDisk(this.directory, (what, act) => this.#pass(`disk ${what}`).then(act));
    const extents = await ExtentStore.open({
      store,
      disk: wrap(disk),
      crc32: nodeCrc32,
      random,
      limits: this.#limits,
    });
    const writer = new StoreWriter(extents, (error) => assert.fail(error));
    const between = (work: () => Promise<void>): void => writer.between(work);
    const collector = new ExtentCollector({
      parts: extents.parts,
      between,
      isReplayed: () => this.isReplayed,
      onUnreadable: () => {
        this.unreadableWarnings += 1;
      },
      random,
    });
    return Object.assign(this, { extents, writer, collector });
  }

  /** Loses all that is not flushed, and starts again. */
  cutPower(): Promise<this> {
    this.#holds.clear();
    this.kv = this.flushed.copy();
    this.directory.tear(() => this.random.next());
    return this.start();
  }

  /** Delays the next access of this kind until the returned function is called. A read of the store has its result by then. */
  hold(access: Access): () => void {
    let release = (): void => undefined;
    this.#holds.set(
      access,
      new Promise((resolve) => {
        release = resolve;
      }),
    );
    return release;
  }

  put(...ops: readonly StoreOp[]): Promise<void> {
    this.writer.put(ops);
    return this.writer.written();
  }

  /** Returns what the journal and the log get for a chunk. */
  logged(lsn: number, chunk: Uint8Array): KvOp {
    const [op] = this.extents.withPointers([{ kind: 'home', key: KEYS.chunk(lsn as Lsn), value: chunk }]);
    assert(op?.kind === 'home');
    return kvOf(op);
  }

  /** Writes pages as a bulk commit and its round do. */
  async commit(pages: readonly number[], lsn: number): Promise<RowsPut> {
    const put = rowsPut(pages, lsn);
    await this.extents.write(VOLUME, PG, put.sources[0] as Uint8Array);
    await this.put(this.logged(lsn, put.sources[0] as Uint8Array), put);
    return put;
  }

  async collect(conditions = PLENTY): Promise<void> {
    await this.collector.deleteDead(conditions);
    await this.collector.rewrite(conditions);
  }

  /** Returns the page of each entry, or its negative if the entry is reported as damaged. Wrong bytes fail the test. */
  async pages(): Promise<number[]> {
    return (await this.extents.range(ALL_PAGES)).map(({ key, value }) => {
      const { page, lsn } = parsePageKey(key);
      let body: Uint8Array;
      try {
        ({ body } = decodeRecordEntry(key, value, nodeCrc32));
      } catch {
        return -page;
      }
      assert.deepEqual(body, bodyOf(page, lsn));
      return page;
    });
  }

  async chunks(): Promise<Uint8Array[]> {
    return (await this.extents.range(KEYS.chunksAfter(NO_LSN))).map(({ value }) => value);
  }

  get fileNames(): string[] {
    return [...this.directory.files.keys()];
  }

  /** Flips a bit in the first value of this kind. */
  damage(kind: keyof typeof KIND, at: number): void {
    const [entry] = this.kv.rangeNow(allOfKind(kind));
    assert(entry !== undefined);
    this.kv.batchNow([
      { type: 'put', key: entry.key, value: entry.value.with(at, (entry.value[at] as number) ^ 1) },
    ]);
  }

  async #pass(access: Access): Promise<void> {
    const held = this.#holds.get(access);
    this.#holds.delete(access);
    await held;
  }
}

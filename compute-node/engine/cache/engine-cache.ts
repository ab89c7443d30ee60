/**
 * An engine's page cache, which exists only while the volume is awake. A sleeping volume remembers which pages it was
 * using, and parks them. It fetches those that it has lost with one request before it gets a thread, so that its first
 * statement blocks none.
 *
 * Invariants
 * 1. Only the versions that are valid at VDL are parked. A cache file is revived like that of a closed volume.
 * 2. No thread has the cache while it is being filled here.
 */
import { nodeTimers } from '../../../src/adapters/timers.ts';
import { within } from '../../../src/adapters/within.ts';
import { toPageNumber } from '../../../src/log/lsn.ts';
import type { PageVersion } from '../../../src/messages/pages.ts';
import type { VolumeLog } from '../../log/volume-log.ts';
import { BtreePage } from '../database-file/btree-page.ts';
import { databasePages } from '../database-file/sqlite-header.ts';
import { processCacheBudget } from './cache-budget.ts';
import { LikelyPages } from './likely-pages.ts';
import { AHEAD, EMPTY, NONE } from './page-slots.ts';
import type { NewCacheFile, VolumeCache } from './volume-cache.ts';

const MAX_REMEMBERED_PAGES = 48;
/** Only a volume's first misses say anything about the first statements of others. */
const MAX_NOTED_MISSES = 8;
/** After this long, the statement starts without the pages, and can be interrupted or time out as usual. */
const PRELOAD_TIMEOUT_MS = 2_000;

interface EngineCacheOptions {
  readonly volume: VolumeLog;
  readonly limitBytes: number;
  readonly newFile: NewCacheFile | undefined;
  readonly busyMs: () => number;
}

export class EngineCache {
  /** Null while the volume sleeps. */
  current: VolumeCache | null = null;
  isFilling = false;
  /** The number of pages that all wakes have fetched. */
  preloadedPages = 0;
  readonly #options: EngineCacheOptions;
  #remembered: readonly number[] = [1];
  #likely: LikelyPages | null = null;
  #notedMisses = 0;

  constructor(options: EngineCacheOptions) {
    this.#options = options;
  }

  /** Returns null if threads may use the cache at once, and otherwise a promise that resolves when they may. */
  open(): Promise<void> | null {
    const { volume, limitBytes, busyMs, newFile } = this.#options;
    const cache = processCacheBudget.open(limitBytes, busyMs, newFile);
    this.current = cache;
    const at = volume.vdl;
    const parked = processCacheBudget.parked.take(this, at);
    for (const { page, lsn, data } of parked) cache.pages.putFetched(page, lsn, at, null, data, 'rerun');
    return cache.isSmall && parked.length === this.#remembered.length ? null : this.#fill(cache);
  }

  /** Lets the cache grow if it is nearly full, or `comingPages` are about to fill it. */
  topUp(comingPages: number): void {
    if (this.current !== null) processCacheBudget.topUp(this.current, comingPages);
  }

  noteMiss(page: number): void {
    this.#notedMisses += 1;
    if (this.#notedMisses <= MAX_NOTED_MISSES) this.#likely?.noteMiss(page);
  }

  /** Call it once no thread has the cache. */
  sleep(): void {
    const cache = this.current;
    if (cache?.isSmall !== true) {
      this.#remembered = [1];
      this.close(true, Promise.resolve());
      return;
    }
    this.#park(cache);
    processCacheBudget.recycle(cache);
    this.current = null;
  }

  close(mayKeepFile: boolean, threadsStopped: Promise<unknown>): void {
    const cache = this.current;
    if (cache !== null) processCacheBudget.close(cache, cache.file?.close(mayKeepFile, threadsStopped));
    processCacheBudget.parked.drop(this);
    this.current = null;
  }

  #park({ pages: { slots } }: VolumeCache): void {
    const at = this.#options.volume.vdl;
    const flagOf = (slot: number, flag: number): number => (slots.flags[slot] as number) & flag;
    const readFirst = slots
      .heldSlots()
      .filter((slot) => flagOf(slot, EMPTY) === 0)
      .sort((a, b) => flagOf(a, AHEAD) - flagOf(b, AHEAD));
    const pages = new Set([1, ...readFirst.map((slot) => slots.page[slot] as number)]);
    this.#remembered = [...pages].slice(0, MAX_REMEMBERED_PAGES);
    const valid = this.#remembered
      .map((page) => slots.find(slots.bucketOf(page), page, at))
      .filter((slot) => slot !== NONE && flagOf(slot, EMPTY) === 0)
      .map((slot) => ({
        page: slots.page[slot] as number,
        lsn: slots.lsn[slot] as number,
        data: slots.frameOf(slot),
      }));
    processCacheBudget.parked.park(this, at, valid);
  }

  async #fill(cache: VolumeCache): Promise<void> {
    this.isFilling = true;
    await (cache.isSmall ? this.#preload(cache) : cache.file?.warmedUp);
    this.isFilling = false;
  }

  async #preload(cache: VolumeCache): Promise<void> {
    const missing = this.#remembered.filter((page) => !cache.pages.has(page, this.#options.volume.vdl));
    const [first] = await this.#fetch(
      cache,
      missing.sort((a, b) => a - b),
    );
    if (this.#remembered.length > 1 || first === undefined || first.lsn === 0) return;
    // Nothing is known about the volume's use, but every statement needs the schema, whose root is page 1.
    const schema = (BtreePage.parse(1, first.data)?.children() ?? []).filter((page) => page > 1);
    if (schema.length === 0) return;
    this.#likely = LikelyPages.of(first.data);
    const likely = this.#likely.pages.filter((page) => page <= databasePages(first.data));
    await this.#fetch(cache, [...new Set([...schema, ...likely])].slice(0, MAX_REMEMBERED_PAGES));
  }

  async #fetch(cache: VolumeCache, pages: readonly number[]): Promise<readonly PageVersion[]> {
    const { volume } = this.#options;
    const at = volume.vdl;
    // After a failure, the statement asks for the pages itself, and reports the error.
    const read = async (): Promise<readonly PageVersion[]> => volume.readPages(at, pages.map(toPageNumber));
    const versions = await within(
      nodeTimers,
      PRELOAD_TIMEOUT_MS,
      read().catch(() => []),
      [],
    );
    if (this.current !== cache) return [];
    this.preloadedPages += versions.length;
    for (const { page, lsn, data } of versions)
      cache.pages.putFetched(page, lsn, at, null, lsn === 0 ? null : data, 'rerun');
    return versions;
  }
}

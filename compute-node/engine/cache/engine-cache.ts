/**
 * An engine's page cache, which exists only while the volume is awake. A sleeping volume remembers which pages it was
 * using, and fetches them with one request before it gets a thread, so that its first statement blocks none.
 *
 * Invariants
 * 1. Only page numbers and the cache file outlast a sleep. The file is revived like that of a closed volume.
 * 2. No thread has the cache while it is being filled here.
 */
import { toPageNumber } from '../../../src/log/lsn.ts';
import type { PageVersion } from '../../../src/messages/pages.ts';
import type { VolumeLog } from '../../log/volume-log.ts';
import { BtreePage } from '../database-file/btree-page.ts';
import { processCacheBudget } from './cache-budget.ts';
import type { CacheFile } from './cache-file.ts';
import type { VolumeCache } from './volume-cache.ts';

const MAX_REMEMBERED_PAGES = 48;
/** After this long, the statement starts without the pages, and can be interrupted or time out as usual. */
const PRELOAD_TIMEOUT_MS = 2_000;

interface EngineCacheOptions {
  readonly volume: VolumeLog;
  readonly limitBytes: number;
  readonly newFile: (() => CacheFile | null) | undefined;
  readonly busyMs: () => number;
}

export class EngineCache {
  /** Null while the volume sleeps. */
  current: VolumeCache | null = null;
  file: CacheFile | null = null;
  isFilling = false;
  /** The number of pages that all wakes have fetched. */
  preloadedPages = 0;
  readonly #options: EngineCacheOptions;
  #remembered: readonly number[] = [1];

  constructor(options: EngineCacheOptions) {
    this.#options = options;
  }

  /** Resolves when threads may use the cache. */
  async open(): Promise<void> {
    const { limitBytes, busyMs, newFile } = this.#options;
    this.file = newFile?.() ?? null;
    const cache = processCacheBudget.open(limitBytes, busyMs, this.file);
    this.current = cache;
    this.isFilling = true;
    await (cache.isSmall ? this.#preload(cache) : this.file?.warmedUp);
    this.isFilling = false;
  }

  /** Lets the cache grow if it is nearly full, or `comingPages` are about to fill it. */
  topUp(comingPages: number): void {
    if (this.current !== null) processCacheBudget.topUp(this.current, comingPages);
  }

  /** Call it once no thread has the cache. */
  sleep(): void {
    const used = this.current?.isSmall === true ? this.current.pages.slots.pagesInUse() : [];
    this.#remembered = [...new Set([1, ...used])].slice(0, MAX_REMEMBERED_PAGES).sort((a, b) => a - b);
    this.close(true, Promise.resolve());
  }

  close(mayKeepFile: boolean, threadsStopped: Promise<unknown>): void {
    if (this.current !== null)
      processCacheBudget.close(this.current, this.file?.close(mayKeepFile, threadsStopped));
    this.current = null;
    this.file = null;
  }

  async #preload(cache: VolumeCache): Promise<void> {
    const [first] = await this.#fetch(cache, this.#remembered);
    if (this.#remembered.length > 1 || first === undefined || first.lsn === 0) return;
    // Nothing is known about the volume's use, but every statement needs the schema, whose root is page 1.
    const schema = (BtreePage.parse(1, first.data)?.children() ?? []).filter((page) => page > 1);
    if (schema.length > 0) await this.#fetch(cache, schema.slice(0, MAX_REMEMBERED_PAGES));
  }

  async #fetch(cache: VolumeCache, pages: readonly number[]): Promise<readonly PageVersion[]> {
    const { volume } = this.#options;
    const at = volume.vdl;
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<[]>((resolve) => {
      timer = setTimeout(resolve, PRELOAD_TIMEOUT_MS, []).unref();
    });
    // After a failure, the statement asks for the pages itself, and reports the error.
    const read = async (): Promise<readonly PageVersion[]> => volume.readPages(at, pages.map(toPageNumber));
    const versions = await Promise.race([read().catch(() => []), late]);
    clearTimeout(timer);
    if (this.current !== cache) return [];
    this.preloadedPages += versions.length;
    for (const { page, lsn, data } of versions)
      cache.pages.putFetched(page, lsn, at, null, lsn === 0 ? null : data, 'rerun');
    return versions;
  }
}

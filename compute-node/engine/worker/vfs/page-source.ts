/**
 * Supplies pages to SQLite from the cache, or else from storage through the main thread. A miss blocks this
 * thread until the response arrives.
 *
 * 1. A page is requested at min(read point, VDL), because storage serves nothing above VDL. That suffices:
 *    all of this engine's changes above VDL are in the cache (page-cache.ts, invariant 1).
 * 2. Buffered messages are flushed before the thread blocks, so that no response or MTR waits for a page.
 * 3. A failed fetch returns an error, never an older page.
 */
import { type ErrorCode, TidemarkError } from '../../../../src/base/errors.ts';
import { type Lsn, toLsn } from '../../../../src/log/lsn.ts';
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import type { PageResponse } from '../../worker-messages.ts';
import { isInteriorPage } from './btree-page.ts';
import type { Host } from './host.ts';
import type { PageCache } from './page-cache.ts';
import { MAX_WINDOW_PAGES, type Plan, type ReadAhead } from './read-ahead.ts';
import type { PageCounters } from './use-meter.ts';

/**
 * Storage reads hedge and time out on their own, with a better error. This timeout only guards against a bug
 * or a stalled main thread.
 */
const RESPONSE_TIMEOUT_MS = 60_000;
/** How often a blocked statement checks for an interrupt or a timeout. */
const INTERRUPT_CHECK_MS = 10;
/** Prefetching pauses while more than this many pages (4 MiB) are in flight. */
const MAX_AHEAD_PAGES = 4 * MAX_WINDOW_PAGES;
/** The limit on prefetched windows whose first page has not been read yet. */
const MAX_MARKERS = 64;
/** A fetched page can be evicted before it is read, but more than a few times in a row is a bug. */
const MAX_ATTEMPTS = 8;

interface Request {
  readonly pages: readonly number[];
  /** True if no statement is waiting for the response. */
  isAhead: boolean;
}

export interface Reader {
  readonly readAhead: ReadAhead;
  /** The database's size as this reader last saw it, which bounds read-ahead. */
  readonly knownSizePages: number;
  /** See ConnectOptions. */
  readonly isProbe?: boolean;
  isInterrupted(): boolean;
  /** Records that the reader received a page version with this LSN. */
  noteVersion(lsn: number): void;
  readonly taken: PageCounters;
}

export class PageSource {
  readonly #host: Host;
  readonly #cache: PageCache;
  readonly #requests = new Map<number, Request>();
  /** Maps each page in flight to its request. */
  readonly #pending = new Map<number, number>();
  /** The errors of failed requests that a statement is waiting for. */
  readonly #failures = new Map<number, TidemarkError>();
  /** Maps a window's first page to a function that prefetches the next window, oldest first. */
  readonly #markers = new Map<number, () => void>();
  #lastRequest = 0;
  #waitedMs = 0;

  constructor(host: Host, cache: PageCache) {
    this.#host = host;
    this.#cache = cache;
  }

  /**
   * Returns the page at read point `at`. Copy the result before the next read. Throws a TidemarkError on
   * failure, with code INTERRUPTED if the reader was interrupted.
   */
  read(page: number, at: Lsn, reader: Reader): Uint8Array {
    this.#passMarker(page);
    reader.taken.pages += 1;
    const cached = this.#cache.get(page, at);
    const data = cached ?? this.#fetch(page, at, reader);
    reader.noteVersion(this.#cache.returnedLsn);
    reader.readAhead.noteRead(page, isInteriorPage(page, data));
    reader.readAhead.lookups.noteRead(page, data);
    return data;
  }

  /** Requests those of the pages that are neither cached nor in flight, without waiting for them. */
  preload(pages: readonly number[], at: Lsn): void {
    const wanted = pages.filter((page) => this.#isWanted(page, at));
    for (let from = 0; from < wanted.length; from += MAX_WINDOW_PAGES)
      this.#request(wanted.slice(from, from + MAX_WINDOW_PAGES), at, true);
  }

  /** Blocks while any of the pages is in flight, until no response has arrived for `patienceMs`. */
  awaitPreloaded(pages: readonly number[], patienceMs: number): void {
    while (pages.some((page) => this.#pending.has(page))) {
      const response = this.#host.nextPageResponse(patienceMs);
      if (response === null) return;
      this.#take(response);
    }
  }

  /** The total time that this thread has been blocked waiting for pages. */
  get waitedMs(): number {
    return this.#waitedMs;
  }

  /** Processes the responses that have arrived. This is cheap if there are none. */
  takeResponses(): void {
    if (this.#requests.size === 0) return;
    for (;;) {
      const response = this.#host.nextPageResponse(0);
      if (response === null) return;
      this.#take(response);
    }
  }

  #fetch(page: number, at: Lsn, reader: Reader): Uint8Array {
    reader.taken.fetched += 1;
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
      this.takeResponses();
      const arrived = this.#cache.peek(page, at);
      if (arrived !== null) return arrived;
      const pending = this.#pending.get(page);
      if (pending !== undefined) {
        // The page is in flight. If that fails, the next attempt requests it itself and reports the error.
        this.#await(pending, reader);
        this.#failures.delete(pending);
      } else if (reader.isProbe === true && page !== 1) {
        this.preload([page], at);
        throw new TidemarkError('INTERRUPTED', 'the page was requested');
      } else {
        this.#fetchPlanned(page, at, reader);
      }
      const data = this.#cache.peek(page, at);
      if (data !== null) return data;
    }
    throw new TidemarkError(
      'INTERNAL',
      `page ${page} at LSN ${at} is still unavailable after ${MAX_ATTEMPTS} fetches`,
    );
  }

  #fetchPlanned(page: number, at: Lsn, reader: Reader): void {
    reader.readAhead.fitTo(this.#cache.capacity);
    const plan = this.#plan(page, at, reader);
    const last = reader.knownSizePages;
    const wanted = plan.now.filter((p) => p === page || (p >= 2 && p <= last && this.#isWanted(p, at)));
    const request = this.#request(wanted, at, false);
    if (plan.stream !== null) this.#prefetch(plan, at, reader);
    this.#await(request, reader);
    const failure = this.#failures.get(request);
    if (failure === undefined) return;
    this.#failures.delete(request);
    throw failure;
  }

  #plan(page: number, at: Lsn, reader: Reader): Plan {
    // Page 1 holds the database's size, which planning needs, so it is fetched alone.
    if (page === 1) return { now: [page], stream: null };
    return reader.readAhead.planMiss(page, reader.knownSizePages, (p) => this.#lookUp(p, at));
  }

  /** An interior page counts as used. SQLite keeps its own copy, so the cache would evict what planning needs. */
  #lookUp(page: number, at: Lsn): Uint8Array | null {
    const data = this.#cache.peek(page, at);
    return data !== null && isInteriorPage(page, data) ? this.#cache.use(page, at) : data;
  }

  /** Prefetches the stream's next window. Reading that window's first page prefetches the one after it. */
  #prefetch(plan: Plan, at: Lsn, reader: Reader): void {
    const { stream } = plan;
    if (stream === null || this.#pending.size > MAX_AHEAD_PAGES) return;
    const last = reader.knownSizePages;
    reader.readAhead.fitTo(this.#cache.capacity);
    for (;;) {
      const window = reader.readAhead.nextWindow(stream);
      if (window.length === 0) return;
      const pages = window.filter((page) => page >= 2 && page <= last && this.#isWanted(page, at));
      if (pages.length === 0) continue;
      // A later reader may have another read point; its reads are checked against that one.
      this.#markers.set(pages[0] as number, () => this.#prefetch(plan, at, reader));
      const oldest = this.#markers.keys().next();
      if (this.#markers.size > MAX_MARKERS && oldest.done !== true) this.#markers.delete(oldest.value);
      this.#request(pages, at, true);
      return;
    }
  }

  #passMarker(page: number): void {
    if (this.#markers.size === 0) return;
    const requestNext = this.#markers.get(page);
    if (requestNext === undefined) return;
    this.#markers.delete(page);
    requestNext();
  }

  #isWanted(page: number, at: Lsn): boolean {
    return !this.#pending.has(page) && !this.#cache.has(page, at);
  }

  #request(pages: readonly number[], at: Lsn, isAhead: boolean): number {
    this.#lastRequest += 1;
    const request = this.#lastRequest;
    this.#requests.set(request, { pages, isAhead });
    for (const page of pages) this.#pending.set(page, request);
    this.#host.post({ kind: 'fetch', request, at: toLsn(Math.min(at, this.#host.vdl())), pages });
    if (isAhead) this.#host.flush();
    return request;
  }

  #await(request: number, reader: Reader): void {
    this.#host.flush();
    let sinceMs = this.#host.nowMs();
    const deadlineMs = sinceMs + RESPONSE_TIMEOUT_MS;
    while (this.#requests.has(request)) {
      const response = this.#host.nextPageResponse(INTERRUPT_CHECK_MS);
      const nowMs = this.#host.nowMs();
      this.#waitedMs += nowMs - sinceMs;
      reader.taken.waitedMs += nowMs - sinceMs;
      sinceMs = nowMs;
      if (response !== null) {
        this.#take(response);
        continue;
      }
      const isLate = nowMs > deadlineMs;
      if (!isLate && !reader.isInterrupted()) continue;
      const left = this.#requests.get(request);
      if (left !== undefined) left.isAhead = true;
      if (isLate) throw new TidemarkError('TIMEOUT', `a page read timed out after ${RESPONSE_TIMEOUT_MS} ms`);
      throw new TidemarkError('INTERRUPTED', 'interrupted while reading a page');
    }
  }

  #take(response: PageResponse): void {
    const request = this.#requests.get(response.request);
    if (request === undefined) return;
    this.#requests.delete(response.request);
    for (const page of request.pages) {
      if (this.#pending.get(page) === response.request) this.#pending.delete(page);
    }
    if (response.error !== null) {
      if (!request.isAhead) this.#failures.set(response.request, failureOf(response.error));
      return;
    }
    try {
      this.#store(request, response);
    } catch (error) {
      if (!(error instanceof TidemarkError)) throw error;
      if (!request.isAhead) this.#failures.set(response.request, error);
    }
    this.#host.release?.(response.data);
  }

  #store(request: Request, response: Extract<PageResponse, { readonly error: null }>): void {
    // Store in reverse order: the first page is the one that missed, and the others must not evict it.
    let end = response.data.length;
    for (let i = response.pages.length - 1; i >= 0; i -= 1) {
      const page = response.pages[i] as number;
      const lsn = response.lsns[i] as number;
      let data: Uint8Array | null = null;
      if (lsn !== 0) {
        data = response.data.subarray(end - PAGE_SIZE_BYTES, end);
        end -= PAGE_SIZE_BYTES;
      }
      this.#cache.putFetched(page, lsn, response.at, data, request.isAhead || i > 0);
    }
  }
}

function failureOf(error: { readonly code: ErrorCode; readonly message: string }): TidemarkError {
  return new TidemarkError(error.code, error.message);
}

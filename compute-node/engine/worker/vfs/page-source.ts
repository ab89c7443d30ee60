/**
 * Supplies pages to SQLite from the cache, or else from storage through the main thread. A miss interrupts its
 * statement if the reader's policy agrees, and otherwise blocks this thread until the response arrives.
 *
 * 1. A page is requested at min(read point, VDL), because storage serves nothing above VDL. That suffices:
 *    all of this engine's changes above VDL are in the cache (page-cache.ts, invariant 1).
 * 2. Buffered messages are flushed before the thread blocks, so that no response or MTR waits for a page.
 * 3. A failed fetch returns an error, never an older page.
 */
import { BoundedMap } from '../../../../src/base/bounded-map.ts';
import { isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import { type Lsn, toLsn } from '../../../../src/log/lsn.ts';
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import type { SqlFailure } from '../../api.ts';
import type { FetchedFor } from '../../cache/shared-pages.ts';
import type { PageResponse } from '../../worker-messages.ts';
import { isInteriorPage } from './btree-page.ts';
import type { Host } from './host.ts';
import type { PageCache } from './page-cache.ts';
import { PageRequest, RESPONSE_TIMEOUT_MS } from './page-request.ts';
import { MAX_WINDOW_PAGES, type Plan, type ReadAhead } from './read-ahead.ts';
import type { PageCounters } from './use-meter.ts';

/** How often a blocked statement checks for an interrupt or a timeout. */
const INTERRUPT_CHECK_MS = 10;
/** Prefetching pauses while more than this many pages (4 MiB) are in flight. */
const MAX_AHEAD_PAGES = 4 * MAX_WINDOW_PAGES;
/** The limit on prefetched windows whose first page has not been read yet. */
const MAX_MARKERS = 64;
/** A fetched page can be evicted before it is read, but more than a few times in a row is a bug. */
const MAX_ATTEMPTS = 8;
/** The limit on the misses that share a request. */
const MAX_GROUP_PAGES = 32;
/** It is thrown often and never shown, so it is not worth a stack trace each time. */
const REQUESTED = new TidemarkError('INTERRUPTED', 'the page was requested');

/** Decides whether a miss interrupts its statement instead of blocking the thread (miss-reruns.ts). */
export interface MissPolicy {
  /** What the statement must throw in place of its outcome, or null unless a miss has interrupted it. */
  readonly interruption: SqlFailure | null;
  /** True if the interrupted statement's transaction is going to be rolled back. */
  readonly forbidsWrites: boolean;
  /** Returns true after calling `request`, or false to block. Throws if an earlier request for the page has failed. */
  interrupts(page: number, at: Lsn, request: (mayShare: boolean) => PageRequest): boolean;
}

export interface Reader {
  readonly readAhead: ReadAhead;
  /** The database's size as this reader last saw it, which bounds read-ahead. */
  readonly knownSizePages: number;
  /** See ConnectOptions. */
  readonly isProbe?: boolean;
  readonly missPolicy?: MissPolicy | null;
  isInterrupted(): boolean;
  /** Records that the reader received a page version with this LSN. */
  noteVersion(lsn: number): void;
  readonly taken: PageCounters;
}

export class PageSource {
  readonly #host: Host;
  readonly #cache: PageCache;
  readonly #requests = new Map<number, PageRequest>();
  /** Maps each page in flight to its request. */
  readonly #pending = new Map<number, PageRequest>();
  /** Maps a window's first page to a function that prefetches the next window, oldest first. */
  readonly #markers = new BoundedMap<number, () => void>(MAX_MARKERS);
  /** The misses of this time slice, which have not been sent yet. */
  #group: { readonly request: PageRequest; readonly at: Lsn } | null = null;
  /** The latest request on which the thread has blocked. */
  #awaited: PageRequest | null = null;
  #lastRequest = 0;
  #waitedMs = 0;

  constructor(host: Host, cache: PageCache) {
    this.#host = host;
    this.#cache = cache;
  }

  /**
   * Returns the page at read point `at`. Copy the result before the next read, unless it is `frame`. Throws a TidemarkError on
   * failure, with code INTERRUPTED if the reader was interrupted.
   */
  read(page: number, at: Lsn, reader: Reader, frame?: Uint8Array): Uint8Array {
    this.#passMarker(page);
    reader.taken.pages += 1;
    const { fileHits } = this.#cache;
    const cached = this.#cache.get(page, at, frame);
    reader.taken.fromFile += this.#cache.fileHits - fileHits;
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
      this.#request(wanted.slice(from, from + MAX_WINDOW_PAGES), at);
  }

  /** Blocks while any of the pages is in flight, until no response has arrived for `patienceMs`. */
  awaitPreloaded(pages: readonly number[], patienceMs: number): void {
    this.sendGroup();
    try {
      while (pages.some((page) => this.#pending.has(page))) {
        const response = this.#host.nextPageResponse(patienceMs);
        if (response === null) return;
        this.take(response);
      }
    } catch (error) {
      // The volume has ended. A failure here would also stop the thread's other volumes.
      if (!isTidemarkError(error, 'UNAVAILABLE')) throw error;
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
      this.take(response);
    }
  }

  /** Caches the pages of a response, and wakes the batches that wait for it. */
  take(response: PageResponse): void {
    const request = this.#requests.get(response.request);
    if (request === undefined) return;
    this.#requests.delete(request.id);
    for (const page of request.pages) if (this.#pending.get(page) === request) this.#pending.delete(page);
    if (response.error !== null) {
      request.end(new TidemarkError(response.error.code, response.error.message));
      return;
    }
    try {
      this.#store(request, response);
      request.end(null);
    } catch (error) {
      if (!(error instanceof TidemarkError)) throw error;
      request.end(error);
    }
    this.#host.release?.(response.data);
  }

  /** Ends the read-ahead of scans that stopped early, which refers to their connections and so to SQLite's heap. */
  forgetScans(): void {
    this.#markers.clear();
  }

  /** Sends the request for the misses that have been collected. Call it at the end of each time slice. */
  sendGroup(): void {
    const group = this.#group;
    this.#group = null;
    if (group !== null) this.#send(group.request, group.at);
  }

  #fetch(page: number, at: Lsn, reader: Reader): Uint8Array {
    reader.taken.fetched += 1;
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
      this.takeResponses();
      const arrived = this.#cache.peek(page, at);
      if (arrived !== null) return arrived;
      // SQLite needs page 1 to begin and to end a transaction, so it is always awaited.
      const policy = page === 1 ? null : reader.missPolicy;
      const request = (mayShare: boolean): PageRequest =>
        this.#pending.get(page) ?? this.#requestMissed(page, at, reader, mayShare);
      if (policy?.interrupts(page, at, request) === true) throw REQUESTED;
      const pending = this.#pending.get(page);
      if (pending !== undefined) {
        // The page is in flight. If that fails, the next attempt requests it itself and reports the error.
        this.#await(pending, reader);
      } else if (reader.isProbe === true && page !== 1) {
        this.preload([page], at);
        throw REQUESTED;
      } else {
        const own = this.#requestMissed(page, at, reader, false);
        this.#await(own, reader);
        if (own.error !== null) throw own.error;
      }
      const data = this.#cache.peek(page, at);
      if (data !== null) return data;
    }
    throw new TidemarkError(
      'INTERNAL',
      `page ${page} at LSN ${at} is still unavailable after ${MAX_ATTEMPTS} fetches`,
    );
  }

  /** Requests the page, and those that read-ahead predicts. */
  #requestMissed(page: number, at: Lsn, reader: Reader, mayShare: boolean): PageRequest {
    reader.readAhead.fitTo(this.#cache.capacity);
    const plan = this.#plan(page, at, reader);
    const last = reader.knownSizePages;
    const wanted = plan.now.filter((p) => p === page || (p >= 2 && p <= last && this.#isWanted(p, at)));
    const request = mayShare && wanted.length === 1 ? this.#joinGroup(page, at) : this.#request(wanted, at);
    if (plan.stream !== null) this.#prefetch(plan, at, reader);
    return request;
  }

  #joinGroup(page: number, readPoint: Lsn): PageRequest {
    const at = this.#storedAt(readPoint);
    if (this.#group?.at !== at || this.#group.request.pages.length === MAX_GROUP_PAGES) this.sendGroup();
    this.#group ??= { request: this.#newRequest([], true), at };
    const { request } = this.#group;
    request.pages.push(page);
    this.#pending.set(page, request);
    return request;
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
      this.#request(pages, at);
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

  #request(pages: number[], at: Lsn): PageRequest {
    const request = this.#newRequest(pages, false);
    for (const page of pages) this.#pending.set(page, request);
    this.#send(request, this.#storedAt(at));
    return request;
  }

  #newRequest(pages: number[], isGroup: boolean): PageRequest {
    this.#lastRequest += 1;
    const request = new PageRequest(this.#lastRequest, pages, isGroup);
    this.#requests.set(request.id, request);
    return request;
  }

  #storedAt(readPoint: Lsn): Lsn {
    return toLsn(Math.min(readPoint, this.#host.vdl()));
  }

  #send({ id, pages }: PageRequest, at: Lsn): void {
    this.#host.post({ kind: 'fetch', request: id, at, pages });
    this.#host.flush();
  }

  #await(request: PageRequest, reader: Reader): void {
    this.sendGroup();
    this.#host.flush();
    this.#awaited = request;
    let sinceMs = this.#host.nowMs();
    const deadlineMs = sinceMs + RESPONSE_TIMEOUT_MS;
    while (!request.isOver) {
      const response = this.#host.nextPageResponse(INTERRUPT_CHECK_MS);
      const nowMs = this.#host.nowMs();
      this.#waitedMs += nowMs - sinceMs;
      reader.taken.waitedMs += nowMs - sinceMs;
      sinceMs = nowMs;
      if (response !== null) {
        this.take(response);
        continue;
      }
      const isLate = nowMs > deadlineMs;
      if (!isLate && !reader.isInterrupted()) continue;
      if (isLate) throw new TidemarkError('TIMEOUT', `a page read timed out after ${RESPONSE_TIMEOUT_MS} ms`);
      throw new TidemarkError('INTERRUPTED', 'interrupted while reading a page');
    }
  }

  #purposeOf(request: PageRequest, position: number): FetchedFor {
    if (request.isGroup) return 'rerun';
    return position === 0 && request === this.#awaited ? 'now' : 'scan';
  }

  #store(request: PageRequest, response: Extract<PageResponse, { readonly error: null }>): void {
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
      this.#cache.putFetched(page, lsn, response.at, data, this.#purposeOf(request, i));
    }
  }
}

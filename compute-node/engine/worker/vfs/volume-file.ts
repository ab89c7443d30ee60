/**
 * Presents the volume to one SQLite connection as a database file at a read point, overlaid with the
 * connection's own uncommitted pages.
 *
 * SQLite's pager drives it through the VFS:
 *
 *     xLock(SHARED)    takes the read point: VDL, or the newest submitted MTR
 *     xLock(RESERVED)  requires the volume's writer lock and the newest read point, unless `isPrivate`
 *     xWrite           puts the page into the overlay; nothing leaves the connection
 *     FCNTL 22         (COMMIT_PHASETWO) turns the overlay into one MTR; nothing else publishes writes
 *     xUnlock          below RESERVED, discards what is left of the overlay (a rollback, without a diff)
 *
 * Invariants
 * 1. From xLock(SHARED) to xUnlock(NONE), a connection reads one read point's state plus its own writes.
 * 2. Only the owner of the writer lock commits, from the newest state, so each MTR builds on the previous one.
 * 3. Commit can fail only while it adds the rows' fates, before it has submitted anything. Every other limit is
 *    checked in xWrite, and pages whose base is not cached become images.
 * 4. Page 1 (bytes 28–31) gives the database's size at a read point. Reads beyond it are short reads.
 * 5. Changes to page 1's change counter are not logged as data; see change-counter.ts.
 * 6. The lock-byte page (262145) has no records: SQLite never uses it, and it reads as zeros.
 * 7. Every commit has the stamp of the SQLite that made it, and builds on another stamp only if its owner allows that.
 */
import { assert } from '../../../../src/base/assert.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import { type Lsn, toPageNumber } from '../../../../src/log/lsn.ts';
import { diffPage } from '../../../../src/log/page-diff.ts';
import type { PageChange } from '../../../../src/log/record.ts';
import { fatePages, type RowFates } from '../../database-file/row-fates.ts';
import {
  databasePages,
  HEADER_BYTES,
  LOCK_BYTE_PAGE,
  SCHEMA_COOKIE_AT,
  STRICT_NAMES_AT,
  u32,
} from '../../database-file/sqlite-header.ts';
import { ChangeCounter, changeCounterOf, keepStoredCounter } from './change-counter.ts';
import { LargeCommit } from './large-commit.ts';
import { Overlay, type OverlayLimits } from './overlay.ts';
import { type PageCache, ZERO_PAGE } from './page-cache.ts';
import type { MissPolicy, PageSource, Reader } from './page-source.ts';
import { ReadAhead } from './read-ahead.ts';
import { newPageCounters } from './use-meter.ts';
import {
  type ForeignSchema,
  isForeign,
  putStamp,
  type SqliteVersion,
  stampOf,
} from '../../database-file/sqlite-stamp.ts';

export const LOCK = { none: 0, shared: 1, reserved: 2, pending: 3, exclusive: 4 } as const;

/** The state that all of a thread's files on one volume share. */
export interface VolumeView {
  readonly cache: Pick<PageCache, 'peek' | 'baseAt' | 'takeFrame' | 'giveFrame'>;
  readonly source: Pick<PageSource, 'read'>;
  /** Returns the CPL of the newest submitted MTR. */
  head(): Lsn;
  /** Works like `head`, but stops before a large commit that is neither durable nor covered by `seenLsn`. */
  readableHead(seenLsn: Lsn): Lsn;
  vdl(): Lsn;
  /** Submits a finished MTR and returns its CPL, the new head. Takes ownership of the frames. */
  submit(changes: readonly PageChange[], frames: readonly Uint8Array[]): Lsn;
  /** Works like `submit` for an MTR whose pages are in a scratch file. */
  submitLarge(commit: LargeCommit): Lsn;
  /** Records that the newest MTR, at `cpl`, changed the schema. */
  schemaChanged(cpl: Lsn): void;
  /** Records that it changed the planner's statistics, which SQLite caches with the schema but does not mark in the header. */
  statisticsChanged?(cpl: Lsn): void;
  /** These two record that a connection has taken or released a read point. */
  readPointTaken(file: VolumeFile): void;
  readPointLeft(file: VolumeFile): void;
}

/** The callbacks of the connection that owns the file. */
export interface VolumeFileOwner {
  readonly changesStatistics?: boolean;
  /** True if the connection's schema is known to have no text in double quotes (handle/quoted-text.ts). */
  readonly hasNoQuotedText?: boolean;
  /** The SQLite that runs the connection. Without one, the file ignores stamps. */
  readonly sqliteVersion?: SqliteVersion;
  /** Returns true if the connection may write to the state that it reads, although another SQLite has computed it. */
  mayWriteForeign?(): boolean;
  /** Returns the read point for the next xLock(SHARED). */
  nextReadPoint(): Lsn;
  holdsWriterLock(): boolean;
  isInterrupted(): boolean;
  /** Throws TOO_LARGE if the database must not grow to this many pages. */
  checkGrowth?(pages: number): void;
  /** Returns the fates that the commit must carry, or null. */
  fates?(): RowFates | null;
  /** Reports that a transaction which has written is over, with or without a commit. */
  writesEnded?(): void;
  /** Reports that the transaction became an MTR with this CPL and number of records. */
  committed(cpl: Lsn, records: number): void;
}

export type LockResult = 'ok' | 'busy' | 'stale';

export class VolumeFile implements Reader {
  readonly readAhead = new ReadAhead();
  readonly #view: VolumeView;
  readonly #owner: VolumeFileOwner;
  readonly #overlay: Overlay;
  #lock: number = LOCK.none;
  readonly #changeCounter: ChangeCounter;
  #readPoint: Lsn;
  /** The database's size at the read point, or null if it has not been read yet. */
  #baseSizePages: number | null = null;
  /** The header at the read point, valid once the size is known. SQLite reads it before each statement. */
  readonly #header = new Uint8Array(HEADER_BYTES);
  /** The file's size including the transaction's uncommitted writes, or null if there are none. */
  #ownSizePages: number | null = null;
  /** True after a write was refused. The transaction can then only be rolled back. */
  #isDoomed = false;
  /** True in a concurrent transaction, which writes to the overlay without the lock and never commits it. */
  isPrivate = false;
  isProbe = false;
  /** Set while a client's statement runs that a miss may interrupt. */
  missPolicy: MissPolicy | null = null;
  knownSizePages = 0;
  /** The last schema that this file has read under the stamp of another SQLite, or null. */
  foreign: ForeignSchema | null = null;
  /** Counts the transaction's writes of pages that it had already written. The connection may reset it. */
  rewrites = 0;
  readonly taken = newPageCounters();
  /**
   * The highest LSN of any page that this connection has ever read or committed. Everything in SQLite's page
   * cache or cached schema is durable once this LSN is, so it never decreases.
   */
  #newestVersion = 0;

  constructor(view: VolumeView, owner: VolumeFileOwner, limits: OverlayLimits) {
    this.#view = view;
    this.#owner = owner;
    this.#overlay = new Overlay(view.cache, limits);
    this.#readPoint = view.vdl();
    this.#changeCounter = new ChangeCounter(this.#readPoint);
  }

  get lock(): number {
    return this.#lock;
  }

  /** The read point of the open transaction, or else of the last one. */
  get readPoint(): Lsn {
    return this.#readPoint;
  }

  /** True if nothing has been committed after the read point. */
  get isNewest(): boolean {
    return this.#readPoint === this.#view.head();
  }

  /** True if the schema at the most recent read point is marked as having no text in double quotes. */
  get hasStrictNames(): boolean {
    return this.#header[STRICT_NAMES_AT] === 1;
  }

  get overlayPages(): number {
    return this.#overlay.size;
  }

  get newestVersion(): number {
    return this.#newestVersion;
  }

  noteVersion(lsn: number): void {
    if (lsn > this.#newestVersion) this.#newestVersion = lsn;
  }

  get changedPages(): number {
    return this.#overlay.size;
  }

  isInterrupted(): boolean {
    return this.#owner.isInterrupted();
  }

  lockTo(level: number): LockResult {
    if (this.#lock === LOCK.none && level >= LOCK.shared) {
      this.#takeReadPoint();
      this.#lock = LOCK.shared;
      this.readAhead.noteTransaction();
      this.#view.readPointTaken(this);
    }
    if (level >= LOCK.reserved && this.#lock < LOCK.reserved && !this.isPrivate) {
      if (!this.#owner.holdsWriterLock()) return 'busy';
      if (!this.isNewest) return 'stale';
      if (this.#isForeign && this.#owner.mayWriteForeign?.() !== true) return 'busy';
    }
    this.#lock = Math.max(this.#lock, level);
    return 'ok';
  }

  unlockTo(level: number): void {
    if (level < LOCK.reserved) this.#forgetOverlay();
    if (level < LOCK.reserved && this.#lock >= LOCK.reserved) this.#owner.writesEnded?.();
    if (level === LOCK.none && this.#lock !== LOCK.none) this.#view.readPointLeft(this);
    this.#lock = Math.min(this.#lock, level);
  }

  /** Fills `into` from byte `offset` on. If the file ends first, pads it with zeros and returns false. */
  read(into: Uint8Array, offset: number): boolean {
    if (this.#lock === LOCK.none) {
      // When SQLite opens a file, it reads the header before it takes a lock.
      this.#takeReadPoint();
    }
    const sizeBytes = this.sizePages() * PAGE_SIZE_BYTES;
    const isWholePage = into.length === PAGE_SIZE_BYTES && offset % PAGE_SIZE_BYTES === 0;
    if (isWholePage && offset > 0 && offset < sizeBytes) {
      // The caches copy straight into SQLite's memory, if it is aligned for the cache file's checksum.
      const data = this.#page(offset / PAGE_SIZE_BYTES + 1, into.byteOffset % 4 === 0 ? into : undefined);
      if (data !== into) into.set(data);
      return true;
    }
    const isHeader = offset + into.length <= HEADER_BYTES && sizeBytes > 0;
    if (isHeader && this.#baseSizePages !== null && !this.#overlay.has(1)) {
      into.set(this.#header.subarray(offset, offset + into.length));
      this.#changeCounter.putInto(into, offset);
      return true;
    }
    let done = 0;
    while (done < into.length) {
      const at = offset + done;
      if (at >= sizeBytes) {
        into.fill(0, done);
        return false;
      }
      const inPage = at % PAGE_SIZE_BYTES;
      const length = Math.min(into.length - done, PAGE_SIZE_BYTES - inPage);
      const data = this.#page(Math.floor(at / PAGE_SIZE_BYTES) + 1);
      into.set(length === PAGE_SIZE_BYTES ? data : data.subarray(inPage, inPage + length), done);
      done += length;
    }
    if (offset < HEADER_BYTES && !this.#overlay.has(1)) this.#changeCounter.putInto(into, offset);
    return true;
  }

  /** Writes one page into the overlay. Throws TOO_LARGE at the transaction's or the volume's limit, or the scratch quota. */
  write(bytes: Uint8Array, offset: number): void {
    assert(this.#lock >= LOCK.reserved, 'a write requires the writer lock');
    assert(
      bytes.length === PAGE_SIZE_BYTES && offset % PAGE_SIZE_BYTES === 0,
      'a write must be exactly one page',
    );
    const page = offset / PAGE_SIZE_BYTES + 1;
    const ownSize = Math.max(this.#ownSizePages ?? this.sizePages(), page);
    if (page !== LOCK_BYTE_PAGE)
      this.#putOverlay(page, page === 1 ? this.#stamped(this.#marked(bytes)) : bytes);
    this.#ownSizePages = ownSize;
  }

  /**
   * Extends the file with zeros, as a file system does before a write beyond the end. SQLite skips free pages, which
   * would otherwise show what a VACUUM has removed from this volume or its parent. Throws like `write`.
   */
  padTo(offset: number): void {
    for (let at = this.sizePages() * PAGE_SIZE_BYTES; at < offset; at += PAGE_SIZE_BYTES)
      this.write(ZERO_PAGE, at);
  }

  truncate(sizeBytes: number): void {
    assert(this.#lock >= LOCK.reserved, 'a truncate requires the writer lock');
    const pages = Math.ceil(sizeBytes / PAGE_SIZE_BYTES);
    this.#ownSizePages = pages;
    this.#overlay.truncate(pages);
  }

  /** Returns the file's size in pages, as xFileSize reports it. */
  sizePages(): number {
    if (this.#ownSizePages !== null) return this.#ownSizePages;
    if (this.#baseSizePages === null) {
      const first = this.#view.source.read(1, this.#readPoint, this);
      this.#readHeader(first);
      this.#baseSizePages = databasePages(first);
      this.knownSizePages = this.#baseSizePages;
    }
    return this.#baseSizePages;
  }

  /** Submits the overlay's changes as one MTR. The VFS calls this for FCNTL_COMMIT_PHASETWO. */
  commit(): void {
    assert(!this.#isDoomed, 'a rejected transaction must not commit');
    const lastPage = this.#addFates();
    if (this.#overlay.size === 0) return;
    assert(this.#lock >= LOCK.reserved && this.#owner.holdsWriterLock(), 'a commit requires the writer lock');
    assert(this.isNewest, 'a commit must be based on the latest commit');

    const baseSize = this.#baseSizePages ?? 0;
    const first = this.#overlay.get(1) ?? this.#view.cache.peek(1, this.#readPoint);
    assert(first !== null, 'a commit requires page 1');
    const newSize = databasePages(first);
    this.#readHeader(first);
    const writtenCounter = this.#overlay.has(1) ? changeCounterOf(first) : 0;
    const before = this.#view.cache.peek(1, this.#readPoint);
    // If the old page 1 was evicted, assume a change: an extra schema reload is harmless.
    const changesSchema = before === null || u32(before, SCHEMA_COOKIE_AT) !== u32(first, SCHEMA_COOKIE_AT);

    const baseLsn = this.#readPoint;
    this.#overlay.truncate(lastPage ?? newSize);
    const changed = this.#overlay.take();
    this.#ownSizePages = null;
    this.#readPoint = Array.isArray(changed)
      ? this.#submit(changed, baseSize)
      : this.#view.submitLarge(new LargeCommit(changed, baseLsn, baseSize));
    this.#changeCounter.committed(this.#readPoint, writtenCounter);
    // Do this even if nothing changed: the written data already existed and is durable only with this LSN.
    this.noteVersion(this.#readPoint);
    if (this.#readPoint === baseLsn) return;
    if (changesSchema) this.#view.schemaChanged(this.#readPoint);
    else if (this.#owner.changesStatistics === true) this.#view.statisticsChanged?.(this.#readPoint);
    this.#baseSizePages = newSize;
    this.knownSizePages = newSize;
    this.#owner.committed(this.#readPoint, this.#readPoint - baseLsn);
  }

  /** Adds the fates of the transaction's rows after the database's end. Returns their last page, or null. */
  #addFates(): number | null {
    const fates = this.#owner.fates?.() ?? null;
    // A row that was replaced by an equal one has a fate although no page has changed.
    if (fates === null || (fates === 'unknown' && this.#overlay.size === 0)) return null;
    const first = this.#page(1).slice();
    const sizePages = databasePages(first);
    if (this.#overlay.size === 0) this.#overlay.set(1, first);
    this.#overlay.truncate(sizePages);
    let lastPage = sizePages;
    for (const [page, bytes] of fatePages(fates, sizePages)) {
      this.#overlay.set(page, bytes);
      lastPage = page;
    }
    return lastPage;
  }

  /** Submits the pages that differ from the read point's, and returns the LSN of the resulting state. */
  #submit(pages: readonly (readonly [number, Uint8Array])[], baseSize: number): Lsn {
    const changes: PageChange[] = [];
    const frames: Uint8Array[] = [];
    for (const [page, frame] of pages) {
      // A page within the file may never have been written, because older releases skipped free pages.
      const base = page <= baseSize ? this.#view.cache.baseAt(page, this.#readPoint) : null;
      if (page === 1 && base !== null) keepStoredCounter(frame, base);
      const change = diffPage(toPageNumber(page), base, frame);
      if (change === null) {
        this.#view.cache.giveFrame(frame);
      } else {
        changes.push(change);
        frames.push(frame);
      }
    }
    return changes.length > 0 ? this.#view.submit(changes, frames) : this.#readPoint;
  }

  /** Sets the mark of strict names with a schema change, and keeps it where SQLite's copy of page 1 lacks it, as after a VACUUM. */
  #marked(first: Uint8Array): Uint8Array {
    if (first[STRICT_NAMES_AT] === 1) return first;
    const changesSchema = u32(first, SCHEMA_COOKIE_AT) !== u32(this.#header, SCHEMA_COOKIE_AT);
    const isStrict = this.hasStrictNames || (changesSchema && this.#owner.hasNoQuotedText === true);
    return isStrict ? first.with(STRICT_NAMES_AT, 1) : first;
  }

  #stamped(first: Uint8Array): Uint8Array {
    const version = this.#owner.sqliteVersion;
    if (version === undefined || stampOf(first) === version) return first;
    const stamped = new Uint8Array(first);
    putStamp(stamped, version);
    return stamped;
  }

  get #isForeign(): boolean {
    const version = this.#owner.sqliteVersion;
    return version !== undefined && isForeign(this.#header, version);
  }

  #readHeader(first: Uint8Array): void {
    this.#header.set(first.subarray(0, HEADER_BYTES));
    const cookie = u32(first, SCHEMA_COOKIE_AT);
    if (this.#isForeign) this.foreign = { cookie, stamp: stampOf(first) };
    else if (this.foreign?.cookie === cookie) this.foreign = null;
  }

  #takeReadPoint(): void {
    const readPoint = this.#owner.nextReadPoint();
    this.#changeCounter.readFrom(readPoint);
    if (readPoint === this.#readPoint) return;
    this.#readPoint = readPoint;
    this.#baseSizePages = null;
  }

  #page(page: number, frame?: Uint8Array): Uint8Array {
    const own = this.#overlay.get(page);
    if (own !== null) return own;
    if (page === LOCK_BYTE_PAGE) return ZERO_PAGE;
    return this.#view.source.read(page, this.#readPoint, this, frame);
  }

  #putOverlay(page: number, bytes: Uint8Array): void {
    // SQLite writes the old pages back during a rollback. They equal the base, so ignore them.
    if (this.#isDoomed) return;
    try {
      // A virtual table may ignore a failed read, and its statement would then commit.
      if (this.missPolicy?.forbidsWrites === true)
        throw new TidemarkError('INTERRUPTED', 'a page is missing');
      if (page > (this.#baseSizePages ?? 0)) this.#owner.checkGrowth?.(page);
      if (this.#overlay.has(page)) this.rewrites += 1;
      this.#overlay.set(page, bytes);
    } catch (error) {
      this.#isDoomed = true;
      this.#overlay.clear();
      throw error;
    }
  }

  #forgetOverlay(): void {
    this.#overlay.clear();
    this.#ownSizePages = null;
    this.#isDoomed = false;
    this.rewrites = 0;
  }
}

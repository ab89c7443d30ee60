/**
 * Turns one `pullPages` reply into a store batch, for hydration and repair. The reply's entries replace the
 * local entries in the range that it covers.
 *
 * Invariants
 * 1. Every entry is verified: its checksum, its order, and that its records lie in the manifest's runs and at
 *    or below the copy's LSN.
 * 2. Nothing is deleted before its replacement arrives: both are in one batch.
 */
import type { Crc32 } from '../../../src/base/crc32.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { KvOp, KvRange } from '../../../src/env/env.ts';
import { type Lsn, NO_LSN, type PageNumber, pgOfPage } from '../../../src/log/lsn.ts';
import { PageRows, rowSeed, verifyBlock } from '../../../src/log/page-rows.ts';
import type { PageCursor, PageEntry, PullPagesReply } from '../../../src/messages/pages.ts';
import type { ManifestValue } from '../../../src/register/values.ts';
import { runOf } from '../../../src/timeline/visibility.ts';
import { type Coroutine, type Portion, readPortion } from '../api/coroutine.ts';
import { after, COMMIT_INDEX, compareKeys } from '../api/keys.ts';
import { RECORD_HEAD_BYTES, type StoreOp } from '../api/rows.ts';
import type { ValueCodec } from '../api/values.ts';
import type { NodeContext } from '../segment/context.ts';
import type { Segment } from '../segment/segment.ts';
import { wideMarks } from './wide-marks.ts';

const NOTHING = new Uint8Array(0);
/** The number of local entries read per step when looking for entries to replace. */
const ENTRIES_PER_QUERY = 64;

/** The extent of a whole copy. It includes the commit index if `last` is COMMIT_INDEX. */
export interface CopyScope {
  readonly first: PageNumber;
  readonly last: PageNumber;
  readonly throughLsn: Lsn;
}

export class PageBatch {
  readonly ops: StoreOp[] = [];
  bytes = 0;
  highestPage = 0;
  readonly #values: ValueCodec;
  readonly #crc32: Crc32;
  readonly #segment: Segment;
  readonly #manifest: ManifestValue;
  readonly #scope: CopyScope;
  readonly #cursor: PageCursor | null;
  #before: PageCursor | null;
  #rows = PageRows.NONE;
  #next: PageCursor | null = null;

  /** `cursor` is where the reply continues, or null at the start of the scope. */
  constructor(
    { values, crc32 }: Pick<NodeContext, 'values' | 'crc32'>,
    segment: Segment,
    manifest: ManifestValue,
    scope: CopyScope,
    cursor: PageCursor | null,
  ) {
    this.#values = values;
    this.#crc32 = crc32;
    this.#segment = segment;
    this.#manifest = manifest;
    this.#scope = scope;
    this.#cursor = cursor;
    this.#before = cursor;
  }

  /** Verifies the reply and adds it to the batch. Throws if it is invalid. */
  take({ rows, entries, cursor }: Pick<PullPagesReply, 'rows' | 'entries' | 'cursor'>): void {
    if (rows !== undefined && rows.length > 0) this.#takeRows(rows, cursor);
    for (const entry of entries) this.#takeEntry(entry);
    this.#end(cursor);
  }

  #takeRows(block: Uint8Array, end: PageCursor | null): void {
    const { keys, volume, pg, storedPages } = this.#segment;
    const rows = verifyBlock(block, rowSeed(volume, pg), this.#crc32);
    const cursorAt = (i: number): PageCursor => ({
      page: rows.pageAt(i),
      lsn: rows.lsnAt(i),
      image: rows.isImageAt(i),
    });
    const [first, last] = [cursorAt(0), cursorAt(rows.length - 1)];
    const areOurs = this.#isOurs(first.page) && this.#isOurs(last.page) && last.page !== COMMIT_INDEX;
    if (!areOurs || !isBehind(this.#cursor, first) || (end !== null && isBehind(end, last)))
      throw new TidemarkError(
        'CORRUPT',
        `pages ${first.page} to ${last.page} are out of order in a page copy`,
      );
    for (let i = 0; i < rows.length; i += 1) {
      this.#admit(rows.lsnAt(i));
      storedPages.add(rows.pageAt(i));
    }
    this.ops.push({ type: 'rows', key: keys.pagePrefix, rows, sources: [block] }, ...wideMarks(keys, rows));
    this.bytes += rows.bodyBytes + rows.length * RECORD_HEAD_BYTES;
    this.highestPage = last.page;
    this.#rows = rows;
  }

  /** Returns whether the reply, or the one before it, has history of the page. */
  #hasHistory(page: PageNumber): boolean {
    if (this.#before?.page === page) return true;
    const { keys } = this.#segment;
    const at = this.#rows.indexFrom(keys.bundle(page, NO_LSN), keys.pagePrefix.length);
    return at < this.#rows.length && this.#rows.pageAt(at) === page;
  }

  #takeEntry(entry: PageEntry): void {
    const { page, lsn, image, value } = entry;
    const { keys } = this.#segment;
    const key = this.#keyOf(entry);
    if (!this.#isOurs(page) || !isBehind(this.#before, entry))
      throw new TidemarkError('CORRUPT', `page ${page} at ${lsn} is out of order in a page copy`);
    let lastLsn = lsn;
    if (page === COMMIT_INDEX) {
      const commits = this.#values.decodeCommits(key, value);
      if (commits[commits.length - 1]?.lsn !== lsn)
        throw new TidemarkError('CORRUPT', `the commits under key ${lsn} do not end at that LSN`);
      for (const commit of commits) this.#admit(commit.lsn);
    } else if (image) {
      const { isRecord, isKept } = this.#values.decodeImage(key, value);
      this.#admit(lsn);
      // The page's earlier history may be collectable once the GC horizon passes this image.
      if ((isRecord || isKept) && this.#hasHistory(page))
        this.ops.push({ type: 'put', key: keys.garbage(lsn, page), value: NOTHING });
    } else {
      const { records } = this.#values.decodeBundle(key, value);
      if (records[0]?.lsn !== lsn)
        throw new TidemarkError('CORRUPT', `invalid bundle of page ${page} under key ${lsn}`);
      for (const record of records) this.#admit(record.lsn);
      lastLsn = records[records.length - 1]?.lsn ?? lsn;
    }
    this.ops.push({ type: 'put', key, value: new Uint8Array(value) });
    this.bytes += value.length;
    if (page !== COMMIT_INDEX) {
      this.highestPage = Math.max(this.highestPage, page);
      this.#segment.storedPages.add(page);
    }
    this.#before = { page, lsn: lastLsn, image };
  }

  /** Records the reply's end cursor, which must be at or after its last entry. */
  #end(cursor: PageCursor | null): void {
    const last = this.#before;
    const isOnward = cursor === null || isBehind(this.#cursor, cursor);
    const coversAll = cursor === null || last === null || last === this.#cursor || !isBehind(cursor, last);
    if (!isOnward || !coversAll) throw new TidemarkError('CORRUPT', 'a page copy makes no progress');
    this.#next = cursor;
  }

  /**
   * Returns deletions for all local entries in the reply's range, which must precede `ops`. The store notices that
   * a value's space is free when the value is deleted, but not when it is overwritten.
   */
  *replaced(): Coroutine<KvOp[]> {
    const { keys } = this.#segment;
    const cursor = this.#cursor;
    const next = this.#next;
    const from = cursor === null ? null : after(this.#keyOf(cursor));
    const to = next === null ? null : after(this.#keyOf(next));
    const ops: KvOp[] = [];
    const isInCommits = cursor?.page === COMMIT_INDEX;
    const reachesCommits = next === null || next.page === COMMIT_INDEX;
    const { first, last } = this.#pagesInScope();
    if (!isInCommits && first <= last) {
      const pages = keys.pagesBetween(first, last);
      yield* this.#deleteAll(
        { gte: from ?? pages.gte, lt: reachesCommits ? pages.lt : (to ?? pages.lt) },
        ops,
      );
    }
    if (reachesCommits && this.#scope.last === COMMIT_INDEX) {
      const commits = keys.commitsBetween(NO_LSN);
      yield* this.#deleteAll({ gte: (isInCommits ? from : null) ?? commits.gte, lt: to ?? commits.lt }, ops);
    }
    return ops;
  }

  *#deleteAll(range: KvRange, ops: KvOp[]): Coroutine<void> {
    let unread: KvRange | null = range;
    while (unread !== null && compareKeys(unread.gte, unread.lt) < 0) {
      const { entries, rest }: Portion = yield* readPortion(
        { ...unread, isKeysOnly: true },
        ENTRIES_PER_QUERY,
      );
      for (const { key } of entries) ops.push({ type: 'del', key });
      unread = rest;
    }
  }

  #pagesInScope(): { readonly first: PageNumber; readonly last: PageNumber } {
    const { pgPages } = this.#manifest;
    const last = (this.#segment.pg + 1) * pgPages;
    return { first: this.#scope.first, last: Math.min(last, this.#scope.last) as PageNumber };
  }

  #isOurs(page: PageNumber): boolean {
    if (page < this.#scope.first || page > this.#scope.last) return false;
    return page === COMMIT_INDEX || pgOfPage(page, this.#manifest.pgPages) === this.#segment.pg;
  }

  /** Rejects a record above the copy's LSN or in no run. The latter does not exist and is in no page. */
  #admit(lsn: Lsn): void {
    const isCopied = lsn <= this.#scope.throughLsn;
    if (!isCopied || runOf(this.#manifest.runs, lsn) === null)
      throw new TidemarkError('CUT', `unexpected record ${lsn} in a page copy`);
  }

  #keyOf({ page, lsn, image }: PageCursor): Uint8Array {
    const { keys } = this.#segment;
    if (page === COMMIT_INDEX) return keys.commits(lsn);
    return image ? keys.image(page, lsn) : keys.bundle(page, lsn);
  }
}

function isBehind(cursor: PageCursor | null, next: PageCursor): boolean {
  if (cursor === null || next.page !== cursor.page) return cursor === null || next.page > cursor.page;
  return next.lsn > cursor.lsn || (next.lsn === cursor.lsn && next.image && !cursor.image);
}

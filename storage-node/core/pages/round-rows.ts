/**
 * The part of a coalescing round that becomes rows (api/rows.ts). It goes from the tables of the pieces straight to a table
 * of rows, and copies no body. round-pages.ts handles the other records.
 *
 * A record becomes a row if it belongs to a bulk write, is its page's only one in the round, has enough such neighbours,
 * and does not make an image of its page due.
 *
 * Invariant: after the round, neither a cached head nor a cached version of a page is older than its row.
 */
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { type Lsn, NO_LSN, type PageNumber } from '../../../src/log/lsn.ts';
import type { PackedRecords } from '../../../src/log/packed-records.ts';
import { PageRows, rowSeed } from '../../../src/log/page-rows.ts';
import type { Run } from '../../../src/log/run.ts';
import type { Coroutine } from '../api/coroutine.ts';
import type { CoreLimits } from '../api/limits.ts';
import { mapOf, type StoreOp } from '../api/rows.ts';
import type { PageSpan } from '../api/values.ts';
import { indexOf, type Piece, pieceOf, placeOf } from '../segment/held-log.ts';
import type { Segment } from '../segment/segment.ts';
import type { CoalesceEnv } from './coalesce-env.ts';
import { findRowHeads, type RowHeads } from './row-heads.ts';
import { wideMarks } from './wide-marks.ts';

/** Fewer records than `mapRecords` are worth a page map's rewrite if their bodies have this size. */
const MAP_BODY_BYTES = 2 * PAGE_SIZE_BYTES;
/** Records are sorted as one number each: the page times this, plus the record's position in the round. */
const POSITIONS = 2 ** 20;

export interface Round {
  readonly run: Run;
  readonly pieces: readonly Piece[];
  /** The pages that the round materializes even without a record. */
  readonly evicted: readonly PageNumber[];
  /** True if the segment belongs to a clone of a clone. */
  readonly isDeep: boolean;
}

export class RoundRows {
  static readonly NONE = new RoundRows(PageRows.NONE, [], null);
  readonly rows: PageRows;
  readonly ops: readonly StoreOp[];
  /** Has a 1 at the position of each record of the round that is a row. */
  readonly taken: Uint8Array | null;

  private constructor(rows: PageRows, ops: readonly StoreOp[], taken: Uint8Array | null) {
    this.rows = rows;
    this.ops = ops;
    this.taken = taken;
  }

  static *of(env: CoalesceEnv, segment: Segment, round: Round): Coroutine<RoundRows> {
    const { limits } = env;
    const { pieces, run } = round;
    // A round that is redone must first replace its leftovers, page by page.
    if (segment.coalesced < segment.log.lostThrough) return RoundRows.NONE;
    const areBulk = pieces.map(({ records }) => isBulk(records, limits));
    if (!areBulk.includes(true)) return RoundRows.NONE;
    const candidates = candidatesOf(round, areBulk, limits);
    const heads = yield* findRowHeads(env, segment, run, candidates.pages);
    return RoundRows.#make(env, segment, round, candidates, heads);
  }

  /** This is no part of the generator, because V8 takes long to optimize one with a hot loop. */
  static #make(
    { limits, crc32 }: CoalesceEnv,
    segment: Segment,
    { pieces, isDeep }: Round,
    { pages, places, positions, count }: Candidates,
    heads: RowHeads,
  ): RoundRows {
    const { keys, volume, pg, storedPages } = segment;
    const seed = rowSeed(volume, pg);
    const taken = new Uint8Array(count);
    const all = PageRows.allocate(pages.length);
    const ops: StoreOp[] = [];
    let length = 0;
    for (let at = 0; at < pages.length; at += 1) {
      const page = pages[at] as PageNumber;
      const place = places[at] as number;
      const { records } = pieces[pieceOf(place)] as Piece;
      const index = indexOf(place);
      const isImage = records.kindAt(index) === 'image';
      const prevLsn = heads.newestLsns[at] as Lsn;
      const isImageDue =
        (heads.chains[at] as number) >= limits.chainRecords || (isDeep && prevLsn === NO_LSN);
      if (!isImage && isImageDue) continue;
      const thinnable = isImage ? heads.thinnableLsns.get(page) : undefined;
      if (thinnable !== undefined) ops.push({ type: 'del', key: keys.image(page, thinnable) });
      storedPages.add(page);
      all.put(length, page, records.lsnAt(index), isImage, prevLsn, records.bodyBytesAt(index));
      all.place(length, pieceOf(place), records.bodyStartAt(index));
      all.addChecksum(length, records.bytes, seed, crc32);
      taken[positions[at] as number] = 1;
      length += 1;
    }
    if (length === 0) return RoundRows.NONE;
    const rows = all.slice(0, length);
    const sources = pieces.map(({ records }) => records.bytes);
    ops.push({ type: 'rows', key: keys.pagePrefix, rows, sources }, ...wideMarks(keys, rows));
    return new RoundRows(rows, ops, taken);
  }

  get highestPage(): number {
    return this.rows.length === 0 ? 0 : this.rows.pageAt(this.rows.length - 1);
  }

  get spans(): PageSpan[] {
    const { rows } = this;
    const spans: PageSpan[] = [];
    for (let i = 0; i < rows.length; i += 1)
      spans.push({ page: rows.pageAt(i), firstLsn: rows.lsnAt(i), lastLsn: rows.lsnAt(i) });
    return spans;
  }

  /** Runs after the batch is written. */
  forgetOlder({ cache }: CoalesceEnv, { name, chains }: Segment): void {
    const { rows } = this;
    for (let i = 0; i < rows.length; i += 1) {
      chains.heads.drop(rows.pageAt(i));
      cache.dropOlder(name, rows.pageAt(i), rows.lsnAt(i));
    }
  }
}

export function isBulk(
  { length, commitCount }: Pick<PackedRecords, 'length' | 'commitCount'>,
  { bulkRecords }: Pick<CoreLimits, 'bulkRecords'>,
): boolean {
  return length >= bulkRecords * commitCount;
}

interface Candidates {
  /** The records in page order: their pages, their places in the pieces, and their positions in the round. */
  readonly pages: PageNumber[];
  readonly places: number[];
  readonly positions: number[];
  /** The number of all records of the round. */
  readonly count: number;
}

function candidatesOf(
  { pieces, evicted }: Round,
  areBulk: readonly boolean[],
  limits: CoreLimits,
): Candidates {
  const count = pieces.reduce((sum, { records }) => sum + records.length, 0);
  const sorted = new Float64Array(count);
  const allPlaces = new Float64Array(count);
  let position = 0;
  for (const [piece, { records }] of pieces.entries()) {
    for (let i = 0; i < records.length; i += 1, position += 1) {
      sorted[position] = records.pageAt(i) * POSITIONS + position;
      allPlaces[position] = placeOf(piece, i);
    }
  }
  sorted.sort();
  const pageAt = (at: number): number =>
    at < 0 || at >= count ? -1 : Math.floor((sorted[at] as number) / POSITIONS);
  const excluded = new Set<number>(evicted);
  const found: Candidates = { pages: [], places: [], positions: [], count };
  const map = { from: 0, bodyBytes: 0 };
  for (let at = 0; at < count; at += 1) {
    const page = pageAt(at);
    position = (sorted[at] as number) - page * POSITIONS;
    const place = allPlaces[position] as number;
    if (
      areBulk[pieceOf(place)] &&
      pageAt(at - 1) !== page &&
      pageAt(at + 1) !== page &&
      !excluded.has(page)
    ) {
      found.pages.push(page as PageNumber);
      found.places.push(place);
      found.positions.push(position);
      map.bodyBytes += (pieces[pieceOf(place)] as Piece).records.bodyBytesAt(indexOf(place));
    }
    if (mapOf(pageAt(at + 1)) === mapOf(page)) continue;
    if (found.places.length - map.from < limits.mapRecords && map.bodyBytes < MAP_BODY_BYTES) {
      found.pages.length = map.from;
      found.places.length = map.from;
      found.positions.length = map.from;
    }
    map.from = found.places.length;
    map.bodyBytes = 0;
  }
  return found;
}

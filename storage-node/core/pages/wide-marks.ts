/** A *wide* garbage mark (collect.ts) stands for all pages of one page map, so a bulk write needs few marks. */
import type { KvEntry, KvOp } from '../../../src/env/env.ts';
import { type Lsn, NO_LSN, type PageNumber } from '../../../src/log/lsn.ts';
import type { PageRows } from '../../../src/log/page-rows.ts';
import { parseGarbageKey, type SegmentKeys } from '../api/keys.ts';
import { MAP_PAGES, mapOf } from '../api/rows.ts';

/** The value of a wide mark. An ordinary mark is empty. */
const WIDE = Uint8Array.of(MAP_PAGES);
const NARROW = new Uint8Array(0);
/** Images whose LSNs are this near share a mark, which has the newest LSN. That delays the others' collection a little. */
const NEAR_LSNS = 1_024;

/**
 * Returns the marks for those of the rows that are images over earlier history. The newest row gets an ordinary mark,
 * because the GC horizon of an idle volume stops at its LSN, and would never pass a wide mark there.
 */
export function wideMarks(keys: SegmentKeys, rows: PageRows): KvOp[] {
  const ops: KvOp[] = [];
  const newest = new Map<number, Lsn>();
  let lastLsn = NO_LSN;
  for (let i = 0; i < rows.length; i += 1) if (rows.lsnAt(i) > lastLsn) lastLsn = rows.lsnAt(i);
  for (let i = 0; i < rows.length; i += 1) {
    if (rows.isImageAt(i) && rows.prevLsnAt(i) !== NO_LSN) {
      const lsn = rows.lsnAt(i);
      const near = Math.floor(lsn / NEAR_LSNS);
      if (lsn === lastLsn) ops.push({ type: 'put', key: keys.garbage(lsn, rows.pageAt(i)), value: NARROW });
      else if (lsn > (newest.get(near) ?? NO_LSN)) newest.set(near, lsn);
    }
    const map = mapOf(rows.pageAt(i));
    if (i + 1 < rows.length && mapOf(rows.pageAt(i + 1)) === map) continue;
    for (const lsn of newest.values())
      ops.push({ type: 'put', key: keys.garbage(lsn, (map * MAP_PAGES) as PageNumber), value: WIDE });
    newest.clear();
  }
  return ops;
}

export function markedPages({ key, value }: KvEntry): PageNumber[] {
  const { page } = parseGarbageKey(key);
  if (value.length === 0) return [page];
  return Array.from({ length: MAP_PAGES }, (_, i) => (page + i) as PageNumber);
}

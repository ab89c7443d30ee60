/**
 * Answers the core's queries. It shows rows as page entries, and pointers as chunks.
 *
 * Invariants
 * 1. A query that overlaps the deletion of a file that it needs is repeated, because it would report false damage.
 * 2. An ordinary entry hides a row with the same key. Only damage to LevelDB leaves both.
 */
import { type KvEntries, type KvEntry, kvEntries } from '../../../src/env/env.ts';
import { blockFor, PageRows } from '../../../src/log/page-rows.ts';
import { KIND, numbersIn } from '../../core/api/keys.ts';
import {
  keyOfRow,
  mapOf,
  type NewestRows,
  putRecordHead,
  RECORD_HEAD_BYTES,
  type StoreRange,
} from '../../core/api/rows.ts';
import type { ExtentParts } from './parts.ts';
import type { SegmentFiles } from './segment-files.ts';

const NO_VALUE = new Uint8Array(0);
const ALL = Number.POSITIVE_INFINITY;

type Entry = { -readonly [Field in keyof KvEntry]: KvEntry[Field] };

interface FoundRows {
  readonly rows: PageRows;
  readonly hasEnded: boolean;
}

/** A range of pages or chunks must lie within one segment. */
export function readRange(parts: ExtentParts, query: StoreRange): Promise<KvEntries> {
  const [kind] = query.gte;
  const hasRows = kind === KIND.page && query.rows !== 'none';
  const hasPointers = kind === KIND.chunk && query.isKeysOnly !== true;
  const segment = hasRows || hasPointers ? parts.files.segmentOf(query.gte) : null;
  if (segment !== null && hasPointers) return readChunks(parts, segment, query);
  if (segment !== null) return (query.rows === 'only' ? readBlock : readEntries)(parts, segment, query);
  const isOfFiles = query.rows === 'only' || query.pointer !== undefined;
  return isOfFiles ? Promise.resolve(kvEntries([], true)) : parts.store.range(query);
}

async function readChunks(parts: ExtentParts, segment: SegmentFiles, query: StoreRange): Promise<KvEntries> {
  const { store, files, format, known } = parts;
  const { pointer, enoughBytes = ALL } = query;
  const { removals } = files;
  const stored =
    pointer === undefined ? await store.range(query) : kvEntries([{ key: query.gte, value: pointer }], true);
  const entries: KvEntry[] = [];
  let bytes = 0;
  for (const entry of stored) {
    if (bytes >= enoughBytes) return kvEntries(entries, false);
    const place = format.decodePointer(entry.key, entry.value);
    const chunk = place === null ? null : await files.read(segment, place);
    const file = place === null ? undefined : segment.files.get(place.file);
    if (place !== null && file === undefined) {
      if (pointer !== undefined) break;
      if (removals !== files.removals) return readRange(parts, query);
    }
    if (place !== null && chunk !== null && file !== undefined)
      known.add(chunk, { file, offset: place.offset });
    entries.push(place === null ? entry : { key: entry.key, value: chunk ?? NO_VALUE });
    bytes += place?.sizeBytes ?? entry.value.length;
  }
  return kvEntries(entries, stored.hasEnded);
}

/** Answers a query for `only` the rows. */
async function readBlock(parts: ExtentParts, segment: SegmentFiles, query: StoreRange): Promise<KvEntries> {
  const { files } = parts;
  const { limit = ALL, enoughBytes = ALL, isKeysOnly = false } = query;
  const { removals } = files;
  const { rows, hasEnded } = await findRows(parts, segment, query, limit, enoughBytes);
  if (rows.length === 0) return kvEntries([], true);
  const block = blockFor(rows, !isKeysOnly);
  if (!isKeysOnly)
    await files.readBodies(segment, rows, (i, body) => block.bytes.set(body, block.rows.offsetAt(i)));
  if (!isKeysOnly && hasMoved(parts, segment, rows, removals)) return readRange(parts, query);
  return kvEntries(
    [{ key: keyOfRow(segment.keys.pagePrefix, rows, rows.length - 1), value: block.bytes }],
    hasEnded,
  );
}

/** Merges the rows of a range with its ordinary entries. */
async function readEntries(parts: ExtentParts, segment: SegmentFiles, query: StoreRange): Promise<KvEntries> {
  const { limit = ALL, enoughBytes = ALL, isKeysOnly = false } = query;
  const { removals } = parts.files;
  const [ordinary, found] = await Promise.all([
    parts.store.range(query),
    findRows(parts, segment, query, limit, isKeysOnly ? ALL : enoughBytes),
  ]);
  const { rows } = found;
  if (rows.length === 0) return ordinary;
  if (query.mayBeBlock === true && ordinary.length === 0 && ordinary.hasEnded && found.hasEnded) {
    const result = await readNewest(parts, segment, rows);
    return hasMoved(parts, segment, rows, removals) ? readRange(parts, query) : result;
  }
  const { entries, shown } = merge(query, segment.keys.pagePrefix, ordinary, found);
  if (isKeysOnly) return entries;
  await addValues(parts, segment, query, rows, shown);
  return hasMoved(parts, segment, rows, removals) ? readRange(parts, query) : entries;
}

/** Saves a scan the key and the value that each row would need as an entry. */
async function readNewest(
  { files }: ExtentParts,
  segment: SegmentFiles,
  rows: PageRows,
): Promise<NewestRows> {
  const newest = rows.fromNewestImages();
  const block = blockFor(newest);
  await files.readBodies(segment, newest, (i, body) => block.bytes.set(body, block.rows.offsetAt(i)));
  return Object.assign(kvEntries([], true), { block });
}

/** Returns the query's entries, and for each row its entry if it is among them. Those have no values yet. */
function merge(
  { limit = ALL, enoughBytes = ALL, reverse = false, isKeysOnly, mayStopAtImage }: StoreRange,
  prefix: Uint8Array,
  ordinary: KvEntries,
  { rows, hasEnded }: FoundRows,
): { readonly entries: KvEntries; readonly shown: readonly (Entry | undefined)[] } {
  const entries: KvEntry[] = [];
  const shown: (Entry | undefined)[] = new Array(rows.length);
  let [takenEntries, takenRows, bytes] = [0, 0, 0];
  while (entries.length < limit && bytes < enoughBytes) {
    const next = ordinary[takenEntries];
    const hasRow = takenRows < rows.length;
    // A list that is used up before the end of the range may hide entries that come next.
    if ((next === undefined && !(ordinary.hasEnded && hasRow)) || (!hasRow && !hasEnded)) break;
    const index = reverse ? rows.length - 1 - takenRows : takenRows;
    let order = hasRow ? -1 : 1;
    if (hasRow && next !== undefined)
      order = (reverse ? -1 : 1) * rows.compareKey(index, next.key, prefix.length);
    if (order <= 0) takenRows += 1;
    if (next !== undefined && order >= 0) {
      entries.push(next);
      bytes += next.value.length;
      takenEntries += 1;
      continue;
    }
    const entry = { key: keyOfRow(prefix, rows, index), value: NO_VALUE };
    entries.push(entry);
    shown[index] = entry;
    if (isKeysOnly !== true) bytes += RECORD_HEAD_BYTES + rows.sizeAt(index);
    if (mayStopAtImage === true && rows.isImageAt(index)) break;
  }
  const isAll = takenEntries === ordinary.length && takenRows === rows.length;
  return { entries: kvEntries(entries, isAll && ordinary.hasEnded && hasEnded), shown };
}

/** Reads the values that the query needs, and describes the others. */
async function addValues(
  { files }: ExtentParts,
  segment: SegmentFiles,
  { isOutlineEnough = false, versionBytes }: StoreRange,
  rows: PageRows,
  shown: readonly (Entry | undefined)[],
): Promise<void> {
  const wanted = PageRows.allocate(rows.length);
  const targets: Entry[] = [];
  let imagePage = -1;
  let sizeBytes = 0;
  for (let i = rows.length - 1; i >= 0; i -= 1) {
    const entry = shown[i];
    if (entry === undefined) continue;
    const valueBytes = RECORD_HEAD_BYTES + rows.sizeAt(i);
    if (isOutlineEnough || rows.pageAt(i) === imagePage) {
      entry.omitted = { sizeBytes: valueBytes, isRow: true };
      continue;
    }
    if (versionBytes !== undefined && rows.isImageAt(i)) imagePage = rows.pageAt(i);
    wanted.copyRow(targets.length, rows, i);
    targets.push(entry);
    sizeBytes += valueBytes;
  }
  const buffer = new ArrayBuffer(sizeBytes);
  let usedBytes = 0;
  await files.readBodies(segment, wanted.slice(0, targets.length), (i, body) => {
    const value = new Uint8Array(buffer, usedBytes, RECORD_HEAD_BYTES + body.length);
    usedBytes += value.length;
    putRecordHead(value, wanted.checksumAt(i), wanted.prevLsnAt(i));
    value.set(body, RECORD_HEAD_BYTES);
    (targets[i] as Entry).value = value;
  });
}

/** Returns the range's first rows in its direction, up to either limit. They are always in ascending order. */
async function findRows(
  { maps }: ExtentParts,
  segment: SegmentFiles,
  query: StoreRange,
  limit: number,
  enoughBytes: number,
): Promise<FoundRows> {
  const { gte, lt, reverse = false } = query;
  const prefix = segment.keys.pagePrefix;
  const { first, last } = numbersIn(query, prefix);
  const found: PageRows[] = [];
  const result = (hasEnded: boolean) => ({
    rows: PageRows.joined(reverse ? found.reverse() : found),
    hasEnded,
  });
  let [count, bytes] = [0, 0];
  for await (const portion of maps.scan(segment, mapOf(first), mapOf(last), reverse)) {
    for (const { rows } of portion) {
      const [from, to] = [rows.indexFrom(gte, prefix.length), rows.indexFrom(lt, prefix.length)];
      let taken = 0;
      for (; taken < to - from && count < limit && bytes < enoughBytes; taken += 1, count += 1)
        bytes += RECORD_HEAD_BYTES + rows.sizeAt(reverse ? to - 1 - taken : from + taken);
      if (taken > 0) found.push(reverse ? rows.slice(to - taken, to) : rows.slice(from, from + taken));
      if (taken < to - from) return result(false);
    }
  }
  return result(true);
}

function hasMoved({ files }: ExtentParts, segment: SegmentFiles, rows: PageRows, removals: number): boolean {
  if (removals === files.removals) return false;
  for (let i = 0; i < rows.length; i += 1) if (!segment.files.has(rows.fileAt(i))) return true;
  return false;
}

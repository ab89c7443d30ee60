/**
 * Carries out one write batch that adds or deletes rows. Imports, rounds and copies all write their rows here.
 *
 * Invariants
 * 1. A body is durable in its file before its row is given to LevelDB.
 * 2. The changed maps and the other operations are one LevelDB batch, and take effect in the order given.
 */
import type { KvOp } from '../../../src/env/env.ts';
import { PageRows, ROW_KEY_BYTES } from '../../../src/log/page-rows.ts';
import { getUint32 } from '../../core/api/key-bytes.ts';
import { compareKeys, KIND, parseKey } from '../../core/api/keys.ts';
import { mapOf, type RowsPut, rowAsEntry, type StoreOp } from '../../core/api/rows.ts';
import { type MapId, nameOf } from './page-maps.ts';
import type { ExtentParts } from './parts.ts';
import type { SegmentFiles } from './segment-files.ts';

/** A page map while the batch changes it. */
class MapEdit implements MapId {
  segment: SegmentFiles;
  readonly map: number;
  isChanged = false;
  #rows: PageRows;
  readonly #deleted = new Set<number>();

  constructor({ segment, map }: MapId, rows: PageRows) {
    this.segment = segment;
    this.map = map;
    this.#rows = rows;
  }

  get rows(): PageRows {
    if (this.#deleted.size > 0) this.#rows = this.#rows.filter((i) => !this.#deleted.has(i));
    this.#deleted.clear();
    return this.#rows;
  }

  /** Returns false if the key is that of no row. */
  delete(key: Uint8Array): boolean {
    const [rows, start] = [this.#rows, key.length - ROW_KEY_BYTES];
    const index = rows.indexFrom(key, start);
    if (index === rows.length || rows.compareKey(index, key, start) !== 0) return false;
    this.#deleted.add(index);
    this.segment.noteFreed(rows.sizeAt(index));
    this.isChanged = true;
    return true;
  }

  clear(): void {
    this.#deleted.clear();
    this.#rows = PageRows.NONE;
    this.segment.noteFreed();
    this.isChanged = true;
  }

  /** An added row replaces one with its key. */
  add(added: PageRows): void {
    const old = this.rows;
    const all = PageRows.allocate(old.length + added.length);
    let count = 0;
    for (let i = 0, j = 0; i < old.length || j < added.length; count += 1) {
      const order = i === old.length ? 1 : j === added.length ? -1 : old.compareRow(i, added, j);
      if (order < 0) all.copyRow(count, old, i);
      else all.copyRow(count, added, j++);
      if (order <= 0) i += 1;
    }
    this.#rows = all.slice(0, count);
    this.isChanged = true;
  }
}

export class ExtentBatch {
  readonly #parts: ExtentParts;
  readonly #ops: readonly StoreOp[];
  readonly #edits = new Map<string, MapEdit>();
  readonly #ordinary: KvOp[] = [];
  /** The deletions of rows, which LevelDB gets only if it has an entry with the same key. */
  readonly #ofRows = new Set<KvOp>();
  readonly #writes: Promise<void>[] = [];

  constructor(parts: ExtentParts, ops: readonly StoreOp[]) {
    this.#parts = parts;
    this.#ops = ops;
  }

  /** Reads the maps that the batch may change. */
  async load(): Promise<void> {
    const { files, maps } = this.#parts;
    const wanted = new Map<string, MapId>();
    for (const op of this.#ops) {
      const segment = changesRows(op) && op.key[0] === KIND.page ? files.segmentOf(op.key) : null;
      if (segment === null) continue;
      const numbers = op.type === 'rows' ? runsOf(op.rows).map(({ map }) => map) : [mapOfKey(op.key)];
      for (const map of numbers) wanted.set(nameOf({ segment, map }), { segment, map });
    }
    const ids = [...wanted.values()];
    for (const [i, rows] of (await maps.load(ids)).entries())
      this.#edits.set(nameOf(ids[i] as MapId), new MapEdit(ids[i] as MapId, rows));
  }

  /** Applies the operations to the maps, and starts to append the bodies that are in no file yet. */
  async prepare(): Promise<void> {
    for (const op of this.#ops) {
      if (op.type === 'rows') this.#putRows(op);
      else if (changesRows(op)) this.#delete(op);
      else this.#ordinary.push(op);
    }
    if (this.#ofRows.size > 0) await this.#keepNeededDeletions();
  }

  async commit(options: { readonly sync: boolean }): Promise<void> {
    await Promise.all(this.#writes);
    const changed = [...this.#edits.values()].filter(({ isChanged }) => isChanged);
    const ordinary = this.#ordinary.filter((op) => !this.#ofRows.has(op));
    await this.#parts.maps.commit(changed, ordinary, options);
  }

  #delete(op: KvOp): void {
    const { key } = op;
    const segment = this.#parts.files.segmentOf(key);
    this.#ordinary.push(op);
    if (segment === null) return;
    if (key[0] === KIND.map) this.#editOf({ segment, map: getUint32(key, key.length - 4) }).clear();
    else if (this.#editOf({ segment, map: mapOfKey(key) }).delete(key)) this.#ofRows.add(op);
  }

  /** Needless deletions would slow every range down, because LevelDB steps over them until it has compacted them. */
  async #keepNeededDeletions(): Promise<void> {
    const deletions = [...this.#ofRows];
    const values = await this.#parts.store.getMany(deletions.map(({ key }) => key));
    const puts = this.#ordinary.filter(({ type, key }) => type === 'put' && key[0] === KIND.page);
    for (const [i, op] of deletions.entries())
      if (values[i] !== undefined || puts.some(({ key }) => compareKeys(key, op.key) === 0))
        this.#ofRows.delete(op);
  }

  #putRows(put: RowsPut): void {
    const { files, known, limits } = this.#parts;
    const { rows, sources } = put;
    let segment = files.segmentOf(put.key);
    const extents = sources
      .map((source) => known.find(source))
      .map((at) => (at?.file.segment === segment ? at : null));
    const runs = runsOf(rows).map(({ map, from, to }) => {
      const length = segment === null ? 0 : this.#editOf({ segment, map }).rows.length;
      return { map, from, to, fits: length + to - from <= limits.mapRows };
    });
    const unwritten = new Bodies(put);
    for (const { from, to, fits } of runs)
      for (let i = from; fits && i < to; i += 1) if (extents[rows.fileAt(i)] === null) unwritten.add(i);
    let appended = null;
    if (unwritten.sizeBytes >= limits.extentBytes) {
      const { volume, pg } = parseKey(put.key) as NonNullable<ReturnType<typeof parseKey>>;
      segment = files.segment(volume, pg);
      appended = files.append(segment, 'new', unwritten.parts());
      this.#writes.push(appended.written);
    }
    let appendedAt = appended?.offset ?? 0;
    for (const { map, from, to, fits } of runs) {
      const added = PageRows.allocate(to - from);
      let count = 0;
      for (let i = from; i < to; i += 1) {
        const extent = extents[rows.fileAt(i)];
        const file = (extent ?? appended)?.file;
        if (!fits || file === undefined) {
          this.#ordinary.push(rowAsEntry(put, i));
          continue;
        }
        added.copyRow(count, rows, i);
        added.place(count++, file.number, extent ? extent.offset + rows.offsetAt(i) : appendedAt);
        if (!extent) appendedAt += rows.sizeAt(i);
      }
      if (segment !== null && count > 0) this.#editOf({ segment, map }).add(added.slice(0, count));
    }
  }

  /** A map that was not loaded is empty, because its segment had no files. */
  #editOf(id: MapId): MapEdit {
    const edit = this.#edits.get(nameOf(id)) ?? new MapEdit(id, PageRows.NONE);
    // The segment may have lost its last file since the load, and have been listed again.
    edit.segment = id.segment;
    this.#edits.set(nameOf(id), edit);
    return edit;
  }
}

/** The bodies of some rows of a put. Those that follow each other in memory become one part. */
class Bodies {
  sizeBytes = 0;
  readonly #put: RowsPut;
  readonly #stretches: { readonly source: number; readonly start: number; end: number }[] = [];

  constructor(put: RowsPut) {
    this.#put = put;
  }

  add(index: number): void {
    const { rows } = this.#put;
    const [source, start, sizeBytes] = [rows.fileAt(index), rows.offsetAt(index), rows.sizeAt(index)];
    const last = this.#stretches.at(-1);
    if (last?.source === source && last.end === start) last.end += sizeBytes;
    else this.#stretches.push({ source, start, end: start + sizeBytes });
    this.sizeBytes += sizeBytes;
  }

  parts(): Uint8Array[] {
    return this.#stretches.map(({ source, start, end }) =>
      (this.#put.sources[source] as Uint8Array).subarray(start, end),
    );
  }
}

/** Returns whether the operation may change a page map. */
export function changesRows({ type, key }: StoreOp): boolean {
  return type === 'rows' || (type === 'del' && (key[0] === KIND.page || key[0] === KIND.map));
}

function mapOfKey(key: Uint8Array): number {
  return mapOf(getUint32(key, key.length - ROW_KEY_BYTES));
}

/** Divides rows by their page maps. */
function runsOf(rows: PageRows): { readonly map: number; readonly from: number; to: number }[] {
  const runs: ReturnType<typeof runsOf> = [];
  for (let i = 0; i < rows.length; i += 1) {
    const [map, last] = [mapOf(rows.pageAt(i)), runs.at(-1)];
    if (last?.map === map) last.to = i + 1;
    else runs.push({ map, from: i, to: i + 1 });
  }
  return runs;
}

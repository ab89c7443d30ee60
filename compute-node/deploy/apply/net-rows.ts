/**
 * Merges one table's changes in consecutive commits, and keeps track of which row is which.
 *
 * A row that one commit deletes and a later one inserts is two rows. Within a commit, only the states before and
 * after it are known, so a row is identified by its primary key, or by its rowid if it has no key. The exceptions:
 * - A key that returns under another rowid with other values was replaced, because an update keeps the rowid.
 * - A row had its key updated if that key has followed an update of the row to which it refers, as in a cascade.
 * - A row also had its key updated if it has other columns, and equals exactly one deleted row in all of them.
 * - The rows of a table without a key were renumbered, as by VACUUM, if they only moved to lower rowids.
 */
import { decodeReplayRow, type EncodedRow, type ReplayRow } from '../../changes/format/replay.ts';
import type { TableShape } from '../../diff/schema.ts';
import { columnNames } from '../plan/inspect.ts';
import { hiddenRowid } from '../plan/mapper.ts';
import { pick } from '../plan/sql.ts';

/** A row in JSON, which takes a fraction of the memory of its values. */
export type RowText = string;

/** At least one version is present. */
export interface NetRow {
  readonly before: RowText | null;
  readonly after: RowText | null;
}

/** Two versions of a row whose update has changed a column to which a foreign key refers. */
export type ParentUpdate = readonly [before: EncodedRow, after: EncodedRow];

/** One commit's updates in the parent table of a foreign key. `from` and `to` are positions of columns. */
export interface Cascade {
  readonly from: readonly number[];
  readonly to: readonly number[];
  readonly updates: readonly ParentUpdate[];
}

interface Version {
  readonly id: string;
  readonly text: RowText;
}

/** The approximate memory for a changed row, besides its text. */
const ROW_OVERHEAD_BYTES = 100;

export function rowOf(text: RowText): ReplayRow {
  return decodeReplayRow(JSON.parse(text));
}

export class NetRows {
  /** The approximate memory that the changes take. */
  bytes = 0;
  readonly #key: readonly number[];
  readonly #referenced: readonly number[];
  readonly #hasHiddenRowid: boolean;
  /** The changed rows that still exist, by their current id (`#idOf`). */
  readonly #present = new Map<string, NetRow>();
  /** The deleted rows as they were before the step, by the id that they had then. */
  readonly #deleted = new Map<string, RowText>();
  /** The versions that the current commit removed or added, and that `endCommit` has yet to pair. */
  #left: Version[] = [];
  #arrived: Version[] = [];
  readonly #parentUpdates: ParentUpdate[] = [];
  #isBacktrack = false;

  /** `referenced` has the positions of the columns whose updates `endCommit` reports. */
  constructor(table: TableShape, referenced: readonly number[]) {
    this.#referenced = referenced;
    this.#key = table.keyColumns.map((name) => columnNames(table).indexOf(name));
    this.#hasHiddenRowid = hiddenRowid(table) !== null;
  }

  /** Adds the change of one entry in the table's b-tree. */
  add(before: EncodedRow | null, after: EncodedRow | null, isBacktrack: boolean): void {
    this.#isBacktrack = isBacktrack;
    const [old, now] = [before && this.#versionOf(before), after && this.#versionOf(after)];
    if (old !== null && now !== null && old.id === now.id && this.#key.length > 0) {
      this.#put(now, this.#take(old));
      this.#noteUpdate(old, now);
      return;
    }
    if (old !== null) this.#left.push(old);
    if (now !== null) this.#arrived.push(now);
  }

  /** Returns the commit's updates of the referenced columns. */
  endCommit(cascades: readonly Cascade[]): readonly ParentUpdate[] {
    const [left, arrived] = [this.#left, this.#arrived];
    [this.#left, this.#arrived] = [[], []];
    const predecessors = this.#pair(left, arrived, cascades);
    const firsts = new Map(left.map((old) => [old, this.#take(old)]));
    const kept = new Set(predecessors.values());
    for (const [old, first] of firsts) {
      if (kept.has(old) || first === null) continue;
      this.#deleted.set(first === old.text ? old.id : this.#idOf(JSON.parse(first)), first);
    }
    for (const now of arrived) {
      const old = predecessors.get(now);
      this.#put(now, old === undefined ? null : (firsts.get(old) ?? null));
      if (old !== undefined) this.#noteUpdate(old, now);
    }
    return this.#parentUpdates.splice(0);
  }

  /** Yields the deleted rows that were later inserted again unchanged if `areRestored`, and the others if not. */
  *deletes(areRestored: boolean): Generator<NetRow> {
    for (const [id, before] of this.#deleted) {
      const now = this.#present.get(id);
      const isRestored = now?.before === null && valuesOf(now.after ?? '') === valuesOf(before);
      if (isRestored === areRestored) yield { before, after: null };
    }
  }

  *updates(): Generator<NetRow> {
    for (const row of this.#present.values()) if (row.before !== null && row.before !== row.after) yield row;
  }

  *inserts(): Generator<NetRow> {
    for (const row of this.#present.values()) if (row.before === null) yield row;
  }

  /** True if the changes cancel each other out. */
  get isUnchanged(): boolean {
    const isEmpty = (rows: Iterator<NetRow>): boolean => rows.next().done === true;
    return (
      isEmpty(this.deletes(false)) &&
      isEmpty(this.updates()) &&
      [...this.inserts()].length === this.#deleted.size
    );
  }

  #versionOf(row: EncodedRow): Version {
    const text = JSON.stringify(row);
    this.bytes += text.length + ROW_OVERHEAD_BYTES;
    return { id: this.#idOf(row), text };
  }

  #noteUpdate(old: Version, now: Version): void {
    if (this.#referenced.length === 0) return;
    const [before, after]: ParentUpdate = [JSON.parse(old.text), JSON.parse(now.text)];
    if (textAt(before, this.#referenced) !== textAt(after, this.#referenced))
      this.#parentUpdates.push([before, after]);
  }

  /** A primary key that contains NULL does not identify its row. */
  #idOf(row: EncodedRow): string {
    const key = pick(row, this.#key);
    return JSON.stringify(key.length === 0 || key.includes(null) ? row.at(-1) : key);
  }

  /** Removes a row from `#present`. Returns its version from before the step, or null if the step inserted it. */
  #take({ id, text }: Version): RowText | null {
    const known = this.#present.get(id);
    if (known === undefined) return text;
    this.#present.delete(id);
    this.bytes -= 2 * (text.length + ROW_OVERHEAD_BYTES);
    return known.before;
  }

  #put({ id, text }: Version, first: RowText | null): void {
    // A row that a backtrack restores is the deleted row, not a new one.
    const isUndone = this.#isBacktrack && first === null && this.#deleted.get(id) === text;
    if (isUndone) this.#deleted.delete(id);
    this.#present.set(id, { before: isUndone ? text : first, after: text });
  }

  /** Maps each version in `arrived` to the version in `left` of the same row. New rows have no entry. */
  #pair(
    left: readonly Version[],
    arrived: readonly Version[],
    cascades: readonly Cascade[],
  ): ReadonlyMap<Version, Version> {
    const pairs = new Map<Version, Version>();
    if (left.length === 0 || arrived.length === 0) return pairs;
    if (this.#key.length === 0 && isRenumbering(left, arrived))
      return new Map(arrived.map((now, at) => [now, left[at] as Version]));
    const unpaired = new Map(left.map((old) => [old.id, old]));
    const added = arrived.filter((now) => {
      const old = unpaired.get(now.id);
      if (old === undefined) return true;
      unpaired.delete(now.id);
      if (this.#key.length === 0 || this.#isBacktrack || valuesOf(old.text) === valuesOf(now.text))
        pairs.set(now, old);
      return false;
    });
    if (this.#key.length === 0 || unpaired.size === 0 || added.length === 0) return pairs;
    for (const [now, old] of this.#cascaded([...unpaired.values()], added, cascades)) {
      pairs.set(now, old);
      unpaired.delete(old.id);
    }
    const olds = this.#byOtherValues(unpaired.values());
    for (const [values, now] of this.#byOtherValues(added.filter((one) => !pairs.has(one)))) {
      const old = olds.get(values);
      if (now !== null && old != null) pairs.set(now, old);
    }
    return pairs;
  }

  /** Maps each version in `added` to the one in `left` that gets its key from the updates of the parent rows. */
  #cascaded(
    left: readonly Version[],
    added: readonly Version[],
    cascades: readonly Cascade[],
  ): ReadonlyMap<Version, Version> {
    const pairs = new Map<Version, Version>();
    const keys = cascades
      .filter(({ updates }) => updates.length > 0)
      .map(({ from, to, updates }) => ({
        from,
        newValues: new Map(updates.map(([before, after]) => [textAt(before, to), pick(after, to)])),
      }));
    if (keys.length === 0) return pairs;
    const byId = new Map(added.map((now) => [now.id, now]));
    for (const old of left) {
      const row: EncodedRow = JSON.parse(old.text);
      const expected = [...row];
      for (const { from, newValues } of keys) {
        if (pick(row, from).includes(null)) continue;
        for (const [at, value] of newValues.get(textAt(row, from))?.entries() ?? [])
          expected[from[at] as number] = value;
      }
      const now = byId.get(this.#idOf(expected));
      if (now === undefined) continue;
      if (!this.#hasHiddenRowid || rowidOf(now.text) === rowidOf(old.text)) pairs.set(now, old);
    }
    return pairs;
  }

  /**
   * Indexes rows by their non-key values. Values that several rows share map to null, and rows that have only key
   * columns are omitted.
   */
  #byOtherValues(versions: Iterable<Version>): ReadonlyMap<string, Version | null> {
    const found = new Map<string, Version | null>();
    for (const version of versions) {
      const row: EncodedRow = JSON.parse(version.text);
      const rest = row.slice(0, -1).filter((_, at) => !this.#key.includes(at));
      const values = JSON.stringify(this.#hasHiddenRowid ? [...rest, row.at(-1)] : rest);
      if (rest.length > 0) found.set(values, found.has(values) ? null : version);
    }
    return found;
  }
}

function isRenumbering(left: readonly Version[], arrived: readonly Version[]): boolean {
  return (
    left.length === arrived.length &&
    left.every((old, at) => {
      const now = arrived[at] as Version;
      // A very large rowid has no numeric id, so the comparison is false. Renumbering can only have lowered it.
      return !(Number(now.id) > Number(old.id)) && valuesOf(now.text) === valuesOf(old.text);
    })
  );
}

/** Returns the row without its rowid. */
function valuesOf(text: RowText): string {
  return text.slice(0, text.endsWith(']]') ? text.lastIndexOf(',[') : text.lastIndexOf(','));
}

function rowidOf(text: RowText): string {
  return text.slice(valuesOf(text).length);
}

function textAt(row: EncodedRow, positions: readonly number[]): string {
  return JSON.stringify(pick(row, positions));
}

/**
 * Merges one table's changes in consecutive commits, and keeps track of which row is which. A row that one commit
 * deletes and a later one inserts is two rows. Within a commit, the fates that it carries decide, or else
 * pairing.ts does.
 */
import type { Pairing } from '../../changes/format/encoder.ts';
import type { EncodedRow } from '../../changes/format/replay.ts';
import type { TableShape } from '../../diff/schema.ts';
import { columnNames } from '../plan/inspect.ts';
import { hiddenRowid } from '../plan/mapper.ts';
import { every, forEach, selected } from '../spill/passes.ts';
import { SpillList } from '../spill/spill-list.ts';
import { SpillMap } from '../spill/spill-map.ts';
import type { SpillPool } from '../spill/spill-pool.ts';
import { type Cascade, type ParentUpdate, successorsIn, type Version } from './pairing.ts';
import { idOf, type RowText, textAt, valuesOf } from './row-text.ts';

/** At least one version is present. */
export type NetRow = readonly [before: RowText | null, after: RowText | null];

export type NetBatches = AsyncIterable<readonly NetRow[]>;

export class NetRows {
  /** The current commit's updates of the referenced columns. They are complete after `endCommit`. */
  readonly parentUpdates: SpillList<ParentUpdate>;
  /** True if a row counts as updated although its commit may have replaced it. */
  hasUncertainUpdates = false;
  readonly #pool: SpillPool;
  readonly #key: readonly number[];
  readonly #referenced: readonly number[];
  readonly #hasHiddenRowid: boolean;
  /** The changed rows that still exist, by their current id. */
  readonly #present: SpillMap<readonly [before: RowText | null, after: RowText]>;
  /** The deleted rows as they were before the step, by the id that they had then. */
  readonly #deleted: SpillMap<RowText>;
  /** The versions that the current commit removed or added, and that `endCommit` has yet to pair. */
  readonly #left: SpillList<Version>;
  readonly #arrived: SpillList<Version>;
  /** How many rows of `#present` the step inserted. */
  #insertCount = 0;
  #isBacktrack = false;
  #pairing: Pairing | null = null;
  /** The new id of each version in `#left` that the commit records as the same row. */
  #recorded: SpillMap<string> | null = null;

  /** `referenced` has the positions of the columns whose updates `parentUpdates` lists. */
  constructor(table: TableShape, referenced: readonly number[], pool: SpillPool) {
    this.#pool = pool;
    this.#referenced = referenced;
    this.#key = table.keyColumns.map((name) => columnNames(table).indexOf(name));
    this.#hasHiddenRowid = hiddenRowid(table) !== null;
    this.parentUpdates = new SpillList(pool);
    this.#present = new SpillMap(pool);
    this.#deleted = new SpillMap(pool);
    this.#left = new SpillList(pool);
    this.#arrived = new SpillList(pool);
  }

  /** Adds the change of one entry in the table's b-tree. */
  add(
    before: EncodedRow | null,
    after: EncodedRow | null,
    isBacktrack: boolean,
    pairing: Pairing | null,
  ): void {
    this.#isBacktrack = isBacktrack;
    this.#pairing = pairing;
    const [old, now] = [before && this.#versionOf(before), after && this.#versionOf(after)];
    if (old !== null && now !== null && old[0] === now[0] && this.#key.length > 0) {
      this.#put(now, this.#take(old));
      this.#noteUpdate(old[1], now[1]);
      return;
    }
    if (pairing === 'recorded') {
      this.#recorded ??= new SpillMap(this.#pool);
      if (old !== null && now !== null) this.#recorded.set(old[0], now[0]);
    }
    if (old !== null) this.#left.push(old);
    if (now !== null) this.#arrived.push(now);
  }

  async endCommit(cascades: readonly Cascade[]): Promise<void> {
    const [left, arrived] = [this.#left, this.#arrived];
    if (left.length === 0 && arrived.length === 0) return;
    const commit = {
      key: this.#key,
      hasHiddenRowid: this.#hasHiddenRowid,
      isBacktrack: this.#isBacktrack,
      left,
      arrived,
      cascades,
    };
    const successors = this.#recorded ?? (await successorsIn(commit, this.#pool));
    this.#recorded = null;
    // A row may take the id that another gives up, so all rows leave before any arrives.
    const moving = new SpillMap<readonly [first: RowText | null, old: RowText]>(this.#pool);
    await forEach(left, (version) => {
      const [id, old] = version;
      const [first, successor] = [this.#take(version), successors.get(id)];
      if (successor !== undefined) moving.set(successor, [first, old]);
      else if (first !== null)
        this.#deleted.set(first === old ? id : idOf(JSON.parse(first), this.#key), first);
    });
    await forEach(arrived, (version) => {
      const [id, now] = version;
      const [first = null, old] = moving.get(id) ?? [];
      this.#put(version, first);
      if (old !== undefined) this.#noteUpdate(old, now);
    });
    for (const finished of [left, arrived, successors, moving]) finished.close();
  }

  /** Yields the deleted rows that were later inserted again unchanged if `areRestored`, and the others if not. */
  deletes(areRestored: boolean): NetBatches {
    return selected(areRestored && this.#insertCount === 0 ? [] : this.#deleted, (row): NetRow | null =>
      this.#isRestored(row) === areRestored ? [row[1], null] : null,
    );
  }

  updates(): NetBatches {
    return selected(this.#insertCount === this.#present.size ? [] : this.#present, ([, row]) =>
      isUpdate(row) ? row : null,
    );
  }

  inserts(): NetBatches {
    return selected(this.#insertCount === 0 ? [] : this.#present, ([, row]) =>
      row[0] === null ? row : null,
    );
  }

  /** Returns true if the changes cancel each other out. */
  async isUnchanged(): Promise<boolean> {
    return (
      this.#insertCount === this.#deleted.size &&
      (await every(this.#deleted, (row) => this.#isRestored(row))) &&
      (await every(this.#present, ([, row]) => !isUpdate(row)))
    );
  }

  #isRestored([id, deleted]: Version): boolean {
    const [before, after = ''] = this.#present.get(id) ?? [];
    return before === null && valuesOf(after) === valuesOf(deleted);
  }

  #versionOf(row: EncodedRow): Version {
    return [idOf(row, this.#key), JSON.stringify(row)];
  }

  #noteUpdate(old: RowText, now: RowText): void {
    this.hasUncertainUpdates ||= this.#pairing === 'uncertain';
    if (this.#referenced.length === 0) return;
    if (textAt(JSON.parse(old), this.#referenced) !== textAt(JSON.parse(now), this.#referenced))
      this.parentUpdates.push([old, now]);
  }

  /** Removes a row from `#present`. Returns its version from before the step, or null if the step inserted it. */
  #take([id, text]: Version): RowText | null {
    const [first = text] = this.#present.take(id) ?? [];
    if (first === null) this.#insertCount -= 1;
    return first;
  }

  #put([id, text]: Version, first: RowText | null): void {
    // A row that a backtrack restores is the deleted row, not a new one.
    const isUndone = this.#isBacktrack && first === null && this.#deleted.get(id) === text;
    if (isUndone) this.#deleted.take(id);
    else if (first === null) this.#insertCount += 1;
    const replaced = this.#present.set(id, [isUndone ? text : first, text]);
    if (replaced?.[0] === null) this.#insertCount -= 1;
  }
}

function isUpdate([before, after]: NetRow): boolean {
  return before !== null && before !== after;
}

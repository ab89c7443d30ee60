/**
 * Decides which of the rows that one commit removed from a table and added to it are the same row, if
 * the commit carries no fates for the table: a VACUUM, a backtrack, or a commit that release 0.4.0 stored.
 *
 * Only the states before and after the commit are known, so a row is identified by its primary key, or by its rowid
 * if it has no key. The exceptions:
 * - A key that returns under another rowid with other values was replaced, because an update keeps the rowid.
 * - A row had its key updated if that key has followed an update of the row to which it refers, as in a cascade.
 * - A row also had its key updated if it has other columns, and equals exactly one deleted row in all of them.
 * - The rows of a table without a key were renumbered, as by VACUUM, if they only moved to lower rowids.
 */
import type { EncodedRow } from '../../changes/format/replay.ts';
import { pick } from '../plan/sql.ts';
import { every, forEach } from '../spill/passes.ts';
import type { SpillList } from '../spill/spill-list.ts';
import { SpillMap } from '../spill/spill-map.ts';
import type { SpillPool, Storable } from '../spill/spill-pool.ts';
import { idOf, type RowText, rowidOf, textAt, valuesOf } from './row-text.ts';

/** No two rows of one state of a table have the same id (`idOf`). */
export type Version = readonly [id: string, text: RowText];

/** Two versions of a row whose update has changed a column to which a foreign key refers. */
export type ParentUpdate = readonly [before: RowText, after: RowText];

/** One commit's updates in the parent table of a foreign key. `from` and `to` are positions of columns. */
export interface Cascade {
  readonly from: readonly number[];
  readonly to: readonly number[];
  readonly updates: SpillList<ParentUpdate>;
}

export interface TableCommit {
  /** The positions of the primary key's columns. */
  readonly key: readonly number[];
  readonly hasHiddenRowid: boolean;
  readonly isBacktrack: boolean;
  readonly left: SpillList<Version>;
  readonly arrived: SpillList<Version>;
  readonly cascades: readonly Cascade[];
}

/** Maps the id of each version in `left` to that of the same row in `arrived`. Deleted rows have no entry. */
export async function successorsIn(commit: TableCommit, pool: SpillPool): Promise<SpillMap<string>> {
  const successors = new SpillMap<string>(pool);
  if (commit.left.length > 0 && commit.arrived.length > 0) await new Pairing(commit, pool, successors).run();
  return successors;
}

class Pairing {
  readonly #commit: TableCommit;
  readonly #pool: SpillPool;
  readonly #successors: SpillMap<string>;
  readonly #maps: { close(): void }[] = [];
  /** The versions that left and arrived, by id, and about which no rule has decided yet. */
  readonly #removed: SpillMap<RowText>;
  readonly #added: SpillMap<RowText>;

  constructor(commit: TableCommit, pool: SpillPool, successors: SpillMap<string>) {
    this.#commit = commit;
    this.#pool = pool;
    this.#successors = successors;
    this.#removed = this.#newMap();
    this.#added = this.#newMap();
  }

  async run(): Promise<void> {
    const hasKey = this.#commit.key.length > 0;
    if (!hasKey && (await this.#isRenumbering())) await this.#pairInOrder();
    else await this.#pairById();
    if (hasKey && this.#hasCandidates) await this.#pairByCascades();
    if (hasKey && this.#hasCandidates) await this.#pairByOtherValues();
    for (const map of this.#maps) map.close();
  }

  get #hasCandidates(): boolean {
    return this.#removed.size > 0 && this.#added.size > 0;
  }

  async #isRenumbering(): Promise<boolean> {
    const { left, arrived } = this.#commit;
    if (left.length !== arrived.length) return false;
    return every(
      zipped(left, arrived),
      // A very large rowid has no numeric id, so the comparison is false. Renumbering can only have lowered it.
      ([[oldId, old], [id, now]]) => !(Number(id) > Number(oldId)) && valuesOf(now) === valuesOf(old),
    );
  }

  #pairInOrder(): Promise<void> {
    const { left, arrived } = this.#commit;
    return forEach(zipped(left, arrived), ([[oldId], [id]]) => this.#successors.set(oldId, id));
  }

  async #pairById(): Promise<void> {
    const { key, isBacktrack, left, arrived } = this.#commit;
    await forEach(left, ([id, old]) => this.#removed.set(id, old));
    await forEach(arrived, ([id, now]) => {
      const old = this.#removed.take(id);
      if (old === undefined) this.#added.set(id, now);
      else if (key.length === 0 || isBacktrack || valuesOf(old) === valuesOf(now))
        this.#successors.set(id, id);
    });
  }

  /** Pairs each removed row with the added one whose key it gets from the updates of the parent rows. */
  async #pairByCascades(): Promise<void> {
    const { key, hasHiddenRowid, cascades } = this.#commit;
    const keys: { readonly from: readonly number[]; readonly newValues: SpillMap<string> }[] = [];
    for (const { from, to, updates } of cascades.filter(({ updates }) => updates.length > 0)) {
      const newValues = this.#newMap<string>();
      await forEach(updates, ([before, after]) =>
        newValues.set(textAt(JSON.parse(before), to), textAt(JSON.parse(after), to)),
      );
      keys.push({ from, newValues });
    }
    if (keys.length === 0) return;
    const predecessors = this.#newMap<string>();
    await forEach(this.#removed, ([oldId, old]) => {
      const row: EncodedRow = JSON.parse(old);
      const expected = [...row];
      for (const { from, newValues } of keys) {
        if (pick(row, from).includes(null)) continue;
        const values: EncodedRow = JSON.parse(newValues.get(textAt(row, from)) ?? '[]');
        for (const [at, value] of values.entries()) expected[from[at] as number] = value;
      }
      const id = idOf(expected, key);
      const now = this.#added.get(id);
      if (now !== undefined && (!hasHiddenRowid || rowidOf(now) === rowidOf(old)))
        predecessors.set(id, oldId);
    });
    await forEach(predecessors, ([id, oldId]) => {
      this.#successors.set(oldId, id);
      this.#removed.take(oldId);
      this.#added.take(id);
    });
  }

  async #pairByOtherValues(): Promise<void> {
    const oldIds = await this.#byOtherValues(this.#removed);
    await forEach(await this.#byOtherValues(this.#added), ([values, id]) => {
      const oldId = oldIds.get(values);
      if (id !== null && oldId != null) this.#successors.set(oldId, id);
    });
  }

  /**
   * Maps the non-key values of rows to their ids. Values that several rows share map to null, and rows that have
   * only key columns are omitted.
   */
  async #byOtherValues(versions: SpillMap<RowText>): Promise<SpillMap<string | null>> {
    const { key, hasHiddenRowid } = this.#commit;
    const found = this.#newMap<string | null>();
    await forEach(versions, ([id, text]) => {
      const row: EncodedRow = JSON.parse(text);
      const rest = row.slice(0, -1).filter((_, at) => !key.includes(at));
      if (rest.length === 0) return;
      const values = JSON.stringify(hasHiddenRowid ? [...rest, row.at(-1)] : rest);
      const known = found.get(values);
      if (known !== null) found.set(values, known === undefined ? id : null);
    });
    return found;
  }

  #newMap<T extends Storable>(): SpillMap<T> {
    const map = new SpillMap<T>(this.#pool);
    this.#maps.push(map);
    return map;
  }
}

/** The lists must have the same length. */
function* zipped(
  left: Iterable<Version>,
  arrived: Iterable<Version>,
): Generator<readonly [Version, Version]> {
  const others = arrived[Symbol.iterator]();
  for (const old of left) yield [old, others.next().value];
}

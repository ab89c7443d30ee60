/**
 * Determines what one step of a schema's history can have done to each table. It has two kinds of proof:
 *
 * - The count. The schema cookie counts the step's DDL statements. If the visible changes need all of them, the
 *   step did nothing else: it dropped no column to add another, rebuilt no table, and was no VACUUM.
 * - The pages. If none of a table's pages changed, its rows keep their rowids, and its values their positions.
 *
 * Without a proof, a column that has its old name is taken to be the same, and all other readings stay open.
 */
import { foldName } from '../../../engine/sql/names.ts';
import { definitionOf } from '../../../engine/sql/table-definition.ts';
import { shadowOwners } from '../../../engine/sql/virtual-table-definition.ts';
import { isSameValue } from '../rows.ts';
import type { Row } from '../side.ts';
import { type ColumnPair, alterations, columnsOf, pairsByName, replacements } from './alterations.ts';
import type { SchemaStep } from './history.ts';
import { type SchemaEntry, firstRecords, isUntouched, readEntries, schemaCookie } from './stored-schema.ts';

export interface TableEvidence {
  /** Every pairing of columns that fits the evidence, or null if each column keeps its position. */
  readonly pairs: readonly ColumnPair[] | null;
  /** True if the pairs rest on the columns' names instead of a proof. */
  readonly isByName: boolean;
  /** Set if ALTER TABLE cannot have kept the columns that kept their names, although no rebuild is evident. */
  readonly isReordered?: boolean;
  readonly isRebuilt: boolean;
  readonly keepsRowids: boolean;
}

type Entries = ReadonlyMap<string, SchemaEntry>;

/** A table can be dropped and created again in two statements. Tools create, drop and rename, which is three. */
const FEWEST_REBUILD_STATEMENTS = 2;
const USUAL_REBUILD_STATEMENTS = 3;

export class StepEvidence {
  readonly #step: SchemaStep;
  readonly #before: Entries;
  readonly #after: Entries;
  /** The number of statements that the visible changes do not account for. It is infinite if it is unknown. */
  readonly #spare: number;
  #changedPages: Promise<ReadonlySet<number>> | null = null;

  private constructor(step: SchemaStep, before: Entries, after: Entries, statements: number) {
    this.#step = step;
    this.#before = before;
    this.#after = after;
    const spare = statements - this.#fewestStatements();
    this.#spare = spare < 0 ? Number.POSITIVE_INFINITY : spare;
  }

  /** `isCommitted` is false for a comparison of two states of which neither leads to the other. */
  static async read(step: SchemaStep, isCommitted: boolean): Promise<StepEvidence> {
    const { before, after } = step;
    const [old, now, first, last] = await Promise.all([
      readEntries(before),
      readEntries(after),
      schemaCookie(before),
      schemaCookie(after),
    ]);
    const byKey = (entries: readonly SchemaEntry[]): Entries =>
      new Map(entries.map((one) => [keyOf(one), one]));
    return new StepEvidence(
      step,
      byKey(old),
      byKey(now),
      isCommitted ? last - first : Number.POSITIVE_INFINITY,
    );
  }

  table(when: 'before' | 'after', name: string): SchemaEntry | undefined {
    return (when === 'before' ? this.#before : this.#after).get(keyOf({ type: 'table', name }));
  }

  /** Returns the new name that the step gave the table, if it did. */
  newNameOf({ rowid, rootPage }: SchemaEntry): string | null {
    const renamed = [...this.#after.values()].find(
      (entry) => entry.rowid === rowid && entry.rootPage === rootPage,
    );
    return renamed?.type === 'table' && !this.#before.has(keyOf(renamed)) ? renamed.name : null;
  }

  /** Both entries have the same name. Without `needsRowids`, `keepsRowids` may be false although it is provable. */
  async changeOf(before: SchemaEntry, after: SchemaEntry, needsRowids: boolean): Promise<TableEvidence> {
    const budget = this.#spare + fewestFor(before, after);
    const isMoved = !isSamePlace(before, after);
    // A table that is dropped and created again gets its old place back only if no entry follows it.
    const mayBeRebuilt =
      isMoved ||
      (budget >= FEWEST_REBUILD_STATEMENTS &&
        ![...this.#before].some(
          ([key, { rowid }]) => rowid > before.rowid && this.#after.get(key)?.rowid === rowid,
        ));
    if (before.sql === after.sql) {
      const keepsRowids =
        (budget === 0 && !isMoved) || (needsRowids && (await this.#isUntouched(before, after)));
      // The table may have been rebuilt as it was, or its last column dropped and added again.
      const isByName = !keepsRowids && budget >= FEWEST_REBUILD_STATEMENTS;
      return { pairs: null, isByName, isRebuilt: false, keepsRowids };
    }
    const [old, now] = [columnsOf(before.sql), columnsOf(after.sql)];
    const shortest = alterations(old, now);
    if (shortest.statements === budget && !mayBeRebuilt)
      return { pairs: shortest.pairs, isByName: false, isRebuilt: false, keepsRowids: true };

    const keepsRowids = await this.#isUntouched(before, after);
    const records = keepsRowids ? await firstRecords(this.#step.before, before.rootPage) : [];
    if (records.length > 0) {
      const fixed = Math.min(unmovedColumns(records, after.sql), old.length, now.length);
      const { statements, pairs } = alterations(old, now, fixed);
      const shift = (position: number | null): number | null => (position === null ? null : position + fixed);
      const [oldRest, nowRest] = [old.slice(fixed), now.slice(fixed)];
      const others =
        statements === budget ? [] : [...pairsByName(oldRest, nowRest), ...replacements(oldRest, nowRest)];
      const all = [...pairs, ...others.map(([from, to]): ColumnPair => [shift(from), shift(to)])];
      return { pairs: all, isByName: false, isRebuilt: false, keepsRowids };
    }

    const byName = pairsByName(old, now);
    const isRebuilt = isMoved && Number.isFinite(budget);
    const isNewName = (position: number | null): boolean =>
      byName.some(([from, to]) => from === null && to === position);
    // Further statements may have renamed or dropped a column, and given its name to a new one.
    const hasRoom = isMoved ? this.#spare > this.#usualSpare() : budget > shortest.statements;
    const inPlace = shortest.pairs.filter(([, to]) => !isMoved || (hasRoom && isNewName(to)));
    const redefined = hasRoom ? replacements(old, now) : [];
    const pairs = [...byName, ...(shortest.statements <= budget ? inPlace : []), ...redefined];
    const isReordered =
      !isMoved &&
      byName.some(
        ([from, to]) =>
          from !== null &&
          to !== null &&
          !isNewName(to) &&
          !shortest.pairs.some((pair) => pair[0] === from && pair[1] === to),
      );
    return { pairs, isByName: true, isReordered, isRebuilt, keepsRowids };
  }

  async #isUntouched(before: SchemaEntry, after: SchemaEntry): Promise<boolean> {
    if (before.rootPage !== after.rootPage) return false;
    this.#changedPages ??= this.#step.changedPages();
    return isUntouched(this.#step.before, before.rootPage, await this.#changedPages);
  }

  /** Returns a lower bound on the statements that make the visible changes. Too high a bound would prove too much. */
  #fewestStatements(): number {
    const only = (entries: Entries, others: Entries): SchemaEntry[] =>
      withoutShadows(entries)
        .filter(([key]) => !others.has(key))
        .map(([, entry]) => entry);
    const [dropped, created] = [only(this.#before, this.#after), only(this.#after, this.#before)];
    const tables = (entries: readonly SchemaEntry[]): number =>
      entries.filter(({ type }) => type === 'table').length;
    // One DROP TABLE or DROP VIEW takes all its indexes and triggers with it.
    const owners = new Set(
      dropped.flatMap(({ type, table }) => {
        const [old, now] = [this.table('before', table), this.table('after', table)];
        const isKept = old !== undefined && now !== undefined && old.sql === now.sql && isSamePlace(old, now);
        return type === 'view' || (type !== 'table' && isKept) ? [foldName(table)] : [];
      }),
    );
    // One RENAME TO both removes a name and adds one.
    const ofTables = Math.max(tables(dropped), tables(created));
    const altered = this.#survivors().reduce((sum, [old, now]) => sum + fewestFor(old, now), 0);
    return ofTables + created.length - tables(created) + owners.size + altered;
  }

  /** Returns the spare statements that the step's rebuilds explain, with the objects that they created again. */
  #usualSpare(): number {
    return this.#survivors()
      .filter(([old, now]) => !isSamePlace(old, now))
      .reduce(
        (sum, [old, now]) =>
          sum + (old.type === 'table' ? USUAL_REBUILD_STATEMENTS - fewestFor(old, now) : 1),
        0,
      );
  }

  #survivors(): readonly (readonly [SchemaEntry, SchemaEntry])[] {
    return withoutShadows(this.#before).flatMap(([key, old]) => {
      const now = this.#after.get(key);
      return now === undefined ? [] : [[old, now] as const];
    });
  }
}

function keyOf({ type, name }: Pick<SchemaEntry, 'type' | 'name'>): string {
  return `${type} ${foldName(name)}`;
}

function isSamePlace(a: SchemaEntry, b: SchemaEntry): boolean {
  return a.rowid === b.rowid && a.rootPage === b.rootPage;
}

/** Leaves out the shadow tables, which no statement of their own creates or drops. */
function withoutShadows(entries: Entries): readonly (readonly [string, SchemaEntry])[] {
  const ownerOf = shadowOwners(entries.values());
  return [...entries].filter(([, { type, name }]) => type !== 'table' || ownerOf(name) === null);
}

/** Returns a lower bound on the statements that changed an object. A rename elsewhere may change its text for free. */
function fewestFor(before: SchemaEntry, after: SchemaEntry): number {
  if (before.type !== 'table' || before.rootPage === 0 || before.sql === after.sql) return 0;
  const { statements } = alterations(columnsOf(before.sql), columnsOf(after.sql));
  return Math.min(statements, isSamePlace(before, after) ? FEWEST_REBUILD_STATEMENTS : 1);
}

/**
 * Returns how many leading columns of a table with unchanged pages cannot have been dropped. Unchanged pages alone
 * do not prove that: adding a column and then dropping one that holds only that column's default changes no byte.
 */
function unmovedColumns(records: readonly Row[], createTable: string): number {
  const { columns, hasRowid, keyLength } = definitionOf(createTable);
  const hasDefault = columns.some((column) => column.hasDefault);
  const width = Math.max(...records.map(({ length }) => length));
  const last = [...Array(width).keys()].findLast((field) => {
    const [first = null, ...others] = records.flatMap((record) => record.slice(field, field + 1));
    return others.some((value) => !isSameValue(value, first)) || (first !== null && !hasDefault);
  });
  // Stored generated columns take up fields, and so does the key of a WITHOUT ROWID table, which comes first.
  const keyFields = hasRowid ? 0 : keyLength;
  return Math.max(0, (last ?? -1) + 1 - keyFields - columns.filter(({ isStored }) => isStored).length);
}

/**
 * Looks in a masked database for the values that the mask has removed. It compares the data before and after the mask,
 * so it does not matter how a value was removed or copied. Only the user can say whether a leftover is private.
 *
 * Invariants:
 * 1. If a table still has a distinctive removed value, a finding names that table or says what was not searched, unless
 *    the user has accepted that very place.
 * 2. No finding has a value, because errors end up in logs.
 */
import { MIB } from '../../../src/base/limits.ts';
import { foldName } from '../../engine/sql/names.ts';
import type { PlainDatabase } from '../../engine/worker/sqlite/plain-database.ts';
import { isNumericKey, type RemovedValue, RemovedValues, type SourceColumn } from './removed-values.ts';
import {
  type PairedCell,
  type PairedColumn,
  failureOf,
  MAX_CELL_BYTES,
  pairTables,
  readCells,
  type Renames,
  type PairedTable,
} from './table-pairs.ts';
import { TriggerCopies } from './trigger-copies.ts';
import type { TriggerFlows } from './trigger-flows.ts';
import { type Fit, searchForm, ValueSearch } from './value-search.ts';

const DATE = /^\d{4}-\d\d-\d\d$/;
const ONE_WORD = /^[a-z_/-]{1,16}$/;
/** Nearly every column of flags or counts has most of the values that are shorter. */
const MIN_SHORT_BYTES = 3;
/** A value that more cells of its column had is taken for a category. */
const MAX_RARE_CELLS = 2;
/** A value of this length is a copy even if digits or letters adjoin it. */
const MIN_UNMISTAKABLE_BYTES = 12;
const MAX_LISTED_NAMES = 8;
/** Each pass over the database searches for one share of the removed values. This allows 32 passes. */
const MAX_HALVINGS = 5;

/**
 * Says how much a match proves. One match of a distinctive value is a leftover. Short values count if a column has most
 * of them. Common values count in the same way, but only in cells that the mask has filled.
 */
type Weight = 'distinctive' | 'short' | 'common';

/** What was observed while the mask ran. */
export interface MaskTrace {
  readonly renames: Renames;
  readonly flows: TriggerFlows;
}

/** Something that the masked database may still reveal. */
export interface Finding {
  readonly text: string;
  /** The names with which a user accepts it. */
  readonly names: readonly string[];
}

/** `db` is a connection to the masked database, with the earlier state attached as `UNMASKED`. */
export function findLeftovers(
  db: PlainDatabase,
  { renames, flows }: MaskTrace,
  accepted: readonly string[],
  budgetBytes: number,
): readonly Finding[] {
  const findings = new Map<string, Finding>();
  const isAccepted = (name: string): boolean => accepted.some((one) => foldName(one) === foldName(name));
  const report = (text: string, ...names: string[]): void => {
    if (!names.every(isAccepted)) findings.set(text, { text, names });
  };
  const unaccepted = (table: PairedTable): readonly PairedColumn[] =>
    table.columns.filter((column) => !isAccepted(nameOf(table, column)));
  const reportIn = (table: PairedTable, columns: readonly PairedColumn[], what: string): void =>
    report(`table ${table.name} (${listOf(columns)}) ${what}`, ...columns.map((one) => nameOf(table, one)));
  const forEach = (tables: readonly PairedTable[], work: (table: PairedTable) => void): void => {
    for (const table of tables) {
      if (failureOf(() => work(table)) !== null)
        report(`table ${table.name} was not searched, because Tidemark cannot read it`, table.name);
      const cut = unaccepted(table).filter(({ hasCutValues }) => hasCutValues);
      reportIn(table, cut, `has values of which only the first ${MAX_CELL_BYTES / MIB} MiB were searched`);
    }
  };
  const { before, after } = pairTables(db, renames);
  const search = (removed: RemovedValues, isFirst: boolean): void => {
    const leftovers = new Leftovers(db, removed.sources);
    forEach(after, (table) => leftovers.countInOwnColumns(table));
    leftovers.weigh();
    const copies = isFirst ? new TriggerCopies(db, flows, before, leftovers.maskedColumns()) : null;
    forEach(after, (table) => {
      const { columns, sources } = leftovers.inTable(table, unaccepted(table), flows.insertsInto(table.name));
      reportIn(table, columns, `still has values that the mask has removed from ${listOf(sources)}`);
      const copy = columns.length === 0 ? copies?.inTable(table, unaccepted(table)) : null;
      if (copy == null) return;
      const what = `may have values that trigger ${copy.trigger} has computed from the original ${listOf(copy.sources)}`;
      reportIn(table, copy.columns, what);
    });
    for (const { text, names } of leftovers.inSchema()) report(text, ...names);
  };

  const removed = new RemovedValues(budgetBytes);
  forEach(before, (table) => removed.collect(db, table));
  if (removed.sources.size > 0) search(removed, true);
  const sampled = [...removed.sources.values()].filter(
    ({ table, halvings }) => halvings > 0 && !isAccepted(`sample:${table.name}`),
  );
  for (const { table } of sampled.filter(({ halvings }) => halvings > MAX_HALVINGS))
    report(
      `table ${table.name} has lost so many values that only a sample was searched for`,
      `sample:${table.name}`,
    );
  for (let share = 1; findings.size === 0; share += 1) {
    const rest = sampled.filter(({ halvings }) => share < 2 ** halvings);
    if (rest.length === 0) break;
    removed.beginShare(share, rest);
    forEach([...new Set(rest.map(({ table }) => table))], (table) => removed.collect(db, table));
    search(removed, false);
  }
  return [...findings.values()];
}

function nameOf(table: PairedTable, column: PairedColumn): string {
  return `${table.name}.${column.name}`;
}

class Leftovers {
  readonly #db: PlainDatabase;
  readonly #sources: ReadonlyMap<PairedColumn | null, SourceColumn>;
  readonly #search = new ValueSearch<RemovedValue>();
  /** Has the values that were removed, and not just moved with their rows. */
  readonly #weights = new Map<RemovedValue, Weight>();
  readonly #counts = new Map<SourceColumn, number>();

  constructor(db: PlainDatabase, sources: ReadonlyMap<PairedColumn, SourceColumn>) {
    this.#db = db;
    this.#sources = sources;
    for (const { values } of sources.values()) for (const value of values.values()) this.#search.add(value);
  }

  /** Counts the cells that have kept or gained a value which other cells of their column have lost. */
  countInOwnColumns(table: PairedTable): void {
    const count = ({ column, value, isChanged, other }: PairedCell): void => {
      const found = new Set<RemovedValue>();
      this.#search.find(searchForm(value), (match, fit) => {
        if (match.source.column === column.twin && (fit === 'whole' || match.kind !== 'whole'))
          found.add(match);
      });
      const earlier = found.size === 0 ? '' : searchForm(other);
      for (const match of found) {
        if (isChanged && (match.kind === 'whole' || !earlier.includes(match.pattern))) match.gained += 1;
        else match.kept += 1;
      }
    };
    const columns = table.columns.filter(({ twin }) => {
      const values = this.#sources.get(twin)?.values.values() ?? [];
      return [...values].some(({ isCertain }) => !isCertain);
    });
    readCells(this.#db, table, 'all', count, columns);
  }

  weigh(): void {
    for (const source of this.#sources.values()) {
      const gone = [...source.values.values()].filter(
        ({ isCertain, lost, gained }) => isCertain || lost > gained,
      );
      for (const value of gone) this.#weights.set(value, weightOf(value));
      this.#counts.set(source, gone.filter(({ kind }) => kind === 'whole').length);
    }
  }

  /** Returns the columns that have lost more than the keys and timestamps which triggers use for bookkeeping. */
  maskedColumns(): readonly SourceColumn[] {
    return [...this.#sources.values()].filter(({ column, values }) => {
      for (const value of values.values()) {
        const isKey =
          (column.isPrimaryKey || column.isForeignKey) && this.#weights.get(value) !== 'distinctive';
        if (this.#weights.has(value) && (value.isReplaced || !(isKey || value.isTime))) return true;
      }
      return false;
    });
  }

  inTable(
    table: PairedTable,
    searched: readonly PairedColumn[],
    isTriggerTarget: boolean,
  ): { readonly columns: readonly PairedColumn[]; readonly sources: readonly SourceColumn[] } {
    const findings = new Map(searched.map((column) => [column, new Matches(this.#counts)]));
    const check = (cell: PairedCell): void => {
      const found = findings.get(cell.column) as Matches;
      // The new values of a masked column are replacements, unless a trigger has filled its table again.
      const isFilled = cell.isChanged && (isTriggerTarget || !this.#sources.has(cell.column.twin));
      found.beginCell(isFilled);
      this.#search.find(searchForm(cell.value), (match, fit) => {
        const weight = this.#weights.get(match);
        if (weight === undefined || found.proven.has(match.source)) return;
        if (weight !== 'distinctive') {
          if (isHint(match, weight, fit, cell, isFilled)) found.addHint(match, isFilled);
        } else if (isFilled || isCopy(match, fit, cell)) found.proven.add(match.source);
      });
    };
    readCells(this.#db, table, 'all', check, searched);
    const sourcesOf = (column: PairedColumn): readonly SourceColumn[] =>
      findings.get(column)?.sources() ?? [];
    const columns = searched.filter((column) => sourcesOf(column).length > 0);
    return { columns, sources: columns.flatMap(sourcesOf) };
  }

  *inSchema(): Generator<Finding> {
    for (const [type, name, sql = null] of this.#db.rows('SELECT type, name, sql FROM main.sqlite_schema')) {
      const sources = new Set<SourceColumn>();
      this.#search.find(searchForm(sql), (match, fit) => {
        // Definitions are full of words, and many rows have a column's default.
        const isTelling = fit === 'apart' && !ONE_WORD.test(match.pattern) && isRare(match);
        if (isTelling && this.#weights.get(match) === 'distinctive') sources.add(match.source);
      });
      const text = `the definition of ${type} ${name} still has values that the mask has removed from ${listOf([...sources])}`;
      if (sources.size > 0) yield { text, names: [`definition:${name}`] };
    }
  }
}

/** The matches in one column. A hint is a match of a value that is not distinctive. */
class Matches {
  readonly proven = new Set<SourceColumn>();
  readonly #counts: ReadonlyMap<SourceColumn, number>;
  readonly #hints = new Map<
    SourceColumn,
    { readonly values: Set<RemovedValue>; filledCells: number; lastCell: number }
  >();
  #filledCells = 0;

  /** `counts` has the number of values that each source has lost. */
  constructor(counts: ReadonlyMap<SourceColumn, number>) {
    this.#counts = counts;
  }

  beginCell(isFilled: boolean): void {
    if (isFilled) this.#filledCells += 1;
  }

  addHint(value: RemovedValue, isFilled: boolean): void {
    const hints = this.#hints.getOrInsertComputed(value.source, () => ({
      values: new Set(),
      filledCells: 0,
      lastCell: 0,
    }));
    if (hints.values.add(value).size * 2 > (this.#counts.get(value.source) ?? 0)) {
      this.proven.add(value.source);
      this.#hints.delete(value.source);
    }
    if (!isFilled || value.pattern.length < MIN_SHORT_BYTES || hints.lastCell === this.#filledCells) return;
    hints.lastCell = this.#filledCells;
    hints.filledCells += 1;
  }

  sources(): readonly SourceColumn[] {
    const likely = [...this.#hints].filter(([, { filledCells }]) => filledCells * 2 > this.#filledCells);
    return [...this.proven, ...likely.map(([source]) => source)];
  }
}

function weightOf(value: RemovedValue): Weight {
  const { pattern, isShort, isReplaced, kind, lost, kept, gained } = value;
  if (pattern.length < MIN_SHORT_BYTES) return 'common';
  // Without a primary key, a rebuild that leaves out rows looks as if it had replaced the values of the others.
  if (isReplaced && (value.isCertain || gained === 0)) return isShort ? 'short' : 'distinctive';
  // A deleted row or a replaced document takes its dates and categories with it.
  if (isShort || value.isTime || DATE.test(pattern)) return 'common';
  if (ONE_WORD.test(pattern) || kind === 'excerpt') return lost + kept > 1 ? 'common' : 'distinctive';
  return kept + gained === 0 || isRare(value) ? 'distinctive' : 'common';
}

function isRare({ pattern, lost, kept }: RemovedValue): boolean {
  return lost + kept <= MAX_RARE_CELLS || /\w@\w/.test(pattern);
}

/** Tells a copy from another value that has the same characters, as `order 10` has `order 1`, and `Martinez` has `Martin`. */
function isCopy(
  { pattern, source, kind }: RemovedValue,
  fit: Fit,
  { value, column, other }: PairedCell,
): boolean {
  if (fit === 'whole' || fit === 'apart' || kind === 'excerpt') return true;
  if (source.column === column.twin) return searchForm(other) === pattern;
  if (pattern.length >= MIN_UNMISTAKABLE_BYTES) return true;
  // In a blob, a length or a tag can look like a letter or a digit.
  return value instanceof Uint8Array || (fit === 'in-word' && !ONE_WORD.test(pattern));
}

function isHint(match: RemovedValue, weight: Weight, fit: Fit, cell: PairedCell, isFilled: boolean): boolean {
  if (match.source.column === cell.column.twin || isNumericKey(cell.column, match.pattern)) return false;
  if (isFilled) return fit === 'whole' || fit === 'apart';
  // A replacement such as 'User ' || id has all small numbers.
  return (
    weight === 'short' &&
    (fit === 'whole' || (fit === 'apart' && !cell.isChanged && typeof cell.value === 'string'))
  );
}

function listOf(named: readonly { readonly name: string }[]): string {
  const names = [...new Set(named.map(({ name }) => name))];
  const rest = names.splice(MAX_LISTED_NAMES);
  return names.join(', ') + (rest.length > 0 ? ` and ${rest.length} more` : '');
}

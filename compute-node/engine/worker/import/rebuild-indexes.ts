/**
 * Verifies the computed indexes of an imported file against its rows, and rebuilds those that differ.
 *
 * Invariant: a table with any other sign of damage keeps its indexes, because a rebuild would hide that damage.
 */
import { scaledToMemory } from '../../../../src/adapters/process-memory.ts';
import { MIB } from '../../../../src/base/limits.ts';
import { quoted } from '../../sql/names.ts';
import { sqleanCallsIn } from '../sqlean/catalog.ts';
import type { PlainDatabase } from '../sqlite/plain-database.ts';
import {
  type ComputedIndex,
  computedIndexes,
  differingIndex,
  hasSurplus,
  isAboutRows,
} from './computed-indexes.ts';
import { breaksDeclaration } from './integrity-check.ts';
import { isMissingExtension } from './missing-extensions.ts';

/** A rebuild keeps the old entries, the sorted ones and the new ones in memory. */
const MAX_REBUILT_BYTES = 128 * MIB;
/** SQLite ends the check of one table after this many faults. */
const MAX_FAULTS = 100;
const DIFFERS = 'its entries differ from what this SQLite computes';

/** Counts the memory that the rebuilds of one import take. */
export class RebuildBudget {
  readonly #db: PlainDatabase;
  #spareBytes: number;

  constructor(db: PlainDatabase, limitBytes: number = scaledToMemory(MAX_REBUILT_BYTES)) {
    this.#db = db;
    this.#spareBytes = limitBytes;
  }

  /** Returns false if the table or index is too large to be written again. */
  take(name: string): boolean {
    const size = this.#db.query("SELECT pgsize FROM temp.dbstat('main', 1) WHERE name = ?1", [name]);
    const bytes = Number(size[0]?.[0] ?? 0);
    if (bytes > this.#spareBytes) return false;
    this.#spareBytes -= bytes;
    return true;
  }
}

/** Returns the note for a file whose rows have made one of SQLean's functions fail with this message. */
export function foreignFunctionNote(message: string): string {
  return `the schema calls a function that only shares its name with one of SQLean's (${message}): drop the indexes and columns that call it before you use their tables`;
}

/** Yields notes for the user. Throws if the file is damaged, or if an index fails that calls one of SQLean's functions. */
export function* rebuildComputedIndexes(db: PlainDatabase, budget: RebuildBudget): Generator<string> {
  const all = computedIndexes(db);
  for (const table of new Set(all.map((index) => index.table))) {
    const indexes = all.filter((index) => index.table === table);
    yield* rebuildOfTable(db, table, indexes, budget);
  }
}

function* rebuildOfTable(
  db: PlainDatabase,
  table: string,
  indexes: readonly ComputedIndex[],
  budget: RebuildBudget,
): Generator<string> {
  const pending = new Set(indexes.filter(({ isTable }) => !isTable));
  do {
    const faults = faultsOf(db, table);
    const named = new Set(faults?.map((fault) => differingIndex(fault, indexes)));
    const damage = faults?.find((fault) => !differingIndex(fault, indexes) && !breaksDeclaration(fault));
    if (damage !== undefined) {
      yield `table ${table} fails SQLite's integrity check (${damage}): copy its rows into a new table`;
      return;
    }
    const differing = [...pending].filter((index) => named.has(index) || hasSurplus(db, index));
    const isComplete = faults !== null && faults.length < MAX_FAULTS;
    // The faults of one index can hide those of the next, so an incomplete check is repeated while that helps.
    const isUnverified = !isComplete && differing.length === 0;
    for (const index of isUnverified ? [...pending] : differing) {
      pending.delete(index);
      const note = rebuild(db, index, isUnverified ? 'it could not be verified' : DIFFERS, budget);
      if (note !== null) yield `index ${index.name} of table ${table} ${note}`;
    }
    if (isComplete) return;
  } while (pending.size > 0);
}

/** Returns null if an expression fails or needs something that is missing. */
function faultsOf(db: PlainDatabase, table: string): readonly string[] | null {
  db.execute('PRAGMA ignore_check_constraints=ON');
  try {
    const lines = db.query(`PRAGMA integrity_check(${quoted(table)})`).map(String);
    return lines.filter((line) => line !== 'ok');
  } catch (error) {
    if (isAboutRows(error)) return null;
    throw error;
  } finally {
    db.execute('PRAGMA ignore_check_constraints=OFF');
  }
}

/** Returns what became of the index, or null if it needs something that is missing, which has its own note. */
function rebuild(
  db: PlainDatabase,
  index: ComputedIndex,
  reason: string,
  budget: RebuildBudget,
): string | null {
  const reindex = `REINDEX main.${quoted(index.name)}`;
  try {
    db.prepare(reindex).finalize();
    if (!budget.take(index.name))
      return `is too large to rebuild during an import, but ${reason}: run ${reindex} before you use the table`;
    db.execute(reindex);
    return `was rebuilt, because ${reason}`;
  } catch (error) {
    if (!isAboutRows(error)) throw error;
    if (isMissingExtension(error)) return null;
    // An index can also hold the results of a virtual column.
    const hasVirtual =
      db.query('SELECT 1 FROM pragma_table_xinfo(?1) WHERE hidden = 2', [index.table]).length > 0;
    if (sqleanCallsIn(hasVirtual ? [index.sql, index.tableSql] : [index.sql]).length > 0) throw error;
    return `can give wrong results, because ${reason} and it cannot be rebuilt (${error.message}): correct the rows, and run ${reindex}`;
  }
}

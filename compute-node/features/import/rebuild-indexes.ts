/**
 * Verifies the computed indexes of an imported file against its rows, and rebuilds those that differ.
 *
 * Invariant: a table with any other sign of damage is refused, because a rebuild would hide that damage.
 */
import { scaledToMemory } from '../../../src/adapters/process-memory.ts';
import { MIB } from '../../../src/base/limits.ts';
import { quoted } from '../../engine/sql/names.ts';
import { sqleanCallsIn } from '../sqlean/catalog.ts';
import type { PlainDatabase } from '../../engine/worker/sqlite/plain-database.ts';
import { foreignFunction } from './application-habits.ts';
import {
  type ComputedIndex,
  computedIndexes,
  differingIndex,
  hasSurplus,
  isAboutRows,
} from './computed-indexes.ts';
import { breaksDeclaration } from './integrity-check.ts';
import { isMissingExtension } from './missing-extensions.ts';
import { damaged, FileRefused, tooLarge } from './refused.ts';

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

/** Yields notes for the user. Refuses a file that is damaged, or that has an index which cannot be rebuilt. */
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
    if (damage !== undefined) throw damaged(damage);
    const differing = [...pending].filter((index) => named.has(index) || hasSurplus(db, index));
    const isComplete = faults !== null && faults.length < MAX_FAULTS;
    // The faults of one index can hide those of the next, so an incomplete check is repeated while that helps.
    const isUnverified = !isComplete && differing.length === 0;
    for (const index of isUnverified ? [...pending] : differing) {
      pending.delete(index);
      const reason = isUnverified ? 'it could not be verified' : DIFFERS;
      if (rebuild(db, index, budget))
        yield `index ${index.name} of table ${table} was rebuilt, because ${reason}`;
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

/** Returns false if the index needs something that is missing, which has its own note. */
function rebuild(db: PlainDatabase, index: ComputedIndex, budget: RebuildBudget): boolean {
  const reindex = `REINDEX main.${quoted(index.name)}`;
  const subject = `an index ${index.name} of table ${index.table}`;
  try {
    db.prepare(reindex).finalize();
    if (!budget.take(index.name)) throw tooLarge(subject);
    db.execute(reindex);
    return true;
  } catch (error) {
    if (!isAboutRows(error)) throw error;
    if (isMissingExtension(error)) return false;
    // An index can also hold the results of a virtual column.
    const hasVirtual =
      db.query('SELECT 1 FROM pragma_table_xinfo(?1) WHERE hidden = 2', [index.table]).length > 0;
    if (sqleanCallsIn(hasVirtual ? [index.sql, index.tableSql] : [index.sql]).length > 0)
      throw foreignFunction(error.message);
    throw new FileRefused(
      'UNSUPPORTED',
      `has ${subject} that this SQLite computes differently, and cannot rebuild: ${error.message}`,
      'Drop the index from a copy, or correct the rows there, and import the copy.',
    );
  }
}

/**
 * Runs SQLite's integrity check and separates damage from rows that only break their table's declaration.
 * libSQL's ALTER COLUMN, that of earlier Tidemark releases and `PRAGMA ignore_check_constraints` leave such rows
 * in a database that is otherwise sound, so they are no reason to refuse an import or a restore. Neither is a computed
 * index that another SQLite has filled differently (computed-indexes.ts).
 */
import { SqlFailure } from '../../engine/api.ts';
import { quoted } from '../../engine/sql/names.ts';
import { type ComputedIndex, computedIndexes, differingIndex, hasSurplus } from './computed-indexes.ts';
import { isMissingExtension } from './missing-extensions.ts';
import type { PlainDatabase } from '../../engine/worker/sqlite/plain-database.ts';
import { affinityOf } from '../../engine/worker/sqlite/table-layout.ts';

const NO_LIMIT = '2147483647';
const BROKEN_DECLARATION = /^(?:(?:NULL|NUMERIC|TEXT|non-[A-Z]+) value in|CHECK constraint failed in) /;
/** Faults that such rows can cause in an index. They are damage unless the rows account for all of them. */
const INDEX_FAULT = /^(non-unique entry in|missing from) index (.*)$/s;
const REPAIR =
  "run REINDEX, then UPDATE the rows; SET column = column converts a value, and typeof(column) = 'null' finds NULLs that IS NULL misses";

/** Returns true if a row that breaks its table's declaration can have caused this line of the check. */
export function breaksDeclaration(fault: string): boolean {
  return kindOf(fault) !== null;
}

interface IntegrityReport {
  /** The first damage found, in SQLite's words; null if there is none. */
  readonly damage: string | null;
  readonly warnings: readonly string[];
  /** Names the indexes that can give wrong results. */
  readonly staleIndexes?: readonly string[];
}

/** Checks `table` (a quoted name), or the whole database if null. Throws if SQLite cannot run the check. */
export function checkIntegrity(
  db: PlainDatabase,
  pragma: 'integrity_check' | 'quick_check',
  table: string | null,
): IntegrityReport {
  try {
    return report(db, pragma, table);
  } catch (error) {
    if (!(error instanceof SqlFailure) || error.error.code !== 'SQLITE_ERROR') throw error;
    if (isMissingExtension(error)) throw error;
    // The expression of a CHECK can fail on a row that was never checked, for example on malformed JSON.
    db.execute('PRAGMA ignore_check_constraints=ON');
    try {
      const found = report(db, pragma, table);
      return {
        ...found,
        warnings: [...found.warnings, `CHECK constraints could not be verified: ${error.message}`],
      };
    } finally {
      db.execute('PRAGMA ignore_check_constraints=OFF');
    }
  }
}

function report(db: PlainDatabase, pragma: string, table: string | null): IntegrityReport {
  // SQLite checks the b-trees first and returns all their faults as one text, so the first pass has a limit.
  const first = String(db.query(`PRAGMA ${pragma}(${table ?? 1})`)[0]?.[0]);
  const computed =
    pragma === 'quick_check'
      ? []
      : computedIndexes(db).filter((index) => table === null || quoted(index.table) === table);
  if (first !== 'ok' && kindOf(first) === null && !differingIndex(first, computed))
    return { damage: first, warnings: [] };
  const differing = new Set<ComputedIndex>(computed.filter((index) => hasSurplus(db, index)));
  const counts = new Map<string, number>();
  const examples = new Map<string, string>();
  for (const [value] of first === 'ok' ? [] : db.rows(`PRAGMA ${pragma}(${table ?? NO_LIMIT})`)) {
    const index = differingIndex(String(value), computed);
    if (index !== undefined) {
      differing.add(index);
      continue;
    }
    const fault = kindOf(String(value));
    if (fault === null) return { damage: String(value), warnings: [] };
    counts.set(fault, (counts.get(fault) ?? 0) + 1);
    if (!examples.has(fault)) examples.set(fault, String(value));
  }
  const warnings: string[] = [];
  const staleIndexes = [...differing].map(
    ({ name, table }) =>
      `index ${name} of table ${table} differs from what this SQLite computes, and can give wrong results: run REINDEX main.${quoted(name)}`,
  );
  for (const [fault, count] of counts) {
    const rows = count === 1 ? '1 row' : `${count} rows`;
    const [, problem, index] = INDEX_FAULT.exec(fault) ?? [];
    if (index === undefined) {
      warnings.push(`the table's declaration is violated by ${rows} (${fault}): ${REPAIR}`);
      continue;
    }
    const isMissing = problem === 'missing from';
    const explained = isMissing ? unconvertedEntries(db, index) : nullsInIndex(db, index, counts) - 1;
    if (count > explained) return { damage: examples.get(fault) ?? fault, warnings: [] };
    if (isMissing)
      staleIndexes.push(
        `index ${index} still uses the type from before an ALTER COLUMN for ${rows}: run REINDEX`,
      );
  }
  return { damage: null, warnings, staleIndexes };
}

/** Returns the fault without its row number, or null if a broken declaration cannot have caused it. */
function kindOf(message: string): string | null {
  const fault = message.replace(/^row \d+ /, '');
  return BROKEN_DECLARATION.test(fault) || INDEX_FAULT.test(fault) ? fault : null;
}

/**
 * Counts the index entries that still have a column's old type. An UPDATE of another column converts a row to
 * the declared types, but leaves its index entry unchanged.
 */
function unconvertedEntries(db: PlainDatabase, index: string): number {
  const columns = db.query(
    `SELECT s.tbl_name, c.name, c.type, t.strict
       FROM sqlite_schema s, pragma_index_list(s.tbl_name) l, pragma_index_info(s.name) i,
            pragma_table_xinfo(s.tbl_name) c, pragma_table_list(s.tbl_name) t
      WHERE s.name = ?1 AND s.type = 'index' AND l.name = s.name AND NOT l.partial AND c.cid = i.cid`,
    [index],
  );
  const conditions = columns.flatMap(([, name, type, isStrict]) => {
    const column = quoted(String(name));
    const affinity = affinityOf(String(type), isStrict === 1n);
    if (affinity === 'none') return [];
    return affinity === 'text'
      ? [`typeof(${column}) IN ('integer', 'real')`]
      : [`typeof(${column}) = 'text' AND +${column} = CAST(${column} AS NUMERIC)`];
  });
  if (conditions.length === 0) return 0;
  const from = `${quoted(String(columns[0]?.[0]))} INDEXED BY ${quoted(index)}`;
  return Number(db.query(`SELECT count(*) FROM ${from} WHERE ${conditions.join(' OR ')}`)[0]?.[0]);
}

/** Counts the NULLs in an index's NOT NULL columns. SQLite reports each after the first as a duplicate. */
function nullsInIndex(db: PlainDatabase, index: string, counts: ReadonlyMap<string, number>): number {
  const faults = db.query(
    `SELECT 'NULL value in ' || s.tbl_name || '.' || i.name FROM sqlite_schema s, pragma_index_info(s.name) i
      WHERE s.type = 'index' AND s.name = ?1`,
    [index],
  );
  return faults.reduce((sum, [fault]) => sum + (counts.get(String(fault)) ?? 0), 0);
}

/**
 * An application can define a function that has the name of one of SQLean's, but other results. An index of those
 * results would give wrong answers here, so it is rebuilt.
 */
import { SqlFailure } from '../../api.ts';
import { quoted } from '../../sql/names.ts';
import { sqleanCallsIn } from '../sqlean/catalog.ts';
import type { PlainDatabase } from '../sqlite/plain-database.ts';
import { isMissingExtension } from './missing-extensions.ts';

const INDEXES = `
  SELECT l.name, t.name, coalesce(i.sql, ''), t.sql
    FROM sqlite_schema AS t, pragma_index_list(t.name) AS l JOIN sqlite_schema AS i ON i.name = l.name AND i.type = 'index'
   WHERE t.type = 'table' AND t.rootpage > 0`;

/** Returns the note for a file whose rows have made one of SQLean's functions fail with this message. */
export function foreignFunctionNote(message: string): string {
  return `the schema calls a function that only shares its name with one of SQLean's (${message}): drop the indexes and columns that call it before you use their tables`;
}

/** Returns notes for the user. Throws if an index cannot be rebuilt. */
export function rebuildForeignIndexes(db: PlainDatabase): readonly string[] {
  const notes: string[] = [];
  const faults = new Map<string, readonly string[] | null>();
  for (const row of db.query(INDEXES)) {
    const [index = '', table = '', indexSql = '', tableSql = ''] = row.map(String);
    // An index can also hold the results of a virtual column.
    const hasVirtual = db.query('SELECT 1 FROM pragma_table_xinfo(?1) WHERE hidden = 2', [table]).length > 0;
    const calls = sqleanCallsIn(hasVirtual ? [indexSql, tableSql] : [indexSql]);
    if (calls.length === 0) continue;
    if (!faults.has(table)) faults.set(table, faultsOf(db, table));
    const isSound = faults.get(table)?.length === 0;
    if (isSound || !rebuild(db, index)) continue;
    notes.push(
      `index ${index} of table ${table} was rebuilt, because it could not be verified with SQLean's ${calls.join('(), ')}()`,
    );
  }
  return notes;
}

/** Returns the faults of the table's indexes, or null if an expression fails. */
function faultsOf(db: PlainDatabase, table: string): readonly string[] | null {
  db.execute('PRAGMA ignore_check_constraints=ON');
  try {
    return db
      .query(`PRAGMA integrity_check(${quoted(table)})`)
      .map(String)
      .filter((line) => /(?:from|in) index /.test(line));
  } catch (error) {
    if (error instanceof SqlFailure && error.error.code === 'SQLITE_ERROR') return null;
    throw error;
  } finally {
    db.execute('PRAGMA ignore_check_constraints=OFF');
  }
}

/** Returns false if the index needs something that is missing, which has its own note. */
function rebuild(db: PlainDatabase, index: string): boolean {
  try {
    db.execute(`REINDEX main.${quoted(index)}`);
    return true;
  } catch (error) {
    if (error instanceof SqlFailure && isMissingExtension(error)) return false;
    throw error;
  }
}

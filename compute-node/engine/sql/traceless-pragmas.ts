/** Recognizes the statements after which a connection is as good as a new one. */
import { isSameName } from './names.ts';
import { pragmaOf } from './pragma-statement.ts';
import { mayHavePragmaOrTemp } from './prefilters.ts';
import { isTemporary, schemaStatementOf } from './schema-statement.ts';
import { statementsIn } from './script.ts';
import { namesOf } from './syntax.ts';
import { verbOf, withoutExplain } from './words.ts';

/** The PRAGMAs that leave no state in the connection, even with an argument. */
export const TRACELESS_PRAGMAS: ReadonlySet<string> = new Set([
  'application_id',
  'foreign_key_check',
  'foreign_key_list',
  'incremental_vacuum',
  'index_info',
  'index_list',
  'index_xinfo',
  'integrity_check',
  'optimize',
  'quick_check',
  'table_info',
  'table_list',
  'table_xinfo',
  'user_version',
  'wal_checkpoint',
]);

/** Returns true if the text is one PRAGMA that leaves no state. In case of doubt, it returns false. */
export function isTracelessPragma(sql: string): boolean {
  const pragma = pragmaOf(sql);
  if (pragma === null || (pragma.schema ?? 'main') !== 'main') return false;
  const [, another] = statementsIn(sql);
  return another === undefined && (pragma.argument === null || TRACELESS_PRAGMAS.has(pragma.name));
}

/** Returns true if a statement of the script may change a setting or create something temporary, even if it fails. */
export function leavesState(script: string): boolean {
  if (!mayHavePragmaOrTemp(script)) return false;
  return statementsIn(script).some(({ sql }) => {
    // SQLite applies many PRAGMAs while it parses them, so EXPLAIN does not prevent that.
    if (pragmaOf(withoutExplain(sql)) !== null) return !isTracelessPragma(sql);
    const statement = schemaStatementOf(sql);
    if (statement !== null) return isTemporary(statement);
    // ANALYZE creates a table of statistics in the schema that it names.
    return verbOf(sql) === 'ANALYZE' && namesOf(sql).some((name) => isSameName(name, 'temp'));
  });
}

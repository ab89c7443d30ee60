/** Recognizes the PRAGMAs after which a connection is as good as a new one. */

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

const ONE_PRAGMA = /^pragma\s+(?:main\.)?(\w+)\s*([=(][^;]*)?;?$/i;

/** Returns true if the text is one PRAGMA that leaves no state. In case of doubt, it returns false. */
export function isTracelessPragma(sql: string): boolean {
  const [, name, argument] = ONE_PRAGMA.exec(sql.trim()) ?? [];
  return name !== undefined && (argument === undefined || TRACELESS_PRAGMAS.has(name.toLowerCase()));
}

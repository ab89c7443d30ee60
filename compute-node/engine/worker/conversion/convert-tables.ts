/**
 * Makes the stored values of some tables agree with the running SQLite. The caller has begun a transaction on a
 * connection without triggers, foreign keys and CHECKs, whose schema has the edits of foreign-reads.ts.
 *
 * Invariants
 * 1. No row is deleted, and no ordinary column changes its value.
 * 2. Afterwards every index agrees with its table. One that cannot is made non-unique or dropped, and is named.
 */
import { SqlFailure } from '../../api.ts';
import { asOrdinaryIndex } from '../../sql/index-definition.ts';
import { quoted } from '../../sql/names.ts';
import type { SqlHandle } from '../handle/sql-handle.ts';
import type { ComputedTable } from '../stamps/computed-parts.ts';
import type { ParsedSchema } from '../stamps/schema-structs.ts';
import { numberOf, removeUniqueConstraint } from './unique-constraints.ts';

/** The errors that rows or definitions cause. Any other one ends the conversion. */
const ABOUT_ROWS = new Set(['SQLITE_ERROR', 'SQLITE_CONSTRAINT', 'SQLITE_MISMATCH', 'SQLITE_TOOBIG']);

/** Returns what the operator must know. */
export function convertTables(
  handle: SqlHandle,
  schema: ParsedSchema,
  tables: readonly ComputedTable[],
): string[] {
  const problems: string[] = [];
  const rebuilt: string[] = [];
  for (const computed of tables) {
    const { table } = computed;
    const failed = rewriteRows(handle, schema, computed);
    if (failed !== null)
      problems.push(`the rows of table ${table.name} cannot be written any more: ${failed.message}`);
    rebuilt.push(...(failed === null ? computed.indexes : table.indexes).map(({ name }) => name));
  }
  // The new cookie ends the edits of the schema, here and in every other connection.
  const [[cookie] = []] = handle.queryRows('PRAGMA main.schema_version');
  handle.execute(`PRAGMA main.schema_version = ${Number(cookie) + 1}; PRAGMA writable_schema = RESET`);
  // The removal of a constraint renames the indexes of the later ones.
  rebuilt.sort((a, b) => numberOf(b) - numberOf(a));
  for (const name of rebuilt) problems.push(...rebuild(handle, name));
  handle.execute('PRAGMA ignore_check_constraints = OFF');
  for (const { table } of tables) if (table.hasChecks) problems.push(...brokenRules(handle, table.name));
  return problems;
}

/**
 * Stores the defaults that rows lack. It also computes stored columns again if they may be indexed, because any later
 * UPDATE would do that without telling their indexes.
 */
function rewriteRows(
  handle: SqlHandle,
  schema: ParsedSchema,
  { table, defaults, indexes }: ComputedTable,
): SqlFailure | null {
  const isEveryRow = indexes.length > 0 && table.columns.some(({ generated }) => generated === 'stored');
  if (!isEveryRow && defaults.length === 0) return null;
  const ordinary = table.columns.filter(({ generated }) => generated === null);
  const column = quoted(
    defaults[0]?.column ?? (ordinary.find(({ isKey }) => !isKey) ?? ordinary[0])?.name ?? '',
  );
  const mayLack = defaults.map(({ column, value }) => `${quoted(column)} IS ${value}`).join(' OR ');
  // An UPDATE writes all columns of a row.
  const update = `UPDATE OR ABORT main.${quoted(table.name)} NOT INDEXED SET ${column} = ${column}`;
  let failed: SqlFailure | null = null;
  schema.withoutIndexes(table, indexes, () => {
    failed = failureOf(() => handle.queryRows(isEveryRow ? update : `${update} WHERE ${mayLack}`));
  });
  return failed;
}

function rebuild(handle: SqlHandle, name: string): string[] {
  const index = `main.${quoted(name)}`;
  // An index that needs an application's function or collation can be neither used nor maintained here.
  if (failureOf(() => handle.finish(handle.prepareAgain(`REINDEX ${index}`))) !== null) return [];
  const failed = failureOf(() => handle.queryRows(`REINDEX ${index}`));
  if (failed === null) return [];
  const [[table, sql] = []] = handle.queryRows(
    "SELECT tbl_name, sql FROM main.sqlite_schema WHERE type = 'index' AND name = ?1",
    [name],
  );
  if (typeof sql !== 'string') {
    const renamed = removeUniqueConstraint(handle, String(table), name);
    const removed = `table ${table} has lost a UNIQUE constraint (${failed.message}), whose index is now ${renamed}`;
    return [removed, ...rebuild(handle, renamed)];
  }
  handle.execute(`DROP INDEX ${index}`);
  if (failureOf(() => handle.queryRows(asOrdinaryIndex(sql))) === null)
    return [`index ${name} of table ${table} is no longer UNIQUE, because some rows now have equal keys`];
  return [`index ${name} of table ${table} was dropped, because its key fails (${failed.message}): ${sql}`];
}

function brokenRules(handle: SqlHandle, table: string): string[] {
  const lines = new Set<string>();
  const failed = failureOf(() => {
    for (const [line] of handle.queryRows(`PRAGMA main.quick_check(${quoted(table)})`))
      lines.add(String(line));
  });
  if (failed !== null) return [`the constraints of table ${table} cannot be checked: ${failed.message}`];
  return [...lines].filter((line) => line !== 'ok').map((line) => `some rows break a constraint: ${line}`);
}

function failureOf(work: () => unknown): SqlFailure | null {
  try {
    work();
    return null;
  } catch (error) {
    if (error instanceof SqlFailure && ABOUT_ROWS.has(error.error.code)) return error;
    throw error;
  }
}

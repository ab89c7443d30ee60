import { asOrdinaryIndex } from '../../sql/index-definition.ts';
import { quoted } from '../../sql/names.ts';
import type { SqlHandle } from '../handle/sql-handle.ts';
import type { ComputedTable } from '../stamps/computed-parts.ts';
import type { ParsedSchema, ParsedTable } from '../stamps/schema-structs.ts';
import { rewriteRows } from './rewrite-rows.ts';
import { failureOf } from './row-failures.ts';
import { numberOf, removeUniqueConstraint } from './unique-constraints.ts';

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
    const problem = rewriteRows(handle, schema, computed);
    if (problem !== null) problems.push(problem);
    rebuilt.push(...(problem === null ? computed.indexes : table.indexes).map(({ name }) => name));
  }
  // The new cookie ends the edits of the schema, here and in every other connection.
  const [[cookie] = []] = handle.queryRows('PRAGMA main.schema_version');
  handle.execute(`PRAGMA main.schema_version = ${Number(cookie) + 1}; PRAGMA writable_schema = RESET`);
  for (const name of rebuilt.sort(byLastConstraint)) problems.push(...rebuild(handle, name));
  handle.execute('PRAGMA ignore_check_constraints = OFF');
  for (const { table } of tables) if (table.hasChecks) problems.push(...brokenRules(handle, table.name));
  for (const { table } of tables) problems.push(...brokenReferences(handle, table));
  return problems;
}

/** The removal of a constraint renames the indexes of the later ones, so those come first. */
function byLastConstraint(a: string, b: string): number {
  return numberOf(b) - numberOf(a);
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
    const removed = `table ${table} has lost a UNIQUE constraint (${failed.message}), whose index is now ${renamed.join(' and ')}`;
    // The indexes of the other constraints may have other names now.
    const all = handle
      .queryRows("SELECT name FROM pragma_index_list(?1, 'main')", [table ?? null])
      .map(([name]) => String(name));
    return [removed, ...all.sort(byLastConstraint).flatMap((name) => rebuild(handle, name))];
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

/** Checks the foreign keys with a generated column of this table at either end. */
function brokenReferences(handle: SqlHandle, { name, columns }: ParsedTable): string[] {
  const generated = columns.flatMap((column) => (column.generated === null ? [] : column.name));
  if (generated.length === 0) return [];
  const children = handle.queryRows(
    `SELECT DISTINCT t.name FROM main.sqlite_schema t, pragma_foreign_key_list(t.name, 'main') f, json_each(?2) g
     WHERE t.type = 'table' AND (t.name = ?1 AND f."from" = g.value COLLATE NOCASE
       OR f."table" = ?1 COLLATE NOCASE AND f."to" = g.value COLLATE NOCASE)`,
    [name, JSON.stringify(generated)],
  );
  return children.flatMap(([child = null]) => {
    let orphans: unknown = 0n;
    const failed = failureOf(() => {
      orphans = handle.queryRows("SELECT count(*) FROM pragma_foreign_key_check(?1, 'main')", [
        child,
      ])[0]?.[0];
    });
    if (failed !== null)
      return `table ${child} cannot be written until its parent's key is unique again: ${failed.message}`;
    return orphans === 0n ? [] : `${orphans} of the foreign keys in table ${child} refer to no row`;
  });
}

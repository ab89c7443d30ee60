/**
 * Turns the index of a table's UNIQUE constraint into an ordinary index. SQLite has no statement for that, so it edits
 * sqlite_schema. The connection must not be in defensive mode.
 */
import { isDeepStrictEqual } from 'node:util';
import { assert } from '../../../../src/base/assert.ts';
import type { SqlValue } from '../../api.ts';
import { foldName, quoted } from '../../sql/names.ts';
import { withoutUniqueOn } from '../../sql/table-definition.ts';
import type { SchemaEditor } from '../handle/schema-editor.ts';

/** SQLite numbers the indexes of a table's constraints in the order of their declarations. */
const NUMBER = /\d+$/;

/**
 * Removes every UNIQUE on the index's columns, whatever its collations, and returns the new names of their indexes. The
 * indexes of later constraints are renamed too.
 */
export function removeUniqueConstraint(editor: SchemaEditor, table: string, index: string): string[] {
  const keysOf = (name: string): readonly (readonly SqlValue[])[] =>
    editor.queryRows(
      `SELECT name, coll, "desc" FROM pragma_index_xinfo(?1, 'main') WHERE key ORDER BY seqno`,
      [name],
    );
  const columnsOf = (name: string): string[] => keysOf(name).map(([column]) => String(column));
  const [[createTable] = []] = editor.queryRows(
    "SELECT sql FROM main.sqlite_schema WHERE name = ?1 AND type = 'table'",
    [table],
  );
  assert(typeof createTable === 'string', 'an index has no table');
  const columns = columnsOf(index);
  const ofConstraints = editor
    .queryRows("SELECT name FROM main.sqlite_schema WHERE tbl_name = ?1 AND type = 'index' AND sql IS NULL", [
      table,
    ])
    .map(([name]) => String(name))
    .sort((a, b) => numberOf(a) - numberOf(b));
  const removed = ofConstraints.filter((name) => isDeepStrictEqual(columnsOf(name), columns));
  const taken = new Set(
    editor.queryRows('SELECT name FROM main.sqlite_schema').map(([name]) => foldName(String(name))),
  );
  const ordinary = removed.map((name) => {
    let newName = `${table}_${columns.join('_')}_was_unique`;
    while (taken.has(foldName(newName))) newName += '_';
    taken.add(foldName(newName));
    const list = keysOf(name).map(
      ([column, collation, isDescending]) =>
        `${quoted(String(column))} COLLATE ${quoted(String(collation))}${isDescending === 1n ? ' DESC' : ''}`,
    );
    return { name, newName, sql: `CREATE INDEX ${quoted(newName)} ON ${quoted(table)} (${list.join(', ')})` };
  });
  const edit = (name: string, to: string, sql: string | null): void => {
    editor.queryRows(
      "UPDATE main.sqlite_schema SET name = ?2, sql = ?3 WHERE name = ?1 AND type IN ('table', 'index')",
      [name, to, sql],
    );
  };
  editor.execute('PRAGMA writable_schema = ON');
  edit(table, table, withoutUniqueOn(createTable, columns.map(foldName)));
  for (const { name, newName, sql } of ordinary) edit(name, newName, sql);
  for (const name of ofConstraints.filter((name) => !removed.includes(name))) {
    const gone = removed.filter((other) => numberOf(other) < numberOf(name)).length;
    if (gone > 0) edit(name, name.replace(NUMBER, String(numberOf(name) - gone)), null);
  }
  editor.execute('PRAGMA writable_schema = RESET');
  return ordinary.map(({ newName }) => newName);
}

/** Returns the number of a constraint's index. */
export function numberOf(index: string): number {
  return Number(NUMBER.exec(index)?.[0] ?? 0);
}

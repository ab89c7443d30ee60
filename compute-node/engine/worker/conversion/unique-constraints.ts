/**
 * Turns the index of a table's UNIQUE constraint into an ordinary index. SQLite has no statement for that, so it edits
 * sqlite_schema. The connection must not be in defensive mode.
 */
import { assert } from '../../../../src/base/assert.ts';
import { foldName, quoted } from '../../sql/names.ts';
import { withoutUniqueOn } from '../../sql/table-definition.ts';
import type { SchemaEditor } from '../handle/schema-editor.ts';

/** SQLite numbers the indexes of a table's constraints in the order of their declarations. */
const NUMBER = /\d+$/;

/** Returns the index's new name. The indexes of later constraints are renamed too. */
export function removeUniqueConstraint(editor: SchemaEditor, table: string, index: string): string {
  const keys = editor.queryRows(
    `SELECT name, coll, "desc" FROM pragma_index_xinfo(?1, 'main') WHERE key ORDER BY seqno`,
    [index],
  );
  const entries = editor.queryRows(
    "SELECT name, sql FROM main.sqlite_schema WHERE tbl_name = ?1 AND type IN ('table', 'index')",
    [table],
  );
  const createTable = entries.find(([name]) => name === table)?.[1];
  assert(typeof createTable === 'string', 'an index has no table');
  const columns = keys.map(([name]) => String(name));
  const newName = `${table}_${columns.join('_')}_was_unique`;
  const list = keys.map(
    ([name, collation, isDescending]) =>
      `${quoted(String(name))} COLLATE ${quoted(String(collation))}${isDescending === 1n ? ' DESC' : ''}`,
  );
  const later = entries
    .flatMap(([name, sql]) => (sql === null ? [String(name)] : []))
    .filter((name) => numberOf(name) > numberOf(index));
  const edit = (name: string, to: string, sql: string | null): void => {
    editor.queryRows(
      "UPDATE main.sqlite_schema SET name = ?2, sql = ?3 WHERE name = ?1 AND type IN ('table', 'index')",
      [name, to, sql],
    );
  };
  editor.execute('PRAGMA writable_schema = ON');
  edit(table, table, withoutUniqueOn(createTable, columns.map(foldName)));
  edit(index, newName, `CREATE INDEX ${quoted(newName)} ON ${quoted(table)} (${list.join(', ')})`);
  for (const name of later.sort((a, b) => numberOf(a) - numberOf(b)))
    edit(name, name.replace(NUMBER, String(numberOf(name) - 1)), null);
  editor.execute('PRAGMA writable_schema = RESET');
  return newName;
}

/** Returns the number of a constraint's index. */
export function numberOf(index: string): number {
  return Number(NUMBER.exec(index)?.[0] ?? 0);
}

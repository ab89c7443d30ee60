/**
 * Changes a column's declaration with libSQL's syntax: its type, DEFAULT, NOT NULL, CHECK, COLLATE and
 * REFERENCES. Anything that determines the layout of rows and indexes cannot be changed.
 *
 * The table's entry in sqlite_schema is written directly, so the change is first tried in an empty database,
 * and then applied atomically in its own savepoint. Unlike in libSQL, existing rows are converted and
 * verified (column-rows.ts), because SQLite's planner and integrity check rely on the declaration.
 */
import { SqlFailure } from '../../api.ts';
import { isSameName, quoted } from '../../sql/names.ts';
import { replaceColumn, verifyColumnNames } from '../../sql/table-definition.ts';
import { shadowTest, VIRTUAL_TABLES } from '../../sql/virtual-table-definition.ts';
import type { ColumnChange } from './column-change.ts';
import { ColumnRows } from './column-rows.ts';
import { setSchemaWritable } from './open-connection.ts';
import { inSavepoint, type SchemaEditor } from './schema-editor.ts';
import { failure } from '../sqlite/sql-errors.ts';
import type { SqliteLibrary } from '../sqlite/sqlite-library.ts';
import { layoutOf, type TableLayout } from '../sqlite/table-layout.ts';

const SAVEPOINT = '"tidemark: alter column"';
const RELOAD = 'PRAGMA writable_schema=RESET';
const DBCONFIG_ENABLE_FKEY = 1002;
const DBCONFIG_ENABLE_TRIGGER = 1003;

interface Entry {
  readonly schema: string;
  readonly name: string;
  readonly sql: string;
}

export function alterColumn(lib: SqliteLibrary, editor: SchemaEditor, change: ColumnChange): void {
  const entry = findTable(editor, change);
  const columns = editor.queryRows('SELECT name FROM pragma_table_xinfo(?1, ?2) ORDER BY cid', [
    entry.name,
    entry.schema,
  ]);
  const index = columns.findIndex(([name]) => isSameName(String(name), change.column));
  if (index < 0) throw failure('SQLITE_ERROR', `no such column: "${change.column}"`);
  if (!isSameName(change.declared, change.column)) {
    throw failure(
      'SQLITE_ERROR',
      `UPDATE cannot also rename column: "${change.column}" to "${change.declared}". Use ALTER TABLE RENAME instead`,
    );
  }
  verifyColumnNames(
    entry.name,
    entry.sql,
    columns.map(([name]) => String(name)),
  );
  const sql = replaceColumn(entry.sql, index, change.declaration);
  const { before, after } = tryOut(lib, entry, sql, index, change);
  const rows = new ColumnRows((query, args) => editor.queryRows(query, args), {
    schema: entry.schema,
    table: entry.name,
    column: String(columns[index]?.[0]),
    sql,
    declaration: change.declaration,
    before,
    after,
  });
  const apply = (): void =>
    withoutEnforcement(lib, editor, (enforced) => {
      rows.verifyValuesStay();
      if (before.mayBeLacking && after.initial !== before.initial) {
        // Rows from before an ADD COLUMN lack the column and read as its DEFAULT, so store that value first.
        writeEntry(lib, editor, entry, replaceColumn(entry.sql, index, before.bareDeclaration));
        const column = quoted(change.column);
        editor.queryRows(`UPDATE OR ABORT ${entry.schema}.${quoted(entry.name)} SET ${column} = ${column}`);
      }
      writeEntry(lib, editor, entry, sql);
      for (const extension of lib.extensions.values())
        extension.verifyTable?.((query, args) => editor.queryRows(query, args), entry.schema, entry.name);
      rows.convert();
      if (enforced.checks) rows.verifyChecks();
      if (enforced.foreignKeys) rows.verifyForeignKeys();
    });
  inSavepoint(editor, SAVEPOINT, apply, () => editor.execute(RELOAD));
}

function findTable(editor: SchemaEditor, { schema, table }: ColumnChange): Entry {
  const schemas = schema === null ? ['temp', 'main'] : [schema.toLowerCase()];
  for (const place of schemas.filter((name) => name === 'temp' || name === 'main')) {
    const [row] = editor.queryRows(
      `SELECT s.name, s.sql, l.type FROM ${place}.sqlite_schema s JOIN pragma_table_list l ON l.schema = ?2 AND l.name = s.name
        WHERE s.type IN ('table', 'view') AND s.name = ?1 COLLATE NOCASE`,
      [table, place],
    );
    if (row === undefined) continue;
    const [name, sql, kind] = row.map(String) as [string, string, string];
    if (kind === 'view' || kind === 'virtual') {
      throw failure(
        'SQLITE_ERROR',
        `cannot alter columns of ${kind === 'view' ? kind : 'virtual table'} "${name}"`,
      );
    }
    const isShadow =
      kind === 'shadow' && (place === 'temp' || shadowTest(editor.queryRows(VIRTUAL_TABLES))(name));
    if (isShadow || /^sqlite_/i.test(name)) throw failure('SQLITE_ERROR', `table ${name} may not be altered`);
    return { schema: place, name, sql };
  }
  throw failure('SQLITE_ERROR', `no such table: ${schema === null ? '' : `${schema}.`}${table}`);
}

function writeEntry(lib: SqliteLibrary, editor: SchemaEditor, { schema, name }: Entry, sql: string): void {
  const [version] = editor.queryRows(`PRAGMA ${schema}.schema_version`);
  setSchemaWritable(lib, editor.database, true);
  try {
    editor.queryRows(`UPDATE ${schema}.sqlite_schema SET sql = ?1 WHERE type = 'table' AND name = ?2`, [
      sql,
      name,
    ]);
    // A new schema version makes other connections reload the schema.
    editor.execute(`PRAGMA ${schema}.schema_version = ${Number(version?.[0]) + 1}`);
  } finally {
    setSchemaWritable(lib, editor.database, false);
  }
  // SQLite reads the schema again, and refuses one that is not consistent.
  editor.execute(RELOAD);
  editor.queryRows(`SELECT * FROM ${schema}.${quoted(name)} LIMIT 0`);
}

/** Tries `sql` in an empty database. Throws unless it defines a table with the same layout. */
function tryOut(
  lib: SqliteLibrary,
  { name, sql: before }: Entry,
  sql: string,
  index: number,
  { column, declaration }: ColumnChange,
): { readonly before: TableLayout; readonly after: TableLayout } {
  const refuse = (why: string): SqlFailure =>
    failure('SQLITE_ERROR', `error in adding ${declaration} to ${name}: ${why}`);
  let after: TableLayout;
  try {
    after = layoutOf(lib, name, sql, index);
  } catch (error) {
    throw error instanceof SqlFailure ? refuse(error.message) : error;
  }
  const present = layoutOf(lib, name, before, index);
  if (after.columns !== present.columns) throw refuse('it is not a single column definition');
  if (after.primaryKey !== present.primaryKey) throw refuse('PRIMARY KEY constraint cannot be altered');
  if (after.unique !== present.unique) throw refuse('UNIQUE constraint cannot be altered');
  if (after.generated !== present.generated) throw refuse('GENERATED constraint cannot be altered');
  if (after.counts && !present.counts) throw refuse('AUTOINCREMENT cannot be added');
  const sortsOtherwise = after.comparison !== present.comparison;
  if (sortsOtherwise && present.sortsRows)
    throw refuse(`the rows of ${name} are stored in the order of ${column}`);
  return { before: present, after };
}

/** Runs `work` with triggers, foreign keys and CHECKs off, and passes it what was enforced before. */
function withoutEnforcement(
  lib: SqliteLibrary,
  editor: SchemaEditor,
  work: (enforced: { readonly checks: boolean; readonly foreignKeys: boolean }) => void,
): void {
  const set = (setting: number, on: boolean): number =>
    lib.sqlite3.capi.sqlite3_db_config(editor.database, setting as never, Number(on), 0);
  const foreignKeys = editor.queryRows('PRAGMA foreign_keys')[0]?.[0] === 1n;
  const checks = editor.queryRows('PRAGMA ignore_check_constraints')[0]?.[0] === 0n;
  editor.execute('PRAGMA ignore_check_constraints = ON');
  set(DBCONFIG_ENABLE_TRIGGER, false);
  set(DBCONFIG_ENABLE_FKEY, false);
  try {
    work({ checks, foreignKeys });
  } finally {
    set(DBCONFIG_ENABLE_TRIGGER, true);
    set(DBCONFIG_ENABLE_FKEY, foreignKeys);
    editor.execute(`PRAGMA ignore_check_constraints = ${checks ? 'OFF' : 'ON'}`);
  }
}

/** Derives from a CREATE TABLE statement the layout of rows and indexes, and the properties of one column. */
import type { SqlValue } from '../../api.ts';
import { quoted } from '../../sql/names.ts';
import { asDefault, defaultText } from '../../sql/table-definition.ts';
import { PlainDatabase } from './plain-database.ts';
import type { SqliteLibrary } from './sqlite-library.ts';

/** How SQLite converts values that are stored in a column. INTEGER and NUMERIC convert identically. */
export type Affinity = 'text' | 'numeric' | 'real' | 'none';

export interface TableLayout {
  readonly hasRowid: boolean;
  readonly isStrict: boolean;
  readonly generatedColumns: readonly string[];
  /** The name of a column that is not generated, preferably one outside the primary key. */
  readonly ordinaryColumn: string;
  readonly columns: string;
  readonly primaryKey: string;
  readonly unique: string;
  readonly generated: string;
  /** True if the table uses AUTOINCREMENT. */
  readonly counts: boolean;
  readonly affinity: Affinity;
  readonly isNotNull: boolean;
  readonly isGenerated: boolean;
  /** The column's DEFAULT, for use in a statement. */
  readonly defaultExpression: string;
  /** The column's type, collation and generating SQL, which together determine how its values compare. */
  readonly comparison: string;
  /** True if the column is part of the primary key of a WITHOUT ROWID table. */
  readonly sortsRows: boolean;
  /** True if the column may have been added later. Older rows then lack it and read as its DEFAULT. */
  readonly mayBeLacking: boolean;
  /** The type and DEFAULT that such rows are read with, or null if there is no DEFAULT. */
  readonly initial: string | null;
  /** The column's declaration with its type, collation and DEFAULT, but without constraints. */
  readonly bareDeclaration: string;
}

/** Creates the table in an empty database and inspects column `index`. Throws if SQLite rejects `sql`. */
export function layoutOf(lib: SqliteLibrary, table: string, sql: string, index: number): TableLayout {
  const trial = PlainDatabase.open(lib, ':memory:');
  try {
    // An imported definition may be followed by other statements, which must not run without an authorizer.
    trial.query(sql);
    const text = (query: string, ...args: SqlValue[]): string =>
      trial
        .query(query, args)
        .map((row) => row.map(String).join('\t'))
        .join('\n');
    const keys = (origin: string): string =>
      text(
        `SELECT l.seq, x.cid, x.seqno, x."desc" FROM pragma_index_list(?1) l, pragma_index_xinfo(l.name) x WHERE l.origin = ?2 AND x.key`,
        table,
        origin,
      );
    const columns = trial.query(
      'SELECT name, hidden, type, pk, dflt_value, "notnull" FROM pragma_table_xinfo(?1) ORDER BY cid',
      [table],
    );
    const [name, hidden, type, place, initial, notNull] = columns[index] ?? [];
    const isKey = text(
      `SELECT 1 FROM pragma_index_list(?1) l, pragma_index_info(l.name) i WHERE l.origin <> 'c' AND i.cid = ?2`,
      table,
      index,
    );
    const hasNoRowid = text('SELECT wr FROM pragma_table_list(?1)', table) === '1';
    const isStrict = text('SELECT strict FROM pragma_table_list(?1)', table) === '1';
    const ordinary = columns.filter((row) => row[1] === 0n);
    const layout = {
      hasRowid: !hasNoRowid,
      isStrict,
      generatedColumns: columns.filter((row) => row[1] !== 0n).map((row) => String(row[0])),
      ordinaryColumn: String((ordinary.find((row) => row[3] === 0n) ?? ordinary[0])?.[0]),
      affinity: affinityOf(String(type), isStrict),
      isNotNull: notNull !== 0n,
      isGenerated: hidden !== 0n,
      defaultExpression: asExpression(String(initial)),
      columns: columns.map((row) => row[0]).join('\t'),
      primaryKey: `${text('SELECT cid, pk FROM pragma_table_xinfo(?1) WHERE pk', table)}\n${keys('pk')}`,
      unique: keys('u'),
      generated: columns.map((row) => row[1]).join(),
      counts: text("SELECT count(*) FROM sqlite_schema WHERE name = 'sqlite_sequence'") === '1',
      sortsRows: hasNoRowid && place !== 0n,
      mayBeLacking: place === 0n && hidden === 0n && isKey === '',
      initial: initial === null ? null : `${String(type)}\t${String(initial)}`,
    };
    trial.execute(`CREATE INDEX "tidemark: trial" ON ${quoted(table)} (${quoted(String(name))})`);
    const collation = text(`SELECT coll FROM pragma_index_xinfo('tidemark: trial') WHERE seqno = 0`);
    return {
      ...layout,
      // Only the SQL text shows whether a generated column's expression has changed.
      comparison: [type, collation, hidden === 0n ? '' : sql].join('\t'),
      bareDeclaration: `${quoted(String(name))} ${String(type)} COLLATE ${quoted(collation)} DEFAULT ${asDefault(String(initial))}`,
    };
  } finally {
    trial.close();
  }
}

/** After DEFAULT, a bare word or a quoted name is a string; in a statement it would name a column. */
function asExpression(initial: string): string {
  const text = defaultText(initial);
  return text === null ? `(${initial}\n)` : `'${text.replaceAll("'", "''")}'`;
}

/** See sqlite.org/datatype3.html, "Determination Of Column Affinity". */
export function affinityOf(type: string, isStrict: boolean): Affinity {
  if (/INT/i.test(type)) return 'numeric';
  if (/CHAR|CLOB|TEXT/i.test(type)) return 'text';
  if (/BLOB|^$/i.test(type) || (isStrict && /^ANY$/i.test(type))) return 'none';
  return /REAL|FLOA|DOUB/i.test(type) ? 'real' : 'numeric';
}

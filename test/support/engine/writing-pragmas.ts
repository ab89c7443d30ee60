/** Every PRAGMA and table-valued function, and the states in which some of them write, for comparisons with plain SQLite. */
import type { SqlValue } from '../../../compute-node/engine/api.ts';
import { PlainDatabase } from '../../../compute-node/engine/worker/sqlite/plain-database.ts';
import { SqliteLibrary } from '../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import { compiledSqlite } from '../sqlite/compiled-sqlite.ts';

const fill = (table: string, rows: number): string =>
  `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${rows}) INSERT INTO ${table} SELECT i, i % 3 FROM n;`;

export const PRAGMA_SCHEMA = `PRAGMA auto_vacuum = INCREMENTAL; VACUUM; CREATE TABLE a (x, y); CREATE TABLE b (x, y); CREATE TABLE spare (x);
  CREATE VIRTUAL TABLE doc USING fts5 (body); CREATE VIRTUAL TABLE terms USING fts5vocab (doc, row);
  CREATE VIRTUAL TABLE box USING rtree (id, low, high); INSERT INTO doc VALUES ('word');
  CREATE INDEX a_x ON a (x); ${fill('a', 30)} ${fill('b', 30)}`;

const RESET = `DROP INDEX IF EXISTS a_y; DROP INDEX IF EXISTS b_y; DELETE FROM a WHERE rowid > 30; ANALYZE;
  PRAGMA user_version = 0; PRAGMA application_id = 0; PRAGMA auto_vacuum = INCREMENTAL;
  INSERT INTO spare VALUES (zeroblob(40000)); DELETE FROM spare;`;

/** Each script leads to its state from any other. All states have free pages. */
export const STATES = {
  'one table to analyze': `${RESET} CREATE INDEX a_y ON a (y);`,
  'two tables to analyze': `${RESET} CREATE INDEX a_y ON a (y); CREATE INDEX b_y ON b (y);`,
  'a table that has grown': `${RESET} ${fill('a', 600)}`,
} as const;

/** Returns one text with all that these statements can store. */
export const STORED = `SELECT json_array(user_version, application_id, auto_vacuum, freelist_count > 0,
    (SELECT group_concat(idx || ' ' || stat ORDER BY idx) FROM sqlite_stat1))
  FROM pragma_user_version, pragma_application_id, pragma_auto_vacuum, pragma_freelist_count`;

export const WRITING = [
  'PRAGMA optimize',
  'PRAGMA main.Optimize = 0x10002',
  'SELECT * FROM pragma_optimize',
  'SELECT 1 UNION ALL SELECT count(*) FROM "Pragma_Optimize"(65538)',
  'PRAGMA incremental_vacuum',
  'PRAGMA auto_vacuum = FULL',
  'PRAGMA user_version = 7',
  'PRAGMA application_id = 7',
];

/** Returns a function that creates a database of plain SQLite in a state. */
export async function plainOpener(): Promise<(state: string) => PlainDatabase> {
  const library = await SqliteLibrary.load(await compiledSqlite());
  return (state) => {
    const database = PlainDatabase.open(library, ':memory:');
    database.execute(PRAGMA_SCHEMA + state);
    return database;
  };
}

/** Runs the statements, and closes the database. */
export function plainOutcome(
  database: PlainDatabase,
  statements: readonly string[],
): { failed: boolean[]; stored: SqlValue | undefined } {
  const failed = statements.map((sql) => {
    try {
      database.execute(sql);
      return false;
    } catch {
      return true;
    }
  });
  const stored = database.query(STORED)[0]?.[0];
  database.close();
  return { failed, stored };
}

/** Clients may not set these, as policy.ts and pragmas.ts say. Defensive mode ignores a new `schema_version`. */
const FIXED = /_directory$|_heap_limit$|^page_size$|^schema_version$/;

export function everyStatement(plain: PlainDatabase): readonly string[] {
  const names = (sql: string): string[] => plain.query(sql).flat().map(String);
  return [
    ...WRITING,
    'PRAGMA optimize(-1)',
    'PRAGMA wal_checkpoint(TRUNCATE)',
    ...names('PRAGMA pragma_list').flatMap((name) => [
      `PRAGMA ${name}`,
      `SELECT count(*) FROM pragma_${name}`,
      ...(FIXED.test(name) ? [] : [`PRAGMA ${name}(2)`]),
    ]),
    ...[
      'terms',
      'box',
      "doc('word')",
      'dbstat',
      'sqlite_stmt',
      "json_each('[1]')",
      "json_tree('[1]')",
      "bytecode('PRAGMA optimize')",
      "tables_used('SELECT * FROM a')",
    ].map((table) => `SELECT count(*) FROM ${table}`),
  ];
}

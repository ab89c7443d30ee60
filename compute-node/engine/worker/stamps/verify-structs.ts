/**
 * Fails unless the fixed offsets in schema-structs.ts and sqlite/private-structs.ts fit the build of SQLite. It tries them
 * on a schema that it knows. The thread that compiles a build runs it, before any volume can be opened.
 */
import { assert } from '../../../../src/base/assert.ts';
import { closing } from '../../../../src/base/cleanup.ts';
import { PlainDatabase } from '../sqlite/plain-database.ts';
import type { SqliteLibrary } from '../sqlite/sqlite-library.ts';
import { Constants } from './constants.ts';
import { ParsedSchema } from './schema-structs.ts';
import { verifyStatementStructs } from '../sqlite/private-structs.ts';

const SCHEMA = `
  CREATE TABLE t (a INTEGER PRIMARY KEY CHECK (a), b AS (a) STORED, c AS (a), d REAL DEFAULT 1);
  CREATE VIEW v AS SELECT 1;
  INSERT INTO t (a) VALUES (1);
  ALTER TABLE t ADD COLUMN e TEXT DEFAULT 'new';
  CREATE INDEX i ON t (c, abs(d), -d) WHERE d > 0;
  CREATE UNIQUE INDEX u ON t (abs(d))`;
const EXPECTED = JSON.stringify([
  true,
  ['a INTEGER key', 'b  stored', 'c  virtual', 'd REAL 1', "e TEXT 'new'"],
  [
    ['u', false, [], ['abs']],
    ['i', true, ['c'], ['abs', null]],
  ],
]);
const PLANS = ['abs(d) = 1', 'c = 1 AND d > 0'].map(
  (where) => `EXPLAIN QUERY PLAN SELECT e FROM t WHERE ${where}`,
);
const UNFIT = 'could not locate the parts of a schema in this build of SQLite';

export function verifyStructs(lib: SqliteLibrary): void {
  verifyStatementStructs(lib);
  verifySchemaStructs(lib);
}

function verifySchemaStructs(lib: SqliteLibrary): void {
  using constants = closing(new Constants(lib));
  using db = closing(PlainDatabase.open(lib, ':memory:'));
  db.execute(SCHEMA);
  const schema = new ParsedSchema(lib, db.pointer);
  assert(schema.isLoaded && BigInt(schema.cookie) === db.query('PRAGMA schema_version')[0]?.[0], UNFIT);
  const tables = schema.tables().filter(({ name }) => !name.startsWith('sqlite_'));
  const [table] = tables;
  assert(tables.length === 1 && table?.name === 't', UNFIT);
  const found = [
    table.hasChecks,
    table.columns.map((c) => `${c.name} ${c.type} ${c.isKey ? 'key' : (c.generated ?? c.initial?.sql)}`),
    table.indexes.map((i) => [i.name, i.isPartial, i.columns.map(({ name }) => name), i.expressions]),
  ];
  assert(JSON.stringify(found) === EXPECTED, UNFIT);

  const searches = (): number => PLANS.filter((plan) => String(db.query(plan)).includes('INDEX')).length;
  assert(searches() === PLANS.length, UNFIT);
  for (const index of table.indexes) schema.setHidden(index, true, constants.of('0'));
  schema.replaceDefault(table.columns.at(-1)?.initial?.at ?? 0, constants.of("'old'"));
  assert(searches() === 0 && db.query('SELECT e FROM t')[0]?.[0] === 'old', UNFIT);

  const { generation } = schema;
  db.execute('PRAGMA writable_schema = RESET');
  assert(!schema.isLoaded && schema.generation === generation + 1, UNFIT);
}

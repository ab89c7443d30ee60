/** Compares the search for indexes that libSQL computes differently with libSQL's own integrity check. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { indexedRealsOf, type SchemaText } from '../../../../../compute-node/engine/sql/indexed-reals.ts';
import { PlainDatabase } from '../../../../../compute-node/engine/worker/sqlite/plain-database.ts';
import { SqliteLibrary } from '../../../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import { differenceQuery } from '../../../../../compute-node/features/embedded-replicas/differing-indexes.ts';
import { readDatabase } from '../../../../support/sqlite/database-files.ts';

const lib = await SqliteLibrary.load();
const folder = mkdtempSync(join(tmpdir(), 'tidemark-differing-indexes-'));
afterAll(() => rmSync(folder, { recursive: true }));
let files = 0;

const COLUMNS = 'x REAL, u, price REAL, n INT, s TEXT, doc JSON';
const FILL = `WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < 20) INSERT INTO t (x, u, price, n, s, doc)
  SELECT i / 7.0, i / 7.0, i * 0.25, i, 's' || i, json_object('r', i / 7.0, 's', 's' || i) FROM c`;

function examined(definitions: string) {
  const db = PlainDatabase.open(lib, ':memory:');
  db.execute(`${definitions}; ${FILL}`);
  const schema = db
    .query('SELECT type, name, tbl_name, sql FROM sqlite_schema WHERE sql NOT NULL')
    .map(([type, name, table, sql]) => ({ type, name, table, sql }) as SchemaText);
  const queries = indexedRealsOf(schema).flatMap(({ table, operands }) =>
    operands.map((operand) => differenceQuery(table, operand)),
  );
  const isFound = queries.some((sql) => db.query(sql).length > 0);
  const path = join(folder, `${++files}.db`);
  writeFileSync(path, lib.sqlite3.capi.sqlite3_js_db_export(db.pointer));
  db.close();
  return { isFound, isBroken: String(readDatabase(path, 'PRAGMA integrity_check')) !== 'ok', queries };
}

const indexed = (key: string): string => `CREATE TABLE t (${COLUMNS}); CREATE INDEX i ON t ${key}`;

it.each([
  ...[
    "(x || '')",
    "(n, 'a' || u COLLATE NOCASE DESC)",
    '(s || (n / 7.0))',
    "(-x || 'a')",
    "(CASE WHEN n > 1 THEN (CASE n WHEN 2 THEN 0 ELSE x END) END || 'a')",
    "(CASE WHEN n > 1 THEN 'a' || x END)",
    '(CAST(x + 1 AS VARCHAR(30)))',
    '(json_array(n, "x"))',
    "(lower(doc ->> 'r'))",
    "(doc ->> 'r' || 'a')",
    "(printf('%d %s', n, x))",
    '(trim(lower(coalesce(u, 0))))',
    '(s) WHERE length(x) < 18',
    "(s) WHERE n > 0 AND x NOT LIKE '__________________%'",
  ].map(indexed),
  `CREATE TABLE t (${COLUMNS}, v TEXT AS (x), w AS (v)); CREATE INDEX i ON t (w)`,
  `CREATE TABLE t (${COLUMNS}, v AS ('v' || x) UNIQUE)`,
  `CREATE TABLE t (${COLUMNS}, v AS ('v' || x), UNIQUE (n, v))`,
])('finds %s', (definitions) => {
  expect(examined(definitions)).toMatchObject({ isFound: true, isBroken: true });
});

it.each(
  ["(price || '')", "(round(x, 6) || '')", "(lower(doc ->> 's'))", '(s || n)', "(x || '') WHERE n = 7"].map(
    indexed,
  ),
)('accepts the rows of %s', (definitions) => {
  expect(examined(definitions)).toMatchObject({ isFound: false, isBroken: false });
});

it.each([
  ...[
    '(x, u)',
    '(x * 2)',
    '(lower(trim(s)))',
    "(json_extract(doc, '$.r'))",
    "(printf('%.6f', x))",
    "(s || '-') WHERE x > 1.5",
  ].map(indexed),
  `CREATE TABLE t (${COLUMNS}, v AS ('v' || x) STORED UNIQUE, w AS ('w' || x))`,
])('reads no row for %s', (definitions) => {
  expect(examined(definitions)).toMatchObject({ queries: [], isBroken: false });
});

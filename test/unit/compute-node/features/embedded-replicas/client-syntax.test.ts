/** The check of a schema for embedded replicas, against the SQLite of libSQL's client. */
import Database from 'libsql';
import { expect, it } from 'vitest';
import { refusalOf } from '../../../../../compute-node/features/embedded-replicas/client-syntax.ts';
import { enableSqlean } from '../../../../../compute-node/features/sqlean/extension.ts';
import { PlainDatabase } from '../../../../../compute-node/engine/worker/sqlite/plain-database.ts';
import { SqliteLibrary } from '../../../../../compute-node/engine/worker/sqlite/sqlite-library.ts';

const lib = await SqliteLibrary.load();
enableSqlean(lib);
const trigger = (body: string): string => `CREATE TRIGGER x BEFORE DELETE ON t BEGIN ${body}; END`;
const view = (expression: string): string => `CREATE VIEW x AS SELECT ${expression} FROM t`;
const list = (count: number): string => Array.from({ length: count }, (_, i) => `'${i}'`).join();
const nested = (open: string, count: number): string => view(`${open.repeat(count)}1${')'.repeat(count)}`);

it.each([
  ...['1_000', 'a-1_000', '1.0_1', '1e1_0', '(0x1_f)', "'1_000' /* 1_000 */", '1 AS a1_0, 2 AS 😀1_0'].map(
    view,
  ),
  ...["'no'", '"no"', 'no', "'no ' || old.a", "('no')", 'NULL', '1', 'old.a', 'a-a'].map((message) =>
    trigger(`SELECT RAISE(ABORT, ${message})`),
  ),
  trigger('SELECT RAISE(IGNORE), 1 + 1 FROM t AS other'),
  trigger('UPDATE t AS other SET a = 1'),
  trigger('UPDATE OR IGNORE t AS other SET a = 1'),
  trigger('DELETE FROM t AS other'),
  trigger('INSERT INTO t AS other VALUES (1)'),
  'CREATE TABLE x (a CHECK (iif(a, 1)))',
  'CREATE TABLE x (a CHECK (iif(a, max(1, 2), 0)), b DEFAULT (iif(1, 1)), c AS (unistr(a)))',
  'CREATE TABLE x (a, b AS (1-IIF(a, 1, a, 2, 3)))',
  'CREATE TABLE x (a REFERENCES iif (a))',
  'CREATE INDEX x ON t (a) WHERE iif(a, 1)',
  ...['floor(a)', 'abs("SQRT"(a))', 'pi() * a', 'reverse(a)', 'trunc(a)', 'round(a)', 'log(2, a)'].flatMap(
    (call) => [
      `CREATE INDEX x ON t (${call})`,
      `CREATE INDEX x ON t (a) WHERE ${call}`,
      `CREATE TABLE x (a, b AS (${call}) STORED)`,
      `CREATE TABLE x (a CHECK (${call}), b DEFAULT (floor(1)), floor AS (a))`,
      view(call),
    ],
  ),
  'CREATE VIRTUAL TABLE x USING fts5(a)',
  view(`json_array(${list(127)}), a IN (${list(200)})`),
  view(`json_array(${list(128)})`),
  nested('(', 80),
  nested('(', 110),
  nested('abs(', 25),
  nested('abs(', 40),
  ...[16, 17].map((count) => nested('(SELECT ', count)),
  ...[8, 9].map((count) => view(`${'(WITH q AS (SELECT '.repeat(count)}1${') SELECT 1)'.repeat(count)}`)),
  ...[21, 22].map((count) =>
    trigger(`UPDATE t SET a = ${'CASE WHEN 1 THEN 2 ELSE '.repeat(count)}1${' END'.repeat(count)}`),
  ),
  ...[85, 86].map((count) => `CREATE INDEX x ON t (a) WHERE ${'NOT '.repeat(count)}a`),
  ...[92, 93].map((count) => `CREATE TABLE x (a CHECK (${'NOT '.repeat(count)}a))`),
])('refuses exactly what libSQL cannot parse: %s', async (sql) => {
  const ours = PlainDatabase.open(lib, ':memory:');
  ours.execute(`CREATE TABLE t (a); ${sql}`);
  const [type, table, stored] =
    ours.query("SELECT type, tbl_name, sql FROM sqlite_schema WHERE name = 'x'")[0]?.map(String) ?? [];
  ours.close();

  const client = new Database(':memory:');
  client.exec('CREATE TABLE t (a); PRAGMA writable_schema = ON');
  client
    .prepare("INSERT INTO sqlite_schema VALUES (?, 'x', ?, CAST(? AS INTEGER), ?)")
    .run(type, table, rootPage(client, sql), stored);
  client.exec('PRAGMA writable_schema = RESET');
  const read = (): unknown => client.prepare('SELECT * FROM t').all();
  const refusal = await refusalOf([{ type: type ?? '', name: 'x', table: table ?? '', sql: stored ?? '' }]);
  if (refusal === null) expect(read()).toEqual([]);
  else {
    expect(read).toThrow(
      /malformed database schema \(x\) - (?:near|unrecognized|wrong number|too many|parser|non-deterministic)/,
    );
    expect(refusal.message).toContain(`${type} "x"`);
  }
  client.close();
});

/** A table or an index needs a root page that exists. */
function rootPage(client: Database.Database, sql: string): number {
  if (!/^CREATE (?:TABLE|INDEX)/.test(sql)) return 0;
  client.exec("CREATE TABLE spare (a); DELETE FROM sqlite_schema WHERE name = 'spare'");
  return 3;
}

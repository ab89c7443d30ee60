/** A cached statement is compiled again only if its arguments would lead SQLite to another program. */
import { beforeAll, describe, expect, it } from 'vitest';
import type { SqlValue } from '../../../../compute-node/engine/api.ts';
import { PlainDatabase } from '../../../../compute-node/engine/worker/sqlite/plain-database.ts';
import { SqliteLibrary } from '../../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import { compiledSqlite } from '../../../support/sqlite/compiled-sqlite.ts';
import { CoreHarness } from '../../../support/engine/core-harness.ts';

const SETUP = [
  'CREATE TABLE t (id INTEGER PRIMARY KEY, a, b, c, name TEXT COLLATE NOCASE, code TEXT)',
  `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 24)
   INSERT INTO t SELECT i, i % 3, i % 4, i % 2, char(97 + i % 2, 97 + i % 3), char(97 + i % 3) FROM n`,
  'CREATE INDEX names ON t (name)',
  'CREATE INDEX codes ON t (code)',
  'CREATE INDEX numbers ON t (c) WHERE a = 2 AND b = 3',
  "CREATE INDEX texts ON t (c) WHERE a = '%b' OR a = x'61'",
  'CREATE VIRTUAL TABLE f USING fts5 (name)',
  'INSERT INTO f SELECT name FROM t',
];
const LIST = Array.from({ length: 34 }, () => '?').join(', ');
const IDS = Array.from({ length: 34 }, (_, i) => i);
const NUMBERS = [null, 0n, 1n, 2n, 3n, -1n, 2n ** 40n, 0, 1, 2, 3, 2.5];
const VALUES = [
  ...NUMBERS,
  '2',
  '',
  'a%',
  'b%',
  '%b',
  '_a',
  '*a',
  '*%',
  '%*',
  'a*',
  '[ab]',
  Uint8Array.of(97),
];

let h: CoreHarness;
let lib: SqliteLibrary;
let plain: PlainDatabase;

beforeAll(async () => {
  lib = await SqliteLibrary.load(await compiledSqlite());
  h = await CoreHarness.create({ lib });
  h.ok(h.connect(), ...SETUP);
  plain = PlainDatabase.open(lib, ':memory:');
  for (const sql of SETUP) plain.execute(sql);
});

function expected(sql: string, args: readonly SqlValue[]): SqlValue[][] | string {
  try {
    return plain.query(sql, args);
  } catch (error) {
    return (error as Error).message;
  }
}

/** Leaves out what differs between any two connections. */
const programOf = (rows: SqlValue[][]): string =>
  rows
    .filter(([, opcode]) => opcode !== 'Transaction')
    .join('\n')
    .replace(/vtab:\w+/g, '');

describe('a cached statement', () => {
  it.each<[string, ...SqlValue[]]>([
    ['SELECT id FROM t ORDER BY a, name LIMIT ? OFFSET ?', 3, 1],
    ['SELECT a FROM t UNION ALL SELECT (SELECT b FROM t LIMIT ?) LIMIT 23, ?', 1, 2],
    ["SELECT rowid FROM f('aa') LIMIT ? OFFSET ?", 3n, 1n],
    ['SELECT id FROM t WHERE c = 1 AND a = ? AND b = ? ORDER BY code', 2, 3n],
    ['SELECT x.id FROM t x JOIN t y USING (code) WHERE x.c = ? AND y.c = ? LIMIT 9', 1n, 2n],
    ['SELECT id FROM t WHERE c = 1 AND a = :n AND b = ? LIMIT :n', 2, 3],
    ['SELECT id FROM t WHERE c = 1 AND a IN (?2) AND b = ?1 AND id IN (?1, ?2, ?2)', 3, 2],
    ['SELECT id FROM t WHERE name LIKE ? OR code GLOB ?', 'a%', 'b*'],
    ["SELECT id FROM t WHERE name LIKE ? ESCAPE '_' AND like(?, name)", 'a%', '%'],
    ['SELECT id FROM t WHERE c = 1 AND a = ?1 AND name LIKE ?1 LIMIT ?', '%b', 2],
    [`SELECT id FROM t WHERE +id IN (${LIST}) AND c = 1 AND b = 3 AND a = ? LIMIT ?`, ...IDS, 2, 5],
  ])('has the program and the result of a new one in plain SQLite: %s', (sql, ...usual) => {
    const client = h.connect();
    for (const position of [usual.length - 2, usual.length - 1]) {
      for (const value of [...VALUES, ...VALUES.flatMap((one) => [usual[position] ?? null, one])]) {
        const args = usual.with(position, value);
        const [program, result] = h.run(client, [`EXPLAIN ${sql}`, ...args], [sql, ...args]);
        expect(programOf(program!.rows), String(args)).toBe(programOf(plain.query(`EXPLAIN ${sql}`, args)));
        expect(result!.error?.message ?? result!.rows, String(args)).toEqual(expected(sql, args));
      }
    }
  });

  it.each<[string, number, (run: number) => SqlValue[]]>([
    ['SELECT a FROM t LIMIT ? OFFSET ?', 0, (run) => [run, run]],
    ['SELECT name FROM f LIMIT ?, ?', 0, (run) => [run, run]],
    ['SELECT b FROM t LIMIT ? OFFSET ?', 1, (run) => [5n, BigInt(run)]],
    ['SELECT a FROM t WHERE code = ? AND c = ? ORDER BY b', 0, (run) => [`${run}`, run]],
    ['SELECT a FROM t WHERE name LIKE ? AND code GLOB ?', 0, (run) => [`%${run}%`, `*${run}`]],
    ['SELECT a FROM t WHERE name LIKE ? LIMIT ?', 1, (run) => ['a%', run]],
    [`SELECT a FROM t WHERE id IN (${LIST}) LIMIT ?`, 0, (run) => [...IDS.map((id) => id + run), run]],
  ])('keeps its plan while only other things change: %s', (sql, count, argsOf) => {
    const runs = Array.from({ length: 10 }, (_, run) => [sql, ...argsOf(run)] as const);
    const results = h.run(h.connect(), ...runs, ['SELECT reprep FROM sqlite_stmt WHERE sql = ?', sql]);
    expect(results.at(-1)?.rows).toEqual([[BigInt(count)]]);
  });

  it('follows schema changes that make an argument matter, or that no table shows', () => {
    const client = h.connect();
    const sql = 'SELECT x FROM late WHERE x > 0 AND y = ? ORDER BY x';
    h.ok(client, 'CREATE TABLE late (x, y)', 'INSERT INTO late VALUES (1, 5), (2, 6)', [sql, 5]);
    h.ok(client, 'CREATE INDEX fives ON late (x) WHERE y = 5', [sql, 5]);
    expect(h.rows(client, sql, 6)).toEqual([[2n]]);
    for (const value of [1n, 2n]) {
      h.ok(client, 'DROP VIEW IF EXISTS v', `CREATE VIEW v AS SELECT ${value}`);
      expect(h.rows(client, 'SELECT * FROM v LIMIT ?', 1)).toEqual([[value]]);
    }
  });

  it('keeps no argument after its run', () => {
    const sql = 'SELECT count(*) FROM t WHERE c = ? LIMIT ?';
    h.ok(h.connect(), [sql, 'small', 1]);
    const beforeBytes = lib.usedBytes;
    h.ok(h.connect(), [sql, 'large'.repeat(200_000), 1]);
    expect(lib.usedBytes - beforeBytes).toBeLessThan(100_000);
    expect(h.errorOf(h.connect(), sql, 'small')?.code).toBe('ARGS_INVALID');
  });

  it('runs on the build whose planner plan-inputs.ts describes', () => {
    expect(plain.query("SELECT sqlite_version(), sqlite_compileoption_used('ENABLE_STAT4')")).toEqual([
      ['3.55.0', 0n],
    ]);
  });
});

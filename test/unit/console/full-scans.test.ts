/** Marks the full scans in plans that plain SQLite has made. */
import { beforeAll, expect, it } from 'vitest';
import { fullScansIn } from '../../../console/screens/sql/full-scans.ts';
import { openPlainDatabase, type PlainResponses } from '../../support/sqlite/plain-sqlite.ts';

let sqlite: PlainResponses;

beforeAll(async () => {
  sqlite = await openPlainDatabase();
  for (const sql of ['TABLE t(id INTEGER PRIMARY KEY, a, b)', 'TABLE u(c)', 'INDEX by_a ON t(a)'])
    expect(sqlite.run(`CREATE ${sql}`)).toBe(null);
});

it.each([
  ['SELECT * FROM t ORDER BY a', ['SCAN t USING INDEX by_a']],
  ['SELECT count(*) FROM t LIMIT 1', ['SCAN t USING COVERING INDEX by_a']],
  ['SELECT sum(b) FROM t LIMIT 1', ['SCAN t']],
  ['SELECT * FROM t ORDER BY b LIMIT 1', ['SCAN t']],
  ['SELECT * FROM t WHERE b = 5 ORDER BY id LIMIT 1', ['SCAN t']],
  ['SELECT (SELECT c FROM u LIMIT 1), b FROM t', ['SCAN t']],
  ['SELECT * FROM t ORDER BY id LIMIT 1', []],
  ['SELECT * FROM t ORDER BY a DESC LIMIT 10 OFFSET 10', []],
  ['SELECT * FROM t WHERE a = 1', []],
])('finds in %s the full scans %j', (sql, wanted) => {
  const steps = sqlite
    .rows(`EXPLAIN QUERY PLAN ${sql}`)
    .map(([id, parent, , detail]) => ({ id: String(id), parent: String(parent), detail: String(detail) }));
  const program = sqlite
    .rows(`EXPLAIN ${sql}`)
    .map(([, opcode, p1, p2]) => ({ opcode: String(opcode), p1: Number(p1), p2: Number(p2) }));
  const full = fullScansIn(steps, program, []);
  expect(steps.flatMap(({ id, detail }) => (full.has(id) ? detail : []))).toEqual(wanted);
});

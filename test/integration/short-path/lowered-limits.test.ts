/** The short path lowers SQLite's limits. A statement that exceeds one must still give the result of plain SQLite. */
import Database from 'libsql';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { engineWorkerUrl } from '../../support/engine/engine-worker.ts';
import { startFirstThread } from '../../support/engine/open-engine.ts';
import { eagerShortPath, outcomesOf } from '../../support/engine/short-path.ts';
import { Tenants } from '../../support/engine/tenants.ts';

/** With a LIKE, a program may touch about 5,000 bytes, and with the time about 10,000. */
const HEAVY = "'a' LIKE 'a%'";
const SIZES = [100, 4_000, 4_097, 6_000, 12_000, 30_000, 70_000];

const tenants = new Tenants(engineWorkerUrl);
beforeAll(() => startFirstThread(tenants.pool));
afterEach(() => tenants.closeVolumes());
afterAll(() => tenants.close());

/** Runs the statements a few times in both databases, and compares the rows of `query`. Returns the outcomes. */
async function compare(schema: string[], statements: string[], query: string) {
  const path = await eagerShortPath();
  const { run } = await tenants.open({ shortPath: path });
  const plain = new Database(':memory:');
  const inBoth = async (sql: string) => {
    plain.exec(sql);
    await run(sql);
  };
  for (const sql of schema) await inBoth(sql);
  // The short path now has its place and the pages, unless the schema is too large for it.
  await expect
    .poll(() => outcomesOf(path.counts, () => run('SELECT count(*) FROM t')), { interval: 2 })
    .toMatch(/taken|large/);
  return outcomesOf(path.counts, async () => {
    for (const sql of [...statements, ...statements, ...statements]) await inBoth(sql);
    const expected = plain.prepare(query).raw().all().flat().map(String);
    plain.close();
    for (let runs = 0; runs < 3; runs += 1) expect((await run(query)).map(String)).toEqual(expected);
  });
}

const INSERT = `INSERT OR IGNORE INTO u (k) VALUES (${HEAVY})`;
const STORED = 'SELECT typeof(v), length(v) FROM u';
const PLACES = {
  'a default': (value) => [[`CREATE TABLE u (k, v DEFAULT ${value})`], [INSERT], STORED],
  'a default beside a timestamp': (value) => [
    [`CREATE TABLE u (k DEFAULT CURRENT_TIMESTAMP, v DEFAULT ${value})`],
    ['INSERT INTO u DEFAULT VALUES'],
    STORED,
  ],
  'a default that may not be NULL': (value) => [
    [`CREATE TABLE u (k, v NOT NULL DEFAULT ${value})`],
    [INSERT],
    STORED,
  ],
  'the default of an added column': (value) => [
    ['CREATE TABLE u (k)', INSERT, `ALTER TABLE u ADD v DEFAULT ${value}`],
    [`UPDATE u SET k = ${HEAVY}`],
    `${STORED} WHERE ${HEAVY}`,
  ],
  'a trigger': (value) => [
    ['CREATE TABLE u (k, v)', `CREATE TRIGGER g AFTER INSERT ON u BEGIN UPDATE u SET v = ${value}; END`],
    [INSERT],
    STORED,
  ],
  "a foreign key's action": (value) => [
    [
      'CREATE TABLE p (id PRIMARY KEY)',
      `CREATE TABLE u (v DEFAULT ${value} REFERENCES p ON DELETE SET DEFAULT)`,
      `INSERT INTO p VALUES (${value})`,
    ],
    ['INSERT INTO p VALUES (1)', 'INSERT INTO u VALUES (1)', `DELETE FROM p WHERE id = 1 AND ${HEAVY}`],
    STORED,
  ],
  'a view': (value) => [
    [`CREATE VIEW u AS SELECT ${value} AS v`],
    [],
    `SELECT typeof(v), length(v), ${HEAVY} FROM u`,
  ],
  'a CHECK': (value) => [[`CREATE TABLE u (k, v CHECK (length(${value}) < 200))`], [INSERT], STORED],
  'a generated column': (value) => [[`CREATE TABLE u (k, v AS (${value}) STORED)`], [INSERT], STORED],
  'a partial index': (value) => [
    ['CREATE TABLE u (k, v)', `CREATE UNIQUE INDEX i ON u (k) WHERE k < ${value}`],
    [INSERT],
    STORED,
  ],
} satisfies Record<string, (value: string) => [string[], string[], string]>;

it.each(Object.entries(PLACES))('keeps a long literal in %s', async (_place, programOf) => {
  for (const bytes of SIZES)
    for (const literal of [`x'${'a7'.repeat(bytes)}'`, `'${'z'.repeat(bytes)}'`]) {
      const outcomes = await compare(...programOf(literal));
      if (bytes === SIZES[0]) expect(outcomes).toContain('taken');
    }
});

it.each([
  'v || v',
  'hex(v)',
  'quote(CAST(v AS BLOB))',
  'upper(v || v)',
  'concat(v, v)',
  'concat_ws(v, 1, 2, 3)',
  'zeroblob(2 * length(v))',
  'randomblob(2 * length(v))',
  'strftime(v || v, 0)',
  'group_concat(v)',
  'group_concat(v) OVER (ROWS 1 PRECEDING)',
  'json_array(v, v)',
  'jsonb_array(v, v)',
  'json_group_array(v)',
  "json_set('{}', '$.a', v, '$.b', v)",
  "json_extract(json_array(v), '$[0]', '$[0]')",
])('computes a long %s', async (expression) => {
  const rows = [1_000, 2_000, 2_400, 2_600, 3_500].map(
    (length) => `INSERT INTO u VALUES ('${'z'.repeat(length)}')`,
  );
  const query = `SELECT length(${expression}) FROM u WHERE ${HEAVY}`;
  expect(await compare(['CREATE TABLE u (v)', ...rows], [], query)).toContain('large');
});

it.each([
  ['a deep expression', `SELECT ${Array(150).fill(1).join(' + ')}`],
  ['a long compound', Array.from({ length: 40 }, (_, i) => `SELECT ${i}`).join(' UNION ALL ')],
  ['a long program', `SELECT count(*) WHERE 7 IN (${Array.from({ length: 1_500 }, (_, i) => i)})`],
  ['a long pattern', `SELECT '${'ab'.repeat(30)}' LIKE '${'a_'.repeat(30)}'`],
])('runs %s, also in a view', async (_what, query) => {
  await compare(['CREATE TABLE u (v)'], [], query);
  await compare([`CREATE VIEW u AS ${query}`], [], 'SELECT * FROM u');
});

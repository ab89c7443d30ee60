/** Checks the migration test itself: its comparison sees each kind of damage, and its SQL repeats a scenario. */
import { expect, it } from 'vitest';
import {
  type Contents,
  contentsOf,
  differences,
  type VolatileColumn,
  withoutJournals,
} from '../../../migrations/contents.ts';
import { generateScenario, openDatabase, type Scenario, scenarioSql } from '../../../migrations/scenario.ts';
import { Tally } from '../../../migrations/verdict.ts';
import type { PlainDatabase } from '../../../support/features/diff/diff-database.ts';
import { scaledRuns } from '../../../support/property-runs.ts';

const APPLICATION = `
  CREATE TABLE users (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT, score);
  CREATE TABLE posts (id TEXT PRIMARY KEY, author REFERENCES users, body TEXT);
  CREATE TABLE log (line);
  CREATE VIRTUAL TABLE search USING fts5(body, content='posts');
  CREATE VIRTUAL TABLE areas USING rtree(id, low, high);
  INSERT INTO users VALUES (1, 'ana', 1), (2, NULL, 2);
  INSERT INTO posts VALUES ('a', 1, 'fig'), ('b', 1, 'grape');
  INSERT INTO log VALUES ('same'), ('same');
  INSERT INTO search (search) VALUES ('rebuild');
  INSERT INTO areas VALUES (1, 10, 90)`;

async function contentsAfter(sql: string, volatile: readonly VolatileColumn[] = []): Promise<Contents> {
  const database = await openDatabase(null);
  try {
    database.run(sql);
    return contentsOf(database, volatile);
  } finally {
    database.close();
  }
}

async function differencesAfter(sql: string): Promise<string[]> {
  return differences(await contentsAfter(APPLICATION), await contentsAfter(`${APPLICATION}; ${sql}`));
}

it.each([
  ["UPDATE users SET name = 'null' WHERE id = 2", 'rows of users'],
  ['UPDATE users SET score = 1.0 WHERE id = 1', 'rows of users'],
  ['DELETE FROM log WHERE rowid = 1', 'rows of log'],
  ['CREATE INDEX by_name ON users (name)', 'definition of by_name'],
  ['UPDATE sqlite_sequence SET seq = 1', 'counter of users'],
  ['PRAGMA foreign_keys = OFF; DELETE FROM users WHERE id = 1', 'foreign_key_check'],
  ['UPDATE posts SET rowid = rowid + 2; UPDATE posts SET rowid = 5 - rowid', 'searches of search'],
  ["INSERT INTO search (rowid, body) VALUES (9, 'unsearched')", 'integrity of search'],
  ['PRAGMA user_version = 2', 'user_version'],
  ['DELETE FROM areas_rowid', 'integrity of areas'],
])('the comparison notices %s', async (sql, subject) => {
  expect(await differencesAfter(sql)).toContainEqual(expect.stringContaining(`${subject}:`));
});

it('the comparison ignores what an application cannot rely on', async () => {
  const sql = "UPDATE log SET rowid = rowid + 5; INSERT INTO search (search) VALUES ('optimize'); VACUUM";
  expect(await differencesAfter(sql)).toEqual([]);
});

it.each([
  ["('x', 5), ('y', 5)", []],
  ["('x', 5), ('x', 6)", ['repeated values of t.id']],
  ["('x', 5), (NULL, 6)", ['rows of t']],
  ["('x', 5), ('y', '6')", ['rows of t']],
])('the comparison checks only the types and repeats of the volatile values %s', async (rows, subjects) => {
  const volatile = [
    { table: 't', column: 'id', source: 'random' },
    { table: 't', column: 'at', source: 'clock' },
  ] as const;
  const having = (values: string) =>
    contentsAfter(`CREATE TABLE t (id, at); INSERT INTO t VALUES ${values}`, volatile);
  const found = differences(await having("('a', 1), ('b', 2)"), await having(rows));
  expect([...new Set(found.map((line) => line.split(':')[0]))]).toEqual(subjects);
});

it('the limit on refusals and warnings applies to the seeds that change no rows', () => {
  const tally = new Tally();
  tally.add(1, { kind: 'refused', reason: '', sql: '', changesRows: true });
  for (let seed = 2; seed < 50; seed += 1) tally.add(seed, { kind: 'right', changesRows: true });
  expect(tally.hasPassed).toBe(true);
  tally.add(50, { kind: 'warned', reason: '', sql: '' });
  expect(tally.hasPassed).toBe(false);
});

it("a seed determines its scenario, whose printed SQL, files and maps give the oracle's result", async () => {
  const options = { ownWritesChance: 0.5, rowChangesChance: 0.7, replacementsChance: 0.5 };
  for (let seed = 1; seed <= scaledRuns(80); seed += 1) {
    const scenario = await generateScenario(seed, options);
    const sql = scenarioSql(await generateScenario(seed, options));
    expect(differences(scenario.expected, await contentsAfter(sql, scenario.volatile)), sql).toEqual([]);
    const files = scenario.files.map(
      ({ statements, foreignKeys }) =>
        `PRAGMA foreign_keys = ${foreignKeys === 'on'}; ${statements.join(';')}`,
    );
    const migrated = await contentsAfter(scenarioSql({ ...scenario, migration: files }), scenario.volatile);
    expect(differences(withoutJournals(scenario.expected), withoutJournals(migrated)), sql).toEqual([]);
    if (scenario.changesRows) await expectTrueMaps(scenario);
  }
});

/** Each map must compute the oracle's rows from the written side's. Of two results with one name, the later counts. */
async function expectTrueMaps(scenario: Scenario): Promise<void> {
  const [written, oracle] = [await openDatabase(scenario.base), await openDatabase(scenario.result)];
  for (const script of scenario.writes) written.run(script);
  for (const [table, map] of Object.entries(scenario.maps)) {
    written.run(`DROP VIEW IF EXISTS map; CREATE VIEW map AS ${map}`);
    const results = written.rows("SELECT name FROM pragma_table_info('map')").map(String);
    const columns = [...new Map(results.map((result) => [result.replace(/:\d+$/, ''), result]))].filter(
      ([name]) => !scenario.volatile.some((one) => one.table === table && one.column === name),
    );
    const rowsOf = (database: PlainDatabase, from: string, side: number) =>
      database
        .rows(`SELECT ${columns.map((names) => `quote("${names[side]}")`)} FROM "${from}"`)
        .map(String)
        .sort();
    expect(rowsOf(written, 'map', 1), `seed ${scenario.seed}: ${map}`).toEqual(rowsOf(oracle, table, 0));
  }
  written.close();
  oracle.close();
}

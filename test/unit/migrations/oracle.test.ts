/** Checks the migration test itself: its comparison sees each kind of damage, and its SQL repeats a scenario. */
import { expect, it } from 'vitest';
import { type Contents, contentsOf, differences } from '../../migrations/contents.ts';
import { generateScenario, openDatabase, scenarioSql } from '../../migrations/scenario.ts';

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

async function contentsAfter(sql: string): Promise<Contents> {
  const database = await openDatabase(null);
  try {
    database.run(sql);
    return contentsOf(database);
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
  ['DELETE FROM areas_rowid', 'integrity of areas'],
])('the comparison notices %s', async (sql, subject) => {
  expect(await differencesAfter(sql)).toContainEqual(expect.stringContaining(`${subject}:`));
});

it('the comparison ignores what an application cannot rely on', async () => {
  const sql = "UPDATE log SET rowid = rowid + 5; INSERT INTO search (search) VALUES ('optimize'); VACUUM";
  expect(await differencesAfter(sql)).toEqual([]);
});

it("a seed determines its scenario, whose printed SQL gives the oracle's result", async () => {
  for (let seed = 1; seed <= 10; seed += 1) {
    const scenario = await generateScenario(seed, { ownWritesChance: 0.5 });
    const sql = scenarioSql(await generateScenario(seed, { ownWritesChance: 0.5 }));
    expect(differences(scenario.expected, await contentsAfter(sql))).toEqual([]);
  }
});

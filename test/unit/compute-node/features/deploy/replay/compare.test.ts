import { expect, it } from 'vitest';
import { withConnection } from '../../../../../../compute-node/features/deploy/plan/sql.ts';
import { compareWithReplay } from '../../../../../../compute-node/features/deploy/replay/compare.ts';
import { databaseFrom } from '../../../../../support/features/diff/plain-merge.ts';
import { PlainVolume } from '../../../../../support/features/deploy/plain-volume.ts';

const BASE = `
  CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, a COLLATE NOCASE, token); INSERT INTO t VALUES (1, 'x', random()), (2, 1, random());
  CREATE TABLE bag (v); INSERT INTO bag VALUES (1), (1), (2);
  CREATE VIRTUAL TABLE words USING fts5(body, content=''); INSERT INTO words (rowid, body) VALUES (1, 'red fox');
  CREATE VIRTUAL TABLE notes USING fts5(body, tag UNINDEXED); INSERT INTO notes VALUES ('hello', 'a');
  CREATE VIRTUAL TABLE box USING rtree(id, low, high); INSERT INTO box VALUES (1, 0, 1);`;
const READ = { readonly: true };

async function problemsAfter(inGreen: string, inReplay = ''): Promise<string> {
  const volumes: PlainVolume[] = [];
  for (const sql of [inReplay, inGreen]) {
    const database = await databaseFrom(null, BASE + sql);
    volumes.push(new PlainVolume(database.bytes()));
    database.close();
  }
  const { signal } = new AbortController();
  const { problems } = await withConnection(volumes[0]!, READ, (replay) =>
    withConnection(volumes[1]!, READ, (green) =>
      compareWithReplay({ replay, green, signal }, [{ table: 't', column: 'token' }], () => {}),
    ),
  );
  return problems.map(({ table, message }) => `${table}: ${message}`).join('\n');
}

it('ignores hidden rowids, the layout of an index, a higher counter and the spelling of a definition', async () => {
  const green = `DELETE FROM bag WHERE rowid = 1; INSERT INTO bag VALUES (1); INSERT INTO notes (notes) VALUES ('rebuild');
    UPDATE sqlite_sequence SET seq = 9; CREATE INDEX i ON "t" ( A )`;
  expect(await problemsAfter(green, 'CREATE INDEX i ON t(a)')).toBe('');
});

it.each([
  ["UPDATE t SET a = 'X' WHERE id = 1", '', "t: the row with id = 1 has a = 'X', but 'x' in the replay"],
  ['UPDATE t SET a = 1.0 WHERE id = 2', '', 't: the row with id = 2 has a = 1.0, but 1 in the replay'],
  ['UPDATE t SET token = NULL WHERE id = 2', '', 't: the row with id = 2 has (token IS NULL) = 1, but 0'],
  ['DELETE FROM t WHERE id = 2', '', 't: the row with id = 2 is in the replay, but is missing'],
  ['UPDATE bag SET v = 2 WHERE rowid = 1', '', 'bag: a row with v = 2 is not in the replay'],
  [
    "INSERT INTO words (rowid, body) VALUES (2, 'smith')",
    "INSERT INTO words (rowid, body) VALUES (2, 'jones')",
    "text = 'jones' is in the replay",
  ],
  ["UPDATE notes SET tag = 'b'", '', "notes: the row with rowid = 1 has tag = 'b'"],
  ['UPDATE box SET high = 2', '', 'box: the row with id = 1 has high = 2.0'],
  ['', 'PRAGMA user_version = 3', 'user_version is 0, but 3 in the replay'],
  ['', 'UPDATE sqlite_sequence SET seq = 9', 't: its AUTOINCREMENT counter is 2, but 9'],
  ['', 'CREATE INDEX i ON t (a)', 'i: this index is in the replay, but is missing'],
  ['CREATE TABLE more (a)', '', 'more: this table is not in the replay'],
  [
    "ALTER TABLE bag ADD w DEFAULT 'a'",
    "ALTER TABLE bag ADD w DEFAULT 'A'",
    'bag: this table has another definition',
  ],
])('finds the difference between "%s" and "%s"', async (inGreen, inReplay, problem) => {
  expect(await problemsAfter(inGreen, inReplay)).toContain(problem);
});

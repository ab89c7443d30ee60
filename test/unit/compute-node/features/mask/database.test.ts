/** Masks databases that libSQL's SQLite has written, and compares the result with the same mask run by that SQLite. */
import { expect, it } from 'vitest';
import { mask, numbers } from '../../../../support/engine/masked-file.ts';

it('keeps every row and rowid, in tables of every kind, and no byte of a masked value', async () => {
  const tables = {
    keyed: '(id INTEGER PRIMARY KEY AUTOINCREMENT, a, v)',
    'no "key"': '(a, v)',
    texts: "(a TEXT PRIMARY KEY COLLATE NOCASE, v UNIQUE CHECK (v <> ''))",
    clustered: '(a, v, PRIMARY KEY (v, a)) WITHOUT ROWID',
    computed: '(a, short AS (substr(v, 1, 9)), v, loud AS (upper(v)) STORED)',
    child: '(a, v REFERENCES texts(v) ON UPDATE CASCADE)',
  };
  const names = Object.keys(tables).map((name) => `"${name.replaceAll('"', '""')}"`);
  const values = `${numbers(300)} SELECT i, 'secret' || i || iif(i % 50, '', replace(hex(zeroblob(900)), '0', 'secret')) FROM n`;
  const schema = Object.values(tables).map(
    (columns, at) => `CREATE TABLE ${names[at]}${columns}; INSERT INTO ${names[at]}(a, v) ${values};`,
  );
  const gaps = names.toReversed().map((name) => `DELETE FROM ${name} WHERE a % 3 = 1;`);
  const updates = names.slice(0, -1).map((name) => `UPDATE ${name} SET v = iif(a = 2, x'00', 'm' || a);`);
  const copy = await mask(
    `PRAGMA auto_vacuum=INCREMENTAL; PRAGMA user_version=7; ${schema.join('')} ${gaps.join('')} CREATE INDEX i ON keyed(lower(v))`,
    `BEGIN; ${updates.join('\n')} COMMIT; VACUUM;`,
  );
  for (const name of names)
    copy.expectSame(`SELECT ${name === '"clustered"' ? '' : 'rowid, '}* FROM ${name}`);
  for (const pragma of ['auto_vacuum', 'user_version']) copy.expectSame(`PRAGMA ${pragma}`);
  copy.expectSame('SELECT * FROM sqlite_sequence');
  expect([/secret/i.test(copy.bytes.toString('latin1')), copy.plainBytes.includes('secret')]).toEqual([
    false,
    true,
  ]);
  expect([...copy.findings, ...copy.warnings]).toEqual([]);
});

it('removes old words from full-text indexes of every kind', async () => {
  const copy = await mask(
    `CREATE TABLE pages_content(id INTEGER PRIMARY KEY, body); INSERT INTO pages_content VALUES (5, 'quokka');
     CREATE VIRTUAL TABLE pages USING fts5(body, content=pages_content, content_rowid=id);
     CREATE VIRTUAL TABLE "o wn" USING fts5(body, prefix=5); CREATE VIRTUAL TABLE bare USING fts5(body, content='');
     INSERT INTO pages(pages) VALUES ('rebuild'); INSERT INTO "o wn" VALUES ('wombat'); INSERT INTO bare VALUES ('numbat')`,
    `UPDATE pages_content SET body = 'hidden'; UPDATE "o wn" SET body = 'hidden'; INSERT INTO bare(bare) VALUES ('delete-all')`,
  );
  for (const word of ['quokka', 'womba', 'numbat'])
    expect([word, copy.bytes.includes(word), copy.plainBytes.includes(word)]).toEqual([word, false, true]);
  expect(copy.rows(`SELECT rowid FROM pages('hidden') UNION ALL SELECT rowid FROM "o wn"('hidden')`)).toEqual(
    [[5], [1]],
  );
  expect(copy.warnings).toEqual([]);
});

it.each(['', ', columnsize=0', ', contentless_delete=1'])(
  'empties no contentless index that the mask leaves filled (%#)',
  async (option) => {
    const schema = `CREATE VIRTUAL TABLE bare USING fts5(body, content=''${option});
      INSERT INTO bare(rowid, body) VALUES (1, 'numbat')`;
    await expect(mask(schema, 'SELECT 1')).rejects.toThrow(/^BAD_REQUEST: .*index bare may have original/);
    expect(
      (await mask(schema, "INSERT INTO bare(bare) VALUES ('delete-all')")).bytes.includes('numbat'),
    ).toBe(false);
  },
);

it.each(['post', 'posts', 'post, columnsize=0', 'posts, columnsize=0, detail=none'])(
  'adds no row to an index of %s that leaves some out',
  async (content) => {
    const copy = await mask(
      `CREATE TABLE post(id INTEGER PRIMARY KEY, body, author, is_draft); CREATE VIEW posts AS SELECT * FROM post;
     INSERT INTO post VALUES (1, 'news', 'quokka', 0), (2, 'news', 'quokka', 1), (3, 'news', 'quokka', 0);
     CREATE VIRTUAL TABLE search USING fts5(body, author, content=${content}, content_rowid=id);
     INSERT INTO search(rowid, body, author) SELECT id, body, author FROM post WHERE NOT is_draft`,
      "UPDATE post SET author = 'hidden'",
    );
    copy.expectSame("SELECT rowid FROM search('news')");
    expect(copy.rows("SELECT rowid FROM search('hidden')")).toEqual([[1], [3]]);
    expect(copy.bytes.includes('quokka')).toBe(false);
  },
);

it('removes samples of index keys, and the remains of cells in R-trees', async () => {
  const coordinate = Buffer.alloc(4);
  coordinate.writeFloatBE(4711.25);
  const copy = await mask(
    `CREATE TABLE t(v); CREATE INDEX i ON t(v); INSERT INTO t ${numbers(99)} SELECT 'secret' || i FROM n; ANALYZE;
     CREATE VIRTUAL TABLE r USING rtree(id, x0, x1, +label);
     INSERT INTO r VALUES (1, 1, 2, 'a'), (2, 3, 4, 'b'), (3, 4711.25, 4711.25, 'c');
     PRAGMA writable_schema=ON; CREATE TABLE IF NOT EXISTS sqlite_stat4(tbl, idx, neq, nlt, ndlt, sample);
     INSERT INTO sqlite_stat4 VALUES ('t', 'i', '1 1', '0 0', '0 0', CAST('secret1' AS BLOB))`,
    "UPDATE t SET v = 'm'; DELETE FROM r WHERE id = 3",
  );
  for (const value of ['secret', coordinate])
    expect([copy.bytes.includes(value), copy.plainBytes.includes(value)]).toEqual([false, true]);
  copy.expectSame('SELECT * FROM r');
  copy.expectSame('SELECT * FROM sqlite_stat1');
});

const USERS = `CREATE TABLE users(id INTEGER PRIMARY KEY, email);
  INSERT INTO users VALUES (1, 'ann@example.org');`;
const HIDE = "UPDATE users SET email = 'nobody';";

it.each([
  [`${HIDE}\n-- a comment\nUPDATE user SET email = 1`, 'the mask failed at line 3: no such table: user'],
  [`BEGIN; ${HIDE}`, 'leaves a transaction open'],
  ["ATTACH 'file' AS other", 'ATTACH is not available'],
  ['PRAGMA writable_schema=ON; DELETE FROM sqlite_schema', 'may not be modified'],
])('refuses %s', async (sql, message) => {
  await expect(mask(USERS, sql)).rejects.toThrow(new RegExp(`^BAD_REQUEST: .*${message}`));
});

it('masks an empty database', async () => {
  expect((await mask('', 'SELECT 1')).bytes.length).toBe(4_096);
});

it("calls SQLean's functions, and draws other UUIDs each time", async () => {
  const draw = async () =>
    (await mask('CREATE TABLE t (a); INSERT INTO t VALUES (1)', 'UPDATE t SET a = uuid()')).rows(
      'SELECT a FROM t',
    );
  expect(await draw()).not.toEqual(await draw());
});

it("masks a database that has an application's own function with one of SQLean's names", async () => {
  const schema = `CREATE TABLE t (a); INSERT INTO t VALUES (1); CREATE TABLE own (a, b AS (upper(a)) STORED);
    PRAGMA writable_schema = ON; UPDATE sqlite_schema SET sql = replace(sql, 'upper', 'math_pi')`;
  for (const sql of ['UPDATE t SET a = 2', 'DROP TABLE own'])
    (await mask(schema, sql)).expectSame('SELECT a FROM t');
});

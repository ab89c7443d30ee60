/** A scrub leaves no part of a deleted row in a raw index, and changes the result of no query. */
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import { rawIndexesIn, scrub } from '../../../../compute-node/features/mask/derived-data.ts';
import { PlainDatabase } from '../../../../compute-node/engine/worker/sqlite/plain-database.ts';
import { SqliteLibrary } from '../../../../compute-node/engine/worker/sqlite/sqlite-library.ts';

let lib: SqliteLibrary;
beforeAll(async () => {
  lib = await SqliteLibrary.load();
});

function open(schema: string): PlainDatabase {
  const db = PlainDatabase.open(lib, ':memory:');
  onTestFinished(() => db.close());
  db.execute(schema);
  return db;
}

function scrubAll(db: PlainDatabase): void {
  db.execute('BEGIN');
  for (const index of rawIndexesIn(db)) scrub(db, index);
  db.execute('COMMIT');
}

/** FTS5 stores only the end of a word that begins like its predecessor, so the words of deleted rows end alike. */
const hasSecret = (db: PlainDatabase): boolean =>
  db.query(`SELECT 1 FROM f_data WHERE instr(block, CAST('secret' AS BLOB))
    UNION ALL SELECT 1 FROM f_idx WHERE instr(term, CAST('z' AS BLOB))`).length > 0;

it.each([
  '',
  ", content=''",
  ", content='', contentless_delete=1",
  ", content='absent', columnsize=0",
  ", detail=none, prefix='2 3'",
])('removes the words of deleted rows from fts5(body%s), however its segments lie', (options) => {
  const hasValues = !options.includes('content=') || options.includes('contentless_delete');
  let dirty = 0;
  for (let seed = 1; seed <= 40; seed += 1) {
    let state = seed;
    const random = (below: number): number => {
      state = (state * 48_271) % 0x7fff_ffff;
      return state % below;
    };
    const db = open(`CREATE VIRTUAL TABLE f USING fts5(body${options});
      CREATE VIRTUAL TABLE words USING fts5vocab(f, instance); INSERT INTO f(f, rank) VALUES ('pgsz', 64)`);
    const textOf = (id: number): string => (id % 2 === 0 ? `z${id}secret common` : `kept${id} common`);
    const secrets: number[] = [];
    const remove = (id: number): void =>
      db.execute(
        hasValues
          ? `DELETE FROM f WHERE rowid = ${id}`
          : `INSERT INTO f(f, rowid, body) VALUES ('delete', ${id}, '${textOf(id)}')`,
      );
    const maintain = (): void => {
      const choice = random(12);
      if (choice === 0) db.execute("INSERT INTO f(f) VALUES ('optimize')");
      if (choice === 1) db.execute(`INSERT INTO f(f, rank) VALUES ('merge', ${random(5) - 2})`);
    };
    for (let id = 1; id <= seed * 4; id += 1) {
      db.execute(`INSERT INTO f(rowid, body) VALUES (${id}, '${textOf(id)}')`);
      if (id % 2 === 0) secrets.push(id);
      if (secrets.length > 0 && random(3) === 0) remove(secrets.shift()!);
      maintain();
    }
    for (const id of secrets) remove(id);
    maintain();
    const words = db.query('SELECT * FROM words');
    expect(words.join()).not.toContain('secret');
    if (hasSecret(db)) dirty += 1;
    scrubAll(db);
    expect(hasSecret(db), `seed ${seed}`).toBe(false);
    expect(db.query('SELECT * FROM words')).toEqual(words);
    db.execute(
      "INSERT INTO f(rowid, body) VALUES (9999, 'common'); INSERT INTO f(f) VALUES ('integrity-check')",
    );
    expect(db.query("SELECT count(*) FROM f('common')")).toEqual([[BigInt(seed * 2 + 1)]]);
  }
  expect(dirty).toBeGreaterThan(10);
});

it('leaves an empty index usable', () => {
  const db = open('CREATE VIRTUAL TABLE f USING fts5(body); CREATE VIRTUAL TABLE r USING rtree(id, a, b)');
  scrubAll(db);
  db.execute("INSERT INTO f VALUES ('one'); INSERT INTO r VALUES (1, 2, 3)");
  expect(db.query('PRAGMA integrity_check')).toEqual([['ok']]);
});

it('clears the cells that an R-tree has removed', () => {
  const db = open(`CREATE VIRTUAL TABLE "it's" USING rtree_i32(id, a, b, c, d, +note);
    WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 500)
      INSERT INTO "it's" SELECT i, i, i, iif(i % 5, 0, 0x5ec2e7), iif(i % 5, 1, 0x5ec2e7), 'n' FROM n;
    DELETE FROM "it's" WHERE id % 5 = 0`);
  const remains = () => db.query(`SELECT 1 FROM "it's_node" WHERE instr(data, x'5ec2e7')`);
  const rows = db.query(`SELECT * FROM "it's" WHERE a > 7`);
  expect(remains()).not.toEqual([]);
  scrubAll(db);
  expect(remains()).toEqual([]);
  expect(db.query(`SELECT * FROM "it's" WHERE a > 7`)).toEqual(rows);
  expect(db.query('PRAGMA integrity_check')).toEqual([['ok']]);
});

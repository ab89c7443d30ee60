/** In a clone, no SQL of a client reads the bytes of a raw index, while the virtual tables work as usual. */
import { expect, it } from 'vitest';
import { CoreHarness } from '../../../support/engine/core-harness.ts';

const HIDDEN = { code: 'SQLITE_AUTH', message: expect.stringContaining('cannot be read in a clone') };

async function openClone() {
  const h = await CoreHarness.create({ isClone: true });
  const c = h.connect();
  h.ok(
    c,
    'CREATE VIRTUAL TABLE note USING fts5(body)',
    "INSERT INTO note VALUES ('one')",
    'CREATE VIRTUAL TABLE place USING rtree(id, low, high)',
    'CREATE TABLE own_data(id INTEGER PRIMARY KEY, block BLOB)',
    'CREATE TABLE tree_node(nodeno, data)',
  );
  return { h, c };
}

it("refuses a client's read, however it is written", async () => {
  const { h, c } = await openClone();
  for (const sql of [
    'SELECT * FROM NOTE_DATA',
    'SELECT term FROM main.note_idx',
    'SELECT 1 FROM place_node WHERE instr(data, 1)',
    'INSERT INTO own_data SELECT * FROM note_data',
    'SELECT block FROM own_data FULL JOIN note_data USING (block)',
    "SELECT data FROM 'main'.'place_node' WHERE nodeno=1",
    "SELECT pgno FROM 'main'.'note_idx' WHERE segid=1 AND term<='z'",
    "SELECT length(data) FROM 'main'.'place_node' WHERE nodeno = 1 AND instr(data, 1)",
  ]) {
    expect(h.errorOf(c, sql), sql).toMatchObject(HIDDEN);
    expect(h.script(c, `SELECT 1; ${sql}; SELECT 2`), sql).toMatchObject(HIDDEN);
  }
});

it('refuses a kept statement whose table has become a raw index', async () => {
  const { h, c } = await openClone();
  h.ok(c, 'BEGIN', 'SELECT block FROM own_data', 'DROP TABLE own_data', 'ALTER TABLE note RENAME TO own');
  expect(h.errorOf(c, 'SELECT block FROM own_data')).toMatchObject(HIDDEN);
});

it("refuses a read by stored SQL, even on Tidemark's own connection", async () => {
  const { h, c } = await openClone();
  h.ok(
    c,
    'CREATE VIEW v AS SELECT block FROM note_data',
    'CREATE VIRTUAL TABLE f USING fts5(term, content=note_idx, content_rowid=pgno)',
    'CREATE TRIGGER t AFTER INSERT ON tree_node BEGIN INSERT INTO own_data SELECT id, block FROM note_data; END',
  );
  for (const connection of [c, h.connect(false, 'schema', true)]) {
    for (const sql of [
      'SELECT * FROM v',
      'SELECT * FROM f',
      "INSERT INTO f(f) VALUES ('rebuild')",
      'INSERT INTO tree_node VALUES (1, 2)',
    ])
      expect(h.errorOf(connection, sql), sql).toMatchObject(HIDDEN);
  }
});

it("lets Tidemark's own SQL read, and gives its statement to no client", async () => {
  const { h, c } = await openClone();
  h.disconnect(c);
  const own = h.connect(false, 'schema', true);
  expect(h.rows(own, 'SELECT block FROM note_data')).toHaveLength(3);
  h.disconnect(own);
  expect(h.errorOf(h.connect(), 'SELECT block FROM note_data')).toMatchObject(HIDDEN);
});

it("allows the modules' own statements, and tables with similar names", async () => {
  const { h, c } = await openClone();
  h.ok(
    c,
    "INSERT INTO note(note, rank) VALUES ('secure-delete', 1)",
    "INSERT INTO note VALUES ('two')",
    'DELETE FROM note WHERE rowid = 1',
    'INSERT INTO place VALUES (1, 2, 3)',
    'VACUUM',
    'SELECT * FROM own_data, tree_node',
  );
  expect(h.rows(c, "SELECT rowid FROM note('two') ORDER BY rank")).toEqual([[2n]]);
  expect(h.rows(h.connect(), "SELECT id, rtreecheck('place') FROM place")).toEqual([[1n, 'ok']]);
  expect(h.rows(c, 'PRAGMA integrity_check')).toEqual([['ok']]);
});

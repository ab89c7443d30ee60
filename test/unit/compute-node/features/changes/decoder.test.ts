/** What the change stream says about single commits. */
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { ChangeDecoder } from '../../../../../compute-node/features/changes/decoder/decoder.ts';
import { formatCursor, parseCursor } from '../../../../../compute-node/features/changes/format/cursor.ts';
import type {
  ChangeEvent,
  CommitSummary,
} from '../../../../../compute-node/features/changes/format/events.ts';
import { parseLines } from '../../../../../compute-node/features/changes/format/parse-lines.ts';
import { BtreePage } from '../../../../../compute-node/engine/database-file/btree-page.ts';
import { enableVectors } from '../../../../../compute-node/features/vectors/extension.ts';
import { KIB } from '../../../../../src/base/limits.ts';
import { MemoryChanges } from '../../../../support/features/changes/memory-changes.ts';
import { testScratch } from '../../../../support/engine/test-scratch.ts';

let volume: MemoryChanges;
beforeEach(async () => {
  volume = await MemoryChanges.open();
  return () => volume.database.close();
});

const series = (count: number) =>
  `(WITH RECURSIVE s(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s LIMIT ${count}) SELECT n FROM s)`;

/** Returns the events of one commit, without its `commit` line. */
function changesOf(sql: string, tables: readonly string[] | null = null): ChangeEvent[] {
  return volume.stream({ tables }).events(volume.commit(sql)).slice(0, -1);
}

const kinds = (events: readonly ChangeEvent[]) =>
  events.map((event) => (event.kind === 'schema' ? `${event.change} ${event.name}` : event.kind));

describe('a commit', () => {
  test.each(['CREATE TABLE another (a)', 'INSERT INTO t99 VALUES (NULL, 1)'])(
    'takes no request for each table: %s',
    (sql) => {
      const tables = Array.from({ length: 300 }, (_, i) => `CREATE TABLE t${i} (id INTEGER PRIMARY KEY, a);`);
      volume.commit(
        `BEGIN; ${tables.join('')} INSERT INTO t99 SELECT n, zeroblob(200) FROM ${series(100)}; COMMIT`,
      );
      const stream = volume.stream();
      volume.fetches = 0;
      expect(stream.events(volume.commit(sql))).toHaveLength(2);
      expect(volume.fetches).toBeLessThan(10);
    },
  );

  test('is its net effect, including triggers and cascades, and ends with its cursor', () => {
    volume.commit(`PRAGMA foreign_keys = ON;
      CREATE TABLE city (id INTEGER PRIMARY KEY, people INT);
      CREATE TABLE street (id INTEGER PRIMARY KEY, city REFERENCES city ON DELETE CASCADE);
      CREATE TABLE audit (id INTEGER PRIMARY KEY, what);
      CREATE TRIGGER gone AFTER DELETE ON city WHEN old.id = 1 BEGIN INSERT INTO audit VALUES (1, 'gone'); END;
      INSERT INTO city VALUES (1, 1), (3, 7), (4, 4); INSERT INTO street VALUES (5, 1)`);
    const step = `UPDATE city SET people = 0 WHERE id = 3; UPDATE city SET people = 8 WHERE id = 3;
      UPDATE city SET people = people WHERE id = 4; INSERT INTO city VALUES (9, 9); DELETE FROM city WHERE id IN (1, 9)`;
    expect(volume.stream().events(volume.commit(step))).toEqual([
      { kind: 'insert', table: 'audit', key: { id: 1 }, before: null, after: { id: 1, what: 'gone' } },
      { kind: 'delete', table: 'city', key: { id: 1 }, before: { id: 1, people: 1 }, after: null },
      {
        kind: 'update',
        table: 'city',
        key: { id: 3 },
        before: { id: 3, people: 7 },
        after: { id: 3, people: 8 },
      },
      { kind: 'delete', table: 'street', key: { id: 5 }, before: { id: 5, city: 1 }, after: null },
      { kind: 'commit', cursor: 'v.2.2000', lsn: 2, cause: 'write', committedAtMicros: 2_000 },
    ]);
  });

  test.each(['', 'WITHOUT ROWID'])('shows a changed key as a delete and then an insert %s', (option) => {
    volume.commit(
      `CREATE TABLE t (k TEXT COLLATE NOCASE PRIMARY KEY, v) ${option}; INSERT INTO t VALUES ('a', 1), ('b', 2)`,
    );
    expect(changesOf("UPDATE t SET k = 'A' WHERE k = 'a'")).toMatchObject([
      { kind: 'delete', key: { k: 'a' } },
      { kind: 'insert', key: { k: 'A' } },
    ]);
    expect(kinds(changesOf("REPLACE INTO t VALUES ('A', 5), ('b', 2)"))).toEqual(['update']);
  });

  test('shows the new keys after a rebuild that moves the key to another column of the same bytes', () => {
    volume.commit(
      "CREATE TABLE t (code TEXT PRIMARY KEY, label TEXT); INSERT INTO t VALUES ('pt', 'Portugal')",
    );
    const rebuild = `CREATE TABLE n (label TEXT, code TEXT PRIMARY KEY); INSERT INTO n SELECT * FROM t;
      DROP TABLE t; ALTER TABLE n RENAME TO t`;
    expect(changesOf(rebuild)).toMatchObject([
      { kind: 'schema', change: 'altered' },
      { kind: 'delete', key: { code: 'pt' } },
      { kind: 'insert', key: { code: 'Portugal' } },
    ]);
  });

  test('includes an external content table with the name of a shadow table', () => {
    volume.commit(
      'CREATE TABLE p_content (body); CREATE VIRTUAL TABLE p USING fts5(body, content=p_content)',
    );
    expect(
      changesOf("INSERT INTO p_content VALUES ('a'); INSERT INTO p (p) VALUES ('rebuild')"),
    ).toMatchObject([{ kind: 'insert', table: 'p_content' }]);
  });

  test('tells tables apart whose names differ in the case of a letter outside ASCII', () => {
    volume.commit('CREATE TABLE Éa (v); CREATE TABLE éa (v)');
    expect(changesOf('INSERT INTO Éa VALUES (1); INSERT INTO éa VALUES (2)', ['ÉA'])).toMatchObject([
      { table: 'Éa' },
    ]);
  });

  test('sends nothing if it changed no streamed table', () => {
    volume.commit('CREATE TABLE a (v); CREATE TABLE b (v)');
    const [output] = volume
      .stream({ tables: ['A'] })
      .outputs(volume.commit('INSERT INTO b VALUES (1); PRAGMA user_version = 3'));
    expect(output).toMatchObject({ bytes: new Uint8Array(0), cursor: { lsn: 2 } });
  });

  test('is sent in bounded chunks, and read no further than they are taken', () => {
    volume.commit('CREATE TABLE t (id INTEGER PRIMARY KEY, v)');
    const from = volume.cursor;
    volume.commit(`INSERT INTO t SELECT n, printf('%0200d', n) FROM ${series(20_000)}`);
    const outputs = volume.stream({ cursor: from }).outputs(volume.jumpFrom(from.lsn));
    expect(outputs.next().value).toMatchObject({ cursor: from, isInCommit: true, hasMore: true });
    expect(volume.pagesFetched).toBeLessThan(200);
    const rest = [...outputs];
    expect(Math.max(...rest.map(({ bytes }) => bytes.length))).toBeLessThan(130 * KIB);
    expect(rest.at(-1)).toMatchObject({ cursor: volume.cursor, isInCommit: false, hasMore: false });
  });

  test('that is read without its records fetches scattered leaves and their parents in batches', () => {
    // Long rowids leave room for few children, so the tree has many interior pages.
    volume.commit(`CREATE TABLE t (id INTEGER PRIMARY KEY, n, v);
      INSERT INTO t SELECT (1 << 60) + n, 2, zeroblob(3000) FROM ${series(4_000)}`);
    const stream = volume.stream();
    const change = (where: string): number => {
      const { lsn } = volume.cursor;
      volume.commit(`UPDATE t SET n = 3 WHERE ${where}`);
      volume.fetches = 0;
      return stream.events(volume.jumpFrom(lsn)).length - 1;
    };
    expect([change('id = (1 << 60) + 1'), change('(id - (1 << 60)) % 200 = 0')]).toEqual([1, 20]);
    expect(volume.fetches).toBeLessThanOrEqual(4);
  });

  test('that changes more pages than the cache holds reads them in batches', () => {
    volume.commit(`CREATE TABLE t (n, v); INSERT INTO t SELECT 2, zeroblob(3000) FROM ${series(2_500)}`);
    const stream = volume.stream({ format: { kind: 'summary' } });
    expect(stream.events(volume.commit('UPDATE t SET n = 3'))).toMatchObject([
      { tables: [{ updated: 2_500 }] },
    ]);
    expect(volume.fetches).toBeLessThan(250);
  });

  test('can be summarized', () => {
    volume.commit('CREATE TABLE t (v); INSERT INTO t VALUES (1), (2), (3)');
    const stream = volume.stream({ format: { kind: 'summary' } });
    const sql = 'UPDATE t SET v = 0; DELETE FROM t WHERE rowid = 1; CREATE INDEX i ON t (v)';
    expect(stream.events<CommitSummary>(volume.commit(sql))).toMatchObject([
      {
        tables: [{ table: 't', inserted: 0, updated: 2, deleted: 1 }],
        schema: [{ change: 'created', name: 'i' }],
      },
    ]);
  });
});

describe('a backtrack', () => {
  test('is one commit that undoes the rows, with a cursor above those that it undid', () => {
    const { lsn } = volume.commit(
      "CREATE TABLE t (id INTEGER PRIMARY KEY, v); INSERT INTO t VALUES (1, 'kept')",
    );
    volume.commit("INSERT INTO t VALUES (2, 'undone')");
    volume.commit('DELETE FROM t WHERE id = 1');
    const stream = volume.stream();
    expect(stream.events(volume.revertTo(lsn))).toMatchObject([
      { kind: 'insert', after: { id: 1, v: 'kept' } },
      { kind: 'delete', before: { id: 2, v: 'undone' } },
      { kind: 'commit', cause: 'backtrack', lsn: 4 },
    ]);
    expect(stream.events(volume.revertTo(lsn))).toMatchObject([
      { kind: 'commit', cause: 'backtrack', lsn: 5 },
    ]);
  });

  test('finds another schema although the first page is the same', () => {
    const tables = Array.from(
      { length: 20 },
      (_, index) => `CREATE TABLE t${index} (a, ${'b'.repeat(400)});`,
    );
    const { lsn } = volume.commit(`${tables.join('')} PRAGMA schema_version = 50`);
    volume.commit('ALTER TABLE t7 RENAME a TO z');
    volume.commit('PRAGMA schema_version = 50');
    expect(kinds(volume.stream().events(volume.revertTo(lsn)))).toEqual(['altered t7', 'commit']);
  });
});

describe('keys', () => {
  test('VACUUM changes no row that has a primary key, although it may renumber it', () => {
    volume.commit("CREATE TABLE t (k TEXT PRIMARY KEY); INSERT INTO t (rowid, k) VALUES (5, 'a'), (9, 'b')");
    expect(changesOf('UPDATE t SET rowid = rowid - 4; VACUUM')).toEqual([]);
  });

  test('a table without a primary key is keyed by rowid, which VACUUM may change', () => {
    volume.commit("CREATE TABLE t (v); INSERT INTO t VALUES ('a'), ('b'); DELETE FROM t WHERE v = 'a'");
    expect(changesOf('VACUUM')).toMatchObject([
      { kind: 'insert', key: { _rowid_: 1 }, after: { v: 'b' } },
      { kind: 'delete', key: { _rowid_: 2 }, before: { v: 'b' } },
    ]);
  });

  test('a key that contains NULL also has the rowid', () => {
    volume.commit('CREATE TABLE t (a, b, PRIMARY KEY (b, a))');
    const events = changesOf('INSERT INTO t VALUES (1, NULL), (1, NULL), (1, 2)');
    expect(events.map((event) => 'key' in event && event.key)).toEqual([
      { b: null, a: 1, _rowid_: 1 },
      { b: null, a: 1, _rowid_: 2 },
      { b: 2, a: 1 },
    ]);
  });
});

describe('schema changes', () => {
  beforeEach(
    () =>
      void volume.commit(
        "CREATE TABLE t (id INTEGER PRIMARY KEY, a, b); INSERT INTO t VALUES (1, 'a', 'b'), (2, 'c', 'd')",
      ),
  );

  test('come first, with the old and the new statement', () => {
    const events = changesOf('UPDATE t SET a = 0 WHERE id = 1; ALTER TABLE t ADD COLUMN c REAL DEFAULT 3');
    expect(events).toMatchObject([
      {
        kind: 'schema',
        change: 'altered',
        before: 'CREATE TABLE t (id INTEGER PRIMARY KEY, a, b)',
        sql: 'CREATE TABLE t (id INTEGER PRIMARY KEY, a, b, c REAL DEFAULT 3)',
        columns: [{ name: 'id' }, { name: 'a' }, { name: 'b' }, { name: 'c', type: 'REAL', default: 3 }],
        keyColumns: ['id'],
      },
      { kind: 'update', before: { id: 1, a: 'a', b: 'b' }, after: { id: 1, a: 0, b: 'b', c: 3 } },
    ]);
  });

  test('match columns by position', () => {
    expect(kinds(changesOf('ALTER TABLE t RENAME COLUMN id TO k; ALTER TABLE t RENAME a TO z'))).toEqual([
      'altered t',
    ]);
    expect(changesOf('ALTER TABLE t DROP COLUMN z').slice(1)).toMatchObject([
      { before: { k: 1, z: 'a', b: 'b' }, after: { k: 1, b: 'b' } },
      { before: { k: 2, z: 'c', b: 'd' }, after: { k: 2, b: 'd' } },
    ]);
    volume.commit('ALTER TABLE t ADD last DEFAULT 1');
    expect(kinds(changesOf('ALTER TABLE t DROP COLUMN last'))).toEqual(['altered t', 'update', 'update']);
  });

  test('a renamed table is dropped and created with its rows, and a dropped one sends no deletes', () => {
    expect(kinds(changesOf('ALTER TABLE t RENAME TO u'))).toEqual([
      'dropped t',
      'created u',
      'insert',
      'insert',
    ]);
    expect(kinds(changesOf('DROP TABLE u'))).toEqual(['dropped u']);
  });

  test('a table that is rebuilt with another key is dropped and created', () => {
    const sql =
      'CREATE TABLE n (id, a PRIMARY KEY, b); INSERT INTO n SELECT * FROM t; DROP TABLE t; ALTER TABLE n RENAME TO t';
    expect(kinds(changesOf(sql))).toEqual(['dropped t', 'created t', 'insert', 'insert']);
  });

  test('include the numbers that applications rely on', () => {
    volume.commit('CREATE TABLE s (id INTEGER PRIMARY KEY AUTOINCREMENT); INSERT INTO s VALUES (4)');
    expect(
      changesOf('PRAGMA user_version = -2; INSERT INTO s VALUES (9); DELETE FROM s WHERE id = 9'),
    ).toEqual([
      { kind: 'number', name: 'user_version', table: null, before: 0, after: -2 },
      { kind: 'number', name: 'autoincrement', table: 's', before: 4, after: 9 },
    ]);
  });
});

describe('records', () => {
  const inserted = (create: string, values: string) => {
    volume.commit(create);
    return changesOf(`INSERT INTO t VALUES ${values}`).map((event) => 'after' in event && event.after);
  };

  test('values that JSON cannot hold name their type', () => {
    const values = `(9007199254740993), (-9e999), (x'00ff'), (CAST(x'41e9' AS TEXT)), ('é' || char(0, 65533, 10)), (-140737488355328), (0.1)`;
    expect(inserted('CREATE TABLE t (v)', values)).toEqual(
      [
        { integer: '9007199254740993' },
        { real: '-Infinity' },
        { blob: 'AP8=' },
        { text: 'Qek=' },
        'é\0\ufffd\n',
        -140737488355328,
        0.1,
      ].map((v) => ({ v })),
    );
  });

  test('a whole real differs from an integer, also as a key and a default', () => {
    const stream = volume.stream();
    const step = volume.commit(
      'CREATE TABLE t (k PRIMARY KEY, v DEFAULT 2.0, r REAL); INSERT INTO t VALUES (1.0, 5, 5)',
    );
    const text = [...stream.outputs(step)].map(({ bytes }) => Buffer.from(bytes).toString()).join('');
    expect(text).toContain('"default":{"real":"2.0"}');
    expect(text).toContain(
      '"key":{"k":{"real":"1.0"}},"before":null,"after":{"k":{"real":"1.0"},"v":5,"r":5.0}',
    );
  });

  test('NOCASE keys that contain NUL are in the order of SQLite', () => {
    volume.commit(`CREATE TABLE t (k TEXT COLLATE NOCASE PRIMARY KEY, n, v) WITHOUT ROWID;
      INSERT INTO t SELECT 'a' || char(0) || (999 - n) || printf('%.*c', n, 'x'), n, 0 FROM ${series(200)}`);
    for (let n = 1; n <= 200; n += 13) {
      const sql = `UPDATE t SET v = 1 WHERE n = ${n}; DELETE FROM t WHERE n = ${n + 1}`;
      expect(kinds(changesOf(sql))).toEqual(['update', 'delete']);
    }
  });

  test('rows that move beyond the memory limit are paired with two walks of the table', () => {
    volume.commit(
      `CREATE TABLE t (k TEXT PRIMARY KEY, v); INSERT INTO t SELECT 'k' || n, n FROM ${series(2_000)}`,
    );
    const { catalogs, fetch, cursor } = volume;
    const decoder = new ChangeDecoder({
      catalogs,
      fetch,
      lsn: cursor.lsn,
      tables: null,
      scratch: testScratch(),
      maxMovedBytes: 50_000,
    });
    const step = volume.commit('UPDATE t SET rowid = rowid + 5000, v = iif(v = 7, 0, v)');
    const cellReads = vi.spyOn(BtreePage.prototype, 'cell');
    onTestFinished(() => cellReads.mockRestore());
    expect([...decoder.commit(step)]).toMatchObject([
      { before: { values: ['k7', 7n] }, after: { values: ['k7', 0n] } },
    ]);
    // Each walk reads a cell once or twice. One walk for each group of keys would read it about 40 times.
    expect(cellReads.mock.calls.length).toBeLessThan(6 * 4_000);
  });

  test('a sort of moved rows stays within the scratch quota, and returns its space', () => {
    volume.commit(
      `CREATE TABLE t (k TEXT PRIMARY KEY, v); INSERT INTO t SELECT 'k' || n, n FROM ${series(2_000)}`,
    );
    const { catalogs, fetch, cursor } = volume;
    const scratch = testScratch(16 * KIB);
    const options = { catalogs, fetch, scratch, lsn: cursor.lsn, tables: null, maxMovedBytes: 50_000 };
    const decoder = new ChangeDecoder(options);
    const step = volume.commit('UPDATE t SET rowid = rowid + 5000');
    expect(() => [...decoder.commit(step)]).toThrow(
      expect.objectContaining({ code: 'UNAVAILABLE', message: expect.stringContaining('--temp-bytes') }),
    );
    expect(scratch.usedBytes).toBe(0);
  });

  test('an integer in a REAL column is a real', () => {
    expect(inserted('CREATE TABLE t (v REAL)', '(1152921504606846976)')).toEqual([{ v: 2 ** 60 }]);
    // SQLite stores only small whole numbers as integers, and JSON shows those like reals.
    const { catalogs, fetch, cursor } = volume;
    const decoder = new ChangeDecoder({
      catalogs,
      fetch,
      scratch: testScratch(),
      lsn: cursor.lsn,
      tables: null,
    });
    expect([...decoder.commit(volume.commit('UPDATE t SET v = 3'))]).toMatchObject([
      { after: { values: [3] } },
    ]);
  });

  test.each(['', 'WITHOUT ROWID'])(
    'generated columns are omitted, and the rest keep their order %s',
    (option) => {
      const create = `CREATE TABLE t (a, v AS (a + 1), s AS (a + 2) STORED, b, k, PRIMARY KEY (k, a)) ${option}`;
      expect(JSON.stringify(inserted(create, "(1, 'b', 'k')"))).toBe('[{"a":1,"b":"b","k":"k"}]');
    },
  );

  test('INTEGER PRIMARY KEY DESC is not the rowid', () => {
    expect(inserted('CREATE TABLE t (id INTEGER PRIMARY KEY DESC)', '(7)')).toEqual([{ id: 7 }]);
  });

  test('a record that is older than a column has its default', () => {
    const defaults = ['TEXT DEFAULT 1.50', "INT DEFAULT '7'", 'DEFAULT word', 'DEFAULT (-3)', 'DEFAULT TRUE'];
    volume.commit(
      `CREATE TABLE t (a); INSERT INTO t VALUES (0); ${defaults.map((sql, at) => `ALTER TABLE t ADD c${at} ${sql}`).join(';')}`,
    );
    expect(changesOf('DELETE FROM t')).toMatchObject([
      { before: { c0: '1.5', c1: 7, c2: 'word', c3: -3, c4: 1 } },
    ]);
  });

  test('a vector index is a schema change and adds no rows, although the decoder has no vector functions', () => {
    const { lib, db } = volume.database;
    enableVectors(lib);
    lib.addExtensions(db);
    const fill = `INSERT INTO t SELECT vector(json_array(n, 1)) FROM ${series(500)}`;
    volume.commit(`CREATE TABLE t (v F32_BLOB(2)); ${fill}`);
    expect(kinds(changesOf("CREATE INDEX near ON t (libsql_vector_idx(v, 'dims=2'))"))).toEqual([
      'created near',
    ]);
    expect(changesOf("UPDATE t SET v = vector('[0,1]') WHERE rowid = 7")).toMatchObject([
      { kind: 'update', after: { v: { blob: 'AAAAAAAAgD8=' } } },
    ]);
  });

  test('shadow tables are streamed only by name', () => {
    expect(kinds(changesOf("CREATE VIRTUAL TABLE f USING fts5(body); INSERT INTO f VALUES ('one')"))).toEqual(
      ['created f'],
    );
    expect(changesOf("INSERT INTO f VALUES ('two')", ['f_content'])).toMatchObject([
      { after: { id: 2, c0: 'two' } },
    ]);
    expect(() => volume.stream({ tables: ['f'], requiredTables: ['f'] })).toThrow(/stores no rows/);
    expect(() => volume.stream({ tables: ['g_content'], requiredTables: ['g_content'] })).toThrow(
      /no table 'g_content'/,
    );
  });
});

describe('an update of only an overflow page', () => {
  const rewrite = (table: string, id: number, last: string) =>
    volume.commit(`UPDATE ${table} SET v = substr(v, 1, 8999) || '${last}' WHERE id = ${id}`);
  const fill = (table: string) =>
    `CREATE TABLE ${table} (id INTEGER PRIMARY KEY, v); INSERT INTO ${table} SELECT n, printf('%09000d', n) FROM ${series(1_500)};`;

  test('is found, and the next one needs no scan', () => {
    volume.commit(fill('t'));
    const stream = volume.stream();
    const step = rewrite('t', 1_500, 'x');
    expect(step.changes).toHaveLength(1);
    expect(stream.events(step)).toMatchObject([{ kind: 'update', key: { id: 1_500 } }, { kind: 'commit' }]);
    volume.pagesFetched = 0;
    expect(stream.events(rewrite('t', 700, 'y'))).toMatchObject([{ key: { id: 700 } }, { kind: 'commit' }]);
    expect(volume.pagesFetched).toBeLessThan(50);
  });

  test('is found after the page has passed to another row', () => {
    volume.commit(`${fill('t')} CREATE TABLE u (id INTEGER PRIMARY KEY, v)`);
    const stream = volume.stream({ tables: ['u'] });
    expect(stream.events(rewrite('t', 5, 'x'))).toEqual([]);
    stream.events(
      volume.commit("DELETE FROM t WHERE id = 5; INSERT INTO u VALUES (1, printf('%09000d', 1))"),
    );
    expect(stream.events(rewrite('u', 1, 'y'))).toMatchObject([
      { table: 'u', key: { id: 1 } },
      { kind: 'commit' },
    ]);
  });
});

describe('a snapshot', () => {
  test('is in key order, and resumes after each of its parts although the volume has changed', () => {
    volume.commit(`CREATE TABLE b (k TEXT PRIMARY KEY, v) WITHOUT ROWID; CREATE TABLE a (id INTEGER PRIMARY KEY, v);
      INSERT INTO a SELECT -n, printf('%0100d', n) FROM ${series(2_000)}; INSERT INTO b SELECT printf('%0300d', n), n FROM ${series(600)}`);
    const start = { ...volume.cursor, snapshot: [] };
    volume.commit('DELETE FROM a; DELETE FROM b');
    const parts = [...volume.stream({ cursor: start }).outputs({ kind: 'snapshot' })];
    const all = parts.flatMap(({ bytes }) => [...parseLines<ChangeEvent>(bytes)]);
    expect(kinds(all.slice(0, 3))).toEqual(['created b', 'created a', 'read']);
    expect(
      all.flatMap((event) => (event.kind === 'read' ? [Number(Object.values(event.key)[0])] : [])),
    ).toEqual([
      ...Array.from({ length: 2_000 }, (_, index) => index - 2_000),
      ...Array.from({ length: 600 }, (_, index) => index + 1),
    ]);
    expect(parts.length).toBeGreaterThan(4);
    expect(all.at(-1)).toMatchObject({
      kind: 'commit',
      cause: 'snapshot',
      cursor: formatCursor({ ...start, snapshot: null }),
    });
    for (const [index, event] of all.entries()) {
      const cursor = event.kind === 'commit' ? parseCursor(event.cursor) : null;
      if (cursor !== null)
        expect(volume.stream({ cursor }).events({ kind: 'snapshot' })).toEqual(all.slice(index + 1));
    }
  });

  test.each([[[9, 0]], [[2, 5]], [[2, 0, 0]]])('refuses the path %j, which it never had', (snapshot) => {
    volume.commit('CREATE TABLE t (v); INSERT INTO t VALUES (1)');
    expect(() => volume.stream({ cursor: { ...volume.cursor, snapshot } })).toThrow(/names no row/);
  });
});

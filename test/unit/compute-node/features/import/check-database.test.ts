/** Tests how database files are converted before an import. Another SQLite reads them before and after. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { MemoryBudget, MemoryShare } from '../../../../../compute-node/engine/wasm/memory-budget.ts';
import { applyPatches } from '../../../../../compute-node/features/import/patches.ts';
import { inspectSqliteFile } from '../../../../../compute-node/engine/database-file/sqlite-file.ts';
import { checkDatabase } from '../../../../../compute-node/features/import/check-database.ts';
import type { CheckResult } from '../../../../../compute-node/features/import/messages.ts';
import { decryptSectors, newScratchKey } from '../../../../../src/adapters/encryption/scratch-file.ts';
import { copyInUse, readDatabase, writeDatabase } from '../../../../support/sqlite/database-files.ts';

let folder = '';
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'tidemark-check-'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

const KEY = newScratchKey();

const at = (name: string): string => join(folder, name);
const converted = (): Uint8Array => decryptSectors(KEY, readFileSync(at('converted')), 0);

async function check(path: string, isPartial = false, isThorough = false): Promise<CheckResult> {
  const { isOurFormat } = await inspectSqliteFile(path, path);
  const convertTo = isOurFormat ? null : { path: at('converted'), key: KEY };
  return checkDatabase({
    kind: 'check',
    filePath: path,
    scratch: null,
    convertTo,
    isThorough,
    isPartial,
  });
}

/** Returns the file as it would be imported. */
async function taken(
  path: string,
  isPartial = false,
): Promise<{ readonly file: string; readonly notes: readonly string[] }> {
  const before = readFileSync(path);
  const { isOurFormat } = await inspectSqliteFile(path, path);
  const result = await check(path, isPartial);
  if (result.kind !== 'fits') throw new Error(result.why);
  const bytes = new Uint8Array(result.pages * 4096);
  bytes.set((isOurFormat ? readFileSync(path) : converted()).subarray(0, bytes.length));
  applyPatches(result.patches, bytes, 0);
  writeFileSync(at('taken'), bytes);
  expect(readDatabase(at('taken'), 'PRAGMA integrity_check')).toEqual([['ok']]);
  expect(readDatabase(at('taken'), 'PRAGMA page_size')).toEqual([[4096]]);
  // The file itself is never written to.
  expect(readFileSync(path).equals(before)).toBe(true);
  return { file: at('taken'), notes: result.notes };
}

/** Rewrites the schema's text, to imitate an application that has extensions which this SQLite lacks. */
const withSchema = (from: string, to: string): string =>
  `PRAGMA writable_schema = ON; UPDATE sqlite_schema SET sql = replace(sql, '${from}', '${to}')`;

const LIBRARY = `
  CREATE TABLE book (id INTEGER PRIMARY KEY, title TEXT, price REAL, cover BLOB, any_value);
  INSERT INTO book VALUES (1, 'Größe 👍', 3.0, x'0102', 5), (7, '', NULL, 'text', 2.5), (9, NULL, 1e300, zeroblob(9000), '12');
  CREATE INDEX by_title ON book(title);
  CREATE TABLE place (shelf TEXT, room INT, note, PRIMARY KEY (room, shelf)) WITHOUT ROWID;
  INSERT INTO place VALUES ('é', 2, 1), ('z', 1, 'long'), ('a', 2, NULL);
  CREATE TABLE loan (id INTEGER PRIMARY KEY AUTOINCREMENT, who TEXT);
  INSERT INTO loan(who) VALUES ('Ana'), ('Bo');
  DELETE FROM loan WHERE id = 2;
  CREATE TABLE label (a, b AS (a || '!') STORED, c AS (a || '?'), d);
  INSERT INTO label(a, d) VALUES ('x', 'y');
  CREATE TABLE nameless (a);
  INSERT INTO nameless(rowid, a) VALUES (5, 'e'), (9, 'f');
  ALTER TABLE book ADD COLUMN state DEFAULT 'später';
  ALTER TABLE book ADD COLUMN year INT DEFAULT 1999;
  INSERT INTO book(id, title, state) VALUES (10, 'neu', 'selbst');
  CREATE VIRTUAL TABLE words USING fts5(body);
  INSERT INTO words VALUES ('low tide, Größe');
  CREATE VIRTUAL TABLE area USING rtree(id, x0, x1);
  INSERT INTO area VALUES (1, 2, 3);
  CREATE VIEW titles AS SELECT title FROM book;
  CREATE TRIGGER noted AFTER INSERT ON loan BEGIN SELECT 'ö'; END;
  ANALYZE;
  PRAGMA user_version = 42;
  PRAGMA application_id = 77`;
const QUESTIONS = [
  'SELECT * FROM book',
  "SELECT id FROM book WHERE title >= 'a' ORDER BY title",
  'SELECT * FROM place',
  'SELECT * FROM loan',
  'SELECT * FROM sqlite_sequence',
  'SELECT * FROM label',
  'SELECT rowid, * FROM nameless',
  "SELECT rowid, body FROM words WHERE words MATCH 'größe'",
  'SELECT * FROM area',
  'SELECT * FROM titles',
  'SELECT * FROM sqlite_stat1 ORDER BY 1, 2',
  'PRAGMA user_version',
  'PRAGMA application_id',
  'PRAGMA auto_vacuum',
  'SELECT type, name, tbl_name, sql FROM sqlite_schema ORDER BY type, name',
];

describe('a database in another format', () => {
  it.each([
    'PRAGMA page_size = 512',
    'PRAGMA page_size = 65536; PRAGMA auto_vacuum = FULL',
    "PRAGMA encoding = 'UTF-16le'",
    "PRAGMA encoding = 'UTF-16be'; PRAGMA page_size = 1024; PRAGMA auto_vacuum = INCREMENTAL",
  ])('has the same content after conversion: %s', async (form) => {
    const path = writeDatabase(at('library'), `${form}; ${LIBRARY}`);
    const { file, notes } = await taken(path);
    expect(notes).toEqual([]);
    expect(readDatabase(file, 'PRAGMA encoding')).toEqual([['UTF-8']]);
    for (const sql of QUESTIONS) expect(readDatabase(file, sql), sql).toEqual(readDatabase(path, sql));
  });

  it('loses half of a surrogate pair only on request', async () => {
    const path = writeDatabase(
      at('broken'),
      "PRAGMA encoding = 'UTF-16le'; CREATE TABLE t AS SELECT CAST(x'00d84100' AS TEXT)",
    );
    expect(await check(path)).toMatchObject({
      kind: 'refused',
      nextStep: expect.stringContaining('--partial'),
    });
    rmSync(at('converted'));
    expect(await check(path, true)).toMatchObject({
      kind: 'fits',
      notes: [expect.stringContaining('surrogates')],
    });
  });

  it('may have strings in double quotes wherever SQLite accepted them', async () => {
    const path = writeDatabase(
      at('door'),
      `PRAGMA page_size = 1024; CREATE TABLE door (state CHECK (state IN ('open', 'shut')), label AS (state || '!'));
       CREATE INDEX others ON door(state) WHERE state <> 'shut'; INSERT INTO door(state) VALUES ('open')`,
    );
    writeFileSync(path, readFileSync(path, 'latin1').replace(/'(open|shut|!)'/g, '"$1"'), 'latin1');
    const { file } = await taken(path);
    expect(readDatabase(file, 'SELECT * FROM door')).toEqual([['open', 'open!']]);
  });
});

describe('the files beside a database file', () => {
  const fill = 'WITH RECURSIVE g(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM g WHERE i < 3000)';

  it.each([1024, 4096])(
    'are imported with it: commits in a write-ahead log, pages of %i bytes',
    async (pageSize) => {
      const path = writeDatabase(at('a'), `PRAGMA page_size = ${pageSize}; CREATE TABLE t (x)`);
      const copy = copyInUse(
        path,
        at('copy'),
        `PRAGMA journal_mode = WAL; INSERT INTO t ${fill} SELECT i FROM g; DELETE FROM t WHERE x % 7 = 0; BEGIN; INSERT INTO t VALUES ('not committed')`,
      );
      const { file } = await taken(copy);
      expect(readDatabase(file, 'SELECT count(*), sum(x) FROM t')).toEqual([[2572, 3858858]]);
    },
  );

  it('roll back half a transaction from a journal', async () => {
    const path = writeDatabase(
      at('a'),
      `CREATE TABLE t (x, y); INSERT INTO t ${fill} SELECT i, hex(zeroblob(40)) FROM g`,
    );
    const copy = copyInUse(
      path,
      at('copy'),
      'PRAGMA cache_size = 5; BEGIN; UPDATE t SET x = -1; INSERT INTO t SELECT * FROM t; DELETE FROM t WHERE rowid % 3 = 0',
    );
    expect(readFileSync(copy).equals(readFileSync(path))).toBe(false);
    const { file } = await taken(copy);
    expect(readDatabase(file, 'SELECT count(*), sum(x) FROM t')).toEqual([[3000, 4501500]]);
  });
});

describe('a database that needs unavailable features', () => {
  it.each([1024, 4096])(
    'is imported with warnings about what will not work, pages of %i bytes',
    async (pageSize) => {
      const path = writeDatabase(
        at('app'),
        `PRAGMA page_size = ${pageSize};
       CREATE TABLE checked (a CHECK (abs(a))); INSERT INTO checked VALUES (1);
       CREATE TABLE indexed (a); CREATE INDEX slow ON indexed(a COLLATE NOCASE); CREATE INDEX fine ON indexed(a); INSERT INTO indexed VALUES (1), (2);
       CREATE TABLE ordered (a COLLATE RTRIM UNIQUE); INSERT INTO ordered VALUES ('b'), ('a'), ('c');
       CREATE TABLE watched (a); CREATE TRIGGER watch AFTER INSERT ON watched BEGIN SELECT abs(1); END;`,
        withSchema('abs', 'geo'),
        withSchema('NOCASE', 'LOCALIZED'),
        withSchema('RTRIM', 'REVERSE'),
      );
      const before = readFileSync(path);
      const result = await check(path);
      if (result.kind !== 'fits') throw new Error(result.why);
      expect(result.notes).toEqual([
        'index slow of table indexed was skipped: no such collation sequence: LOCALIZED',
        'table checked can be read, but some writes to it will fail: unknown function: geo',
        'table ordered can be read, but some writes to it will fail: no such collation sequence: REVERSE',
        'table watched can be read, but some writes to it will fail: no such function: geo (trigger watch)',
      ]);
      expect(readFileSync(path).equals(before)).toBe(true);
      // For an application that has those features, the database is still intact.
      const bytes = new Uint8Array(result.pages * 4096);
      bytes.set((pageSize === 4096 ? readFileSync(path) : converted()).subarray(0, bytes.length));
      applyPatches(result.patches, bytes, 0);
      const again = at('again');
      writeFileSync(again, bytes);
      writeDatabase(again, withSchema('geo', 'abs'), withSchema('REVERSE', 'RTRIM'));
      expect(readDatabase(again, 'PRAGMA integrity_check')).toEqual([['ok']]);
      expect(readDatabase(again, 'SELECT a FROM ordered ORDER BY a')).toEqual([['a'], ['b'], ['c']]);
      expect(readDatabase(again, 'SELECT a FROM indexed INDEXED BY fine ORDER BY a')).toEqual([[1], [2]]);
    },
  );

  it('is refused for a virtual table that cannot be used or dropped, and keeps its text without that table', async () => {
    const path = writeDatabase(
      at('phone'),
      `CREATE TABLE doc (id INTEGER PRIMARY KEY, name TEXT);
       CREATE VIRTUAL TABLE found USING fts4(content="doc", name);
       CREATE TRIGGER filled AFTER INSERT ON doc BEGIN INSERT INTO found(docid, name) VALUES (new.id, new.name); END;
       INSERT INTO doc(name) VALUES ('harbour');
       CREATE VIRTUAL TABLE own USING fts3(body);
       INSERT INTO own VALUES ('low tide');
       CREATE TABLE own_stat (visits)`,
    );
    expect(await check(path)).toMatchObject({
      kind: 'refused',
      code: 'UNSUPPORTED',
      why: expect.stringContaining('found (no such module: fts4), own (no such module: fts3)'),
      nextStep: expect.stringContaining('--partial'),
    });
    const { file, notes } = await taken(path, true);
    expect(notes).toContain('the text of own is in table own_content');
    expect(notes).toContain('trigger filled of table doc was skipped with it');
    expect(readDatabase(file, 'SELECT name FROM sqlite_schema ORDER BY name')).toEqual([
      ['doc'],
      ['own_content'],
      ['own_stat'],
    ]);
    expect(readDatabase(file, 'SELECT c0body FROM own_content')).toEqual([['low tide']]);
  });

  it('may use its own tokenizer', async () => {
    const path = writeDatabase(
      at('words'),
      "CREATE VIRTUAL TABLE f USING fts5(body, tokenize='porter'); INSERT INTO f VALUES ('tides')",
      withSchema('porter', 'better'),
    );
    expect(await check(path)).toMatchObject({
      kind: 'fits',
      notes: ['table f can be read, but not searched or written to: no such tokenizer: better'],
    });
  });

  it('names what SQLite does not understand in its schema', async () => {
    const path = writeDatabase(at('new'), 'CREATE TABLE t (a)', withSchema('(a)', '(a) SIDEWAYS'));
    expect(await check(path)).toMatchObject({
      kind: 'refused',
      code: 'UNSUPPORTED',
      why: expect.stringMatching(/'t' in its schema.*SIDEWAYS/),
    });
  });
});

describe('rows from before an ALTER COLUMN that did not convert them', () => {
  const RELOAD = 'PRAGMA writable_schema = RESET';
  const MANY = 'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 150)';

  it.each([
    ['(a INT)', '40210', 'a TEXT', '150 rows (NUMERIC value in t.a)'],
    ['(a TEXT)', "'7'", 'a INT', '150 rows (TEXT value in t.a)'],
    ['(a ANY) STRICT', "'x'", 'a INT', '150 rows (non-INT value in t.a)'],
    ['(a INT UNIQUE)', 'NULL', 'a INT NOT NULL', '150 rows (NULL value in t.a)'],
    ['(a INT)', 'i', 'a INT CHECK (a > 1)', '1 row (CHECK constraint failed in t)'],
    ['(a TEXT)', "'{'", 'a TEXT CHECK (a ->> 0)', 'could not be verified: malformed JSON'],
  ])(
    'give a warning in an import and a restore: %s with %s as %s',
    async (columns, value, declaration, warning) => {
      const rows = `CREATE TABLE t ${columns}; ${MANY} INSERT INTO t SELECT ${value} FROM n`;
      writeDatabase(at('old'), `${rows}; ${withSchema(/a \w+/.exec(columns)?.[0] ?? '', declaration)}`);
      const warnings = [expect.stringContaining(warning)];
      for (const isThorough of [false, true]) {
        expect(await check(at('old'), false, isThorough)).toMatchObject({
          notes: warnings,
          rowWarnings: warnings,
        });
      }
    },
  );

  it.each([
    ['INT', 'TEXT'],
    ['TEXT', 'INT'],
  ])('give a warning when a later UPDATE has left their index at %s, not %s', async (from, to) => {
    const rows = `CREATE TABLE t (a ${from}, b); CREATE INDEX i ON t (a); INSERT INTO t VALUES (1, 0), (2, 0)`;
    writeDatabase(at('old'), `${rows}; ${withSchema(from, to)}; ${RELOAD}; UPDATE t SET b = 1`);
    expect(await check(at('old'), false, true)).toMatchObject({
      wrongResults: ['index i still uses the type from before an ALTER COLUMN for 2 rows: run REINDEX'],
    });
  });

  it.each([
    ['ON u (x)', 'ON u (y)', 'row 1 missing from index i'],
    ['CREATE INDEX', 'CREATE UNIQUE INDEX', 'non-unique entry in index i'],
  ])('do not hide damage: %s as %s', async (from, to, damage) => {
    const filled = (name: string): string =>
      `CREATE TABLE ${name} (a INT); ${MANY} INSERT INTO ${name} SELECT i FROM n`;
    writeDatabase(
      at('old'),
      `${filled('t')}; CREATE TABLE u (x TEXT, y TEXT); CREATE INDEX i ON u (x); INSERT INTO u VALUES (1, 2), (1, 3);
       ${filled('v')}; ${withSchema('a INT', 'a TEXT')}; ${withSchema(from, to)}`,
    );
    expect(await check(at('old'), false, true)).toMatchObject({
      code: 'CORRUPT',
      why: `fails SQLite's integrity check: ${damage}`,
    });
  });
});

describe('a check that is not complete', () => {
  const setup = { kind: 'check', scratch: null, convertTo: null, isPartial: false } as const;

  it('names the memory budget, and does not call the file damaged', async () => {
    const filePath = writeDatabase(
      at('large'),
      'CREATE TABLE t (a CHECK (hex(zeroblob(a)) <> 1)); INSERT INTO t VALUES (20000000)',
    );
    const budget = new MemoryBudget();
    budget.setLimit(1_024);
    expect(await checkDatabase({ ...setup, filePath }, new MemoryShare(budget.takeSlot()))).toMatchObject({
      code: 'OVERLOADED',
      why: expect.stringContaining('--sql-memory-bytes'),
    });
  });
});

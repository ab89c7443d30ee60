/** Imports files whose indexes another SQLite has computed. libSQL prints a REAL with 15 digits, and Tidemark with 17. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { checkDatabase, loadChecker } from '../../../../../compute-node/features/import/check-database.ts';
import type { CheckSetup } from '../../../../../compute-node/features/import/messages.ts';
import { connectedToFile } from '../../../../support/engine/imported-file.ts';
import { writeDatabase } from '../../../../support/sqlite/database-files.ts';

const checker = await loadChecker();
const folder = mkdtempSync(join(tmpdir(), 'tidemark-computed-'));
afterAll(() => rmSync(folder, { recursive: true }));
let files = 0;

const fileOf = (...scripts: string[]): string => writeDatabase(join(folder, `${++files}.db`), ...scripts);
const check = (filePath: string, more: Partial<CheckSetup> = {}) =>
  checker({
    kind: 'check',
    filePath,
    scratch: null,
    convertTo: null,
    isPartial: false,
    ...more,
  });

async function imported(path: string, more: Partial<CheckSetup> = {}) {
  const result = check(path, more);
  if (result.kind !== 'fits') throw new Error(result.why);
  return { notes: result.notes, ...(await connectedToFile(readFileSync(path), result)) };
}

/** Imitates a program in which `to` had the meaning of `from`. */
const renamed = (from: string, to: string): string =>
  `PRAGMA writable_schema = ON; UPDATE sqlite_schema SET sql = replace(sql, '${from}', '${to}')`;
/** More rows than SQLite reports faults for. */
const FILL = `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 300)
  INSERT INTO t (x, s) SELECT i / 7.0, char(65 + i % 2 * 32 + i % 26) || i FROM n`;
const TABLE = 'CREATE TABLE t (x REAL, s TEXT)';
const rebuilt = (name: string): string =>
  `index ${name} of table t was rebuilt, because its entries differ from what this SQLite computes`;

describe('an index that differs', () => {
  it.each([
    ['the text of a REAL', `${TABLE}; CREATE UNIQUE INDEX i ON t (x || '')`, ''],
    ['JSON', `${TABLE}; CREATE INDEX i ON t (json_array(x))`, ''],
    ['a comment about vectors', `${TABLE}; CREATE INDEX i ON t (x || '' /* libsql_vector_idx(x) */)`, ''],
    ['a condition', `${TABLE}; CREATE INDEX i ON t (s) WHERE length(x) > 17`, ''],
    ['a condition with too many rows', `${TABLE}; CREATE INDEX i ON t (s) WHERE length(x) < 17`, ''],
    ['a virtual column', 'CREATE TABLE t (x REAL, s, v TEXT AS (x)); CREATE INDEX i ON t (v)', ''],
    ['no rowids', "CREATE TABLE t (x, s PRIMARY KEY) WITHOUT ROWID; CREATE INDEX i ON t (x || '')", ''],
    ['another function', `${TABLE}; CREATE INDEX i ON t (upper(s))`, renamed('upper', 'lower')],
    ['another collation', `${TABLE}; CREATE INDEX i ON t (s COLLATE RTRIM)`, renamed('RTRIM', 'NOCASE')],
    [
      'the last bit of a number',
      `${TABLE}; CREATE INDEX i ON t (x * 1.0)`,
      renamed('1.0', '1.0000000000000002'),
    ],
  ])('is rebuilt: %s', async (_, schema, change) => {
    const path = fileOf(
      `${schema}; CREATE INDEX sound ON t (length(s)); CREATE TABLE dbstat (a); ${FILL}`,
      change,
    );
    const { h, a, notes } = await imported(path);
    expect(notes).toEqual([rebuilt('i')]);
    expect(h.rows(a, 'PRAGMA integrity_check')).toEqual([['ok']]);
  });
});

describe('an import', () => {
  it('rebuilds the index of a default that older rows do not store', async () => {
    const added = 'ALTER TABLE t ADD d REAL DEFAULT 0.25; CREATE INDEX i ON t (d)';
    const { h, a, notes } = await imported(fileOf(`${TABLE}; ${FILL}; ${added}`, renamed('0.25', '0.26')));
    expect(notes).toEqual([rebuilt('i')]);
    expect(h.rows(a, 'SELECT count(*) FROM t WHERE d = 0.26')).toEqual([[300n]]);
  });

  it('finds an index that the faults of another one hide, and refuses duplicates afterwards', async () => {
    const schema = `CREATE TABLE t (x REAL, s, v AS ('v' || x) UNIQUE); CREATE INDEX i ON t (x || '') WHERE rowid > 290`;
    const { h, a, notes } = await imported(fileOf(`${schema}; ${FILL}`));
    expect(notes).toEqual([rebuilt('sqlite_autoindex_t_1'), rebuilt('i')]);
    expect(h.errorOf(a, 'INSERT INTO t (x) VALUES (1 / 7.0)')?.message).toContain('UNIQUE');
  });

  it('rebuilds what it cannot verify, because the table needs a missing collation', async () => {
    const schema = "CREATE TABLE t (x REAL, s COLLATE RTRIM UNIQUE); CREATE INDEX i ON t (x || '')";
    const { h, a, notes } = await imported(fileOf(`${schema}; ${FILL}`, renamed('RTRIM', 'OWN')));
    expect(notes).toContain('index i of table t was rebuilt, because it could not be verified');
    expect(h.rows(a, "SELECT count(*) FROM t WHERE x || '' = (1 / 7.0) || ''")).toEqual([[1n]]);
  });

  it('refuses an index whose rows collide here', () => {
    const rows = "INSERT INTO t (s) VALUES ('a'), ('A'), ('b')";
    const path = fileOf(`${TABLE}; CREATE UNIQUE INDEX i ON t (trim(s)); ${rows}`, renamed('trim', 'upper'));
    expect(check(path)).toMatchObject({ why: expect.stringMatching(/index i of table t .*UNIQUE/) });
    expect(check(path, { isRestore: true })).toMatchObject({ kind: 'fits' });
  });

  it.each([
    "CREATE INDEX i ON t (x || '')",
    'CREATE VIRTUAL TABLE i USING fts5(x); INSERT INTO i SELECT x FROM t',
  ])('refuses what is too large to rebuild: %s', (index) => {
    const path = fileOf(`${TABLE}; ${FILL}; ${index}`);
    expect(check(path, { maxRebuiltBytes: 1 })).toMatchObject({
      code: 'TOO_LARGE',
      why: expect.stringContaining('index i'),
    });
  });

  it('does not hide lost rows with a rebuild', () => {
    const other = 'CREATE TABLE u (x REAL, s TEXT); INSERT INTO u SELECT * FROM t LIMIT 299';
    const swap = `PRAGMA writable_schema = ON; UPDATE sqlite_schema SET rootpage =
      (SELECT sum(rootpage) FROM sqlite_schema WHERE type = 'table') - rootpage WHERE type = 'table'`;
    const path = fileOf(`${TABLE}; CREATE INDEX i ON t (x || ''); ${FILL}; ${other}`, swap);
    for (const isThorough of [false, true])
      expect(check(path, { isThorough })).toMatchObject({ code: 'CORRUPT' });
    expect(check(path)).toMatchObject({
      why: expect.stringContaining('wrong # of entries in index i'),
    });
  });

  it('leaves a file as it is if nothing differs', () => {
    const path = fileOf(
      `CREATE TABLE t (x REAL, s TEXT COLLATE NOCASE UNIQUE, big REAL AS (9007199254740993) STORED,
         n TEXT AS (CAST(x AS INT)) STORED, m INT AS ('0' || length(s)) STORED, b AS (nullif(s, 'b1')) STORED);
       CREATE INDEX i ON t (printf('%.3000c', s)) WHERE t.x > 3; ${FILL};
       CREATE VIRTUAL TABLE f USING fts5(s); INSERT INTO f SELECT s FROM t`,
    );
    expect(check(path)).toMatchObject({ notes: [], patches: { byOffset: new Map() } });
  });

  it.each(['', 'WITHOUT ROWID'])(
    'computes a stored column again, and fires no trigger %s',
    async (option) => {
      const schema = `CREATE TABLE t (s PRIMARY KEY DEFAULT 0, x REAL, w AS (length(v)) STORED, v AS (x || '') STORED) ${option};
      CREATE UNIQUE INDEX once ON t (v); CREATE INDEX by_length ON t (w, x || '');
      CREATE TRIGGER u AFTER UPDATE ON t BEGIN SELECT raise(ABORT, 'updated'); END`;
      const path = fileOf(`${schema}; ${FILL}`);
      expect(check(path, { isThorough: true })).toMatchObject({
        wrongResults: expect.arrayContaining([expect.stringMatching(/^column v .* run UPDATE/)]),
      });
      const { h, a, notes } = await imported(path);
      expect(notes).toContainEqual(
        expect.stringMatching(/^column v of table t differs in \d+ rows .* computed again/),
      );
      expect(h.rows(a, "SELECT count(*) FROM t WHERE +v = x || '' AND w = length(v)")).toEqual([[300n]]);
      expect(h.rows(a, 'PRAGMA integrity_check')).toEqual([['ok']]);
      expect(h.errorOf(a, 'INSERT INTO t (x) VALUES (1 / 7.0)')?.message).toContain('UNIQUE');
    },
  );

  it('refuses a stored column whose values collide here', () => {
    const schema =
      "CREATE TABLE t (s, v AS (trim(s)) STORED UNIQUE ON CONFLICT REPLACE); INSERT INTO t VALUES ('a'), ('A')";
    expect(check(fileOf(schema, renamed('trim', 'upper')))).toMatchObject({
      why: expect.stringMatching(/column v .*UNIQUE/),
    });
  });

  it('rebuilds a full-text index that has its own text, and asks about one that has not', async () => {
    const path = fileOf(
      `${TABLE}; ${FILL}; CREATE VIRTUAL TABLE own USING fts5(x); INSERT INTO own SELECT x FROM t;
         CREATE VIRTUAL TABLE stems USING fts5(s, tokenize = porter); INSERT INTO stems VALUES ('tides');
         CREATE VIRTUAL TABLE outside USING fts5(x, content = t); INSERT INTO outside (outside) VALUES ('rebuild')`,
      renamed('porter', 'ascii'),
    );
    expect(check(path)).toMatchObject({ nextStep: expect.stringContaining('--text-indexes rebuild') });
    expect((await imported(path, { textIndexes: 'keep' })).notes).toHaveLength(2);
    const { h, a, notes } = await imported(path, { textIndexes: 'rebuild' });
    expect(notes).toEqual([
      expect.stringContaining('index own was rebuilt'),
      expect.stringContaining('index stems was rebuilt'),
      expect.stringContaining('index outside was rebuilt'),
    ]);
    expect(h.rows(a, "SELECT s FROM stems('tides')")).toEqual([['tides']]);
    expect(h.rows(a, 'PRAGMA integrity_check')).toEqual([['ok']]);
  });
});

describe('a file that violates its foreign keys', () => {
  it.each([
    ['id INTEGER PRIMARY KEY', 'boat refer to missing rows of owner: 2 in total, the first at rowid 7'],
    ['id', 'foreign key mismatch'],
  ])('needs an option: %s', (key, why) => {
    const path = fileOf(
      `PRAGMA foreign_keys = OFF; CREATE TABLE owner (${key}); INSERT INTO owner VALUES (1);
       CREATE TABLE boat (id INTEGER PRIMARY KEY, owner REFERENCES owner (id)); INSERT INTO boat VALUES (6, 1), (7, 2), (8, 3)`,
    );
    expect(check(path)).toMatchObject({
      why: expect.stringContaining(why),
      nextStep: expect.stringContaining('--foreign-keys off'),
    });
    for (const more of [
      { foreignKeys: true },
      { foreignKeys: false },
      { isRestore: true },
      { isThorough: true },
    ])
      expect(check(path, more)).toMatchObject({ kind: 'fits' });
  });
});

it.each([
  ['CREATE TRIGGER i AFTER INSERT ON t BEGIN UPDATE t SET s = md5(s); END', 'md5() in trigger i'],
  ['CREATE VIEW i AS SELECT "Reverse"(s) FROM t', 'reverse() in view i'],
  ['CREATE TABLE i (a DEFAULT (uuid()))', 'uuid() in table i'],
  ["CREATE VIEW md5 (a) AS SELECT 'md5(a)' FROM generate_series(1, 2)", null],
])("asks whether SQLean's function is meant in %s", (definition, call) => {
  const path = fileOf(`${TABLE}; ${definition}`);
  expect(check(path)).toMatchObject(
    call === null
      ? { kind: 'fits' }
      : { why: expect.stringContaining(call), nextStep: expect.stringContaining('--sqlean') },
  );
  for (const more of [{ usesSqlean: true }, { isThorough: true }])
    expect(check(path, more)).toMatchObject({ kind: 'fits' });
});

it.each(["(x || '')", '(s) WHERE length(x) < 17'])(
  'tells a restore if an earlier import has left an index on %s',
  (key) => {
    const path = fileOf(`${TABLE}; CREATE INDEX i ON t ${key}; ${FILL}`);
    expect(check(path, { isThorough: true })).toMatchObject({
      wrongResults: [expect.stringMatching(/^index i of table t differs .* run REINDEX/)],
    });
  },
);

it("keeps the values of an older SQLite's rows that lack a column", async () => {
  const path = fileOf(
    'CREATE TABLE t (a); INSERT INTO t VALUES (1); ALTER TABLE t ADD COLUMN d TEXT DEFAULT 0.00; CREATE INDEX i ON t (d)',
  );
  const setup = { kind: 'check', filePath: path, scratch: null, convertTo: null, isPartial: false } as const;
  const result = await checkDatabase(setup);
  if (result.kind !== 'fits') throw new Error(result.why);
  const { h, a } = await connectedToFile(readFileSync(path), result);
  h.ok(a, 'INSERT INTO t VALUES (2, NULL)');
  expect(h.rows(a, 'SELECT d FROM t NOT INDEXED')).toEqual([['0.00'], [null]]);
  expect(h.rows(a, 'PRAGMA integrity_check')).toEqual([['ok']]);
});

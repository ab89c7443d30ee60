/**
 * Imports generated files that have the internal tables of SQLite and libSQL, dumps them, and loads each dump into
 * Tidemark and into libSQL.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { loadChecker } from '../../../../../compute-node/features/import/check-database.ts';
import { chanceFrom } from '../../../../support/chance.ts';
import { CoreHarness } from '../../../../support/engine/core-harness.ts';
import { dumpOf } from '../../../../support/engine/dump-of.ts';
import { connectedToFile } from '../../../../support/engine/imported-file.ts';
import { readDatabase, writeDatabase } from '../../../../support/sqlite/database-files.ts';

const checker = await loadChecker();
const folder = mkdtempSync(join(tmpdir(), 'tidemark-round-trip-'));
afterAll(() => rmSync(folder, { recursive: true }));
let files = 0;
const fileOf = (...scripts: string[]): string => writeDatabase(join(folder, `${++files}.db`), ...scripts);

/** Adds a table as another build of SQLite would. */
const internal = (name: string, columns: string): string =>
  `PRAGMA writable_schema = ON; CREATE TABLE IF NOT EXISTS ${name} (${columns});
   INSERT INTO ${name} VALUES (${columns.replace(/\w+/g, "'1'")})`;
const vectors = (name: string): string =>
  `CREATE TABLE ${name} (v F32_BLOB(2)); INSERT INTO ${name} VALUES (vector32('[1, 2]'));
   CREATE INDEX ${name}_near ON ${name} (libsql_vector_idx(v))`;

const BASE = `CREATE TABLE note (id INTEGER PRIMARY KEY, tag TEXT UNIQUE, body); CREATE INDEX by_body ON note (body);
  INSERT INTO note VALUES (1, 'a', 'low tide'), (4, 'b', 'high tide'), (9, 'c', 'quay')`;
const PARTS: Readonly<Record<string, readonly [script: string, query?: string]>> = {
  counters: [
    'CREATE TABLE counted (id INTEGER PRIMARY KEY AUTOINCREMENT); INSERT INTO counted VALUES (3), (7); DELETE FROM counted WHERE id = 7',
    'SELECT * FROM sqlite_sequence',
  ],
  'counters of a dropped table': [
    `CREATE TABLE gone (id INTEGER PRIMARY KEY AUTOINCREMENT); INSERT INTO gone VALUES (1); DROP TABLE gone;
     CREATE TABLE lookalike ("autoincrement" DEFAULT 'AUTOINCREMENT')`,
  ],
  statistics: ['ANALYZE', "SELECT * FROM sqlite_stat1 WHERE tbl = 'note' ORDER BY idx"],
  sqlite_stat2: [internal('sqlite_stat2', 'tbl, idx, sampleno, sample')],
  sqlite_stat3: [internal('sqlite_stat3', 'tbl, idx, neq, nlt, ndlt, sample')],
  sqlite_stat4: [internal('sqlite_stat4', 'tbl, idx, neq, nlt, ndlt, sample')],
  'an unknown internal table': [internal('sqlite_parameters', 'name, value')],
  'WebAssembly functions': [
    "CREATE TABLE libsql_wasm_func_table (name text PRIMARY KEY, body text) WITHOUT ROWID; INSERT INTO libsql_wasm_func_table VALUES ('f', 'x')",
    'SELECT * FROM libsql_wasm_func_table',
  ],
  'a vector index': [vectors('song'), "SELECT id FROM vector_top_k('song_near', vector32('[1, 2]'), 1)"],
  'a dropped vector index': [`${vectors('film')}; DROP INDEX film_near`, 'SELECT hex(v) FROM film'],
  FTS5: [
    "CREATE VIRTUAL TABLE own USING fts5(body); INSERT INTO own (rowid, body) SELECT id, body FROM note; CREATE VIRTUAL TABLE terms USING fts5vocab(own, 'row')",
    "SELECT rowid, (SELECT count(*) FROM terms) FROM own('tide')",
  ],
  'FTS5 with external content': [
    "CREATE VIRTUAL TABLE outside USING fts5(body, content = note, content_rowid = id); INSERT INTO outside (outside) VALUES ('rebuild')",
    "SELECT rowid, body FROM outside('tide')",
  ],
  'contentless FTS5': [
    "CREATE VIRTUAL TABLE bare USING fts5(body, content = ''); INSERT INTO bare (rowid, body) SELECT id, body FROM note",
    "SELECT rowid FROM bare('tide')",
  ],
  'FTS3 and FTS4': [
    "CREATE VIRTUAL TABLE three USING fts3(body); CREATE VIRTUAL TABLE four USING fts4(body); INSERT INTO four VALUES ('pier')",
    'SELECT * FROM four_content',
  ],
  'an R-tree': [
    "CREATE VIRTUAL TABLE box USING rtree(id, x0, x1, +label); INSERT INTO box VALUES (5, 1, 2, 'a')",
    'SELECT * FROM box',
  ],
};
const NAMES = Object.keys(PARTS);
const SCHEMA = "SELECT type, name FROM sqlite_schema WHERE name NOT LIKE 'sqlite%' ORDER BY name";

function someParts(seed: number): readonly string[] {
  const chance = chanceFrom(seed);
  const drawn = NAMES.map((name) => ({ name, place: chance() })).filter(({ place }) => place < 0.6);
  return drawn.sort((a, b) => a.place - b.place).map(({ name }) => name);
}

it.each(
  [...NAMES.map((name) => [name]), ...Array.from({ length: 12 }, (_, seed) => someParts(seed))].map(
    (names) => [names],
  ),
)('loads the dump of a file with %j', async (names) => {
  const filePath = fileOf(BASE, ...names.map((name) => PARTS[name]![0]));
  const checked = checker({
    kind: 'check',
    filePath,
    scratch: null,
    convertTo: null,
    isPartial: true,
  });
  if (checked.kind !== 'fits') throw new Error(checked.why);
  const { h, a } = await connectedToFile(readFileSync(filePath), checked);
  const text = await dumpOf(h, a);
  const copy = await CoreHarness.create();
  const c = copy.connect();
  expect(copy.script(c, text)).toBe(null);
  expect(copy.rows(c, SCHEMA)).toEqual(h.rows(a, SCHEMA));
  expect(copy.rows(c, 'PRAGMA integrity_check')).toEqual([['ok']]);
  // The manual asks for this change before libSQL loads a vector index.
  const plain = fileOf(text.replace(/, ?'(?:dims|elements)=\w+'/g, ''));
  for (const query of ['SELECT * FROM note', ...names.flatMap((name) => PARTS[name]![1] ?? [])]) {
    const expected = readDatabase(filePath, query);
    expect(expected, query).not.toEqual([]);
    expect(copy.rows(c, query).map(String), query).toEqual(expected.map(String));
    expect(readDatabase(plain, query), query).toEqual(expected);
  }
});

it("skips the samples in another program's dump, which this SQLite has no table for", async () => {
  const h = await CoreHarness.create();
  const c = h.connect();
  const samples = "INSERT INTO sqlite_stat4 VALUES('t','i','1 1','0 0','0 0',X'030f0961')";
  const rest = `INSERT INTO "sqlite_stat3" VALUES(1); INSERT INTO t VALUES (1); COMMIT;`;
  expect(h.script(c, `BEGIN; CREATE TABLE t (a); ANALYZE sqlite_schema; ${samples}; ${rest}`)).toBe(null);
  h.ok(c, samples);
  expect(h.rows(c, 'SELECT a FROM t')).toEqual([[1n]]);
  expect(h.errorOf(c, 'INSERT INTO t SELECT 1 FROM sqlite_stat4')?.message).toContain('no such table');
});

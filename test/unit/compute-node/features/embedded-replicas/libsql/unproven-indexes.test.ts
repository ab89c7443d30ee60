/** Compares the search for unproven indexes, on a real engine, with what libSQL makes of the exported file. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import type { Engine } from '../../../../../../compute-node/engine/api.ts';
import { runQueries } from '../../../../../../compute-node/engine/volume/queries.ts';
import {
  refuseUnprovenExport,
  searchIndexes,
} from '../../../../../../compute-node/features/embedded-replicas/libsql/unproven-indexes.ts';
import { closing } from '../../../../../../src/base/cleanup.ts';
import { PAGE_SIZE_BYTES } from '../../../../../../src/base/limits.ts';
import { toPageNumber } from '../../../../../../src/log/lsn.ts';
import { testLimits } from '../../../../../support/engine/core-harness.ts';
import { engineWorkerUrl } from '../../../../../support/engine/engine-worker.ts';
import { MemoryVolume } from '../../../../../support/engine/memory-volume.ts';
import { openEngine } from '../../../../../support/engine/open-engine.ts';
import { readDatabase, writeDatabase } from '../../../../../support/sqlite/database-files.ts';

const folder = mkdtempSync(join(tmpdir(), 'tidemark-unproven-indexes-'));
const open = (volume: MemoryVolume): Promise<Engine> =>
  openEngine({ volume, workerUrl: engineWorkerUrl, limits: testLimits });
const engine = await open(new MemoryVolume());
afterAll(async () => {
  await engine.close();
  rmSync(folder, { recursive: true });
});
let files = 0;

const COLUMNS =
  'x REAL, u, price REAL, lat REAL, n INT, s TEXT, doc JSON, bin BLOB, at DATETIME, day TEXT, "desc" TEXT';
const FILL = `WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < 20),
    docs(i, doc) AS (SELECT i, json_object('r', i / 7.0, 's', 'Zoë "' || i, 'n', (1 << 62) + i, 'price', 19.99, 'lat', 61.261768, 'tags', json_array('a')) FROM c)
  INSERT INTO t (x, u, price, lat, n, s, doc, bin, at, day)
  SELECT i / 7.0, i / 7.0, i * 0.25, 26.4148885, i, 's' || i, doc, jsonb(doc),
         strftime('%FT%H:%M:%fZ', 1700000000.123 + i * 1e6, 'unixepoch'), '2023-02-31' FROM docs`;

async function run(script: string): Promise<void> {
  await using connection = closing(await engine.connect({ readonly: false }));
  await runQueries(
    connection,
    script.split(';').map((sql) => ({ sql, args: [] })),
  );
}

/** `more` are further columns and constraints, and `after` runs once the table has its rows. */
function create(more: string, after: string): Promise<void> {
  return run(
    `DROP TABLE IF EXISTS t; CREATE TABLE t (${COLUMNS}${more && `, ${more}`}); ${FILL}${after && `; ${after}`}`,
  );
}

const indexed = (key: string): Promise<void> => create('', `CREATE INDEX i ON t ${key}`);
const unproven = async (use: 'read' | 'write'): Promise<string | null> =>
  (await searchIndexes(engine, use)).unproven;

async function exported(): Promise<string> {
  const path = join(folder, `${++files}.db`);
  await writeFile(path, engine.exportDatabase());
  return path;
}

/** Returns true if libSQL finds the file sound, also after an update, and can delete its rows. */
function isSound(path: string, write = 'UPDATE t SET n = n + 100'): boolean {
  const isIntact = (): boolean => String(readDatabase(path, 'PRAGMA integrity_check')) === 'ok';
  try {
    return (
      isIntact() &&
      Boolean(writeDatabase(path, write)) &&
      isIntact() &&
      Boolean(writeDatabase(path, 'DELETE FROM t WHERE n > 0'))
    );
  } catch (error) {
    expect(error).toMatchObject({ code: expect.stringMatching(/^SQLITE_/) });
    return false;
  }
}

describe('an index that is broken in libSQL', () => {
  it.each([
    ["(x || '')", 'the text of a REAL'],
    ["(n, 'a' || u COLLATE NOCASE DESC)", 'the text of a REAL'],
    ["(CASE WHEN n > 1 THEN (CASE n WHEN 2 THEN 0 ELSE x END) END || 'a')", 'the text of a REAL'],
    ['(CAST(x + 1 AS VARCHAR(30)))', 'the text of a REAL'],
    ['(trim(lower(coalesce(u, 0))))', 'the text of a REAL'],
    ["(s) WHERE n > 0 AND x NOT LIKE '__________________%'", 'the text of a REAL'],
    ["(doc ->> 'lat')", 'a JSON number'],
    ["(json_extract(doc, '$.lat'))", 'a JSON number'],
    ["(doc ->> 'tags' ->> -1)", 'an unusual JSON path'],
    ['(lat * 61.261768)', 'the number 61.261768'],
    ['(round(lat, 6))', 'round() with 2 arguments'],
    ["(concat_ws(',', '', s))", 'empty text'],
    ["(strftime('%G-%V', at))", 'a format of strftime()'],
    ["(date(at, '+1 month', 'floor'))", 'a modifier'],
    ["(strftime('%F', day, 'start of month'), datetime(day || ' 24:00'))", 'a time that is invalid'],
    ['(json_array(n, "x"))', 'json_array()'],
    ["(printf('%d %s', n, x))", 'printf()'],
    ['(floor(x))', 'floor()'],
    ['(text_upper(s))', 'text_upper()'],
  ])('is refused: %s', async (key, cause) => {
    await indexed(key);
    expect(await unproven('read')).toContain(`index i may miss rows in libSQL, as it depends on ${cause}`);
    expect(isSound(await exported())).toBe(false);
  });

  it.each([
    ['v TEXT AS (x), w AS (v)', 'CREATE INDEX i ON t (w)', 'index i'],
    ["v AS ('v' || x)", "CREATE INDEX i ON t ('v')", 'index i'],
    ["v AS ('v' || x) UNIQUE", '', 'a key of table t'],
    ["v AS ('v' || x), UNIQUE (n, v)", '', 'a key of table t'],
    [
      '',
      'ALTER TABLE t ADD COLUMN v REAL DEFAULT 61.261768; CREATE INDEX i ON t (v)',
      'default of column "v"',
    ],
    ['', "ALTER TABLE t ADD COLUMN v REAL DEFAULT '61.261768'; CREATE INDEX i ON t (v)", 'read from text'],
  ])('is refused: %s %s', async (more, after, named) => {
    await create(more, after);
    expect(await unproven('read')).toContain(named);
    expect(isSound(await exported())).toBe(false);
  });
});

describe('a proven index', () => {
  it.each([
    "(doc ->> 's', doc ->> '$.n', json_extract(doc, '$.price'), doc -> 'tags' ->> 0, lower(doc ->> 's'))",
    "(bin ->> 's', json_extract(bin, '$.tags'))",
    "(date(at), datetime(at), unixepoch(at), julianday(at), strftime('%Y-%m', at), date(at, 'start of month', '+1 month'))",
    "(date(n * 86400, 'unixepoch'), date(s)) WHERE at >= '2023-12-01' AND at < '2030-01-01T00:00:00Z'",
    "(price || '', s || n, substr(s, 1, 2), x * 2, round(lat * 1e6), lower(u > 1))",
    "(x || '') WHERE n = 7",
    "(CASE WHEN json_valid(s) THEN s ->> 'a' END, coalesce(s, x || ''))",
    "(s) WHERE json_valid(s) AND s ->> 'a' = 1",
    "(s || desc, desc DESC) WHERE t.n AND rowid > 0 AND s LIKE 's%' /* note */",
  ])('is accepted for its rows: %s', async (key) => {
    await indexed(key);
    expect(await unproven('write')).toBeNull();
    expect(isSound(await exported())).toBe(true);
  });

  it.each([
    ['', 'CREATE INDEX i ON t (x, u, s COLLATE NOCASE, lower(trim(s)))'],
    ['', "CREATE INDEX i ON t (s || '-') WHERE x > 1.5 AND u IS NULL AND s IN ('a', 'b') AND n = TRUE"],
    ["v AS ('v' || x), CHECK (round(x, 2) < 9)", 'CREATE INDEX i ON t (n)'],
    [
      "v INT DEFAULT (CAST(strftime('%s', 'now') AS INT)), w REAL DEFAULT 0.0825",
      'CREATE INDEX i ON t (v, w)',
    ],
  ])('needs no row: %s %s', async (more, after) => {
    await create(more, after);
    expect((await searchIndexes(engine, 'write')).checks).toEqual({ refusal: null, rowChecks: [] });
    expect(isSound(await exported())).toBe(true);
  });

  it('is refused from the first row that it cannot be proven for, also in a search of some rows', async () => {
    await indexed("(doc ->> 's')");
    const { checks } = await searchIndexes(engine, 'read');
    await run(`INSERT INTO t (rowid, doc) VALUES (50, '{"s":61.261768}')`);
    const search = async (first: bigint, last: bigint): Promise<string | null> =>
      (
        await searchIndexes(engine, 'read', {
          checks,
          rows: [
            [0n, 0n],
            [first, last],
          ],
        })
      ).unproven;
    expect([await search(1n, 49n), await search(40n, 50n)]).toEqual([
      null,
      expect.stringContaining('index i'),
    ]);
  });
});

it('accepts a vector index', async () => {
  await create(
    'v F32_BLOB(2)',
    "UPDATE t SET v = vector('[1,2]'); CREATE INDEX i ON t (libsql_vector_idx(v))",
  );
  expect((await searchIndexes(engine, 'write')).checks).toEqual({ refusal: null, rowChecks: [] });
});

it('refuses what is too large to verify', async () => {
  const chain = Array.from({ length: 300 }, (_, at) => `v${at + 1} AS (v${at})`);
  await create(`v0, ${chain}`, 'CREATE INDEX i ON t (v300)');
  expect(await unproven('read')).toMatch(/index i .* too large/);
});

describe('the remedies', () => {
  const STORED = 'v AS (round(lat, 6)) STORED';

  it('let a replica have a STORED column with a plain index, which an export may not have', async () => {
    await create(STORED, 'CREATE INDEX i ON t (v)');
    expect(await unproven('read')).toBeNull();
    const path = await exported();
    expect(readDatabase(path, 'SELECT count(*) FROM t AS a JOIN t AS b INDEXED BY i USING (v)')).toEqual([
      [400],
    ]);
    expect(String(readDatabase(path, 'PRAGMA integrity_check'))).toBe('ok');
    await expect(refuseUnprovenExport(engine)).rejects.toThrow(/index i .* round\(\)/);
    expect(isSound(path)).toBe(false);
  });

  it("let a replica have a UNIQUE STORED column with one of SQLean's functions", async () => {
    await create('v AS (text_casefold(s)) STORED UNIQUE', '');
    expect(await unproven('read')).toBeNull();
    expect(readDatabase(await exported(), "SELECT n FROM t WHERE v = 's7'")).toEqual([[7]]);
  });

  it('repair a file that was exported as it is', async () => {
    await create(STORED, "CREATE INDEX i ON t (v); CREATE INDEX j ON t (doc ->> 'lat')");
    await expect(refuseUnprovenExport(engine)).rejects.toMatchObject({
      code: 'UNSUPPORTED',
      nextStep: expect.stringMatching(/--as-is.*REINDEX.*UPDATE t SET x = x/),
    });
    expect(isSound(writeDatabase(await exported(), 'REINDEX; UPDATE t SET lat = lat'))).toBe(true);
  });

  it('give a sound export once the index is dropped', async () => {
    await create(STORED, 'CREATE INDEX i ON t (v, text_upper(s)); DROP INDEX i');
    await refuseUnprovenExport(engine);
    expect(isSound(await exported())).toBe(true);
  });
});

it.each([
  [
    'CREATE TABLE t (a UNIQUE COLLATE german)',
    'a key of table t may miss rows in libSQL, as it depends on COLLATE GERMAN',
  ],
  ['CREATE TABLE t (a UNIQUE, b AS (missing(a)), c COLLATE german, CHECK (missing(a)))', null],
  ['CREATE TABLE t (a UNIQUE, b AS (a || "text") UNIQUE)', null],
  ['CREATE TABLE t (a UNIQUE', null],
])('examines the imported %s', async (sql, expected) => {
  const path = writeDatabase(
    join(folder, `${++files}.db`),
    `CREATE TABLE t (a UNIQUE${sql.endsWith('UNIQUE)') ? ', b UNIQUE' : ''}); INSERT INTO t (a) VALUES (1);
     PRAGMA writable_schema = ON; UPDATE sqlite_schema SET sql = '${sql}' WHERE name = 't'`,
  );
  const bytes = readFileSync(path);
  const volume = new MemoryVolume();
  volume.submit({
    changes: Array.from({ length: bytes.length / PAGE_SIZE_BYTES }, (_, at) => ({
      page: toPageNumber(at + 1),
      kind: 'image' as const,
      body: Uint8Array.from(bytes.subarray(at * PAGE_SIZE_BYTES, (at + 1) * PAGE_SIZE_BYTES)),
    })),
  });
  await using imported = closing(await open(volume));
  expect((await searchIndexes(imported, 'write')).unproven).toBe(expected);
});

/** Which statements `tidemark analyze` refuses, what it advises, and which it must still answer. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { AnalyzedVolume, linesOf } from '../../../../support/features/analytics/analyzed-volume.ts';

let volume: AnalyzedVolume;
beforeAll(async () => {
  volume = await AnalyzedVolume.open(`
    CREATE TABLE sale (id INTEGER PRIMARY KEY, due INTEGER, paid REAL, n INT, big INT, d REAL, code TEXT, odd TEXT, bare,
      name TEXT COLLATE NOCASE, mail TEXT COLLATE nocase, pad TEXT COLLATE RTRIM, made DATETIME, photo BLOB, size);
    INSERT INTO sale VALUES
      (1, 100, 99.6, 100, 9007199254740993, 9007199254740992, '100', '99.6', 5, 'Tea', 'ana', 'a ', '2026-03-01T23:30:00-02:00', x'61', 5),
      (2, 50, 50.0, NULL, 1, 52.520006599999995, '2', '02', 6, 'tea', 'bo', 'a', '2025-03-01 10:00:00', x'62', 5.0),
      (3, '', 19.99, 3, 2, 0.5, '3', '3', 7, 'Zoo', 'cy', 'b', '2025-03-01T10:00:00Z', NULL, 6),
      (4, NULL, '', NULL, 3, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
    CREATE TABLE debt (id INTEGER PRIMARY KEY, due INTEGER, paid REAL);
    INSERT INTO debt VALUES (1, 9007199254740993, 9007199254740992), (2, '', '');
    CREATE TABLE loose (v ANY) STRICT;
    INSERT INTO loose VALUES (5), (5.5)`);
});
afterAll(() => volume.close());

it.each([
  ['SELECT id FROM debt WHERE due = paid', /9007199254740993.*"debt"\."due".*"due"\.number/],
  ['SELECT due FROM debt UNION ALL SELECT paid FROM debt', /change 9007199254740993.*mixed/],
  ["SELECT id FROM sale WHERE due = '100'", /100 with '100'.*mixed/],
  ['SELECT a.id FROM sale a JOIN sale b ON a.due = b.code', /100 with '100'.*mixed/],
  ['SELECT id FROM sale WHERE due < n', /NULL.*mixed/],
  ['SELECT a.id FROM sale a LEFT JOIN sale b ON b.id = 9 WHERE a.due < b.id', /NULL.*mixed/],
  ['SELECT count(*) FROM sale GROUP BY size', /5\.0.*mixed.*"size"\.number\.approximate/],
  ["SELECT id FROM sale WHERE n = '99.6'", /100 with '99\.6'.*one type/],
  ['SELECT id FROM sale WHERE odd = n', /'99\.6' with 100/],
  ['SELECT id FROM sale WHERE odd = 2', /'02' with 2/],
  ['SELECT id FROM sale WHERE trim(code) = 2', /'2' with 2/],
  ["SELECT id FROM sale WHERE bare = '5'", /5 with '5'/],
  ["SELECT v FROM loose WHERE v = '5'", /5 with '5'/],
  ["SELECT v FROM loose WHERE CAST(v AS TEXT) = '5'", /'\.0'.*'5'/],
  ['UNPIVOT (SELECT id, due, paid FROM debt) ON due, paid', /change 9007199254740993/],
  ["SELECT nullif(n, '3') FROM sale", /3 with '3'/],
  ["SELECT n + '1.5' FROM sale", /change '1\.5'/],
  ["SELECT id FROM sale WHERE made < '2026'", /with '2026'.*concat/],
  ['SELECT id FROM sale WHERE big = d', /9007199254740993 with 9007199254740992\.0/],
  ['SELECT big FROM sale UNION ALL SELECT d FROM sale', /change 9007199254740993/],
  ["SELECT id FROM sale WHERE photo = 'a'", /x'61' with 'a'/],
  ["SELECT id FROM sale WHERE name = 'tea'", /'Tea' with 'tea'.*NOCASE.*lower/],
  ["SELECT id FROM sale WHERE mail = 'Ana'", /NOCASE/],
  ['SELECT id FROM sale ORDER BY name', /NOCASE/],
  ['SELECT count(DISTINCT pad) FROM sale', /RTRIM.*rtrim/],
  ['SELECT a.id FROM sale a, sale b WHERE (a.n, 1) = (b.n, 1)', /NULL in a row value/],
  ['SELECT date(made) FROM sale', /offset of '2026-03-01T23:30:00-02:00'.*TIMESTAMPTZ/],
  ['SELECT made::TIMESTAMP FROM sale', /offset/],
  ["CREATE TEMP TABLE kept AS FROM sale WHERE due = '100'", /mixed/],
  ["COPY (FROM sale WHERE due = '100') TO 'no/such/folder.csv'", /mixed/],
])('refuses %s', async (sql, advice) => {
  const { error } = await volume.inCopy(sql);
  expect(error?.code).toBe('UNSUPPORTED');
  expect(`${error?.message} ${error?.nextStep}`).toMatch(advice);
});

it.each<[sql: string, inSqlite?: string]>([
  ['SELECT * FROM sale'],
  ['SELECT id FROM sale WHERE due = paid'],
  ["SELECT id FROM sale WHERE due = 100 OR due = '' OR paid > 60.5"],
  ['SELECT count(due), count(DISTINCT paid), max(due) FROM sale'],
  ['SELECT a.id, b.id FROM sale a JOIN sale b ON a.due = b.n'],
  ['SELECT a.id, b.id FROM sale a JOIN sale b ON a.code = b.n'],
  ["SELECT id FROM sale WHERE n = '100' OR code = 2 OR big > 2.5 OR made >= '2026-01-01'"],
  ["SELECT id FROM sale WHERE photo = x'61' OR (n, id) = (3, 3) OR d > (SELECT avg(id) FROM sale)"],
  ["SELECT mail, count(*) FROM sale WHERE mail <> 'bo' AND name <> 'Zoo' GROUP BY mail"],
  ["SELECT id FROM sale UNION ALL SELECT 'total'"],
  [
    'WITH RECURSIVE r(i) AS (SELECT 1 UNION SELECT i + 1 FROM r WHERE i < 3) SELECT id FROM sale, r WHERE n = i',
  ],
  // These follow the advice.
  ['SELECT id FROM sale WHERE size.number.approximate = 5', 'SELECT id FROM sale WHERE size = 5'],
  ['SELECT id FROM sale WHERE due.number = paid.number', 'SELECT id FROM sale WHERE due = paid'],
  ["SELECT id FROM sale WHERE due.number = '100'", "SELECT id FROM sale WHERE due = '100'"],
  ['SELECT id FROM sale WHERE odd::DOUBLE = n', 'SELECT id FROM sale WHERE odd = n'],
  ["SELECT id FROM sale WHERE concat(made) BETWEEN '2025' AND '2026'", 'VALUES (2), (3)'],
  ["SELECT id FROM sale WHERE lower(name) = 'tea'", "SELECT id FROM sale WHERE name = 'tea'"],
  ["SELECT id FROM sale WHERE name COLLATE NOCASE = 'tea'"],
  ["SELECT id FROM sale WHERE name = 'tea' COLLATE C", 'SELECT 2'],
  ['SELECT count(*) FROM sale GROUP BY name COLLATE C', 'SELECT 1 FROM sale'],
  ['SELECT made::TIMESTAMPTZ::DATE FROM sale', 'SELECT date(made) FROM sale'],
  ['SELECT left(made, 19)::TIMESTAMP::DATE FROM sale', 'SELECT substr(made, 1, 10) FROM sale'],
])('answers %s', async (sql, inSqlite = sql) => {
  const { rows, error } = await volume.inCopy(sql);
  expect(error).toBeNull();
  expect(linesOf(rows).sort()).toEqual(linesOf(volume.inSqlite(inSqlite)).sort());
});

it('checks a long list', async () => {
  const list = Array.from({ length: 200 }, (_, index) => `'name ${index}'`);
  expect((await volume.inCopy(`FROM sale WHERE name IN (${list}, 'ZOO')`)).error?.message).toContain(
    "'Zoo' with 'ZOO'",
  );
});

it('checks temporary tables and views too', async () => {
  await volume.inCopy('CREATE TEMP TABLE staged AS FROM debt');
  await volume.inCopy('CREATE TEMP VIEW named AS SELECT name AS label, odd::DOUBLE AS amount FROM sale');
  expect((await volume.inCopy('FROM staged WHERE due = paid')).error?.code).toBe('UNSUPPORTED');
  expect((await volume.inCopy("FROM named WHERE label = 'tea'")).error?.code).toBe('UNSUPPORTED');
  expect(await volume.inCopy('SELECT label FROM named WHERE amount = 2')).toEqual({
    rows: [['tea']],
    error: null,
  });
});

it('refuses what it cannot check, and a sum that Parquet would round', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'tidemark-parquet-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const unchecked = await volume.inCopy('PIVOT (SELECT name, n FROM sale) ON name USING sum(n)');
  expect(JSON.stringify(unchecked.error)).toMatch(/cannot be checked.*name/);
  for (const sql of [
    'CREATE TEMP VIEW plain AS SELECT lower(name) AS name, n FROM sale',
    'PIVOT plain ON name USING sum(n)',
    `COPY (SELECT sum(n) AS small, sum(big)::BIGINT AS exact FROM sale) TO '${join(folder, 'sums.parquet')}'`,
  ])
    expect((await volume.inCopy(sql)).error).toBeNull();
  await volume.inCopy('CREATE TEMP TABLE sums AS SELECT sum(big) AS total FROM sale');
  for (const source of ['(SELECT sum(big) AS total FROM sale)', 'temp.sums', 'sums (total)']) {
    const { error } = await volume.inCopy(`COPY ${source} TO '${join(folder, 'rounded.parquet')}'`);
    expect(JSON.stringify(error)).toMatch(/would round \d{16,} in .*total.*::BIGINT/);
  }
});

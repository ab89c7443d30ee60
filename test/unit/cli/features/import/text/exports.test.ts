/** Every export imports again with the values and types that plain SQLite holds, and other files are not taken for one. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, describe, expect, it } from 'vitest';
import {
  type ExportFormat,
  valueOfField,
  writerOf,
} from '../../../../../../cli/features/import/text/export-format.ts';
import type { SqlValue } from '../../../../../../compute-node/engine/api.ts';
import { foldName } from '../../../../../../compute-node/engine/sql/names.ts';
import { quoteName, sqlLiteral } from '../../../../../../compute-node/sql-client/literals.ts';
import { query } from '../../../../../../compute-node/sql-client/sql-client.ts';
import { startTestServer } from '../../../../../support/clients/hrana-server.ts';
import { ShellHarness } from '../../../../../support/clients/shell-harness.ts';
import { openPlainDatabase } from '../../../../../support/sqlite/plain-sqlite.ts';

const folder = mkdtempSync(join(tmpdir(), 'tidemark-exports-'));
const server = await startTestServer();
const shell = await ShellHarness.open(server.url.replace(/^http/, 'ws'), { mode: 'list', headers: false });
const { client } = shell.shell;
const plain = await openPlainDatabase();

afterAll(async () => {
  shell.close();
  await server.close();
  rmSync(folder, { recursive: true });
});

/** Imports into the table `t`, which is new unless `definition` is given. Returns the error, or '' if there is none. */
async function load(name: string, text: string, definition = '', flags = ''): Promise<string> {
  writeFileSync(join(folder, name), text);
  await query(client, 'DROP TABLE IF EXISTS t');
  if (definition !== '') await query(client, `CREATE TABLE t(${definition})`);
  const { ok, err } = await shell.script(`.import ${join(folder, name)} t ${flags}`);
  return ok ? '' : err;
}

const TEXTS = [
  ...[
    '',
    ' ',
    '007',
    '90210',
    '2026-01-05',
    '1.10',
    '12,50',
    '1e5',
    'Inf',
    '9e999',
    'TRUE',
    'NULL',
    'n/a',
    'Total',
  ],
  ...[
    '=1+1',
    'a;=1+1',
    "a;'=1",
    'a\r\n- b',
    '1,250.75',
    '-x',
    '@a',
    "'",
    "'007",
    "''=1",
    "'tis",
    "x'00ff'",
    'cafe',
    '{"base64":"AP8="}',
    '9223372036854775807',
  ],
  `${'long ü '.repeat(12_000)}\r\nend`,
];
const NAMES = [
  'id',
  'zip',
  'order',
  'Unit  Price',
  ' a ',
  '-delta',
  '=b',
  "'c",
  '2024',
  '7',
  'a,b',
  'a"b',
  'x\ny',
  '名',
  '',
  '__proto__',
];

const value: fc.Arbitrary<SqlValue> = fc.oneof(
  fc.constantFrom<SqlValue[]>(null, 1n, 2.5, 2, -5n, 2n ** 63n - 1n, -(2n ** 63n), 1e21, Infinity, -Infinity),
  fc.constantFrom(...TEXTS),
  fc.string({ unit: fc.constantFrom(...'a,;\t|"\'\n\r \0=1.é\ufeff😀'), maxLength: 5 }),
  fc.double({ noNaN: true }).filter((number) => !Object.is(number, -0)),
  fc.uint8Array({ maxLength: 4 }),
);
const table = fc
  .uniqueArray(fc.constantFrom(...NAMES), { minLength: 1, maxLength: 4, selector: foldName })
  .chain((names) =>
    fc.record({
      names: fc.constant(names),
      types: fc.tuple(
        ...names.map(() => fc.constantFrom('', '', 'TEXT', 'INTEGER', 'REAL', 'NUMERIC', 'BLOB')),
      ),
      generated: fc.constantFrom('', 'VIRTUAL', 'STORED'),
      rows: fc.array(fc.tuple(...names.map(() => value)), { minLength: 1, maxLength: 5 }),
    }),
  );

describe.each(['csv', 'raw-csv', 'json'] as const)('an export as %s', (format) => {
  it('imports into a new table, and into one with the same definition', async () => {
    await fc.assert(
      fc.property(table, async ({ names, types, generated, rows }) => {
        const columns = names.map((name, i) => `${quoteName(name)} ${types[i]}`);
        if (generated !== '') columns.unshift(`kind AS (typeof(${quoteName(names[0]!)})) ${generated}`);
        const values = rows.map((row) => `(${row.map(sqlLiteral).join()})`).join();
        for (const sql of [
          'DROP TABLE IF EXISTS t',
          `CREATE TABLE t(${columns})`,
          `INSERT INTO t VALUES ${values}`,
        ])
          expect(plain.run(sql)).toBe(null);
        const stored = plain.query('SELECT * FROM t');
        const writer = writerOf(format, stored.columns);
        const text = writer.head + stored.rows.map(writer.row).join('') + writer.tail;
        const exactly = stored.columns.map(
          (name) => `typeof(${quoteName(name)}), hex(${quoteName(name)}), quote(${quoteName(name)})`,
        );
        for (const definition of ['', columns.join()]) {
          expect(await load(format === 'json' ? 't.json' : 't.csv', text, definition)).toBe('');
          for (const sql of [`SELECT ${exactly} FROM t`, "SELECT name FROM pragma_table_xinfo('t')"])
            expect(await query(client, sql)).toEqual(plain.rows(sql));
        }
      }),
      { seed: 20_260_105, numRuns: 60 },
    );
  });
});

function exported(format: ExportFormat, names: readonly string[], rows: readonly SqlValue[][]): string {
  const writer = writerOf(format, names);
  return writer.head + rows.map(writer.row).join('') + writer.tail;
}

it.each(['csv', 'raw-csv', 'json'] as const)('imports an empty table as %s', async (format) => {
  for (const names of [['a'], ['a', 'b'], ['2024'], [' a ', '7']]) {
    const [file, text] = [format === 'json' ? 't.json' : 't.csv', exported(format, names, [])];
    expect(await load(file, text, names.map(quoteName).join())).toBe('');
    expect(await query(client, 'SELECT * FROM t')).toEqual([]);
    expect(await load(file, text)).toMatch(format === 'json' ? /cannot define a table/ : /^$/);
  }
});

it.each(['csv', 'raw-csv'] as const)(
  'keeps texts that any writer quotes, in %s with one name',
  async (format) => {
    for (const values of [[''], ['', 1n], ['1,200'], ['1,250.75', 2.5], ['12,50', null]]) {
      const rows = values.map((one) => [one]);
      for (const definition of ['', 'a']) {
        expect(await load('t.csv', exported(format, ['a'], rows), definition)).toBe('');
        expect(await query(client, 'SELECT * FROM t')).toEqual(rows);
      }
    }
  },
);

it('begins no formula where a spreadsheet splits at semicolons or tabs', async () => {
  const text = fc.string({ unit: fc.constantFrom(...'a;\t\r\n "\'=+-@'), maxLength: 8 });
  await fc.assert(
    fc.property(text, text, (name, one) => {
      const file = exported('csv', ['id', name], [[1n, one]]);
      expect(file).not.toMatch(/[;\t\r\n][" ]*[=+\-@]/);
      expect(
        valueOfField(
          `"${/^1,"(.*)"/s.exec(file.slice(file.lastIndexOf('\n1,') + 1))![1]!.replaceAll('""', '"')}`,
          'csv',
        ),
      ).toBe(one);
    }),
    { seed: 1, numRuns: 2_000 },
  );
});

describe('a file of another program', () => {
  const rows = () => query(client, 'SELECT * FROM t');

  it.each([
    ['quotes every field', '\ufeff"id","zip"\r\n"1","90210"\r\n', [[1n, 90_210n]]],
    ['quotes its only column', '"zip"\r\n"90210"\r\n', [[90_210n]]],
    ['quotes only its rows', 'id,zip\r\n"1","90210"\r\n', [[1n, 90_210n]]],
    ['quotes where it must', '"a, b",n\r\n"1,250.75",2\r\n', [[1250.75, 2n]]],
    ['has apostrophes of its own', '\ufeff"a","b"\r\n"\'007","\'tis"\r\n', [["'007", "'tis"]]],
  ])('that %s is read as before', async (_, text, expected) => {
    expect(await load('t.csv', text)).toBe('');
    expect(await rows()).toEqual(expected);
  });

  it('keeps objects in JSON as text', async () => {
    expect(await load('t.json', '[\n{"a":{"base64":"AP8="}}\n]\n')).toBe('');
    expect(await rows()).toEqual([['{"base64":"AP8="}']]);
  });

  it('loses an apostrophe only if the user says so', async () => {
    const saved = "id,zip\n1,'007\n2,'90210\n";
    expect(await load('t.csv', saved)).toMatch(
      /"'007" \(line 2\).*--apostrophes remove.*--apostrophes keep/s,
    );
    await load('t.csv', saved, '', '--apostrophes keep');
    expect(await rows()).toEqual([
      [1n, "'007"],
      [2n, "'90210"],
    ]);
    await load('t.csv', saved, '', '--apostrophes remove');
    expect(await rows()).toEqual([
      [1n, '007'],
      [2n, '90210'],
    ]);
  });

  it('may name a generated column', async () => {
    expect(await load('t.csv', 'twice,n\n4,2\n', 'n INT, twice AS (2 * n)')).toBe('');
    expect(await rows()).toEqual([[2n, 4n]]);
  });
});

/**
 * `.import` loads a file once or not at all, whatever stops it. The output of csv mode imports back
 * unchanged.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { query, type SqlClient } from '../../compute-node/sql-client/sql-client.ts';
import { quoteName, sqlLiteral } from '../../compute-node/sql-client/literals.ts';
import { ColumnValues } from '../../cli/features/import/text/column-values.ts';
import { Loader } from '../../cli/features/import/text/loader.ts';
import { parseImport } from '../../cli/features/import/text/options.ts';
import { ImportRecord } from '../../cli/features/import/text/unfinished.ts';
import type { SqlValue } from '../../compute-node/engine/api.ts';
import { startTestServer, type TestServer } from '../support/clients/hrana-server.ts';
import { ShellHarness } from '../support/clients/shell-harness.ts';

const folder = mkdtempSync(join(tmpdir(), 'tidemark-test-'));
const file = (name: string, content: string): string => {
  const path = join(folder, name);
  writeFileSync(path, content);
  return path;
};
let server: TestServer;
let volumes = 0;
let here: ShellHarness;
let client: SqlClient;

beforeAll(async () => {
  server = await startTestServer({ volumes: Array.from({ length: 40 }, (_, i) => `s${i}`) });
});
afterAll(async () => {
  here.close();
  await server.close();
  rmSync(folder, { recursive: true });
});
beforeEach(async () => {
  here?.close();
  here = await ShellHarness.open(`${server.url}/s${volumes++}`, { mode: 'list', headers: false });
  client = here.shell.client;
});

const countOf = async (table: string): Promise<number> =>
  Number((await query(client, `SELECT count(*) FROM ${table}`))[0]?.[0]);

describe('an import that is stopped', () => {
  it('by an interrupt leaves nothing behind, and says so', async () => {
    const path = file('long.csv', `n\n${Array.from({ length: 60_000 }, (_, i) => i).join('\n')}\n`);
    await here.script('create table t(n int);');
    const running = here.script(`.import ${path} t`);
    // The interrupt lands somewhere between the import's first and last request.
    await new Promise((wait) => setTimeout(wait, 150));
    await here.shell.interrupt();
    const { ok, err } = await running;
    const count = await countOf('t');
    expect([0, 60_000]).toContain(count);
    expect(ok).toBe(count > 0);
    if (count === 0) expect(err).toMatch(/Interrupted\n {2}No rows of .*long.csv were imported into t\.\n/);
  });

  it('within an open transaction rolls back only its own rows', async () => {
    await here.script('create table t(n int unique); begin; insert into t values (7);');
    const { err } = await here.script(`.import ${file('seven.csv', 'n\n6\n7\n')} t`);
    expect(err).toContain('seven.csv:3: the row could not be inserted');
    expect(await countOf('t')).toBe(1);
    await here.script('commit;');
    expect((await here.script('select n from t;')).out).toBe('7\n');
  });

  it('by a dangling reference names the row, and references within the file may be in any order', async () => {
    await here.script(
      'pragma foreign_keys=on; create table node(id integer primary key, up int references node);',
    );
    const { err } = await here.script(`.import ${file('orphan.csv', 'id,up\n1,2\n2,\n3,9\n')} node`);
    expect(err).toContain('orphan.csv:4: the row could not be inserted: FOREIGN KEY constraint failed');
    expect(await countOf('node')).toBe(0);
    expect((await here.script(`.import ${file('tree.csv', 'id,up\n1,2\n2,\n3,1\n')} node`)).ok).toBe(true);
  });
});

describe('an import in parts', () => {
  const rows = Array.from({ length: 5_500 }, (_, i) => ({ line: i + 2, names: null, values: [String(i)] }));
  const path = resolve(folder, 'large.csv');
  const from = {
    name: 'n',
    index: 0,
    values: new ColumnValues(),
    hasBlobForm: false,
    firstNonBlob: null,
    firstNonVector: null,
  };

  const loaderOf = (again: 'resume' | null, resumed: { rowCount: number; digest: string } | null): Loader =>
    new Loader({
      client,
      path,
      table: 't',
      options: { ...parseImport([path, 't'], null)!.options, again },
      plan: { columns: [{ name: 'n', from, convert: null }], create: null },
      record: new ImportRecord('t', path),
      hasRecord: resumed !== null,
      resumed,
      limits: { chars: 1_000_000, rows: 2_000 },
    });

  it('knows which parts are loaded, and resumes after them', async () => {
    await here.script('create table t(n int);');
    const first = loaderOf(null, null);
    await first.begin();
    for (const row of rows.slice(0, 4_100)) await first.add(row);
    // The connection drops without a clean shutdown.
    expect(await countOf('t')).toBe(4_000);
    const again = file('large.csv', `n\n${rows.map(({ values }) => values[0]).join('\n')}\n`);
    const requested = await here.script(`.import ${again} t`);
    expect(requested.err).toContain(
      `an interrupted import already loaded the first 4000 rows of ${path} into t`,
    );
    expect(requested.err).toContain('--resume (continue after those rows)');
    expect((await here.script(`.import ${again} t --resume`)).out).toMatch(/^1500 rows into t/);
    expect(await query(client, 'SELECT count(*), count(DISTINCT n), sum(n) FROM t')).toEqual([
      [5_500n, 5_500n, BigInt((5_499 * 5_500) / 2)],
    ]);
    expect((await here.script('.tables')).out).toBe('t\n');
    expect((await here.script(`.import ${again} t --resume`)).err).toContain('no interrupted import of');
  });

  it('does not resume with a different file', async () => {
    await here.script('create table t(n int);');
    const first = loaderOf(null, null);
    await first.begin();
    for (const row of rows.slice(0, 2_100)) await first.add(row);
    const { err } = await here.script(`.import ${file('large.csv', `n\n${'0\n'.repeat(5_500)}`)} t --resume`);
    expect(err).toContain('have changed in the file');
    expect(await countOf('t')).toBe(2_000);
  });
});

describe('what csv mode writes', () => {
  const text = fc.string({
    unit: fc.constantFrom('a', ',', ';', '\t', '|', '"', '\n', '\r', ' ', '\0', '1', '.', 'é', '#', '😀'),
    maxLength: 6,
  });
  const real = fc.double({ noNaN: true }).filter((value) => !Object.is(value, -0));
  const values = {
    TEXT: fc.oneof(text, fc.constantFrom('007', '1e5', '1.10', '12,50', 'Inf', 'NULL')),
    REAL: real,
    INTEGER: fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
  } as const;
  const type = fc.constantFrom('TEXT' as const, 'REAL' as const, 'INTEGER' as const);
  const table = fc.array(type, { minLength: 1, maxLength: 4 }).chain((types) =>
    fc.record({
      types: fc.constant(types),
      names: fc.uniqueArray(
        fc.string({ unit: fc.constantFrom('a', 'b', ' ', ',', ';', '"', 'ö'), minLength: 1, maxLength: 5 }),
        {
          minLength: types.length,
          maxLength: types.length,
          selector: (name) => name.trim(),
        },
      ),
      rows: fc.array(
        fc.tuple(...types.map((one) => fc.option(values[one] as fc.Arbitrary<SqlValue>, { nil: null }))),
        {
          maxLength: 6,
        },
      ),
    }),
  );

  it('imports as the same table, and as a new table holds the same texts', async () => {
    await fc.assert(
      fc.property(table, async ({ types, names, rows }) => {
        fc.pre(names.every((name) => name.trim() !== ''));
        const columns = names.map((name) => quoteName(name.trim()));
        const declared = columns.map((name, i) => `${name} ${types[i]}`).join(', ');
        await here.script(
          `drop table if exists a; drop table if exists b; drop table if exists c; create table a(${declared}); create table b(${declared});`,
        );
        for (const row of rows)
          await query(client, `INSERT INTO a VALUES (${row.map((v) => sqlLiteral(v)).join(',')})`);
        const written = (await here.script('.mode csv\n.headers on\nselect * from a;\n.mode list')).out;
        const path = file('round.csv', written);
        const keep = '--keep-rows totals,units,headers,notes,empty';
        expect(await here.script(`.import ${path} b ${keep} --decimal .`)).toMatchObject({ ok: true });
        expect(await query(client, 'SELECT * FROM b')).toEqual(await query(client, 'SELECT * FROM a'));
        expect((await here.script(`.import ${path} c --header --no-numbers --decimal . ${keep}`)).ok).toBe(
          true,
        );
        expect((await here.script('.mode csv\n.headers on\nselect * from c;\n.mode list')).out).toBe(written);
      }),
      { numRuns: 80 },
    );
  });
});

/** An import stores what the file means, or writes nothing and names the options that decide it. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeEach, describe, expect, it } from 'vitest';
import { query } from '../../../../../../compute-node/sql-client/sql-client.ts';
import { startTestServer } from '../../../../../support/clients/hrana-server.ts';
import { ShellHarness } from '../../../../../support/clients/shell-harness.ts';

const folder = mkdtempSync(join(tmpdir(), 'tidemark-readings-'));
const server = await startTestServer();
const here = await ShellHarness.open(server.url.replace(/^http/, 'ws'));

afterAll(async () => {
  here.close();
  await server.close();
  rmSync(folder, { recursive: true });
});
beforeEach(async () => {
  here.shell.ask = null;
  await here.script('DROP TABLE IF EXISTS t;');
});

function run(text: string, options = ''): ReturnType<ShellHarness['script']> {
  const path = join(folder, text.startsWith('[') ? 'file.json' : 'file.csv');
  writeFileSync(path, text);
  return here.script(`.import ${options} "${path}" t`);
}

const valuesOf = async (sql: string): Promise<unknown[]> => (await query(here.shell.client, sql)).flat();

async function load(text: string, options = ''): Promise<unknown[]> {
  const { ok, err } = await run(text, options);
  expect(ok, err).toBe(true);
  return valuesOf('SELECT v FROM t');
}

/** Expects a refusal that names `options`, and follows it. */
async function loadAsAdvised(text: string, options: string): Promise<unknown[]> {
  const state = (): Promise<unknown[]> => valuesOf('SELECT * FROM t').catch(() => ['no table']);
  const before = await state();
  const { ok, err } = await run(text);
  expect([ok, await state()]).toEqual([false, before]);
  expect(err).toContain(`${options} (`);
  return load(text, options);
}

const csvOf = (values: readonly string[]): string =>
  `item,v\n${values.map((v) => `thing,"${v}"\n`).join('')}`;

describe('a new table', () => {
  it.each([
    [
      ['9.50', '12.50', '100.00'],
      [9.5, 12.5, 100],
    ],
    [
      ['9.50', '12', '3.25'],
      [9.5, 12, 3.25],
    ],
    [
      ['2', '3.0', '+5', ' 1e3 ', '.5', '0', '0.00'],
      [2, 3, 5, 1000, 0.5, 0, 0],
    ],
    [
      ['1,250.75', '1,200', '12,34,567'],
      [1250.75, 1200, 1234567],
    ],
    [
      ['1 200.50', '−3'],
      [1200.5, -3],
    ],
    [
      ['1.234', '2.500'],
      [1.234, 2.5],
    ],
    [
      ['1e+05', '1.000000000000000056e-01'],
      [100000, 0.1],
    ],
    [
      ['9007199254740993', '1.50'],
      [9007199254740993n, 1.5],
    ],
    [
      ['1', '', '2'],
      [1n, null, 2n],
    ],
  ])('reads %j as numbers', async (written, values) => {
    expect(await load(csvOf(written))).toEqual(values);
  });

  it.each([
    [['00501', '90210']],
    [['+491701234567', '+351 912 345 678']],
    [['12345678901234567890123', '1']],
    [['1984', 'Dune']],
    [['2024-01-31', '31.01.2024', '10:30']],
    [['1.2.3', '1.10', '10.0.0.1']],
    [['NA', 'DE']],
  ])('keeps %j as text', async (written) => {
    expect(await load(csvOf(written))).toEqual(written);
  });

  it.each([
    [['1 200', '950'], '--numbers', [1200n, 950n]],
    [["1'200", '950'], '--text v', ["1'200", '950']],
    [['1,200', '950'], '--decimal .', [1200n, 950n]],
    [['1,200', '950'], '--decimal ,', [1.2, 950]],
    [['1.200', '950'], '--decimal ,', [1200n, 950n]],
    [['1.250', '12,50', '1 000,5'], '--decimal ,', [1250, 12.5, 1000.5]],
    [['1.10', '1.9'], '--text v', ['1.10', '1.9']],
    [['1.10', '1.9'], '--numbers', [1.1, 1.9]],
    [['310.1', '310.10', '310.01'], '--text v', ['310.1', '310.10', '310.01']],
    [['250', '250.00', '250.01'], '--text v', ['250', '250.00', '250.01']],
    [['1.125', '1.1250'], '--numbers', [1.125, 1.125]],
    [['009.50', '100.00'], '--numbers', [9.5, 100]],
    [['12E3', '140'], '--text v', ['12E3', '140']],
    [['$12.50', '($3.00)'], '--numbers', [12.5, -3]],
    [['12%', '3 %'], '--numbers', [12n, 3n]],
    [['$12', '€3'], '--text v', ['$12', '€3']],
    [['12,50', '3.25'], '--text v', ['12,50', '3.25']],
    [['n/a', '1.5', '-'], "--null 'n/a,-'", [null, 1.5, null]],
    [['9.50', 'free', '3.00'], '--text v', ['9.50', 'free', '3.00']],
    [['0.1000000000000000055', '1.5'], '--text v', ['0.1000000000000000055', '1.5']],
    [['1e999', '1.5'], '--text v', ['1e999', '1.5']],
  ])('needs for %j the option %s', async (written, options, values) => {
    expect(await loadAsAdvised(csvOf(written), options)).toEqual(values);
  });

  it('asks about codes that clash only after many others', async () => {
    const codes = [...Array.from({ length: 3_000 }, (_, i) => `${i}.01`), '4000.1', '4000.10'];
    expect(await loadAsAdvised(csvOf(codes), '--text v')).toEqual(codes);
  });

  it.each(['conversion_rate', 'version', 'load_balancer', 'price'])('ignores the name %s', async (name) => {
    expect((await run(`a,${name}\nx,1.10\ny,1.9\n`)).err).toContain(`--text ${name} (`);
    expect((await run(`a,${name}\nx,1.10\ny,1.45\n`)).err).toBe('');
    expect(await valuesOf(`SELECT ${name} FROM t`)).toEqual([1.1, 1.45]);
  });

  it('keeps every spelling with --no-numbers', async () => {
    expect(await load(csvOf(['9.50', '1 200', 'n/a']), '--no-numbers')).toEqual(['9.50', '1 200', 'n/a']);
  });

  it.each([
    ['a;v\nx;1.234\n', '--decimal ,', [1234n]],
    ['[{"v":"9.50"},{"v":"100.00"}]', '--numbers', [9.5, 100]],
    ['[{"v":1},{"v":"2"}]', '--numbers', [1n, 2n]],
    ['[{"v":1},{"v":"n/a"}]', '--null n/a', [1n, null]],
    ['[{"v":1},{"v":"n/a"}]', '--text v', [1n, 'n/a']],
  ])('needs for %j the option %s', async (text, options, values) => {
    expect(await loadAsAdvised(text, options)).toEqual(values);
  });

  it('keeps whole numbers that JSON has as strings', async () => {
    expect(await load('[{"v":"12"},{"v":"7"}]')).toEqual(['12', '7']);
  });

  it('asks at a terminal, about each column that an answer would change', async () => {
    const answers = ['3', '1'];
    here.shell.ask = async () => answers.shift() ?? '';
    const { err } = await run('v,b\u001b[2J\n1 200,1.10\n5,1.9\n');
    expect(err).toContain('v has values like "1 200" (line 2), and b\\x1b[2J has values like "1.10"');
    expect(await valuesOf('SELECT * FROM t')).toEqual([1200n, '1.10', 5n, '1.9']);
  });

  it('does not take a row of data for the header', async () => {
    expect((await run('Ann,31\nBob,4\n')).err).toContain('--no-header (');
    expect((await run('land,2023,2024\nPT,31,4\n')).ok).toBe(true);
  });
});

describe('an existing table', () => {
  it.each([
    ['REAL', ['1 200', '9.50', '007'], [1200, 9.5, 7]],
    ['BOOLEAN', ['true', 'FALSE', '1'], [1n, 0n, 1n]],
    ['DATETIME', ['2024-01-31 10:00'], ['2024-01-31 10:00']],
    ['BINARY_DOUBLE', ['20', '1250'], [20, 1250]],
    ['BINARY_INTEGER', ['20'], [20n]],
    ['BLOB SUB_TYPE TEXT', ['cafe'], ['cafe']],
    ['DECIMAL_TEXT', ['9.50', '007'], ['9.50', '007']],
    ['VARBINARY(1)', ['20'], [Uint8Array.of(0x20)]],
    ['TEXT', ['1,200', '9.50'], ['1,200', '9.50']],
  ])('reads a column of the type %s', async (type, written, values) => {
    await here.script(`CREATE TABLE t (item, v ${type});`);
    expect(await load(csvOf(written))).toEqual(values);
  });

  it.each([
    [csvOf(['1', 'n/a']), '--null n/a', [1n, null]],
    [csvOf(['1', '']), "--null ''", [1n, null]],
    [csvOf(['one']), '--text v', ['one']],
    [csvOf(['1,200']), '--decimal .', [1200n]],
    [csvOf(['12345678901234567890123']), '--numbers', [1.2345678901234568e22]],
    ['[{"v":"$5"}]', '--numbers', [5n]],
  ])('needs for %j the option %s', async (text, options, values) => {
    await here.script('CREATE TABLE t (item, v INT);');
    expect(await loadAsAdvised(text, options)).toEqual(values);
  });

  it('loses no value of keys that differ in case', async () => {
    await here.script('CREATE TABLE t (v);');
    expect((await run('[{"v":1},{"V":2}]')).err).toContain('only in case');
  });
});

describe('rows that may not be data', () => {
  it.each([
    ['item,v\na,1\nb,5\nc,2\nTotal,8\n', 'totals'],
    ['item,v\na,1\nb,5\nc,2\n,8\n', 'totals'],
    ['id,v\n1,1\n2,5\nEast Total,6\n3,2\nWest Total,2\nGrand Total,8\n', 'totals'],
    ['[{"a":"x","v":1},{"a":"y","v":5},{"a":"z","v":2},{"a":"Total","v":8}]', 'totals'],
    ['item,v\n,EUR\na,1\nb,5\nc,2\n', 'units'],
    ['item,v\na,1\nitem,v\nb,5\nc,2\n', 'headers'],
    ['id,w,v\n1,x,1\n2,x,5\n3,x,2\nSource: shop,,\n', 'notes'],
    ['item,v\na,1\n,\nb,5\nc,2\n,\n', 'empty'],
    ['v\n1\n5\n2\n\n', 'empty'],
    ['item,w,v\na,x,1\n,\nb,x,5\n,,,,\nc,x,2,\n', 'empty'],
    ['id,w,v\n1,x,1\n2,x,5\n3,x,2\nSource: shop\n', 'notes'],
    ['item,w,v\na,x,1\nb,x,5\nc,x,2\nd,x', 'short'],
  ])('in %j are %s', async (text, kind) => {
    expect(await loadAsAdvised(text, `--skip-rows ${kind}`)).toEqual([1n, 5n, 2n]);
  });

  it.each([
    'name,v,ended\nash,1,x\nbirch,5\ncedar\n',
    'name;v;ended\nash;1;x\nbirch;5\ncedar\n',
    'name\tv\tended\nash\t1\nbirch\t5\ncedar\n',
  ])('in %j lack their last fields', async (text) => {
    expect(await loadAsAdvised(text, '--keep-rows short')).toEqual([1n, 5n, null]);
  });

  it.each(['1\n2,5\n', '1\n2,5,x\n'])('in %j are short without a header', async (text) => {
    await here.script('CREATE TABLE t (id, v INT, w);');
    expect((await run(text, '--no-header')).err).toContain('--keep-rows short');
    expect(await load(text, '--no-header --keep-rows short')).toEqual([null, 5n]);
  });

  it('are imported on request', async () => {
    expect(await loadAsAdvised('item,v\nShell,1\nTotal,5\n', '--keep-rows totals')).toEqual([1n, 5n]);
  });

  it.each(['item,v\na,1\nb,2\nc,3\nd,6\n', 'item,v\nShell,1\nTotal,5\nBP,2\n', 'a,b,v\nAnn,x,1\nBob,,\n'])(
    'are not seen in %j',
    async (text) => {
      expect(await load(text)).toHaveLength(text.split('\n').length - 2);
    },
  );
});

it('loads 2,000 columns, and explains one more', async () => {
  const fileOf = (count: number): string =>
    ['a_rather_long_name_for_one_of_the_columns_', '', '1']
      .map((start) => `${Array.from({ length: count }, (_, i) => `${start}${i + 1}`).join()}\n`)
      .join('');
  expect((await run(fileOf(2_001))).err).toContain('a table can have at most 2000');
  for (const rows of [2n, 4n]) {
    expect((await run(fileOf(2_000))).err).toBe('');
    expect(await valuesOf('SELECT count(*) FROM t')).toEqual([rows]);
  }
});

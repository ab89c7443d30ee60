/** Amounts in CSV files become numbers on request, and never become text without a warning. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { query } from '../../compute-node/features/dump/sql-client.ts';
import { startTestServer, type TestServer } from '../support/clients/hrana-server.ts';
import { ShellHarness } from '../support/clients/shell-harness.ts';

const folder = mkdtempSync(join(tmpdir(), 'tidemark-numbers-'));
let server: TestServer;
let here: ShellHarness;

beforeAll(async () => {
  server = await startTestServer();
  here = await ShellHarness.open(server.url);
});
afterAll(async () => {
  here.close();
  await server.close();
  rmSync(folder, { recursive: true });
});
beforeEach(async () => {
  here.shell.ask = null;
  await here.script('DROP TABLE IF EXISTS t;');
});

/** Returns the warnings. */
async function load(text: string, options = ''): Promise<string> {
  const path = join(folder, 'file.csv');
  writeFileSync(path, text);
  const { ok, err } = await here.script(`.import ${options} "${path}" t`);
  expect(ok, err).toBe(true);
  return err;
}

function loadPrices(prices: readonly string[], options = ''): Promise<string> {
  return load(`item,price\n${prices.map((price) => `thing,"${price}"\n`).join('')}`, options);
}

async function prices(): Promise<unknown[]> {
  return (await query(here.shell.client, 'SELECT price FROM t')).flat();
}

it.each([
  [['12.50', '3.00', '1250.75'], '--numbers', [12.5, 3, 1250.75]],
  [['2', '2.0', '+5', ' 1e3 ', '.5'], '--numbers', [2, 2, 5, 1000, 0.5]],
  [['1,250.75', '99.90'], '--numbers', [1250.75, 99.9]],
  [['1,250', '7'], '--numbers --decimal .', [1250, 7]],
  [['1.250', '12,50'], '--numbers --decimal ,', [1250, 12.5]],
  [['9007199254740993', '1.50'], '--numbers', [9007199254740993n, 1.5]],
  [['1', '2'], '--numbers', [1n, 2n]],
  [['1.10', '1.9'], '--no-numbers', ['1.10', '1.9']],
])('reads %j with %s', async (written, options, values) => {
  expect(await loadPrices(written, options)).toBe('');
  expect(await prices()).toEqual(values);
});

it.each([
  [['12.50', '99.90'], '', /price is TEXT, so it compares and sorts as text: "12.50" \(line 2\).*--numbers/],
  [['1,250.75', '99.9'], '', /"1,250.75".*--numbers/],
  [['12,50', '3'], '', /compares and sorts as text.*--decimal ,/],
  [['12', 'n/a'], '', /price is TEXT.*because of "n\/a" \(line 3\)/],
  [['n/a', '1.5', 'n/a'], '', /because of "n\/a"/],
  [['12.50', 'n/a', '3.00'], '', /because of "n\/a"/],
  [['$12.50', '$3.00'], '', /compares and sorts as text/],
  [['1 250,75', '2 000,00'], '', /is formatted/],
  [['00501', '90210'], '--numbers', /because of "00501"/],
  [['0.1000000000000000055', '1.50'], '--numbers', /because of "0.1000/],
  [['1e999', '1.50'], '--numbers', /because of "1e999"/],
])('keeps %j as text with %j, and says why', async (written, options, warning) => {
  expect(await loadPrices(written, options)).toMatch(warning);
  expect(await prices()).toEqual(written);
});

it.each([
  ['12.50', '1', 12.5],
  ['12.50', '2', '12.50'],
  ['12,50', '1', 12.5],
  ['1,250', '2', 1250],
])('asks about %s at a terminal, and follows answer %s', async (written, response, value) => {
  here.shell.ask = async () => response;
  expect(await loadPrices([written])).toContain(`price has values like "${written}"`);
  expect(await prices()).toEqual([value]);
});

it.each([
  ['item,price\na,1\nb,5\nTotal,6\n,\n', /line 4 looks like a total/],
  ['item,price\na,1\nb,5\nc,2\n,8\n', /line 5 looks like a total/],
  ['item,price\n,EUR\na,1\nb,5\n', /line 2 looks like a row of units/],
  ['item,price\na,1\nb,2\nc,3\nd,6\n', /^$/],
])('warns about rows that are not data in %j', async (text, warning) => {
  expect(await load(text)).toMatch(warning);
});

it('warns about a point that may separate thousands, beside decimal commas', async () => {
  expect(await load('price;count\n12,50;3\n9,90;1.200\n', '--numbers')).toMatch(/count: "1.200".*thousands/);
});

it('says which values of a numeric column stay text', async () => {
  await here.script('CREATE TABLE t(item, price REAL);');
  expect(await loadPrices(['1', 'n/a'])).toBe(
    '  price is REAL, but 1 value is not a number and was stored as text: "n/a" (line 3)\n',
  );
});

it('escapes control characters in its notes', async () => {
  expect(await load('a,b\u001b[2J\n1,1.50\n')).toContain('b\\x1b[2J is TEXT');
});

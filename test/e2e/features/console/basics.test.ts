/** Copy, export, import, keys, JSON, Connect, labels and Insights, in a browser. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import type { InsightsReport } from '../../../../compute-node/features/insights/report.ts';
import {
  button,
  closeBrowser,
  find,
  isSkipped,
  MAIN,
  openConsole,
  startCluster,
  type TestCluster,
  type TestPage,
} from './browser.ts';

const TOKEN = 'a-token-for-tests';
const ENV = { ...process.env, TIDEMARK_AUTH_TOKEN: TOKEN };
const BIG = '9223372036854775807';
const LONG = `${'ü'.repeat(500)}\r\nend`;

describe.skipIf(isSkipped)('the basics of the console', () => {
  let cluster: TestCluster;
  let folder: string;
  let opened: TestPage | null = null;

  const cli = (...args: string[]): string =>
    execFileSync(process.execPath, [MAIN, ...args], {
      cwd: folder,
      env: ENV,
      encoding: 'utf8',
      stdio: 'pipe',
    }).trim();

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'tidemark-console-'));
    cli('token', 'keygen');
    cluster = await startCluster([], {
      TIDEMARK_AUTH_TOKEN: TOKEN,
      TIDEMARK_AUTH_KEYS: join(folder, 'tidemark-token.pub'),
    });
    for (const sql of [
      'CREATE TABLE author(id INTEGER PRIMARY KEY, name TEXT NOT NULL)',
      'CREATE TABLE book(id INTEGER PRIMARY KEY, author INTEGER REFERENCES AUTHOR, title TEXT, cover BLOB, meta TEXT)',
      `INSERT INTO author VALUES (1, 'Ann'), (${BIG}, '李白')`,
      `INSERT INTO book VALUES (1, ${BIG}, '=1+1', x'00ff', '{"n":${BIG},"tags":["a"]}'), (2, NULL, '${LONG}', NULL, '')`,
      'CREATE VIEW titles AS SELECT title FROM book',
      'CREATE TABLE many AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2500) SELECT i FROM n',
    ])
      await cluster.sql(sql);
  });
  afterAll(async () => {
    await closeBrowser();
    await cluster?.stop();
    rmSync(folder, { recursive: true });
  });
  afterEach(async () => {
    const { page, faults } = opened ?? {};
    opened = null;
    await page?.context().close();
    expect(faults ?? []).toEqual([]);
  });

  const open = async (hash: string, token = TOKEN): Promise<Page> => {
    opened = await openConsole(cluster.url, hash, { permissions: ['clipboard-read', 'clipboard-write'] });
    await opened.page.getByLabel('Token').fill(token);
    await opened.page.keyboard.press('Enter');
    return opened.page;
  };
  const exported = async (page: Page, format: RegExp): Promise<string> => {
    await button(page, 'Export').click();
    const [download] = await Promise.all([page.waitForEvent('download'), button(page, format).click()]);
    return readFileSync(await download.path(), 'utf8');
  };
  const chooseFile = async (page: Page, name: string, content: string | Buffer): Promise<void> => {
    writeFileSync(join(folder, name), content);
    await find(page, 'Import a file');
    await page.locator('input[type=file]').setInputFiles(join(folder, name));
  };
  const importButton = (page: Page) => button(page.getByRole('dialog'), 'Import');

  it.each(['with', 'without'])('copies whole cells and rows %s the Clipboard API', async (api) => {
    const page = await open('#/main/data/book');
    const clipboard = await page.evaluateHandle(() => navigator.clipboard);
    if (api === 'without')
      await page.evaluate(() => void Object.defineProperty(navigator, 'clipboard', { value: undefined }));
    const copied = () => expect.poll(() => clipboard.evaluate((real) => real.readText()));
    await page.getByRole('gridcell', { name: /^üüü/ }).click();
    await page.keyboard.press('Control+c');
    await copied().toBe(LONG);
    await page.keyboard.press('Shift+ArrowUp');
    await page.keyboard.press('Control+c');
    await copied().toBe(`1\t${BIG}\t=1+1\tx'00ff'\t{"n":${BIG},"tags":["a"]}\n2\t\t"${LONG}"\t\t`);
    await page.getByRole('link', { name: 'titles' }).click();
    await page.getByRole('grid', { name: 'Rows of titles' }).getByText(/^üüü/).click();
    await button(page, 'Copy').click();
    await button(page, 'Copy 1 row as JSON').click();
    await copied().toBe(`[ \t\n${JSON.stringify({ title: LONG })}\n]\n`);
  });

  it('exports every value of a table unchanged, or safe for spreadsheets', async () => {
    const page = await open('#/main/data/book');
    expect(await exported(page, /^CSV/)).toBe(
      `\ufeff"id","author","title","cover",meta\r\n1,'${BIG},"'=1+1",x'00ff',"{""n"":${BIG},""tags"":[""a""]}"\r\n2,,"${LONG}",,""\r\n`,
    );
    const json = await exported(page, /^JSON/);
    expect(json).toContain(`{"id":1,"author":${BIG},"title":"=1+1","cover":{"base64":"AP8="}`);
    expect(JSON.parse(json)[1]).toEqual({ id: 2, author: null, title: LONG, cover: null, meta: '' });
    const filters = encodeURIComponent(JSON.stringify([{ column: 'i', operator: 'more', value: '2000' }]));
    await page.goto(`${cluster.url}/-/#/main/data/many?sort=-i&filters=${filters}`);
    await page.getByText('500 rows').waitFor();
    expect(JSON.parse(await exported(page, /^JSON/))).toEqual(
      Array.from({ length: 500 }, (_, i) => ({ i: 2500 - i })),
    );
  });

  it('exports all rows of a result, and no file if the response is cut', async () => {
    const page = await open(`#/main/sql?q=${encodeURIComponent('SELECT i AS typed FROM many')}`);
    await page.getByRole('textbox', { name: 'SQL' }).press('Control+Enter');
    await page.getByText('The first 1,000 rows').waitFor();
    expect(JSON.parse(await exported(page, /^JSON/))).toHaveLength(2500);
    await page.route('**/v3/cursor', (route) =>
      route.fulfill({ body: '{"baton":null}\n{"type":"row","row":[{"type":"null"}]}\n' }),
    );
    await button(page, 'Export').click();
    await button(page, /^JSON/).click();
    await page.getByText('The export failed, and no file was saved').waitFor();
  });

  it('imports a CSV file as the shell does, and asks what the shell asks', async () => {
    const page = await open('#/main/data/book');
    await chooseFile(
      page,
      'shop.csv',
      Buffer.from(`name;zip;price;n\r\nMüller;01067;12,50;${BIG}\r\n"Köln; Süd";50667;3,10;\r\n`, 'latin1'),
    );
    await importButton(page).click();
    await page.getByText(/^shop\.csv is not UTF-8 text \(see line 2\)/).waitFor();
    await page.getByText('Name its encoding with the option “Encoding”, such as').waitFor();
    await page.getByLabel('Encoding (--encoding)').fill('windows-1252');
    await importButton(page).click();
    await button(page, 'numbers, such as 12.5').click();
    await page.getByText('fields are separated by ";"').waitFor();
    await button(page, 'Done').click();
    await page.getByRole('gridcell', { name: 'Müller' }).waitFor();
    cli(
      'sql',
      `${cluster.url}/main/`,
      '-e',
      '.import shop.csv by_shell --encoding windows-1252 --numbers --decimal ,',
    );
    const rowsOf = (table: string) =>
      cluster.sql(`SELECT name, zip, price, quote(n), typeof(n) FROM ${table}`);
    expect(await rowsOf('shop')).toEqual([
      ['Müller', '01067', 12.5, BIG, 'integer'],
      ['Köln; Süd', '50667', 3.1, 'NULL', 'null'],
    ]);
    expect(await rowsOf('shop')).toEqual(await rowsOf('by_shell'));
  });

  it('imports all rows or none, within the role of the token', async () => {
    await cluster.sql('CREATE TABLE tag(id INTEGER PRIMARY KEY, name TEXT)');
    const page = await open(
      '#/main/data/tag',
      cli('token', 'create', '--unbound', '--volume', 'main', '--role', 'write', '--expires', '1h'),
    );
    const rows = `id,name\n${Array.from({ length: 12_000 }, (_, i) => `${i},t${i}\n`).join('')}`;
    await chooseFile(page, 'new.csv', `${rows}5,again\n`);
    await page.getByText('Creating a table needs the schema role').waitFor();
    expect(await importButton(page).isDisabled()).toBe(true);
    await page
      .getByRole('dialog')
      .getByLabel(/^Table/)
      .fill('tag');
    await importButton(page).click();
    await page.getByText(/Line 12002 could not be inserted: .*UNIQUE/).waitFor();
    expect(await cluster.sql('SELECT count(*) FROM tag')).toEqual([[0]]);
    await button(page, 'Cancel').click();
    await chooseFile(page, 'tag.csv', rows);
    await importButton(page).click();
    await page.getByText('Imported 12,000 rows into tag').waitFor();
    expect(await cluster.sql('SELECT count(*) FROM tag')).toEqual([[12_000]]);
  });

  it('imports a SQLite file as a new volume, and rejects a truncated one', async () => {
    const response = await fetch(`${cluster.url}/-/volumes/main/database`, {
      headers: { authorization: `Bearer ${TOKEN}` },
    });
    const bytes = Buffer.from(await response.arrayBuffer());
    const page = await open('#/main/data/book');
    await chooseFile(page, 'cut.db', bytes.subarray(0, 5000));
    const refusal = page.waitForResponse('**/database?*');
    await importButton(page).click();
    expect((await refusal).status()).toBeLessThan(500);
    await page
      .getByRole('alert')
      .getByText(/cut\.db/)
      .first()
      .waitFor();
    await button(page, 'Cancel').click();
    await chooseFile(page, 'My Library.sqlite', bytes);
    await importButton(page).click();
    await page.waitForURL(/#\/my-library\/data/);
    expect(await cluster.sql('SELECT name FROM author', 'my-library/')).toEqual([['Ann'], ['李白']]);
    expect(JSON.stringify(await cluster.admin('GET', 'volumes'))).not.toContain('"cut"');
  });

  it('asks before it uploads a database whose commits may be in its log', async () => {
    const path = join(folder, 'running.db');
    const database = new DatabaseSync(path);
    database.exec('PRAGMA journal_mode = WAL; CREATE TABLE t(a); INSERT INTO t VALUES (1), (2), (3)');
    const page = await open('#/main/data/book');
    await chooseFile(page, 'running.db', readFileSync(path));
    await page.getByText('The newest commits of this database may be in running.db-wal').waitFor();
    expect(await importButton(page).isDisabled()).toBe(true);
    database.close();
    await button(page, 'Cancel').click();
    await chooseFile(page, 'running.db', readFileSync(path));
    await page.getByLabel('No program has the database open').check();
    await importButton(page).click();
    await page.waitForURL(/#\/running\/data/);
    expect(await cluster.sql('SELECT count(*) FROM t', 'running/')).toEqual([[3]]);
  });

  it('shows keys and types, and follows a foreign key', async () => {
    const page = await open('#/main/data/book');
    await page.getByRole('columnheader', { name: 'id PK INTEGER' }).waitFor();
    await page.getByRole('columnheader', { name: 'author FK INTEGER' }).waitFor();
    await page.getByRole('link', { name: 'Show the row in author' }).click();
    await page.getByRole('gridcell', { name: '李白' }).waitFor();
    expect(await page.getByRole('gridcell', { name: 'Ann' }).count()).toBe(0);
    await page.goBack();
    await page.getByRole('gridcell', { name: '=1+1' }).click();
    await page.keyboard.press('ArrowLeft');
    await page.locator('.here .grid-link').waitFor();
    await page.keyboard.press('Alt+Enter');
    await page.getByRole('gridcell', { name: '李白' }).waitFor();
  });

  it('edits JSON on several lines, and keeps its numbers', async () => {
    const page = await open('#/main/data/book');
    await page.getByRole('gridcell', { name: /tags/ }).dblclick();
    const editor = page.getByRole('textbox', { name: 'meta' });
    const shown = await editor.inputValue();
    expect(shown).toBe(`{\n  "n": ${BIG},\n  "tags": [\n    "a"\n  ]\n}`);
    await editor.fill(shown.slice(0, -1));
    await page.getByText('Not valid JSON').waitFor();
    await editor.fill(shown.replace('"a"', '"a",\n"b"'));
    await button(page, 'Apply').click();
    await button(page, 'Review').click();
    await page.getByRole('button', { name: 'Write' }).click();
    await page.getByText('1 row of book written').waitFor();
    expect(await cluster.sql('SELECT meta FROM book WHERE id = 1')).toEqual([
      [`{"n":${BIG},"tags":["a","b"]}`],
    ]);
  });

  it('shows snippets that connect, and labels the metrics of the cluster', async () => {
    const page = await open('#/main/cluster');
    for (const label of ['Redo records written per second', '1 minute ago', 'Write latency', 'Disk used'])
      await page.getByText(label).first().waitFor();
    await button(page, 'Connect').click();
    await page.getByText(`${cluster.url}/main/`, { exact: true }).waitFor();
    const script = (await page.locator('.snippet code').textContent())!;
    expect(script).not.toContain(TOKEN);
    expect(
      execFileSync(process.execPath, ['--input-type=module', '-e', script], {
        env: { ...ENV, NO_COLOR: '1' },
        encoding: 'utf8',
      }),
    ).toContain('one');
  });

  it('lists in Insights what the user typed, and nothing that Tidemark ran itself', async () => {
    await cluster.admin('POST', 'volumes', { name: 'quiet' });
    const sent = [
      'CREATE TABLE t(id INTEGER PRIMARY KEY)',
      'INSERT INTO t DEFAULT VALUES',
      'DELETE FROM t',
    ] as const;
    await cluster.sql(sent[0], 'quiet/');
    await cluster.sql(sent[1], 'quiet/');
    await cluster.admin('POST', 'volumes/quiet/snapshots', { name: 's' });
    await cluster.admin('POST', 'clones', { source: 'quiet', name: 'other' });
    await cluster.sql('INSERT INTO t VALUES (2)', 'other/');
    await cluster.sql(sent[2], 'quiet/');
    await cluster.admin('POST', 'restore-rows', { from: 'quiet@s', select: 'SELECT * FROM t' });
    await cluster.admin('POST', 'merge', { from: 'other', into: 'quiet' });
    const dump = await fetch(`${cluster.url}/quiet/dump`, { headers: { authorization: `Bearer ${TOKEN}` } });
    expect(await dump.text()).toContain('VALUES(2)');
    cli('diff', 'quiet', 'quiet', '--url', cluster.url);
    cli('sql', `${cluster.url}/quiet/`, '-e', '.dump');
    const page = await open('#/quiet/data/t');
    await page.getByText('2 rows').waitFor();
    await page.getByRole('region', { name: 't', exact: true }).getByRole('link', { name: 'SQL' }).click();
    await page.getByRole('textbox', { name: 'SQL' }).press('Control+Enter');
    await page.getByRole('grid', { name: 'Result' }).waitFor();
    const { statements } = (await cluster.admin('GET', 'insights?volume=quiet')) as InsightsReport;
    expect(statements.map(({ sql }) => sql).sort()).toEqual([...sent, 'SELECT * FROM t LIMIT ?'].sort());
  });
});

/** No edit on the Data screen overwrites, doubles or loses anything, whatever other clients and the network do. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Page, Route } from 'playwright-core';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import {
  button,
  closeBrowser,
  find,
  isSkipped,
  openConsole,
  startCluster,
  type TestCluster,
  type TestPage,
} from './browser.ts';

describe.skipIf(isSkipped)('the Data screen', () => {
  const folder = mkdtempSync(join(tmpdir(), 'tidemark-console-'));
  let cluster: TestCluster;
  let opened: TestPage;
  let page: Page;

  beforeAll(async () => {
    cluster = await startCluster(['--storage-processes', '3', '--deadline-factor', '1']);
    opened = await openConsole(cluster.url);
    ({ page } = opened);
  });
  afterAll(async () => {
    await closeBrowser();
    await cluster?.stop();
    rmSync(folder, { recursive: true });
  });
  afterEach(async () => {
    await page.unrouteAll();
    await page.evaluate(() => sessionStorage.clear());
    expect(opened.faults).toEqual([]);
  });

  /** Creates the table, and shows it in a page that has just loaded. */
  const open = async (table: string, definition: string, rows: string): Promise<void> => {
    await cluster.sql(`CREATE TABLE ${table}${definition}`);
    await cluster.sql(`INSERT INTO ${table} ${rows}`);
    await page.goto(`${cluster.url}/-/?${table}#/main/data/${table}`);
    await page.getByRole('gridcell').first().waitFor();
  };
  const cell = (name: string | RegExp) => page.getByRole('gridcell', { name, exact: true });
  const shown = (text: string | RegExp) => page.getByText(text).first().waitFor();
  const type = async (old: string, typed: string): Promise<void> => {
    await cell(old).dblclick();
    await page.getByRole('grid').getByRole('textbox').fill(typed);
    await page.keyboard.press('Enter');
  };
  const addRow = async (typed: string): Promise<void> => {
    await button(page, 'Row').click();
    await page.getByRole('grid').getByRole('textbox').fill(typed);
    await page.keyboard.press('Enter');
  };
  const remove = async (name: string): Promise<void> => {
    await cell(name).click();
    await page.keyboard.press('Control+Delete');
  };
  const write = async (): Promise<void> => {
    await button(page, 'Review').click();
    await button(page, 'Write').click();
  };
  const onNextCommit = (handle: (route: Route) => Promise<void>): Promise<unknown> => {
    let isUsed = false;
    return page.route('**/pipeline', (route) => {
      if (isUsed || !/ COMMIT"/.test(route.request().postData() ?? '')) return route.continue();
      isUsed = true;
      return handle(route);
    });
  };
  const NAMED = '(id INTEGER PRIMARY KEY, name TEXT)';

  it.each([
    ['latin', '61e9', 'column name has text that is not UTF-8'],
    ['half', '61eda0bd', 'column name has text that is not UTF-8'],
    ['korean', 'ed959cefbfbdefbfbf', 'Exported 1 row'],
  ])('exports the text of %s exactly or not at all', async (table, bytes, outcome) => {
    await open(table, NAMED, "VALUES (1, 'a')");
    await cluster.sql(`UPDATE ${table} SET name = CAST(x'${bytes}' AS TEXT)`);
    await button(page, 'Export').click();
    await button(page, /^JSON/).click();
    await shown(outcome);
  });

  it('names the rows that swap a unique value, and a way that works', async () => {
    await open(
      'seat',
      '(id INTEGER PRIMARY KEY, name TEXT UNIQUE)',
      "VALUES (1, 'Ann'), (2, 'Bob'), (3, 'Cy')",
    );
    await type('Ann', 'free');
    await type('Bob', 'Ann');
    await type('free', 'Bob');
    await type('Cy', 'Di');
    await write();
    await shown(/These rows swap values[^;]* = [12]; [^;]* = [12]\b[^;]*; give one of them an unused value/);
    await page.keyboard.press('Escape');
    await type('Bob', 'free');
    await write();
    await page.getByRole('dialog').waitFor({ state: 'detached' });
    await type('free', 'Bob');
    await write();
    await expect
      .poll(() => cluster.sql('SELECT name FROM seat ORDER BY id'))
      .toEqual([['Bob'], ['Ann'], ['Di']]);
  });

  it('finds any change of an edited or deleted row, names it, and keeps the other edits', async () => {
    const long = 'x'.repeat(500);
    await open(
      'whole',
      '(k TEXT PRIMARY KEY, name TEXT, v COLLATE NOCASE) WITHOUT ROWID',
      `VALUES ('a', 'long', '${long}'), ('b', 'blob', zeroblob(70000)), ('c', 'case', 'abc'), ('d', 'type', 1),
        ('e', 'nul', 'a' || char(0) || 'b'), ('f', 'gone', 2), ('g', 'quiet', zeroblob(70000))`,
    );
    await cluster.sql(
      `UPDATE whole SET v = CASE k WHEN 'a' THEN v || ' theirs' WHEN 'b' THEN randomblob(70000) WHEN 'c' THEN 'ABC'
        WHEN 'd' THEN 1.0 ELSE 'a' || char(0) || 'c' END WHERE k < 'f'`,
    );
    await cluster.sql("DELETE FROM whole WHERE k = 'f'");
    for (const name of ['long', 'case', 'type', 'nul', 'gone', 'quiet']) await type(name, `my ${name}`);
    await remove('blob');
    await write();
    await shown('6 rows that you edited have changed in the meantime; nothing was written.');
    await shown("The row with k = 'f' was deleted in the meantime.");
    const conflict = page.getByRole('alert').filter({ hasText: "The row with k = 'a' has changed" });
    await conflict.getByText(`${long} theirs`).waitFor();
    await button(conflict, 'Keep my edit').click();
    await button(page, 'Write the other 2 rows').click();
    await shown('2 rows of whole written');
    expect((await cluster.sql('SELECT name FROM whole')).flat()).toEqual([
      'my long',
      'blob',
      'case',
      'type',
      'nul',
      'my quiet',
    ]);
    expect(await cluster.sql("SELECT v FROM whole WHERE k = 'a'")).toEqual([[`${long} theirs`]]);
  });

  it('compares with the row as it was first seen, after a reload too, and shows edits of other tables', async () => {
    await open('first', '(a TEXT, b TEXT)', "VALUES ('a1', 'b1')");
    await type('a1', 'mine');
    await cluster.sql("UPDATE first SET a = 'theirs'");
    await cluster.sql('CREATE TABLE other(x)');
    await page.reload();
    await page.getByRole('link', { name: 'other', exact: true }).click();
    await page.getByRole('link', { name: 'in first' }).click();
    await type('b1', 'b2');
    await write();
    await shown('The row with rowid = 1 has changed');
    expect(await cluster.sql('SELECT * FROM first')).toEqual([['theirs', 'b1']]);
  });

  it('needs no history, and asks only about a value that is too large to compare without it', async () => {
    await open('present', '(name TEXT, v)', "VALUES ('small', zeroblob(900)), ('large', zeroblob(70000))");
    await page.route('**/main@lsn*/**', (route) => route.fulfill({ status: 410, json: { code: 'GONE' } }));
    for (const name of ['small', 'large']) await type(name, `my ${name}`);
    await write();
    await shown('The row with rowid = 2 may have changed');
    await button(page, 'Keep my edit').click();
    await button(page, 'Write').click();
    await shown('2 rows of present written');
  });

  it('keeps the text of the value editor and the chosen file while it asks for a token', async () => {
    await open('expiring', NAMED, "VALUES (1, 'a\nb')");
    const signInAgain = async (token: string): Promise<void> => {
      await page.route(/\/pulse|\/pipeline/, (route) =>
        route.request().headers().authorization === `Bearer ${token}`
          ? route.continue()
          : route.fulfill({ status: 401, json: { code: 'AUTH_EXPIRED', message: 'the token has expired' } }),
      );
      await page.getByLabel('Token').fill(token);
      await page.keyboard.press('Enter');
    };
    await cell(/^a.*b$/).dblclick();
    await page.getByRole('textbox', { name: 'name' }).fill('typed');
    await signInAgain('first');
    await button(page, 'Apply').click();
    await write();
    await shown('1 row of expiring written');
    writeFileSync(join(folder, 'expiring.csv'), 'name\nchosen\n');
    await find(page, 'Import a file');
    await page.locator('input[type=file]').setInputFiles(join(folder, 'expiring.csv'));
    await signInAgain('second');
    await button(page.getByRole('dialog'), 'Import').click();
    await shown('Imported 1 row into expiring');
    expect(await cluster.sql('SELECT name FROM expiring')).toEqual([['typed'], ['chosen']]);
  });

  it('writes once while a slow write runs, and keeps the edits made meanwhile', async () => {
    await open('slow', NAMED, "VALUES (1, 'one')");
    const { promise: held, resolve: release } = Promise.withResolvers<void>();
    await onNextCommit(async (route) => {
      const response = await route.fetch();
      await held;
      await route.fulfill({ response });
    });
    await addRow('new');
    await write();
    await button(page, 'Hide').click();
    await type('one', 'meanwhile');
    await button(page, 'Review').click();
    expect(await button(page, 'Write').isDisabled()).toBe(true);
    await page.keyboard.press('Escape');
    release();
    await shown('1 row of slow written');
    await write();
    await expect.poll(() => cluster.sql('SELECT name FROM slow')).toEqual([['meanwhile'], ['new']]);
  });

  it.each(['response', 'request'])(
    'neither doubles nor loses an edit if the %s of the commit is lost',
    async (lost) => {
      const table = `lost_${lost}`;
      await open(table, NAMED, "VALUES (1, 'one'), (2, 'two')");
      await onNextCommit(async (route) => {
        if (lost === 'response') await route.fetch();
        await route.abort();
      });
      await type('one', 'mine');
      await remove('two');
      await addRow('new');
      await write();
      await shown('may or may not have been committed');
      await page.reload();
      await shown('perhaps written already');
      await write();
      await shown(`3 rows of ${table} ${lost === 'response' ? 'had been written already' : 'written'}`);
      expect(await cluster.sql(`SELECT name FROM ${table}`)).toEqual([['mine'], ['new']]);
    },
  );

  it('replaces a unique value, numbers new rows in order, and reports a failure after the dialog has closed', async () => {
    await open(
      'once',
      '(id INTEGER PRIMARY KEY, name TEXT UNIQUE)',
      "VALUES (1, 'a'), (2, 'b'), (3, 'c'), (4, 'd')",
    );
    await cell('a').click();
    await cell('c').click({ modifiers: ['Shift'] });
    await page.keyboard.press('Control+Delete');
    for (const name of ['b', 'e']) await addRow(name);
    await write();
    await shown('5 rows of once written');
    expect(await cluster.sql('SELECT * FROM once ORDER BY id')).toEqual([
      [4, 'd'],
      [5, 'b'],
      [6, 'e'],
    ]);
    await addRow('d');
    const { promise: held, resolve: release } = Promise.withResolvers<void>();
    await page.route('**/pipeline', (route) => held.then(() => route.continue()));
    await write();
    await page.keyboard.press('Escape');
    release();
    await shown(/UNIQUE constraint failed/);
  });

  it('stores what was meant, changes nothing else, and keeps typed text through a reload', async () => {
    await open(
      'meant',
      '(n INTEGER, price REAL, zip, note TEXT, doc TEXT)',
      `VALUES (5, 1.5, '90210', 'a\r\nb', '{"n": 1,  "m" : 2}')`,
    );
    await type('5', '');
    await type('1.5', '12,50');
    await button(page, 'Store the number 12.5').click();
    await type('90210', '90211');
    await cell(/^a.*b$/).dblclick();
    await page.getByRole('textbox', { name: 'note' }).press('Control+End');
    await page.keyboard.type('\nc');
    await page.reload();
    await button(page, 'Apply').click();
    await cell(/"n"/).dblclick();
    const editor = page.getByRole('textbox', { name: 'doc' });
    await editor.fill((await editor.inputValue()).replace('1', '7'));
    await button(page, 'Apply').click();
    await write();
    await shown('1 row of meant written');
    expect(await cluster.sql('SELECT * FROM meant')).toEqual([
      [null, 12.5, '90211', 'a\r\nb\r\nc', '{"n": 7,  "m" : 2}'],
    ]);
  });

  it('never passes a selection on to other rows', async () => {
    await open(
      'picked',
      '(id INTEGER PRIMARY KEY, name TEXT)',
      "SELECT value, 'n' || (20 - value) FROM generate_series(1, 9)",
    );
    const selected = page.locator('[role=row][aria-selected=true]');
    const select = async (first: string, last: string): Promise<void> => {
      await cell(first).click();
      await cell(last).click({ modifiers: ['Shift'] });
    };
    await select('n17', 'n15');
    await shown('9 rows');
    await button(page.getByRole('grid'), 'name TEXT').click();
    await page.getByRole('row').nth(1).getByText('n11').waitFor();
    await button(page, 'Delete the selected rows').click();
    await shown('Select the rows to delete first');
    await select('n12', 'n13');
    await button(page, 'Row').click();
    await page.getByRole('grid').getByRole('textbox').press('Escape');
    await button(page, 'Delete the selected rows').click();
    await page.locator('.grid-row.new').waitFor({ state: 'detached' });
    expect(await page.locator('.grid-row.deleted').or(selected).count()).toBe(0);
    await select('n12', 'n13');
    await cluster.sql("INSERT INTO picked(name) VALUES ('n10')");
    await button(page, 'Reload').click();
    await cell('n10').waitFor();
    await button(page, 'Delete the selected rows').click();
    await write();
    await shown('2 rows of picked written');
    expect(await cluster.sql("SELECT name FROM picked WHERE name < 'n15' ORDER BY 1")).toEqual([
      ['n10'],
      ['n11'],
      ['n14'],
    ]);
  });

  it('shows no old rows under a new filter, asks what a number means, and starts at the first row', async () => {
    await open(
      'sale',
      '(id INTEGER PRIMARY KEY, total REAL)',
      'SELECT value, 2 * value FROM generate_series(1, 900)',
    );
    const grid = page.getByRole('grid');
    await shown('900 rows');
    await grid.evaluate((box) => box.scrollTo(0, 3_200));
    await cell('110').waitFor();
    const slow = Promise.withResolvers<void>();
    await page.route('**/pipeline', (route) => slow.promise.then(() => route.continue()));
    await button(page, 'Filter').click();
    await page.getByLabel('Column', { exact: true }).selectOption('total');
    await page.getByLabel('Comparison').selectOption('more');
    await page.getByLabel('Value').fill('1,000');
    await page.keyboard.press('Enter');
    await button(page, 'Compare with the number 1000').click();
    await shown('Reading…');
    expect(await page.getByRole('gridcell').or(page.getByText('900 rows')).count()).toBe(0);
    slow.resolve();
    await shown('400 rows');
    await cell('501').waitFor();
    expect(await grid.evaluate((box) => box.scrollTop)).toBe(0);
  });

  it('jumps to the last row, and reads upwards from there without losing its place', async () => {
    await open('long', '(id INTEGER PRIMARY KEY)', 'SELECT value FROM generate_series(1, 900)');
    const grid = page.getByRole('grid');
    const current = (text: string) =>
      page.locator('.grid-cell.here', { hasText: new RegExp(`^${text}$`) }).waitFor();
    await grid.press('Control+End');
    await current('900');
    await grid.evaluate((box) => box.scrollTo(0, 0));
    await expect.poll(() => grid.getAttribute('aria-rowcount')).toBe('401');
    await cell('701').click();
    await page.keyboard.press('ArrowUp');
    await current('700');
    await grid.press('Control+Home');
    await current('1');
  });

  it('counts the rows that follow a deletion, and writes only what it has counted', async () => {
    await open('buyer', '(id INTEGER PRIMARY KEY, name TEXT)', "VALUES (1, 'Ann'), (2, 'Bob')");
    for (const sql of [
      'CREATE TABLE "order"(id INTEGER PRIMARY KEY, buyer REFERENCES Buyer ON DELETE CASCADE)',
      'CREATE TABLE parcel(of REFERENCES "order" ON DELETE SET NULL)',
      'CREATE TABLE trace(id)',
      'CREATE TRIGGER traced AFTER DELETE ON buyer BEGIN INSERT INTO trace VALUES (old.id); END',
      'INSERT INTO "order" VALUES (1, 1), (2, 1), (3, 2)',
      'INSERT INTO parcel VALUES (1)',
    ])
      await cluster.sql(sql);
    await page.reload();
    await remove('Ann');
    await button(page, 'Review').click();
    const effects = page.locator('.side-effects li');
    await expect
      .poll(() => effects.allTextContents())
      .toEqual(['order: 2 deleted', 'parcel: 1 changed', 'trace: 1 inserted']);
    await cluster.sql('INSERT INTO "order" VALUES (4, 1)');
    await button(page, 'Write').click();
    await effects.getByText('order: 3 deleted').waitFor();
    expect(await cluster.sql('SELECT count(*) FROM "order"')).toEqual([[4]]);
    await button(page, 'Write').click();
    await shown('1 row of buyer written, and with that order: 3 deleted');
    expect(await cluster.sql('SELECT id FROM "order"')).toEqual([[3]]);
  });

  it('counts a row that a constraint replaces', async () => {
    await open(
      'chair',
      '(id INTEGER PRIMARY KEY, guest TEXT UNIQUE ON CONFLICT REPLACE)',
      "VALUES (1, 'Ann'), (2, 'Bob')",
    );
    await type('Bob', 'Ann');
    await addRow('Cy');
    await write();
    await shown('2 rows of chair written, and with that chair: 1 deleted');
  });

  it('follows a foreign key of blobs, and names the row whose foreign key fails', async () => {
    await cluster.sql('CREATE TABLE maker(id BLOB PRIMARY KEY, name TEXT) WITHOUT ROWID');
    await cluster.sql("INSERT INTO maker VALUES (x'01', 'Acme'), (x'02', 'Bolt')");
    await open('tool', '(id INTEGER PRIMARY KEY, maker BLOB REFERENCES maker)', "VALUES (7, x'02')");
    await page.getByRole('link', { name: 'Show the row in maker' }).click();
    await cell('Bolt').waitFor();
    expect(await cell('Acme').count()).toBe(0);
    await remove('Bolt');
    await write();
    await shown("the row of tool with id = 7 needs a row of maker with id = x'02'");
  });

  it('keeps typed text at a click beside it, stores empty text, and reviews from within a cell', async () => {
    await open('memo', '(a TEXT, b TEXT, c TEXT)', "VALUES ('one', NULL, 'two')");
    await cell('one').click();
    await page.keyboard.press('Shift+Enter');
    await page.getByRole('textbox', { name: 'a', exact: true }).fill('a long text');
    await page.mouse.click(5, 5);
    await button(page, 'Apply').click();
    await cell('NULL').click();
    await page.keyboard.press('Shift+Enter');
    await button(page, 'Store empty text').click();
    await cell('two').dblclick();
    await page.getByRole('grid').getByRole('textbox').fill('three');
    await page.keyboard.press('Control+s');
    await button(page, 'Write').click();
    await shown('1 row of memo written');
    expect(await cluster.sql('SELECT * FROM memo')).toEqual([['a long text', '', 'three']]);
  });

  it('shows and edits a table of 1,100 columns', async () => {
    const names = Array.from({ length: 1_100 }, (_, i) => `c${i}`);
    await open('broad', `(${names.join()})`, `VALUES ('${names.join("', '")}')`);
    await page.getByRole('grid').press('End');
    await type('c1099', 'last');
    await write();
    await shown('1 row of broad written');
    expect(await cluster.sql('SELECT c1099 FROM broad')).toEqual([['last']]);
  });

  it('filters and sorts by any column, and keeps its place after a write', async () => {
    await open(
      'odd',
      '("Unit  Price", "-delta" TEXT)',
      "SELECT '' || (90000 + value), 'd' || (2000 - value) FROM generate_series(1, 450)",
    );
    const grid = page.getByRole('grid');
    await grid.press('Control+End');
    await type('d1550', 'd0');
    await cluster.sql(`UPDATE odd SET "-delta" = 'reloaded' WHERE rowid = 449`);
    await write();
    await cell('reloaded').waitFor();
    await button(grid, '-delta TEXT').click();
    await grid.press('Control+Home');
    await cell('d0').waitFor();
    await button(page, 'Filter').click();
    await page.getByLabel('Column').selectOption({ index: 0 });
    await page.getByLabel('Value').fill('90210');
    await page.keyboard.press('Enter');
    await page.getByText('1 row', { exact: true }).waitFor();
    await cell('d1790').waitFor();
  });

  it('imports each of its exports with the same values and types, and no empty file', async () => {
    const definition = '("a b" TEXT, v, size AS (length(v)))';
    await open(
      'source',
      definition,
      `VALUES ('007', 1), ('=1+1', 2.5), ('', x'00ff'), (NULL, '90210'), ('''tis', 9223372036854775807), ('2026-01-05', -9e999)`,
    );
    const rowsOf = (table: string) => cluster.sql(`SELECT quote("a b"), quote(v), quote(size) FROM ${table}`);
    const choose = async (path: string): Promise<void> => {
      await find(page, 'Import a file');
      await page.locator('input[type=file]').setInputFiles(path);
    };
    for (const [i, format] of [/^CSV/, /^Raw CSV/, /^JSON/].entries()) {
      await page.getByRole('link', { name: 'source', exact: true }).click();
      await page.getByRole('grid', { name: 'Rows of source' }).waitFor();
      await button(page, 'Export').click();
      const [download] = await Promise.all([page.waitForEvent('download'), button(page, format).click()]);
      const path = join(folder, download.suggestedFilename());
      await download.saveAs(path);
      await cluster.sql(`CREATE TABLE same${i}${definition}`);
      for (const table of [`same${i}`, `new${i}`]) {
        await choose(path);
        await page
          .getByRole('dialog')
          .getByLabel(/^Table/)
          .fill(table);
        await button(page.getByRole('dialog'), 'Import').click();
        await shown(`Imported 6 rows into ${table}`);
        expect(await rowsOf(table)).toEqual(await rowsOf('source'));
      }
    }
    writeFileSync(join(folder, '数据.db'), '');
    await choose(join(folder, '数据.db'));
    await shown('数据.db is empty');
    expect(
      await page
        .getByRole('dialog')
        .getByLabel(/^New volume/)
        .inputValue(),
    ).toBe('imported');
    expect(await button(page.getByRole('dialog'), 'Import').isDisabled()).toBe(true);
  });

  it('adds a row once if storage nodes fail during the commit', async () => {
    await open('failing', NAMED, "VALUES (1, 'one')");
    const signal = (name: NodeJS.Signals): void => {
      for (const node of ['az1-a', 'az2-a']) cluster.signal(node, name);
    };
    await onNextCommit((route) => {
      signal('SIGSTOP');
      return route.continue();
    });
    try {
      await addRow('new');
      await write();
      await shown('OUTCOME_UNKNOWN');
    } finally {
      signal('SIGCONT');
    }
    await button(page, 'Write').click();
    await shown(/1 row of failing (?:had been )?written/);
    expect(await cluster.sql('SELECT name FROM failing')).toEqual([['one'], ['new']]);
  });
});

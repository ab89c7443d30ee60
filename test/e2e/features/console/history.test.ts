/** The actions of History and Volumes do what the user meant, and report what happened. */
import type { Locator, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import type { HistoryWindow } from '../../../../compute-node/timelines/api.ts';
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

const SHOP = [
  'CREATE TABLE owner(id INTEGER PRIMARY KEY, name TEXT)',
  'CREATE TABLE item(owner REFERENCES owner ON DELETE CASCADE, name TEXT, PRIMARY KEY (owner, name))',
  "CREATE INDEX some ON owner(id) WHERE name > 'A'",
  "INSERT INTO owner VALUES (1, 'Ann'), (2, 'Bob')",
  "INSERT INTO item VALUES (1, 'it''s; a pen'), (2, 'cup')",
];

describe.skipIf(isSkipped)('the actions of the console', () => {
  let cluster: TestCluster;
  let opened: TestPage | null = null;

  beforeAll(async () => {
    cluster = await startCluster();
    for (const sql of SHOP) await cluster.sql(sql);
  });
  afterAll(async () => {
    await closeBrowser();
    await cluster?.stop();
  });
  afterEach(async () => {
    const { page, faults } = opened ?? {};
    opened = null;
    await page?.context().close();
    expect(faults ?? []).toEqual([]);
  });

  const open = async (hash: string) => {
    opened = await openConsole(cluster.url, hash);
    return { page: opened.page, dialog: opened.page.getByRole('dialog') };
  };
  /** Clones a volume, runs the statements in the clone, and returns a second client of it. */
  const clone = async (name: string, statements: readonly string[] = [], source = 'main') => {
    await cluster.admin('POST', 'clones', { source, name });
    const sql = (text: string) => cluster.sql(text, `${name}/`);
    for (const text of statements) await sql(text);
    return sql;
  };
  const commitsOf = async (name: string) =>
    ((await cluster.admin('GET', `volumes/${name}/commits`)) as { commits: unknown[] }).commits.length;
  const notice = (page: Page, text: string | RegExp) =>
    page.locator('.notices').getByText(text).first().waitFor();

  it('restores the rows of two tables in one commit or not at all, in any order of ticking', async () => {
    const sql = await clone('two', ['DELETE FROM owner', "INSERT INTO owner VALUES (2, 'Cy')"]);
    const { page, dialog } = await open('#/two/history');
    await button(page, /owner: 2 deleted/).click();
    const tick = (text: string) => page.getByRole('row', { name: text }).getByLabel('Restore this row');
    for (const text of ['a pen', 'Ann', 'Bob']) await tick(text).check();
    const before = await commitsOf('two');
    await button(page, 'Restore 3 rows').click();
    await button(dialog, 'Restore').click();
    await dialog.getByText('other rows now have these keys: owner id = 2').waitFor();
    expect(await commitsOf('two')).toBe(before);
    await button(dialog, 'Cancel').click();
    await tick('Bob').uncheck();
    await button(page, 'Restore 2 rows').click();
    await button(dialog, 'Restore').click();
    await notice(page, 'Restored 1 row in item, 1 row in owner');
    expect(await commitsOf('two')).toBe(before + 1);
    expect(await sql('SELECT * FROM item')).toEqual([[1, "it's; a pen"]]);
  });

  it.each(['undo', 'restore'])('gets 499 of 500 rows back by %s, and names the other', async (way) => {
    const sql = await clone(way, [
      'CREATE TABLE n AS WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c LIMIT 500) SELECT i FROM c',
      'DELETE FROM n',
      'INSERT INTO n VALUES (-1)',
    ]);
    const { page, dialog } = await open(`#/${way}/history`);
    await button(page, /n: 500 deleted/).click();
    if (way === 'undo') {
      await button(page, 'Undo this commit').click();
      await dialog.getByText(/n \w+ = 1: a new row has this key/).waitFor();
      expect(await button(dialog, 'Undo').isDisabled()).toBe(true);
      await dialog.getByLabel('If a row has changed again').selectOption('ours');
      await button(dialog, 'Dry run').click();
      await dialog.getByText('499 inserted').waitFor();
      await button(dialog, 'Undo').click();
      await notice(page, 'Undone, except for 1 conflicting row');
    } else {
      await page.getByLabel('Restore all deleted rows of n').check();
      await button(page, 'Restore 500 rows').waitFor();
      await page.getByLabel('Restore this row').first().uncheck();
      await button(page, 'Restore 499 rows').click();
      await button(dialog, 'Restore').click();
      await notice(page, 'Restored 499 rows in n');
    }
    expect(await sql('SELECT count(*), min(i) FROM n')).toEqual([[500, -1]]);
  });

  it('acts on the present after a commit was opened, and shows the state before it on request', async () => {
    await clone('now', ['DROP TABLE item', "INSERT INTO owner VALUES (3, 'Cy')"]);
    const { page } = await open('#/now/history');
    await button(page, /table item dropped/).click();
    await button(page, 'Snapshot').click();
    await page.getByRole('textbox', { name: 'Name' }).fill('kept');
    await button(page, 'Create').click();
    await notice(page, 'Created snapshot now@kept');
    expect(await cluster.sql('SELECT count(*) FROM owner', 'now@kept/')).toEqual([[3]]);
    await page.getByRole('slider').press('Home');
    await button(page, 'Back to now').click();
    await page.getByRole('heading', { name: 'Now' }).waitFor();
    await page.getByText('Snapshots and backtracks').click();
    await button(page.locator('.landmarks'), 'Backtrack').click();
    await page.getByText('tidemark backtrack now --to kept').waitFor();
    await page.keyboard.press('Escape');
    await page.getByLabel('Table', { exact: true }).selectOption('item');
    await button(page, 'View before').click();
    await page.getByRole('gridcell', { name: 'cup' }).waitFor();
  });

  it('returns to the present after a backtrack to a time on the axis', async () => {
    const sql = await clone('axis', ["INSERT INTO owner VALUES (3, 'Cy')", 'DELETE FROM owner']);
    const { page, dialog } = await open('#/axis/history');
    await page.getByRole('slider').press('ArrowLeft');
    await button(page, 'Backtrack').click();
    await dialog.getByLabel('Type axis to confirm').fill('axis');
    await button(dialog, 'Backtrack').click();
    await notice(page, 'axis now has its state');
    await sql("INSERT INTO owner VALUES (9, 'Zed')");
    await button(page, 'Snapshot').click();
    await dialog.getByRole('textbox', { name: 'Name' }).fill('after');
    await button(dialog, 'Create').click();
    await notice(page, 'Created snapshot');
    expect(await cluster.sql('SELECT max(id) FROM owner', 'axis@after/')).toEqual([[9]]);
  });

  it("shows other clients' commits, but does not move an open one, to which Back returns", async () => {
    const sql = await clone('live', ['DELETE FROM item']);
    const { page } = await open('#/live/history');
    await button(page, /item: 2 deleted/).waitFor();
    await sql("INSERT INTO owner VALUES (3, 'Cy')");
    await button(page, /owner: 1 inserted/).waitFor();
    await button(page, /item: 2 deleted/).click();
    await sql("UPDATE owner SET name = 'Di' WHERE id = 3");
    await button(page, 'Show the newer commits').click();
    await button(page, /owner: 1 updated/).waitFor();
    await page.getByLabel('Kind of change').selectOption('delete');
    await button(page, 'View before').click();
    await page.getByRole('gridcell', { name: 'cup' }).waitFor();
    await page.goBack();
    await page.getByLabel('Restore all deleted rows of item').waitFor();
    expect(await page.getByLabel('Kind of change').inputValue()).toBe('delete');
    expect(page.url()).toContain('#/live/history');
    await page.goForward();
    await page.getByRole('link', { name: 'History' }).click();
    await button(page, /item: 2 deleted/).click();
    await button(page, 'Return to the present to restore or undo').click();
    await button(page, 'Undo this commit').waitFor();
  });

  it('offers a clone instead of a backtrack for a snapshot from before a reset', async () => {
    await clone('again', ['DELETE FROM item']);
    await cluster.admin('POST', 'volumes/again/snapshots', { name: 'old' });
    await cluster.admin('POST', 'clones', { source: 'main', name: 'again', reset: true });
    const { page, dialog } = await open('#/again/history');
    await page.getByText('Snapshots and backtracks').click();
    await button(page.locator('.landmarks'), 'Clone').click();
    expect(await button(page.locator('.landmarks'), 'Backtrack').count()).toBe(0);
    await dialog.getByLabel('Name of the clone').fill('from-old');
    await button(dialog, 'Clone').click();
    await notice(page, 'Cloned from-old');
    expect(await cluster.sql('SELECT count(*) FROM item', 'from-old/')).toEqual([[0]]);
  });

  it('merges only what a dry run with the same choices has shown, also after an undo', async () => {
    const target = await clone('into');
    await clone('from', ["UPDATE owner SET name = name || '!'"], 'into');
    await target("UPDATE owner SET name = 'mine' WHERE id = 1");
    const { page, dialog } = await open('#/from/history');
    const policy = dialog.getByLabel('If both changed the same row');
    const dryRun = async () => {
      await policy.selectOption('ours');
      await button(dialog, 'Dry run').click();
      await dialog.getByText('0 inserted, 1 changed, 0 deleted').waitFor();
      await dialog.getByText('owner id = 1: changed on both sides').waitFor();
    };
    await button(page, 'Merge').click();
    await dryRun();
    await policy.selectOption('theirs');
    expect(await button(dialog, 'Merge').isDisabled()).toBe(true);
    await policy.selectOption('ours');
    await button(dialog, 'Merge').click();
    await button(page, 'Undo').click();
    await notice(page, 'Undone');
    expect(await target('SELECT name FROM owner')).toEqual([['mine'], ['Bob']]);
    await button(page, 'Merge').click();
    await dryRun();
    await button(dialog, 'Merge').click();
    await notice(page, 'Merged from into into, except for 1 conflicting row');
    expect(await target('SELECT name FROM owner')).toEqual([['mine'], ['Bob!']]);
  });

  it('merges what the dry run counted, and repeats it for a conflict that it has not listed', async () => {
    const target = await clone('stable');
    const source = await clone('draft', ["UPDATE owner SET name = 'Anna' WHERE id = 1"], 'stable');
    const { page, dialog } = await open('#/draft/history');
    await button(page, 'Merge').click();
    await dialog.getByLabel('If both changed the same row').selectOption('theirs');
    await dialog.getByText('Options').click();
    await button(dialog, 'Dry run').click();
    const counts = dialog.getByText('0 inserted, 1 changed, 0 deleted');
    const bottomOf = (part: Locator) => part.evaluate((element) => element.getBoundingClientRect().bottom);
    expect(await bottomOf(counts)).toBeLessThan(await bottomOf(dialog.locator('.body')));
    await target("UPDATE owner SET name = 'mine' WHERE id = 1");
    await button(dialog, 'Merge').click();
    await dialog.getByText('Check the new dry run below').waitFor();
    await dialog.getByText('owner id = 1: changed on both sides').waitFor();
    expect(await target('SELECT name FROM owner')).toEqual([['mine'], ['Bob']]);
    await source('DELETE FROM item');
    await button(dialog, 'Merge').click();
    await notice(page, 'Merged draft into stable (owner: 0 inserted, 1 changed, 0 deleted)');
    expect(await target('SELECT name, (SELECT count(*) FROM item) FROM owner WHERE id = 1')).toEqual([
      ['Anna', 2],
    ]);
  });

  it.each(['offered', 'on its way'])(
    'undoes nothing in the next volume of a name while an undo is %s',
    async (when) => {
      const name = when.replaceAll(' ', '-');
      const insert = "INSERT INTO owner VALUES (3, 'Cy')";
      const sql = await clone(name);
      const { page } = await open(`#/${name}/sql?q=${encodeURIComponent(insert)}`);
      await page.getByRole('textbox', { name: 'SQL' }).getByText('Cy').waitFor();
      await button(page, 'Run').click();
      await button(page, 'Undo').waitFor();
      const replace = async (): Promise<void> => {
        await cluster.admin('DELETE', `volumes/${name}?force=true`);
        await clone(name, [insert]);
      };
      if (when === 'offered') await replace();
      else {
        await page.route('**/-/undo', (route) => replace().then(() => route.continue()));
        await button(page, 'Undo').click();
        await notice(page, 'has passed to another volume');
      }
      await button(page, 'Undo').waitFor({ state: 'detached' });
      expect(await sql('SELECT count(*) FROM owner')).toEqual([[3]]);
    },
  );

  it.each(['restore', 'undo'])('brings a row back under a new id by %s', async (way) => {
    const sql = await clone(`taken-${way}`, [
      'DELETE FROM owner WHERE id = 2',
      "INSERT INTO owner(name) VALUES ('Cy')",
    ]);
    const { page, dialog } = await open(`#/taken-${way}/history`);
    await button(page, /owner: 1 deleted/).click();
    if (way === 'restore') {
      for (const text of ['Bob', 'cup'])
        await page.getByRole('row', { name: text }).getByLabel('Restore this row').check();
      await button(page, 'Restore 2 rows').click();
      await button(dialog, 'Restore').click();
    } else await button(page, 'Undo this commit').click();
    await dialog.getByRole('checkbox', { name: 'new id' }).check();
    await button(dialog, way === 'undo' ? 'Undo' : 'Restore').click();
    await notice(page, 'New ids: owner 2 → 3');
    expect(
      await sql('SELECT o.name, i.name FROM owner o LEFT JOIN item i ON owner = id WHERE id > 1 ORDER BY id'),
    ).toEqual([
      ['Cy', null],
      ['Bob', 'cup'],
    ]);
  });

  it('offers new ids when the undo of a write finds its rowid taken, in a table without a key', async () => {
    const sql = await clone('keyless', ["CREATE TABLE k AS SELECT 'one' AS a"]);
    const { page } = await open('#/keyless/data/k');
    await page.getByRole('gridcell', { name: 'one' }).click();
    await page.keyboard.press('Control+Delete');
    await button(page, 'Review').click();
    await button(page, 'Write').click();
    await button(page, 'Undo').waitFor();
    await page.getByText('No rows').waitFor();
    await sql("INSERT INTO k VALUES ('two')");
    await button(page, 'Undo').click();
    await page.getByRole('gridcell', { name: 'two' }).waitFor();
    expect(await page.locator('.grid-cell.chosen').count()).toBe(0);
    await button(page, 'Undo with new ids').click();
    await notice(page, 'Undone. New ids: k 1 → 2');
    expect(await page.getByText('Nothing was undone').count()).toBe(0);
    expect(await sql('SELECT a FROM k')).toEqual([['two'], ['one']]);
  });

  it('offers an undo instead of a restore for a dropped table, but restores into a renamed one', async () => {
    const sql = await clone('gone', [
      'DELETE FROM owner WHERE id = 2',
      'DROP TABLE item',
      'ALTER TABLE owner RENAME TO person',
    ]);
    const { page, dialog } = await open('#/gone/history');
    await button(page, /owner: 1 deleted/).click();
    await page.getByRole('row', { name: 'Bob' }).getByLabel('Restore this row').waitFor();
    await page.getByText('This table has been dropped').waitFor();
    expect(await page.getByLabel('Restore this row').count()).toBe(1);
    await sql('ALTER TABLE person RENAME TO owner');
    await button(page, /table item dropped/).click();
    await page.getByText('This table has been dropped').waitFor();
    expect(await page.getByLabel('Restore this row').count()).toBe(0);
    await button(page, 'Undo this commit').click();
    await button(dialog, 'Undo').click();
    await notice(page, 'Undone');
    expect(await sql('SELECT count(*) FROM item')).toEqual([[1]]);
  });

  it('takes a base as History shows it, and merges a renamed and a dropped column', async () => {
    const target = await clone('wide', [
      'CREATE TABLE person(id INTEGER PRIMARY KEY, mail, news)',
      "INSERT INTO person VALUES (1, 'a', 'x')",
    ]);
    await clone(
      'narrow',
      [
        'CREATE TABLE copy(id INTEGER PRIMARY KEY, email)',
        'INSERT INTO copy SELECT id, mail FROM person',
        'DROP TABLE person',
        'ALTER TABLE copy RENAME TO person',
      ],
      'wide',
    );
    await target("UPDATE person SET mail = 'b', news = 'y'");
    const { page, dialog } = await open('#/narrow/history');
    await button(page, 'Merge').click();
    await dialog.getByText('Options').click();
    await dialog.getByLabel('--base').fill('lsn:4');
    await dialog.getByText('--base narrow@lsn:4').waitFor();
    await dialog.getByLabel('--base').first().fill('');
    await dialog.getByLabel('--as-is').first().check();
    await dialog.getByLabel('Renamed columns').fill('person.mail=email');
    await dialog.getByLabel('Dropped columns').fill('person.news');
    await button(dialog, 'Dry run').click();
    await dialog.getByText('that value is discarded').waitFor();
    await button(dialog, 'Merge').click();
    await notice(page, 'Merged narrow into wide');
    expect(await target('SELECT * FROM person')).toEqual([[1, 'b']]);
  });

  it('offers the option that a refused merge names, and reports a lost response after it was closed', async () => {
    const target = await clone('old');
    await clone('new', ['ALTER TABLE owner ADD COLUMN age'], 'old');
    await target("INSERT INTO owner VALUES (3, 'Cy')");
    const { page, dialog } = await open('#/new/history');
    await button(page, 'Merge').click();
    await button(dialog, 'Dry run').click();
    await dialog.getByRole('alert').getByText('--as-is').waitFor();
    await dialog.getByLabel('--as-is').first().check();
    await button(dialog, 'Dry run').click();
    await dialog.getByText('It would make these changes').waitFor();
    const closed = Promise.withResolvers<void>();
    await page.route('**/-/merge', async (route) => {
      await route.fetch();
      await closed.promise;
      await route.abort();
    });
    await button(dialog, 'Merge').click();
    await page.keyboard.press('Escape');
    await notice(page, 'Merge new…');
    closed.resolve();
    await notice(page, 'may or may not have been committed');
    expect(await target('SELECT count(age) FROM owner')).toEqual([[0]]);
  });

  it('resets with a mask after the confirmation alone, cannot cancel that, and resets again', async () => {
    const sql = await clone('preview', ['DELETE FROM owner']);
    const { page, dialog } = await open('#/preview/history');
    const openReset = async () => {
      await button(page, 'More').click();
      await button(page, 'Reset from main').click();
      await dialog.waitFor();
      await page.keyboard.type('preview');
    };
    const slow = Promise.withResolvers<void>();
    await page.route('**/-/masked-clones', (route) => slow.promise.then(() => route.continue()));
    await openReset();
    await dialog.getByLabel(/^Mask/).fill("UPDATE owner SET name = 'x' || id");
    await button(dialog, 'Reset').click();
    await expect.poll(() => button(dialog, 'Cancel').isDisabled()).toBe(true);
    await page.keyboard.press('Escape');
    await find(page, 'main');
    await notice(page, 'Reset preview from main…');
    slow.resolve();
    await notice(page, /^Reset preview from main$/);
    expect(page.url()).toContain('#/main/');
    expect(await sql('SELECT name FROM owner')).toEqual([['x1'], ['x2']]);
    await find(page, 'preview');
    await openReset();
    await dialog.getByLabel(/^Mask \(required/).waitFor();
    expect(await button(dialog, 'Reset').isDisabled()).toBe(true);
    await page.keyboard.press('Escape');
    expect(await button(page, 'Merge').count()).toBe(0);
  });

  it("compares a clone without its parent's later writes, unless they are asked for", async () => {
    const parent = await clone('trunk', ['DELETE FROM item']);
    const { newestLsn: startLsn } = (await cluster.admin('GET', 'volumes/trunk/window')) as HistoryWindow;
    await clone('twig', ["INSERT INTO owner VALUES (3, 'Cy')"], 'trunk');
    await parent("INSERT INTO owner VALUES (4, 'Di')");
    // The state at which they diverged leaves both history windows.
    for (const name of ['trunk', 'twig'])
      await cluster.admin('PUT', `volumes/${name}/window`, { windowMs: 0 });
    const floorOf = async (name: string) =>
      ((await cluster.admin('GET', `volumes/${name}/window`)) as HistoryWindow).floorLsn;
    for (const name of ['trunk', 'twig']) await expect.poll(() => floorOf(name)).toBeGreaterThan(startLsn);
    const { page, dialog } = await open('#/twig/history');
    await button(page, 'Compare').click();
    await page.locator('[aria-label=Filter], .choice').first().waitFor();
    if (await page.getByLabel('Filter', { exact: true }).isVisible())
      await page.getByLabel('Filter', { exact: true }).fill('trunk');
    await button(page, 'trunk').click();
    await dialog.locator('tr.insert', { hasText: 'Cy' }).waitFor();
    expect(await dialog.locator('tr.delete').count()).toBe(0);
    await dialog.getByLabel('Include what has changed in trunk').check();
    await dialog.locator('tr.delete', { hasText: 'Di' }).waitFor();
  });

  it.each([
    ["SELECT id FROM owner INDEXED BY some WHERE name > 'A'", 'SCAN owner USING', 0],
    ['SELECT * FROM item NOT INDEXED', 'SCAN item', 1],
    ['SELECT * FROM item ORDER BY owner', 'SCAN item USING', 1],
    ['SELECT * FROM owner ORDER BY id LIMIT 1', 'SCAN owner', 0],
    ['SELECT * FROM owner WHERE id < ?', 'The plan depends on the values', 0],
  ])('plans %s with "%s" and %i full scans', async (sql, shown, scans) => {
    const { page } = await open(`#/main/sql?q=${encodeURIComponent(sql)}`);
    await page.getByRole('textbox', { name: 'SQL' }).waitFor();
    await button(page, 'Plan').click();
    await page.getByText(shown).waitFor();
    expect(await page.getByText('full scan').count()).toBe(scans);
  });

  it('drops a volume from the list, names its snapshots, and offers to skip a backup only when refused', async () => {
    await clone('spent');
    await cluster.admin('POST', 'volumes/spent/snapshots', { name: 'release' });
    const { page, dialog } = await open('#/main/volumes');
    const json = { code: 'BACKUP_BEHIND', message: 'the backup is behind', nextStep: 'Use --skip-backup.' };
    await page.route('**/volumes/spent?force=true', (route) => route.fulfill({ status: 503, json }));
    await button(page, 'Drop spent').click();
    await dialog.getByText('It has these snapshots: release').waitFor();
    expect(await dialog.getByRole('checkbox').count()).toBe(0);
    await page.keyboard.type('spent');
    // The number of volumes stays the same.
    await cluster.admin('POST', 'volumes', { name: 'spawned' });
    await button(dialog, 'Drop').click();
    await dialog.getByRole('checkbox', { name: '--skip-backup' }).check();
    await button(dialog, 'Drop').click();
    await button(page, 'Drop spent').waitFor({ state: 'detached' });
    await notice(page, 'Dropped spent');
    await cluster.admin('POST', 'volumes', { name: 'aaa' });
    await page.getByRole('navigation', { name: 'Volumes' }).getByText('aaa').waitFor();
    await button(page, 'Drop aaa').waitFor();
    await expect(cluster.sql('SELECT 1', 'spent/')).rejects.toThrow();
  });
});

/** Tests what users do with the console, in a browser. */
import { execFileSync } from 'node:child_process';
import { createClient } from '@libsql/client';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import type { Topology } from '../../../../compute-node/monitoring/topology.ts';
import { untilTruthy } from '../../../support/until.ts';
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

describe.skipIf(isSkipped)('the console', () => {
  let cluster: TestCluster;
  let opened: TestPage | null = null;

  beforeAll(async () => {
    cluster = await startCluster(['--compute-nodes', '2']);
    await cluster.sql(
      'CREATE TABLE city(id INTEGER PRIMARY KEY, name TEXT NOT NULL, people INTEGER, note TEXT)',
    );
    await cluster.sql(
      "INSERT INTO city(name, people, note) VALUES ('Lisbon', 545000, NULL), ('Porto', 231000, ''), ('Faro', 67000, 'sea\u200b')",
    );
    await cluster.sql('CREATE VIEW broken AS SELECT * FROM gone');
    // Either node may have opened the volume first.
    const [first] = ((await cluster.admin('GET', 'topology')) as Topology).nodes;
    if (!first!.volumes.some(({ role }) => role === 'holder'))
      await cluster.admin('POST', 'volumes/main/failover', { to: first!.computeId });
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

  const open = async (...args: Parameters<typeof openConsole> extends [string, ...infer R] ? R : never) => {
    opened = await openConsole(cluster.url, ...args);
    return opened.page;
  };

  it('is where browsers that open a volume are redirected, but not other clients', async () => {
    const page = await open();
    await page.goto(`${cluster.url}/main@-0s/`);
    await page.waitForURL(/\/-\/#\/main@lsn:\d+\//);
    await page.getByText('Read-only.').waitFor();
    expect(await (await fetch(`${cluster.url}/`)).text()).toContain('This is the Tidemark volume main');
  });

  it('shows the rows of a table, including invisible characters', async () => {
    const page = await open('#/main/data/city');
    const grid = page.getByRole('grid', { name: 'Rows of city' });
    await grid.getByText('Lisbon').waitFor();
    expect(await grid.getByText('NULL').count()).toBe(1);
    expect(await grid.getByText('empty').count()).toBe(1);
    expect(await grid.getByText('U+200B').count()).toBe(1);
    await page.getByText('3 rows').waitFor();
    await button(page, 'Schema').click();
    await page.getByText('CREATE TABLE city(').waitFor();
  });

  it('gathers edits by keyboard, writes them as reviewed, and undoes them', async () => {
    const page = await open('#/main/data/city');
    await page.getByRole('grid').getByText('Porto').click();
    await page.keyboard.press('Enter');
    await page.keyboard.type("O'Porto");
    await page.keyboard.press('Enter');
    await page.keyboard.press('Control+s');
    await page.getByText("UPDATE city SET name = 'O''Porto' WHERE id = 2;", { exact: true }).waitFor();
    expect(await cluster.sql('SELECT name FROM city WHERE id = 2')).toEqual([['Porto']]);
    await page.keyboard.press('Enter');
    await page.getByText('1 row of city written').waitFor();
    expect(await cluster.sql('SELECT name FROM city WHERE id = 2')).toEqual([["O'Porto"]]);
    await cluster.sql('UPDATE city SET people = 7 WHERE id = 1');
    await find(page, 'Undo');
    await page.getByText('Undone').waitFor();
    await page.getByRole('gridcell', { name: 'Porto', exact: true }).waitFor();
    expect(await cluster.sql('SELECT name, people FROM city WHERE id < 3')).toEqual([
      ['Lisbon', 7],
      ['Porto', 231_000],
    ]);
  });

  it('writes nothing when a row has changed since it was shown', async () => {
    const page = await open('#/main/data/city');
    await page.getByRole('grid').getByText('67000').dblclick();
    await page.keyboard.type('1');
    await page.keyboard.press('Enter');
    await cluster.sql("UPDATE city SET note = 'changed by others' WHERE id = 3");
    await find(page, 'Cluster');
    await find(page, 'city');
    await page.getByRole('button', { name: 'Review' }).click();
    await page.getByRole('button', { name: 'Write' }).click();
    await page.getByText('A row that you edited has changed in the meantime; nothing was written.').waitFor();
    expect(await cluster.sql('SELECT people FROM city WHERE id = 3')).toEqual([[67000]]);
  });

  it('runs the statement at the cursor, and none that an address fills in', async () => {
    const page = await open(
      `#/main/sql?q=${encodeURIComponent('DELETE FROM city; SELECT count(*) AS many FROM city;')}`,
    );
    await page.getByRole('textbox', { name: 'SQL' }).waitFor();
    await page.keyboard.press('Control+Enter');
    await page.getByRole('columnheader', { name: 'many' }).waitFor();
    expect(await cluster.sql('SELECT count(*) FROM city')).toEqual([[3]]);
  });

  it('says which of several statements it runs, and runs all on request', async () => {
    await cluster.sql('CREATE TABLE wallet AS SELECT column1 AS id, 100 AS coins FROM (VALUES (1), (2))');
    const coins = () => cluster.sql('SELECT coins FROM wallet ORDER BY id');
    const page = await open('#/main/sql');
    await page.getByRole('textbox', { name: 'SQL' }).click();
    await page.keyboard.insertText(
      'UPDATE wallet SET coins = coins - 10 WHERE id = 1;\nUPDATE wallet SET coins = coins + 10 WHERE id = 2;\n',
    );
    await button(page, 'Run statement 2 of 2').click();
    await page.getByText('Ran only statement 2 of 2').waitFor();
    expect(await coins()).toEqual([[100], [110]]);
    await button(page, 'Run all').click();
    await page.getByText('2 rows written').waitFor();
    expect(await coins()).toEqual([[90], [120]]);
  });

  it.each(['America/New_York', 'Asia/Kathmandu'])(
    'reads a typed time as local, in %s',
    async (timezoneId) => {
      const page = await open('#/main/history', { timezoneId });
      await button(page, 'now').click();
      const nextSecond = Math.ceil(Date.now() / 1_000) * 1_000;
      await expect.poll(Date.now).toBeGreaterThan(nextSecond);
      const typed = new Date(nextSecond).toLocaleString('sv-SE', { timeZone: timezoneId });
      await page.getByRole('textbox', { name: 'Point in time' }).fill(typed);
      await page.keyboard.press('Enter');
      await page.waitForURL(/#\/main@lsn:\d+\//);
    },
  );

  it('stops a statement that runs', async () => {
    const endless = 'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n';
    const page = await open(`#/main/sql?q=${encodeURIComponent(endless)}`);
    await page.getByRole('textbox', { name: 'SQL' }).waitFor();
    await page.keyboard.press('Control+Enter');
    const running = async () => JSON.stringify(await cluster.admin('GET', 'statements'));
    await expect.poll(running).toContain('RECURSIVE');
    await button(page, 'Stop').click();
    await page.getByText('Stopped.').waitFor();
    await expect.poll(running).not.toContain('RECURSIVE');
  });

  it('asks before it repeats a write whose response was lost', async () => {
    const page = await open(
      `#/main/sql?q=${encodeURIComponent('UPDATE city SET people = people + 1 WHERE id = 2')}`,
    );
    await page.route('**/pipeline', async (route) => {
      if (!/COMMIT/.test(route.request().postData() ?? '')) return route.continue();
      await route.fetch();
      await route.abort();
    });
    await page.getByRole('textbox', { name: 'SQL' }).press('Control+Enter');
    await page.getByText('OUTCOME_UNKNOWN').waitFor();
    await button(page, 'Run').click();
    await page.getByRole('dialog', { name: 'Run it again?' }).waitFor();
    expect(await cluster.sql('SELECT people FROM city WHERE id = 2')).toEqual([[231_001]]);
  });

  it('expands a commit into its rows, and restores deleted ones', async () => {
    await cluster.sql("DELETE FROM city WHERE name = 'Faro'");
    const page = await open('#/main/history');
    await page.getByRole('button', { name: /lsn:/ }).first().click();
    await page.getByLabel('Restore this row').check();
    await page.getByRole('button', { name: 'Restore 1 row' }).click();
    await button(page, 'Restore').click();
    await page.getByText('Restored 1 row in city').waitFor();
    expect(await cluster.sql("SELECT count(*) FROM city WHERE name = 'Faro'")).toEqual([[1]]);
  });

  it('clones a point in time, and shows the equivalent command', async () => {
    const page = await open('#/main/history');
    await page.getByRole('button', { name: 'Clone' }).click();
    await page.getByLabel('Name of the clone').fill('dev');
    await page.getByText(`tidemark clone main dev --url ${cluster.url}`).waitFor();
    await page.keyboard.press('Enter');
    await page.waitForURL(/#\/dev\//);
    expect(await cluster.sql('SELECT count(*) FROM city', 'dev/')).toEqual([[3]]);
  });

  it('resets a clone, and masks it', async () => {
    await cluster.admin('POST', 'clones', { source: 'main', name: 'preview' });
    await cluster.sql('DELETE FROM city', 'preview/');
    const page = await open('#/preview/history');
    await page.getByRole('button', { name: 'More', exact: true }).click();
    await page.getByRole('button', { name: 'Reset from main' }).click();
    await page.getByLabel(/^Mask/).fill("UPDATE city SET name = 'City ' || id");
    await page.getByLabel('Type preview to confirm').fill('preview');
    await page.getByRole('button', { name: 'Reset', exact: true }).click();
    await page
      .getByText('Reset preview from main', { exact: true })
      .and(page.locator(':not(dialog *)'))
      .waitFor();
    expect(await cluster.sql('SELECT min(name) FROM city', 'preview/')).toEqual([['City 1']]);
    await cluster.admin('DELETE', 'volumes/preview?force=true');
  });

  it('says what each commit did, finds a delete and shows changed columns first', async () => {
    await cluster.admin('POST', 'clones', { source: 'main', name: 'logged' });
    const sql = (text: string) => cluster.sql(text, 'logged/');
    await sql('DELETE FROM city WHERE id = 2');
    await sql('CREATE TABLE visit(city)');
    for (let day = 0; day < 55; day += 1) await sql('INSERT INTO visit VALUES (1)');
    await sql("UPDATE city SET note = 'windy' WHERE id = 1");
    const page = await open('#/logged/history');
    await button(page, /city: 1 updated/).click();
    await page.getByRole('cell', { name: /→ windy/ }).waitFor();
    expect(await page.locator('.changed-rows th').allInnerTexts()).toEqual([
      '',
      'id',
      'note',
      'name',
      'people',
    ]);
    await button(page, 'Show older commits').click();
    await button(page, /table visit created/).waitFor();
    await page.getByLabel('Kind of change').selectOption('Deletes');
    await page.getByText('Searched 58 commits').waitFor();
    expect(await page.locator('.commits-list .summary').allInnerTexts()).toEqual(['city: 1 deleted']);
    await page.getByLabel('Table', { exact: true }).selectOption('visit');
    await page.getByText('No commit matches.').waitFor();

    // The command finds the same commit, and prints a command that undoes it.
    const cli = (...args: string[]) => execFileSync(process.execPath, [MAIN, ...args], { encoding: 'utf8' });
    const log = cli('log', 'logged', '--kind', 'delete', '--table', 'CITY', '--url', cluster.url);
    expect(log).toMatch(/^lsn:\d+ +\S+Z {2}city: 1 deleted\n\n/);
    cli(.../Undo only it: +tidemark (.*)/.exec(log)![1]!.split(' '));
    expect(await sql('SELECT name FROM city WHERE id = 2')).toEqual([['Porto']]);
  });

  it('compares from parent to clone, whichever of the two is open', async () => {
    await cluster.admin('POST', 'clones', { source: 'main', name: 'pruned' });
    await cluster.sql('DELETE FROM city WHERE id = 2', 'pruned/');
    const page = await open('#/pruned/history');
    for (const other of ['main', 'pruned']) {
      await button(page, 'Compare').click();
      await page.locator('.choice', { hasText: other }).click();
      await page
        .getByRole('dialog', { name: 'From main to pruned' })
        .locator('tr.delete', { hasText: 'Porto' })
        .waitFor();
      await page.keyboard.press('Escape');
      await page.getByRole('link', { name: other, exact: true }).click();
    }
  });

  it('merges a clone after a dry run', async () => {
    await cluster.admin('POST', 'clones', { source: 'main', name: 'feature' });
    await cluster.sql("UPDATE city SET note = 'merged' WHERE id = 1", 'feature/');
    const page = await open('#/feature/history');
    await button(page, 'Merge').click();
    const merge = button(page.getByRole('dialog'), 'Merge');
    expect(await merge.isDisabled()).toBe(true);
    await button(page, 'Dry run').click();
    await page.getByText('0 inserted, 1 changed, 0 deleted').waitFor();
    await merge.click();
    await button(page, 'What changed').click();
    await page.getByRole('cell', { name: /merged/ }).waitFor();
    expect(await cluster.sql('SELECT note FROM city WHERE id = 1')).toEqual([['merged']]);
  });

  it('backtracks to the selected point in time, and goes forward again', async () => {
    await cluster.admin('POST', 'clones', { source: 'main', name: 'trip' });
    await cluster.admin('POST', 'volumes/trip/snapshots', { name: 'full' });
    await cluster.sql('DELETE FROM city', 'trip/');
    const page = await open('#/trip@full/history');
    const rowsAfter = async (label: string) => {
      await button(page, label).click();
      await page.getByLabel('Type trip to confirm').fill('trip');
      await page.keyboard.press('Enter');
      await page.getByRole('dialog').waitFor({ state: 'detached' });
      return cluster.sql('SELECT count(*) FROM city', 'trip/');
    };
    expect(await rowsAfter('Backtrack')).toEqual([[3]]);
    await page.reload();
    await page.getByText('Snapshots and backtracks').click();
    expect(await rowsAfter('Go forward')).toEqual([[0]]);
  });

  it("shows a deployment's state, lag and verification, and the history after its switch", async () => {
    const deploy = async (step: string): Promise<void> => {
      const response = await fetch(`${cluster.url}/-/deployments/site${step}`, {
        method: 'POST',
        body: '{}',
      });
      const text = await response.text();
      // On a busy machine, the switch may be given up because of its time limits.
      if (/did not (?:end|apply the last changes) within/.test(text)) return deploy(step);
      expect(text).not.toContain('"code"');
    };
    await cluster.admin('POST', 'volumes', { name: 'site' });
    await cluster.sql('CREATE TABLE page(id INTEGER PRIMARY KEY)', 'site/');
    for (const step of ['', '/follow']) await deploy(step);
    const green = await open('#/site-green/history');
    await green.getByText("is read-only, because it follows 'site' in a deployment").waitFor();
    await green.close();
    const page = await open('#/site/history');
    const deployment = page.getByRole('region', { name: 'Deployment' });
    for (const text of ['following', 'not run', /^\d+ ms$/]) await deployment.getByText(text).waitFor();
    for (const step of ['/verify', '/switch']) await deploy(step);
    for (const text of ['site (green)', /^passed/]) await deployment.getByText(text).waitFor();
    await cluster.sql('INSERT INTO page VALUES (1)', 'site/');
    await page.reload();
    await page.getByText('page: 1 inserted').waitFor();
    await deploy('/finish');
  });

  it('lists the statements that took time, with no plan that may not have run', async () => {
    await cluster.sql('SELECT name FROM city WHERE id IN (1, 2, 3) AND people > 5');
    const page = await open('#/main/insights');
    await page.getByRole('application').press('ArrowLeft');
    await button(page, 'Show all').waitFor();
    await button(page, 'SELECT name FROM city WHERE id IN (?, …) AND people > ?').click();
    await page.getByText('Rows read per call').waitFor();
    expect(await page.getByRole('dialog').textContent()).not.toMatch(/SEARCH|SCAN/);
  });

  it('fits every screen into the width of a telephone', async () => {
    const page = await open(`#/main/sql?q=${encodeURIComponent('SELECT *, * FROM city')}`, {
      viewport: { width: 360, height: 700 },
    });
    await page.getByRole('textbox', { name: 'SQL' }).press('Control+Enter');
    const shown = {
      SQL: 'Lisbon',
      Data: '3 rows',
      History: 'lsn:',
      Cluster: 'Compute nodes',
      Insights: 'Cache hits',
    };
    for (const [screen, text] of Object.entries(shown)) {
      await find(page, screen);
      await page.getByText(text).first().waitFor();
      const widths = await page.locator('html, main').evaluateAll((all) => all.map((one) => one.scrollWidth));
      expect(widths, screen).toEqual([360, 360]);
    }
  });

  it('works at a read replica, and moves the volume there', async () => {
    // The topology omits the other nodes while storage is slow to list them.
    const other = await untilTruthy(async () => {
      const { nodes } = (await cluster.admin('GET', 'topology')) as Topology;
      return nodes.find(
        ({ volumes }) => !volumes.some(({ name, role }) => name === 'main' && role === 'holder'),
      );
    });
    opened = await openConsole(other.url, '#/main@-0s/data/city');
    const { page } = opened;
    await page.getByText(/as it was, .*\d\d:\d\d/).waitFor();
    await page.getByText('Lisbon').waitFor();
    await find(page, 'Back to now');
    await find(page, 'Cluster');
    await page.getByText('Safe on 6 of 6 nodes; all run on one machine, which must not fail').waitFor();
    const reader = createClient({ url: `${other.url}/main~read/` });
    await reader.execute('SELECT * FROM city');
    reader.close();
    const line = page.getByRole('listitem').filter({ hasText: other.url });
    await line.getByText('read replica of main, up to date').waitFor();
    await button(line, 'Make primary').click();
    await button(page, 'Fail over').click();
    await line.getByText('primary of main').waitFor();
  });
});

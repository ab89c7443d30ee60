/** Tests the console with large data, failures and missing permissions. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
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
/** The timeout for tests that first create large data. */
const LARGE = { timeout: 600_000 };

describe.skipIf(isSkipped)('the console in hard cases', () => {
  let cluster: TestCluster;
  let opened: TestPage | null = null;

  let keys: string;

  const token = (...args: string[]): string =>
    execFileSync(process.execPath, [MAIN, 'token', ...args], {
      cwd: keys,
      encoding: 'utf8',
      stdio: 'pipe',
    }).trim();

  beforeAll(async () => {
    keys = mkdtempSync(join(tmpdir(), 'tidemark-console-'));
    token('keygen');
    cluster = await startCluster(['--storage-processes', '6', '--deadline-factor', '1'], {
      TIDEMARK_AUTH_TOKEN: TOKEN,
      TIDEMARK_AUTH_KEYS: join(keys, 'tidemark-token.pub'),
    });
    await cluster.sql("CREATE TABLE city AS SELECT 'Lisbon' AS name");
    await cluster.admin('POST', 'clones', { source: 'main', name: 'dev' });
  });
  afterAll(async () => {
    await closeBrowser();
    await cluster?.stop();
    rmSync(keys, { recursive: true });
  });
  afterEach(async () => {
    const { page, faults } = opened ?? {};
    opened = null;
    await page?.context().close();
    expect(faults ?? []).toEqual([]);
  });

  const open = async (hash: string, given = TOKEN) => {
    opened = await openConsole(cluster.url, hash);
    const { page } = opened;
    await page.getByLabel('Token').fill(given);
    await page.keyboard.press('Enter');
    await page.getByRole('navigation', { name: 'Screens' }).waitFor();
    return page;
  };

  it('asks for the token, and keeps it nowhere but in its memory', async () => {
    opened = await openConsole(cluster.url);
    const { page } = opened;
    await page.getByLabel('Token').fill('wrong');
    await page.keyboard.press('Enter');
    await page.getByText('The token is invalid.').waitFor();
    await page.getByLabel('Token').fill(TOKEN);
    await page.keyboard.press('Enter');
    await page.getByRole('grid').waitFor();
    const kept = await page.evaluate(() =>
      JSON.stringify([{ ...localStorage }, { ...sessionStorage }, document.cookie]),
    );
    expect(kept).not.toContain(TOKEN);
    await page.reload();
    await page.getByLabel('Token').waitFor();
  });

  it("keeps a clone's expiry on one line beside a long name", async () => {
    const name = 'a-preview-with-a-name-that-fills-its-row';
    await cluster.admin('POST', 'clones', { source: 'main', name, expiresInMs: 3_600_000 });
    const row = (await open('')).locator('.volume', { hasText: name });
    const heightOf = async (part: string) => (await row.locator(part).boundingBox())!.height;
    expect(await heightOf('small')).toBeLessThanOrEqual(await heightOf('span'));
    await cluster.admin('DELETE', `volumes/${name}`);
  });

  it('offers no writes to a read-only token, and sends no request that it may not', async () => {
    const page = await open(
      '#/main',
      token('create', '--unbound', '--volume', 'dev', '--role', 'read', '--expires', '1h'),
    );
    await page.waitForURL(/#\/dev\//);
    const refused: string[] = [];
    page.on('response', (response) => response.status() === 403 && refused.push(response.url()));
    await page.getByText('Read-only').waitFor();
    await page.getByText('Lisbon').dblclick();
    await page.getByRole('dialog').getByText('Lisbon').waitFor();
    expect(await page.getByRole('textbox').count()).toBe(0);
    await page.keyboard.press('Escape');
    const writing = button(page, /^(Row|Delete|New volume|Clone|Snapshot|Merge|More|Check|Add|Actions)/);
    const shown = { Data: 'Lisbon', History: 'Commits', Cluster: 'az1-a', Insights: 'Cache hits' };
    for (const [screen, text] of Object.entries(shown)) {
      await find(page, screen);
      await page.getByText(text).first().waitFor();
      expect(await writing.count(), screen).toBe(0);
    }
    expect(refused).toEqual([]);
  });

  it('follows the role on each volume, and keeps edits while it asks for a new token', async () => {
    const page = await open(
      '#/main',
      token(
        'create',
        '--unbound',
        '--volume',
        'dev',
        '--role',
        'write',
        '--grant',
        'main=read',
        '--expires',
        '1h',
      ),
    );
    await page.getByText('Read-only').waitFor();
    await find(page, 'dev');
    await button(page, 'Row').waitFor();
    await page.getByText('Lisbon').dblclick();
    await page.keyboard.type('Lisboa\n');
    rmSync(join(keys, 'tidemark-token.key'));
    rmSync(join(keys, 'tidemark-token.pub'));
    token('keygen');
    await page.getByLabel('Keep my scripts').check();
    await page
      .getByLabel('Token')
      .fill(token('create', '--unbound', '--volume', 'dev', '--role', 'write', '--expires', '1h'));
    await page.keyboard.press('Enter');
    await button(page, 'Review').click();
    await button(page, 'Write').click();
    await button(page, 'What changed').waitFor();
    expect(await button(page, 'Undo').count()).toBe(0);
    expect(await cluster.sql('SELECT name FROM city', 'dev/')).toEqual([['Lisboa']]);
  });

  it('reports the loss of a zone and keeps working, and still reads without a quorum', async () => {
    const page = await open('#/main/cluster');
    await page.getByText('Safe on 6 of 6 nodes; all run on one machine, which must not fail').waitFor();
    await page.getByText('Everything has six copies.').waitFor();
    const frozen = ['az1-a', 'az1-b'];
    for (const node of frozen) cluster.signal(node, 'SIGSTOP');
    try {
      await page.getByText('Safe on 4 of 6 nodes; one more failure would block writes').waitFor();
      await page.getByText('unreachable', { exact: true }).first().waitFor();
      await page.locator('.node.gone .node-error').first().waitFor();
      await page.getByText('az1-a does not respond. No repair starts while all of az1 is down.').waitFor();
      cluster.signal('az2-a', 'SIGSTOP');
      frozen.push('az2-a');
      await page.getByText('Only 3 of 6 nodes are reachable: reads continue, writes wait').waitFor();
      await page.getByText('The number of copies is unknown').waitFor();
      await page.getByRole('link', { name: 'Data' }).click();
      await page.getByRole('grid').getByText('Lisbon').waitFor();
      await page.getByText('Editing, history and comparisons are disabled').waitFor();
      expect(await button(page, 'Row').count()).toBe(0);
      await find(page, 'History');
      await page.getByText('History is unavailable').waitFor();
    } finally {
      for (const node of frozen) cluster.signal(node, 'SIGCONT');
    }
    await page.getByRole('slider', { name: 'Point in time' }).waitFor();
    await find(page, 'Cluster');
    await page.getByText('Safe on 6 of 6 nodes; all run on one machine, which must not fail').waitFor();
    await button(page, 'Check all data').click();
    await button(page, 'Check').click();
    await page.getByText('All data checked: no damage').waitFor();
  });

  it('filters, sorts and pages 200 volumes, and never loads or draws them all', LARGE, async () => {
    for (let first = 0; first < 200; first += 10)
      await Promise.all(
        Array.from({ length: 10 }, (_, i) => cluster.admin('POST', 'volumes', { name: `app-${first + i}` })),
      );
    const page = await open('#/main/data');
    const requested: string[] = [];
    page.on('request', (request) => requested.push(request.url()));
    const side = page.getByRole('navigation', { name: 'Volumes' });
    await side.getByText('202').waitFor();
    await side.getByRole('link', { name: 'main' }).waitFor();
    expect(await side.getByRole('link').count()).toBeLessThan(80);
    await side.getByRole('searchbox').fill('app-19');
    await expect.poll(() => side.getByRole('link').count()).toBe(11);
    await page.waitForRequest(/pulse\?volume=main/);
    expect(requested.join()).not.toMatch(/(?:\/|volume=)app-/);

    // The names from app-2 on are beyond the sidebar's first page.
    await cluster.sql('CREATE TABLE big AS SELECT zeroblob(100000) AS b', 'app-77/');
    await page.getByRole('link', { name: 'Volumes' }).click();
    const names = page.getByRole('table', { name: 'Volumes' }).getByRole('link');
    await page.getByText('1–50 of 202').waitFor();
    await button(page, 'Next').click();
    await page.getByText('51–100 of 202').waitFor();
    expect(await names.first().textContent()).toBe('app-143');
    await page.getByRole('link', { name: 'Cluster' }).click();
    await page.goBack();
    await page.getByText('51–100 of 202').waitFor();
    await button(page, 'Previous').click();
    await page.getByText('1–50 of 202').waitFor();
    await page.getByLabel('Search volumes').fill('no such name!');
    await page.getByText('No volume matches.').waitFor();
    await page.getByLabel('Search volumes').fill('p-7');
    await page.getByText('1–11 of 11').waitFor();
    await expect
      .poll(() => cluster.admin('GET', 'volumes?pattern=app-*&order=size&limit=1'))
      .toMatchObject({ volumes: [{ name: 'app-77' }] });
    await button(page, 'Size').click();
    await expect.poll(() => names.first().textContent()).toBe('app-77');
    await names.first().click();
    await page.getByRole('grid').waitFor();

    // Enter waits for the search that has not been answered yet.
    await side.getByRole('searchbox').fill('app-87');
    await page.keyboard.press('Enter');
    await page.waitForURL(/#\/app-87\//);
    await page.keyboard.press('Control+k');
    await page.getByRole('combobox', { name: 'Find' }).fill('app-88');
    await page.keyboard.press('Enter');
    await page.waitForURL(/#\/app-88\//);
    await find(page, 'Clone app-88');
    await page.getByRole('dialog').getByRole('checkbox').check();
    await page.getByRole('dialog').getByRole('textbox').first().fill('app-99');
    await page.getByText('Reset app-99 from app-88').waitFor();
    await page.keyboard.press('Escape');
    await page.getByRole('link', { name: 'Cluster' }).click();
    await page.getByText('primary of app-88').waitFor();
    expect(requested.filter((url) => /\/-\/(?:tree|volumes|status|topology|backup)$/.test(url))).toEqual([]);
  });

  it('reads a million rows by key, counts to a bound, and asks before it sorts them', LARGE, async () => {
    await cluster.sql('CREATE TABLE many(id INTEGER PRIMARY KEY, size INTEGER)');
    // The commits are small, so each is durable long before it times out.
    const ones = `json_each('${JSON.stringify(new Array(500).fill(1))}')`;
    for (let i = 0; i < 4; i++) await cluster.sql(`INSERT INTO many(size) SELECT 1 FROM ${ones}, ${ones}`);
    const page = await open('#/main/data/many?sort=-id');
    const requested: string[] = [];
    page.on('request', (request) => requested.push(request.postData() ?? ''));
    await page.getByText('more than 10,000 rows').waitFor();
    const grid = page.getByRole('grid');
    await grid.getByText('1000000').waitFor();
    await grid.evaluate((box) => box.scrollTo(0, box.scrollHeight));
    await expect.poll(() => grid.getAttribute('aria-rowcount')).toBe('401');
    expect(await grid.getByRole('row').count()).toBeLessThan(80);
    expect(requested.join()).toContain('"999801"');
    await grid.press('Control+End');
    await grid.getByRole('row').last().getByText('1', { exact: true }).first().waitFor();
    expect(requested.join()).not.toMatch(/OFFSET/i);
    await button(page, 'Count all').click();
    await page.getByText('1,000,000 rows').waitFor();
    await button(grid, 'size INTEGER').click();
    await page.getByText('There is no index on size').waitFor();
  });
});

/** Tests that running actions outlive their dialogs, and that typed text stays with its owner. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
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

describe.skipIf(isSkipped)('the owners in the console', () => {
  let cluster: TestCluster;
  let opened: TestPage;
  let page: Page;
  let keys: string;

  const cli = (...args: string[]): string =>
    execFileSync(process.execPath, [MAIN, 'token', ...args], {
      cwd: keys,
      env: { ...process.env, TIDEMARK_AUTH_TOKEN: TOKEN },
      encoding: 'utf8',
      stdio: 'pipe',
    }).trim();
  const token = (role: string, ...args: string[]): string =>
    cli('create', '--unbound', '--volume', 'main', '--role', role, '--expires', '1h', ...args);
  /** Ends every signed token, as their expiry would. */
  const replaceKey = (): void => {
    for (const end of ['key', 'pub']) rmSync(join(keys, `tidemark-token.${end}`), { force: true });
    cli('keygen');
  };
  const signIn = async (given: string): Promise<void> => {
    await page.getByLabel('Token').fill(given);
    await page.keyboard.press('Enter');
    await page.getByLabel('Token').waitFor({ state: 'detached' });
  };
  const editor = () => page.getByRole('textbox', { name: 'SQL' });
  const recent = async (): Promise<readonly string[]> => {
    await button(page, 'Recent').click();
    await page.locator('.past-statements').waitFor();
    const statements = await page.locator('.past-statements code').allInnerTexts();
    await page.keyboard.press('Escape');
    return statements;
  };

  beforeAll(async () => {
    keys = mkdtempSync(join(tmpdir(), 'tidemark-console-'));
    replaceKey();
    cluster = await startCluster([], {
      TIDEMARK_AUTH_TOKEN: TOKEN,
      TIDEMARK_AUTH_KEYS: join(keys, 'tidemark-token.pub'),
    });
    await cluster.sql("CREATE TABLE city AS SELECT 'Lisbon' AS name");
  });
  afterAll(async () => {
    await closeBrowser();
    await cluster?.stop();
    rmSync(keys, { recursive: true });
  });
  beforeEach(async () => {
    opened = await openConsole(cluster.url, '#/main/sql');
    page = opened.page;
  });
  afterEach(async () => {
    await page.context().close();
    expect(opened.faults).toEqual([]);
  });

  it('keeps a script through a link and a reload, hides it from others, and deletes it at sign-out', async () => {
    await signIn(TOKEN);
    await editor().fill("SELECT 'secret'");
    await page.keyboard.press('Control+Enter');
    await page.getByRole('grid').waitFor();
    await page.getByRole('link', { name: 'Data' }).click();
    await page.getByRole('region', { name: 'city' }).getByRole('link', { name: 'SQL' }).click();
    await expect.poll(() => editor().textContent()).toMatch(/^SELECT 'secret';SELECT \* FROM city/);
    await page.reload();
    await signIn(token('read'));
    expect(await editor().textContent()).toBe('');
    expect(await recent()).toEqual([]);
    await page.reload();
    await signIn(TOKEN);
    expect(await editor().textContent()).toContain('secret');
    expect(await recent()).toEqual(["SELECT 'secret'"]);
    await button(page, 'Sign out').click();
    await button(page.getByRole('dialog'), 'Sign out').click();
    await page.getByLabel('Token').waitFor();
    expect(await page.evaluate(() => JSON.stringify([localStorage, sessionStorage]))).not.toContain('secret');
    await signIn(TOKEN);
    expect(await editor().textContent()).toBe('');
  });

  it('keeps a dialog while it asks for a new token, but not for another owner', async () => {
    await signIn(token('branch', '--subject', 'ann'));
    await editor().fill("SELECT 'secret'");
    await page.keyboard.press('Control+Enter');
    await page.getByRole('grid').waitFor();
    await find(page, 'Clone main');
    await page.getByLabel(/^Mask/).fill('DELETE FROM');
    replaceKey();
    await page.getByLabel('Token').press('Escape');
    await signIn(token('branch', '--subject', 'ann'));
    await page.keyboard.type(' city');
    expect(await page.getByLabel(/^Mask/).inputValue()).toBe('DELETE FROM city');
    replaceKey();
    await signIn(token('branch', '--subject', 'bob'));
    await editor().waitFor();
    expect(await page.getByRole('dialog').count()).toBe(0);
    expect(await page.getByText('secret').count()).toBe(0);
  });

  it('shows nothing to another token without a subject, and leaves nothing at sign-out', async () => {
    await signIn(token('read'));
    await editor().fill("SELECT 'secret'");
    await page.keyboard.press('Control+Enter');
    await page.getByRole('grid').waitFor();
    expect(await recent()).toEqual(["SELECT 'secret'"]);
    replaceKey();
    const renewed = token('read');
    await page.getByLabel('Keep my scripts').check();
    await signIn(renewed);
    await page.reload();
    await signIn(renewed);
    expect(await editor().textContent()).toContain('secret');
    replaceKey();
    await page.getByLabel('Start without them').check();
    await signIn(token('read'));
    expect(await recent()).toEqual([]);
    expect(await editor().textContent()).toBe('');
    expect(await page.getByText('secret').count()).toBe(0);
    await button(page, 'Sign out').click();
    await button(page.getByRole('dialog'), 'Sign out').click();
    await page.getByLabel('Token').waitFor();
    expect(await page.evaluate(() => JSON.stringify([localStorage, sessionStorage]))).not.toContain('secret');
    await signIn(token('read'));
    await editor().waitFor();
    expect(await page.getByText('secret').count()).toBe(0);
  });

  it('names pending edits when a token without a subject ends, and signs in only after a choice', async () => {
    await signIn(token('write'));
    await page.getByRole('link', { name: 'Data' }).click();
    await page.getByText('Lisbon').dblclick();
    await page.keyboard.type('Lisboa\n');
    await page.getByRole('heading', { name: 'city' }).click();
    replaceKey();
    await page.getByText('Edits are pending in city of main').waitFor();
    const renewed = token('write');
    await page.getByLabel('Token').fill(renewed);
    await page.keyboard.press('Enter');
    await page.locator('[name=renewal]:user-invalid').first().waitFor();
    await page.getByLabel('Keep my scripts').check();
    await signIn(renewed);
    await page.keyboard.press('Control+s');
    await page.getByRole('dialog').getByText("SET name = 'Lisboa'").first().waitFor();
  });

  it('shows a bound token its volume alone, and keeps its edits when it is revoked', async () => {
    await cluster.admin('POST', 'clones', { source: 'main', name: 'acme' });
    const bound = (): string =>
      cli(
        'create',
        '--volume',
        'acme',
        '--role',
        'write',
        '--expires',
        '1h',
        '--subject',
        'ann',
        '--url',
        cluster.url,
      );
    await page.goto(`${cluster.url}/-/?bound#/main`);
    await signIn(bound());
    await page.waitForURL(/#\/acme\//);
    expect(await page.getByRole('navigation', { name: 'Volumes' }).getByRole('link').allInnerTexts()).toEqual(
      ['acme'],
    );
    await page.getByText('Lisbon').dblclick();
    await page.keyboard.type('Lisboa\n');
    await cluster.admin('DELETE', 'volumes/acme/tokens');
    const form = page.getByRole('dialog', { name: 'Sign in' });
    await form
      .getByRole('alert')
      .getByText(/revoked/)
      .first()
      .waitFor();
    await form.getByText('They show again only for a token of ann').waitFor();
    await signIn(bound());
    await button(page, 'Review').click();
    await button(page, 'Write').click();
    await page.getByText('1 row of city written').waitFor();
    expect(await cluster.sql('SELECT name FROM city', 'acme/')).toEqual([['Lisboa']]);
  });

  it('runs an action once, and shows its progress and outcome after its dialog has closed', async () => {
    await signIn(TOKEN);
    await cluster.admin('POST', 'clones', { source: 'main', name: 'preview' });
    await cluster.sql('DELETE FROM city', 'preview/');
    const slow = Promise.withResolvers<void>();
    let requests = 0;
    await page.route('**/-/clones', async (route) => {
      requests++;
      await slow.promise;
      await route.fetch();
      await route.abort();
    });
    await page.goto(`${cluster.url}/-/#/preview/history`);
    const submit = async (): Promise<void> => {
      await button(page, 'More').click();
      await button(page, /^Reset from main/).click();
      await page.getByLabel('Type preview to confirm').waitFor();
      await page.keyboard.type('preview\n');
      await page.getByText('It continues if you close this dialog.').waitFor();
      expect(await button(page, 'Cancel').isDisabled()).toBe(true);
      await page.keyboard.press('Escape');
    };
    await submit();
    await submit();
    await page.getByRole('link', { name: 'Cluster' }).click();
    await page.locator('.notice', { hasText: 'Reset preview from main…' }).waitFor();
    slow.resolve();
    await page.locator('.notice.failed', { hasText: /Reset preview from main: .* may or may not/ }).waitFor();
    expect(requests).toBe(1);
    expect(await cluster.sql('SELECT name FROM city', 'preview/')).toEqual([['Lisbon']]);
  });
});

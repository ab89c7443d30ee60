/**
 * Runs the console in a real browser, against a cluster of its own. `faults` collects every request to
 * another host, and everything that the page's security policy blocked.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { accessSync, constants } from 'node:fs';
import { delimiter, join, resolve } from 'node:path';
import { type Browser, type BrowserContextOptions, chromium, type Locator, type Page } from 'playwright-core';
import { TEST_DEADLINE_FACTOR } from '../../../support/processes/real-cluster.ts';
import { storagePid } from '../../../support/processes/storage-process.ts';

export const MAIN = resolve(import.meta.dirname, '../../../../dist/cli/main.js');

/** These flags disable Chromium's background requests to outside hosts. */
const QUIET = [
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-gpu',
  '--disable-quic',
  '--disable-sync',
  '--no-first-run',
];

/** This timeout only ends hung tests. It is long because a busy machine is slow. */
const ACTION_TIMEOUT_MS = 90_000;

/** The headless shell is the same engine without the browser's own windows, which take two fifths of the CPU time. */
const NAMES = ['chromium-headless-shell', 'chromium', 'chromium-browser', 'google-chrome'];

/** Returns CHROMIUM, or a browser found on the PATH, or null if there is none. */
export function findChromium(): string | null {
  if (process.env.CHROMIUM) return process.env.CHROMIUM;
  const folders = (process.env.PATH ?? '').split(delimiter);
  const paths = NAMES.flatMap((name) => folders.map((folder) => join(folder, name)));
  return paths.find(isExecutable) ?? null;
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

/** In CI, a missing browser fails these tests. Elsewhere they are reported as skipped. */
export const isSkipped = findChromium() === null && process.env.CI !== 'true';
if (isSkipped) console.warn('No Chromium on the PATH, none in CHROMIUM: the console is not tested.');

export interface TestCluster {
  readonly url: string;
  /** Runs SQL over plain HTTP. */
  sql(text: string, place?: string): Promise<readonly (readonly unknown[])[]>;
  admin(method: string, path: string, body?: object): Promise<unknown>;
  signal(nodeId: string, signal: NodeJS.Signals): void;
  stop(): Promise<void>;
}

export async function startCluster(
  args: readonly string[] = [],
  env: Readonly<Record<string, string>> = {},
): Promise<TestCluster> {
  // One storage process needs the least CPU time. A later flag overrides it.
  const flags = ['--ephemeral', '--port', '0', '--storage-processes', '1', ...args];
  const child = spawn(
    process.execPath,
    [MAIN, 'up', '--deadline-factor', String(TEST_DEADLINE_FACTOR), ...flags],
    {
      env: { ...process.env, TIDEMARK_URL: '', TIDEMARK_DATA: '', TIDEMARK_PORT: '', NO_COLOR: '1', ...env },
      stdio: ['ignore', 'pipe', 'inherit'],
    },
  );
  const url = await ready(child);
  const token = env.TIDEMARK_AUTH_TOKEN;
  const headers = token === undefined ? undefined : { authorization: `Bearer ${token}` };
  return {
    url,
    async sql(text, place = 'main/') {
      const response = await fetch(`${url}/${place}`, {
        method: 'POST',
        headers,
        body: JSON.stringify({ statements: [text] }),
      });
      const [reply] = (await response.json()) as [{ results?: { rows: unknown[][] }; error?: object }];
      if (reply?.results === undefined) throw new Error(JSON.stringify(reply));
      return reply.results.rows;
    },
    async admin(method, path, body) {
      const response = await fetch(`${url}/-/${path}`, {
        method,
        headers,
        body: body && JSON.stringify(body),
      });
      const text = await response.text();
      if (!response.ok) throw new Error(text);
      return JSON.parse(text);
    },
    signal(nodeId, signal) {
      process.kill(storagePid(nodeId, child.pid!), signal);
    },
    async stop() {
      if (child.exitCode !== null || child.signalCode !== null) return;
      const ended = new Promise((done) => child.once('exit', done));
      child.kill('SIGINT');
      await ended;
    },
  };
}

/** Returns the console's URL as `up` prints it, without its path. */
function ready(child: ChildProcess): Promise<string> {
  return new Promise((done, fail) => {
    let output = '';
    child.stdout!.on('data', (chunk) => {
      output += String(chunk);
      const url = /Console: (\S+)\/-\/.*Ready in/s.exec(output)?.[1];
      if (url !== undefined) done(url);
    });
    child.once('exit', () => fail(new Error(`the cluster did not start:\n${output}`)));
  });
}

let browser: Browser | null = null;

export interface TestPage {
  readonly page: Page;
  readonly faults: readonly string[];
}

/** Opens the console, with `#…` after `/-/`. */
export async function openConsole(
  url: string,
  hash = '',
  options: BrowserContextOptions = {},
): Promise<TestPage> {
  browser ??= await chromium.launch({ executablePath: findChromium() ?? 'chromium', args: QUIET });
  const context = await browser.newContext({
    viewport: { width: 1280, height: 800 },
    locale: 'en-GB',
    timezoneId: 'UTC',
    ...options,
  });
  context.setDefaultTimeout(ACTION_TIMEOUT_MS);
  const page = await context.newPage();
  const faults: string[] = [];
  page.on('request', (request) => {
    if (!request.url().startsWith(`${url}/`)) faults.push(`asked ${request.url()}`);
  });
  page.on('pageerror', (error) => faults.push(String(error.stack ?? error)));
  page.on('console', (message) => {
    if (/Content Security Policy|TrustedScript|Trusted Type/i.test(message.text()))
      faults.push(message.text());
  });
  await page.goto(`${url}/-/${hash}`);
  return { page, faults };
}

export async function closeBrowser(): Promise<void> {
  await browser?.close();
  browser = null;
}

export const button = (within: Page | Locator, name: string | RegExp): Locator =>
  within.getByRole('button', { name, exact: true });

/** Presses Ctrl+K, types the name, and presses Enter. */
export async function find(page: Page, name: string): Promise<void> {
  await page.getByRole('navigation', { name: 'Screens' }).waitFor();
  await page.keyboard.press('Control+k');
  await page.keyboard.type(name);
  await page.getByRole('dialog').getByRole('option', { name, selected: true }).waitFor();
  await page.keyboard.press('Enter');
}

/**
 * Continues the work that two regions of a released build were interrupted in. test/fixtures/make-regions.mjs
 * describes their state. The clock is days ahead, so the data is always older than any window.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { freePort } from '../network/free-port.ts';
import { unpack } from '../processes/old-release.ts';
import { until, untilTruthy } from '../until.ts';
import type { ShiftedBuild } from './build.ts';
import { type Age, fixturesOf } from './list.ts';

interface Answers {
  /** A vector search in `movies`, and the titles that the release found. */
  readonly search: string;
  readonly nearest: readonly string[];
  /** The acknowledged rows of `users` in `shop`. */
  readonly emails: readonly string[];
}

const NAMES = ['us', 'eu', 'asia'] as const;
type RegionName = (typeof NAMES)[number];
const POLL = { interval: 200 };

export function describeRegions(age: Age, build: ShiftedBuild): void {
  describe.each(fixturesOf('regions', age))('regions of %s', (_, fixture) => addTests(fixture, build));
}

function addTests(fixture: string, build: ShiftedBuild): void {
  const folder = mkdtempSync(join(tmpdir(), 'tidemark-old-'));
  const answers = JSON.parse(readFileSync(join(fixture, 'answers.json'), 'utf8')) as Answers;
  const ports = { us: 0, eu: 0, asia: 0 };
  const urlOf = (region: RegionName): string => `http://127.0.0.1:${ports[region]}`;

  async function start(region: RegionName): Promise<void> {
    const peers = NAMES.filter((other) => other !== region).map(
      (other) => `--peer-region=${other}=${urlOf(other)}`,
    );
    await build.up(folder, ports[region], ['--data', region, '--region', region, ...peers]);
  }

  /** Returns the last line of the response, or throws its error. Without a body, the request is a GET. */
  async function request(region: RegionName, path: string, body?: object) {
    const response = await fetch(
      `${urlOf(region)}/${path}`,
      body && { method: 'POST', body: JSON.stringify(body) },
    );
    const text = await response.text();
    const last = JSON.parse(text.trim().split('\n').at(-1) ?? '');
    if (!response.ok || last.error !== undefined) throw new Error(`${path}: ${text}`);
    return last;
  }

  /** A change of roles is refused, with nothing changed, while the other side lags. */
  async function whenCaughtUp(region: RegionName, path: string, body: object): Promise<void> {
    await untilTruthy(
      () =>
        request(region, path, body).catch((error: Error) =>
          /_NOT_READY/.test(error.message) ? false : Promise.reject(error),
        ),
      POLL,
    );
  }

  async function column(region: RegionName, volume: string, sql: string): Promise<string[]> {
    const { result } = await request(region, `${volume}/v1/execute`, { stmt: { sql } });
    return result.rows.map(([{ value }]: [{ value: string }]) => value);
  }

  beforeAll(async () => {
    unpack(join(fixture, 'data.tar.br'), folder);
    for (const region of NAMES) ports[region] = await freePort();
    await start('us');
  }, 600_000);

  afterAll(async () => {
    await build.stopClusters();
    rmSync(folder, { recursive: true, force: true });
  });

  it('searches the vector index, and keeps it current', async () => {
    const { search, nearest } = answers;
    const movies = (sql: string) => column('us', 'movies', sql);
    expect(await movies(search)).toEqual(nearest);
    await movies(`DELETE FROM movies WHERE title = '${nearest[0]}'`);
    await movies("INSERT INTO movies VALUES ('new', vector32('[1, 2, 3]'))");
    expect((await movies(search)).sort()).toEqual(['new', ...nearest.slice(1)].sort());
    expect(await movies('PRAGMA integrity_check')).toEqual(['ok']);
  });

  it('follows, verifies, switches and rolls back the deployment', async () => {
    const step = (name: string) => request('us', `-/deployments/shop/${name}`, {});
    const users = (volume: string, name: string) =>
      column('us', volume, `SELECT ${name} FROM users ORDER BY id`);
    await column('us', 'shop', "INSERT INTO users (email) VALUES ('Upgraded@example.com')");
    const emails = [...answers.emails, 'Upgraded@example.com'];
    await until(async () => (await users('shop-green', 'id')).length === emails.length, 'green', POLL);
    expect(await step('verify')).toMatchObject({ hasPassed: true });
    await whenCaughtUp('us', '-/deployments/shop/switch', {});
    expect(await users('shop', 'login')).toEqual(emails.map((email) => email.toLowerCase()));
    await column(
      'us',
      'shop',
      "INSERT INTO users (email, login) VALUES ('Green@example.com', 'green@example.com')",
    );
    await whenCaughtUp('us', '-/deployments/shop/rollback', {});
    expect(await users('shop', 'email')).toEqual([...emails, 'Green@example.com']);
    await expect(users('shop', 'login')).rejects.toThrow(/no such column/);
    await step('finish');
  });

  it('replicates the last commit of the global volume, and switches over', async () => {
    await start('eu');
    const items = ['copied', 'forwarded', 'not replicated'];
    expect(await column('eu', 'main', 'SELECT item FROM orders')).toEqual(items);
    await whenCaughtUp('eu', '-/global/main/switchover', { to: 'eu' });
    expect(await request('eu', '-/global/main')).toMatchObject({ role: 'primary' });
    await column('eu', 'main', "INSERT INTO orders VALUES ('upgraded')");
    expect(await column('us', 'main', 'SELECT item FROM orders')).toEqual([...items, 'upgraded']);
    expect(await request('us', '-/global/main/verify', {})).toMatchObject({ differingPages: 0 });
  });

  it('gains a third region, which both follow', async () => {
    await start('asia');
    await whenCaughtUp('eu', '-/global/main', { to: 'asia' });
    await whenCaughtUp('eu', '-/global/main/switchover', { to: 'asia' });
    await column('us', 'main', "INSERT INTO orders VALUES ('third')");
    expect((await column('asia', 'main', 'SELECT item FROM orders')).slice(-2)).toEqual([
      'upgraded',
      'third',
    ]);
    expect((await request('asia', '-/global/main/verify', {})).regions).toMatchObject([
      { region: 'eu', differingPages: 0 },
      { region: 'us', differingPages: 0 },
    ]);
  });
}

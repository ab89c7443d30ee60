/**
 * Opens a cluster with customers, and its backup, that a released build left. test/fixtures/make-customers.mjs
 * describes them. The clock is set to two hours after they were made, so nothing has expired, whatever today's date is.
 */
import { execFile } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { freePort } from '../network/free-port.ts';
import { unpack } from '../processes/old-release.ts';
import { untilTruthy } from '../until.ts';
import { HOUR_MS, ShiftedBuild } from './build.ts';
import { type Age, fixturesOf } from './list.ts';

interface Answers {
  readonly tokens: Record<'admin' | 'acme' | 'revoked' | 'unpaid' | 'closed' | 'former' | 'reused', string>;
  /** The spare names of the deployment of `shop`. Fixtures below level 9 have none. */
  readonly spareNames?: Record<'blue' | 'green', string>;
  /** The tokens of the group of `member`. Fixtures below level 12 have none. */
  readonly groupTokens?: Record<'valid' | 'revoked', string>;
  readonly madeAtMs: number;
  /** The LSN of the last opening of `resting`. */
  readonly openingLsn: number;
  /** The query string for which the release reported `usage`. */
  readonly period: string;
  readonly usage: readonly {
    name: string;
    tenantId: string;
    isDropped: boolean;
    total: { rowsWritten: number };
  }[];
}

const KEY = '--token-signing-key=tidemark-token.key';
const WRITE = "INSERT INTO note VALUES ('new')";

export function describeCustomers(age: Age): void {
  describe.each(fixturesOf('customers', age))('customers of %s', (_, fixture) => addTests(fixture));
}

function addTests(fixture: string): void {
  const folder = mkdtempSync(join(tmpdir(), 'tidemark-old-'));
  const answers = JSON.parse(readFileSync(join(fixture, 'answers.json'), 'utf8')) as Answers;
  const { tokens, period, usage, spareNames, groupTokens } = answers;
  const build = new ShiftedBuild(answers.madeAtMs + 2 * HOUR_MS);
  let url = '';

  /** Returns the last line of the response, or throws its error. */
  async function call<T>(method: string, path: string, body?: object, token = tokens.admin): Promise<T> {
    const headers = { authorization: `Bearer ${token}` };
    const response = await fetch(url + path, { method, headers, body: JSON.stringify(body) });
    const last = (await response.text()).trim().split('\n').at(-1) ?? '';
    if (!response.ok || JSON.parse(last).error) throw new Error(last);
    return JSON.parse(last);
  }

  async function run(volume: string, token: string, sql = 'SELECT body FROM note'): Promise<string> {
    type Reply = { result: { rows: { value: string }[][] } };
    const { result } = await call<Reply>('POST', `/${volume}/v1/execute`, { stmt: { sql } }, token);
    return result.rows.map(([cell]) => cell?.value).join();
  }

  beforeAll(async () => {
    unpack(join(fixture, 'data.tar.br'), folder);
    for (const copy of ['untouched', 'recovered'])
      cpSync(join(folder, 'backups'), join(folder, copy), { recursive: true });
    url = await build.up(folder, await freePort(), ['--data', 'data', '--backup', 'backups', KEY]);
  }, 600_000);

  afterAll(async () => {
    await build.stopClusters();
    rmSync(folder, { recursive: true, force: true });
  });

  it('reports the same usage, also of the dropped customer, and adds to it', async () => {
    expect(usage.filter(({ name }) => name === 'reused')).toHaveLength(2);
    expect(await call('GET', `/-/usage?${period}`)).toMatchObject({ volumes: usage });
    await run('acme', tokens.acme, "UPDATE note SET body = 'acme' WHERE rowid = 2");
    const rowsWritten = usage.find(({ name }) => name === 'acme')!.total.rowsWritten + 1;
    expect(await call('GET', `/-/volumes/acme/usage?${period}`)).toMatchObject({ total: { rowsWritten } });
  });

  it('accepts a valid token until it is revoked, and no revoked one', async () => {
    expect(await run('acme', tokens.acme)).toBe('welcome,acme');
    await expect(run('acme', tokens.revoked)).rejects.toThrow(/UNAUTHORIZED/);
    await call('DELETE', '/-/volumes/acme/tokens');
    await expect(run('acme', tokens.acme)).rejects.toThrow(/UNAUTHORIZED/);
  });

  it('gives a reused name only to its present customer', async () => {
    expect(await run('reused', tokens.reused)).toBe('welcome,reused');
    await expect(run('reused', tokens.former)).rejects.toThrow(/UNAUTHORIZED/);
  });

  if (groupTokens !== undefined) {
    it('keeps a volume in its group, and the tokens of that group to it', async () => {
      expect(await call('GET', '/-/turso/v1/organizations/firm/databases?group=staging')).toMatchObject({
        databases: [{ Name: 'member' }],
      });
      expect(await run('member', groupTokens.valid)).toBe('member');
      await expect(run('member', groupTokens.revoked)).rejects.toThrow(/UNAUTHORIZED/);
      await expect(run('reused', groupTokens.valid)).rejects.toThrow(/UNAUTHORIZED|FORBIDDEN/);
    });
  }

  it('keeps blocks until they are lifted', async () => {
    expect(await run('unpaid', tokens.unpaid)).toBe('welcome,unpaid');
    await expect(run('unpaid', tokens.unpaid, WRITE)).rejects.toThrow(/Invoice 7/);
    await expect(run('closed', tokens.closed)).rejects.toThrow(/Account closed/);
    await call('PUT', '/-/volumes/closed/restrictions', { blockReads: false });
    await run('closed', tokens.closed, WRITE);
    expect(await run('closed', tokens.closed)).toBe('welcome,closed,new');
  });

  it('keeps the protection and the maximum size', async () => {
    await expect(call('DELETE', '/-/volumes/template?force=true')).rejects.toThrow(/protected/);
    const large = 'INSERT INTO note VALUES (zeroblob(100000))';
    await expect(run('acme', tokens.admin, large)).rejects.toThrow(/SQLITE_FULL/);
  });

  it('restores a state that only the backup index knows', async () => {
    const args = [build.command, 'restore', 'untouched', `resting@lsn:${answers.openingLsn}`, '--file'];
    const restore = (file: string) => promisify(execFile)(process.execPath, [...args, file], { cwd: folder });
    await restore('with-index.sqlite');
    expect(readFileSync(join(folder, 'with-index.sqlite'), 'latin1')).toContain('resting');
    rmSync(join(folder, 'untouched/v1/index'), { recursive: true });
    await expect(restore('without.sqlite')).rejects.toMatchObject({ stderr: expect.stringMatching(/lsn/i) });
  });

  it('continues the backup of the reused name, apart from that of its former customer', async () => {
    await run('reused', tokens.reused, WRITE);
    await expect.poll(() => call('POST', '/-/volumes/reused/backup', {})).toMatchObject({ isCurrent: true });
    for (const { name: volume, tenantId, isDropped } of usage.filter(({ name }) => name === 'reused')) {
      const name = `restored-${tenantId}`;
      await call('POST', '/-/restores', { volume, id: `${tenantId}.1`, name });
      expect(await run(name, tokens.admin)).toBe(isDropped ? 'welcome,former' : 'welcome,reused,new');
    }
  });

  // The remaining tests need the formats of level 9.
  if (spareNames === undefined) return;

  it('rolls back a deployment with spare names, and leaves the customers that have the usual ones', async () => {
    expect(await call('GET', '/-/deployments/shop')).toMatchObject({
      live: 'green',
      standby: spareNames.blue,
    });
    await run('shop', tokens.admin, WRITE);
    const unlessLagging = (error: Error) =>
      /_NOT_READY/.test(error.message) ? false : Promise.reject(error);
    await untilTruthy(() => call('POST', '/-/deployments/shop/rollback', {}).catch(unlessLagging));
    expect(await call('GET', '/-/deployments/shop')).toMatchObject({
      live: 'blue',
      standby: spareNames.green,
    });
    await call('POST', '/-/deployments/shop/finish', {});
    expect(await run('shop', tokens.admin)).toBe('welcome,shop,new');
    for (const name of ['shop-green', 'shop-old'])
      expect(await run(name, tokens.admin)).toBe(`welcome,${name}`);
  });

  it('recovers the customers in a new cluster, with their tokens, blocks, limits and drops', async () => {
    await build.stopClusters();
    url = await build.up(folder, await freePort(), ['--data', 'new', KEY]);
    const env = { ...process.env, TIDEMARK_URL: url, TIDEMARK_AUTH_TOKEN: tokens.admin };
    const args = [build.command, 'restore', 'recovered', '*', '--json'];
    const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: folder, env });
    expect(JSON.parse(stdout).volumes).toContainEqual(
      expect.objectContaining({ name: 'gone', state: 'dropped' }),
    );
    for (const name of ['acme', 'reused', 'unpaid'] as const)
      expect(await run(name, tokens[name])).toBe(`welcome,${name}`);
    expect(await run('shop', tokens.admin)).toBe('welcome,shop');
    await expect(run('acme', tokens.revoked)).rejects.toThrow(/UNAUTHORIZED/);
    await expect(run('reused', tokens.former)).rejects.toThrow(/UNAUTHORIZED/);
    await expect(run('unpaid', tokens.unpaid, WRITE)).rejects.toThrow(/Invoice 7/);
    await expect(run('closed', tokens.closed)).rejects.toThrow(/Account closed/);
    await expect(call('DELETE', '/-/volumes/template?force=true')).rejects.toThrow(/protected/);
    expect(await call('GET', '/-/volumes/acme/settings')).toMatchObject({ maxBytes: 65_536 });
    expect(await call('GET', '/-/volumes/acme/window')).toMatchObject({ windowMs: 5 * HOUR_MS });
  });
}

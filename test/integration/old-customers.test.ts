/**
 * Opens a cluster with customers, and its backup, that a released build left. test/fixtures/make-customers.mjs
 * describes them. The clock is set to two hours after they were made, so nothing has expired, whatever today's date is.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { buildChanged, clockAhead } from '../support/processes/changed-build.ts';
import { freePort } from '../support/network/free-port.ts';
import { unpack } from '../support/processes/old-release.ts';
import { TEST_DEADLINE_FACTOR } from '../support/processes/real-cluster.ts';
import { until } from '../support/until.ts';

interface Answers {
  readonly tokens: Record<'admin' | 'acme' | 'revoked' | 'unpaid' | 'closed' | 'former' | 'reused', string>;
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

const HOUR_MS = 3_600_000;
const RELEASES = join(import.meta.dirname, '../fixtures/customers');
const WRITE = "INSERT INTO note VALUES ('new')";

describe.each(readdirSync(RELEASES))('customers of %s', (release) => {
  const folder = mkdtempSync(join(tmpdir(), 'tidemark-old-'));
  const answers = JSON.parse(readFileSync(join(RELEASES, release, 'answers.json'), 'utf8')) as Answers;
  const { tokens, period, usage } = answers;
  let command = '';
  let url = '';
  let up: ChildProcess;
  let ended: Promise<unknown>;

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
    unpack(join(RELEASES, release, 'data.tar.br'), folder);
    cpSync(join(folder, 'backups'), join(folder, 'untouched'), { recursive: true });
    mkdirSync(join(folder, 'build'));
    const clock = clockAhead((answers.madeAtMs + 2 * HOUR_MS - Date.now()) / (24 * HOUR_MS));
    command = join(await buildChanged(join(folder, 'build'), clock), 'cli/main.js');
    const port = String(await freePort());
    url = `http://127.0.0.1:${port}`;
    const place = ['--data', 'data', '--port', port, '--storage-processes', '1', '--backup', 'backups'];
    up = spawn(process.execPath, [command, 'up', ...place, '--token-signing-key', 'tidemark-token.key'], {
      cwd: folder,
      env: { ...process.env, TIDEMARK_DEADLINE_FACTOR: String(TEST_DEADLINE_FACTOR) },
      stdio: ['ignore', 'ignore', 'inherit'],
    });
    ended = once(up, 'exit');
    await until(async () => (await fetch(`${url}/readyz`)).ok, 'the cluster', { interval: 200 });
  }, 600_000);

  afterAll(async () => {
    up.kill('SIGTERM');
    await ended;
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
    const args = [command, 'restore', 'untouched', `resting@lsn:${answers.openingLsn}`, '--file'];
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
});

/** Loses a cluster with customers, and recovers them in another one that backs up to the same store. The tests build on each other. */
import { execFile, execFileSync } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { cpSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { VolumeOutcome } from '../../../../cli/features/backup/recovery/report.ts';
import { openArchive } from '../../../../compute-node/features/backup/archive/archive.ts';
import { readIndexedVolumes } from '../../../../compute-node/features/backup/restore/indexed-volumes.ts';
import { unpack } from '../../../support/processes/old-release.ts';
import { MAIN, RealCluster } from '../../../support/processes/real-cluster.ts';
import { until } from '../../../support/until.ts';

const ADMIN = 'the-administrator-of-this-test';
const DATABASES = 'turso/v1/organizations/any/databases';
const WINDOW_MS = 72 * 3_600_000;
const LIVING = ['main', 'template', 't-acme', 't-empty', 't-large', 't-reset', 't-reused', 't-unpaid'];
const folder = mkdtempSync(join(tmpdir(), 'tidemark-recovery-'));
const tokens: Record<string, string> = {};
let cluster: RealCluster;
let before: unknown;
let earlier: string;

async function call(method: string, path: string, body?: object, token = ADMIN) {
  const headers = { authorization: `Bearer ${token}` };
  const response = await fetch(new URL(path, `${cluster.url()}/-/`), {
    method,
    headers,
    body: JSON.stringify(body),
  });
  const text = await response.text();
  if (!response.ok) throw new Error(text);
  // Lines of progress may precede the result.
  return JSON.parse(
    text
      .trim()
      .split(/\n(?=\{)/)
      .at(-1)!,
  );
}

async function run(volume: string, token = ADMIN, sql = 'SELECT body FROM note'): Promise<string> {
  const { result } = await call('POST', `/${volume}/v1/execute`, { stmt: { sql } }, token);
  return result.rows.map(([cell]: { value: string }[]) => cell?.value).join();
}

const write = (volume: string, body: string) => run(volume, ADMIN, `INSERT INTO note VALUES ('${body}')`);
const clone = (name: string, fields = {}) => call('POST', 'clones', { source: 'template', name, ...fields });
const drop = (name: string) => call('DELETE', `volumes/${name}?force=true`);
const issue = async (name: string) => (await call('POST', `volumes/${name}/tokens`, { role: 'write' })).token;
const backUp = (name: string) => until(async () => (await call('POST', `volumes/${name}/backup`)).isCurrent);
const describeVolume = async (name: string) => ({
  id: (await call('GET', `${DATABASES}/${name}`)).database.DbId,
  group: (await call('GET', `${DATABASES}/${name}`)).database.group,
  windowMs: (await call('GET', `volumes/${name}/window`)).windowMs,
  ...(await call('GET', `${DATABASES}/${name}/configuration`)),
});

const restore = (...args: string[]) => restoreAs(ADMIN, ...args);

function restoreAs(
  token: string,
  ...args: string[]
): Promise<{ code: unknown; stdout: string; stderr: string }> {
  const env = { ...process.env, TIDEMARK_URL: cluster.url(), TIDEMARK_AUTH_TOKEN: token };
  return new Promise((resolve) =>
    execFile(process.execPath, [MAIN, 'restore', ...args], { cwd: folder, env }, (error, stdout, stderr) =>
      resolve({ code: error?.code ?? 0, stdout, stderr }),
    ),
  );
}

/** Returns the exit code, and each volume's state or error code. */
async function recover(...args: string[]): Promise<Record<string, unknown>> {
  const { code, stdout, stderr } = await restore(...args, '--json');
  expect(stderr).toBe('');
  const volumes: VolumeOutcome[] = JSON.parse(stdout).volumes;
  return {
    code,
    ...Object.fromEntries(volumes.map(({ name, state, error }) => [name, error?.code ?? state])),
  };
}

const allAre = (state: string) => ({
  code: 0,
  't-gone': 'dropped',
  ...Object.fromEntries(LIVING.map((name) => [name, state])),
});

beforeAll(async () => {
  writeFileSync(
    join(folder, 'key'),
    generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }),
  );
  const environment = {
    TIDEMARK_AUTH_TOKEN: ADMIN,
    TIDEMARK_TOKEN_SIGNING_KEY: join(folder, 'key'),
    TIDEMARK_BACKUP: join(folder, 'store'),
  };
  cluster = await RealCluster.start({ separate: [], deadlineFactor: 4, environment });
  for (const name of ['template', 't-empty']) await call('POST', 'volumes', { name });
  for (const name of ['template', 'main'])
    await run(name, ADMIN, "CREATE TABLE note AS SELECT 'welcome' AS body");
  for (const name of ['t-acme', 't-gone', 't-large', 't-reset', 't-reused', 't-unpaid'])
    await clone(name, { maxBytes: 2 ** 25 });
  await clone('t-copy', { purpose: 'rehearsal', expiresInMs: WINDOW_MS });
  await write('t-acme', 'early');
  await write('t-reused', 'former');
  tokens.revoked = await issue('t-acme');
  tokens.former = await issue('t-reused');
  for (const name of ['t-acme', 't-reused']) await backUp(name);
  earlier = new Date().toISOString();
  await call('DELETE', 'volumes/t-acme/tokens');
  await call('POST', 'deployments/t-acme', {});
  await backUp('t-acme-green');
  for (const step of ['follow', 'verify', 'switch', 'finish'])
    await call('POST', `deployments/t-acme/${step}`, {});
  await write('t-acme', 'late');
  await run('t-large', ADMIN, 'CREATE TABLE large AS SELECT randomblob(9000000)');
  for (const name of ['t-gone', 't-reused']) await drop(name);
  await clone('t-reused');
  await call('PUT', 'volumes/t-reset/group', { organization: 'any', group: 'production' });
  for (const name of LIVING) tokens[name] = await issue(name);
  await clone('t-reset', { reset: true });
  for (const name of ['t-acme', 't-empty'])
    await call('PUT', `volumes/${name}/window`, { windowMs: WINDOW_MS });
  await call('PUT', 'volumes/t-unpaid/restrictions', {
    blockReads: true,
    blockReason: '€'.repeat(500),
    deleteProtection: true,
  });
  for (const name of LIVING) await backUp(name);
  before = await Promise.all(LIVING.map(describeVolume));
  const { archive } = await openArchive(join(folder, 'store'), null);
  await until(async () => (await readIndexedVolumes(archive, '')).has('t-unpaid'));
  await cluster.destroy();
  cpSync(join(folder, 'store'), join(folder, 'old'), { recursive: true });
  cluster = await RealCluster.start({ separate: [], deadlineFactor: 4, environment });
}, 300_000);

afterAll(async () => {
  await cluster?.destroy();
  rmSync(folder, { recursive: true });
  expect(cluster.crashes).toEqual([]);
});

it('changes nothing in a dry run', async () => {
  expect(await recover('store', '*', '--dry-run')).toEqual(allAre('planned'));
  expect((await call('GET', 'volumes')).volumes).toMatchObject([{ name: 'main' }]);
});

it('fails for a missing volume and for a taken name, and restores the others', async () => {
  const backups = join(folder, 'old/v1/volumes/t-large');
  rmSync(join(backups, readdirSync(backups)[0]!, 'pieces'), { recursive: true });
  rmSync(join(folder, 'old/v1/volumes/t-unpaid'), { recursive: true });
  await call('POST', 'volumes', { name: 't-reset' });
  await run('t-reset', ADMIN, "CREATE TABLE note AS SELECT 'newcomer' AS body");
  expect(await recover('old', '*')).toEqual({
    ...allAre('restored'),
    code: 1,
    't-large': 'NO_BACKUP',
    't-reset': 'VOLUME_EXISTS',
    't-unpaid': 'NO_BACKUP',
  });
  expect(await run('t-reset')).toBe('newcomer');
  await drop('t-reset');
});

it('refuses a restore that would lose a block', async () => {
  const source = join(folder, 'blocked');
  cpSync(join(folder, 'store'), source, { recursive: true });
  const create = ['token', 'create', '--key', 'key', '--volume', 't-*', '--role', 'admin', '--expires', '1h'];
  const limited = execFileSync(process.execPath, [MAIN, ...create], {
    cwd: folder,
    encoding: 'utf8',
    stdio: 'pipe',
  }).trim();
  expect(await restoreAs(limited, source, 't-unpaid', 't-unpaid')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('would lose its blocks'),
  });
  await call('POST', 'volumes', { name: 't-unpaid' });
  const token = await issue('t-unpaid');
  expect(await restore(source, 't-unpaid', 't-unpaid')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('restrictions of its own'),
  });
  await expect(run('t-unpaid', token)).rejects.toThrow(/no such table/);
  await drop('t-unpaid');
});

it('continues where it stopped, and overwrites nothing', async () => {
  await write('t-acme', 'new');
  expect(await recover('store', '*')).toEqual({
    ...allAre('present'),
    't-large': 'restored',
    't-reset': 'restored',
    't-unpaid': 'restored',
  });
  expect(await run('t-acme', tokens['t-acme'])).toBe('welcome,early,late,new');
});

it('brings back ids, tokens, revocations, restrictions, limits, windows and the link to the template', async () => {
  expect(await Promise.all(LIVING.map(describeVolume))).toEqual(before);
  for (const name of ['main', 't-large', 't-reset', 't-reused'])
    expect(await run(name, tokens[name])).toBe('welcome');
  expect(await run('t-empty', tokens['t-empty'], 'SELECT 1')).toBe('1');
  await expect(run('t-unpaid', tokens['t-unpaid'])).rejects.toThrow(/VOLUME_BLOCKED/);
  await expect(run('t-acme', tokens.revoked)).rejects.toThrow(/revoked/);
  await expect(run('t-reused', tokens.former)).rejects.toThrow(/revoked/);
  expect(await clone('t-reset', { reset: true })).toMatchObject({ wasReset: true });
});

it("takes a seed from the backup, but not from a former customer's", async () => {
  const seed = (name: string, from: string) =>
    call('POST', DATABASES, { name, seed: { type: 'database', name: from, timestamp: earlier } });
  await seed('seeded', 't-acme');
  expect(await run('seeded')).toBe('welcome,early');
  await expect(seed('refused', 't-reused')).rejects.toThrow(/backup does not have that time/);
});

it('resets a customer to a copy of its own backup, which has no tokens', async () => {
  const acme = await describeVolume('t-acme');
  expect(await restore('old', `t-acme@${earlier}`, 'copy')).toMatchObject({ code: 0 });
  expect((await describeVolume('copy')).id).not.toBe(acme.id);
  await expect(clone('t-reused', { source: 'copy', reset: true })).rejects.toThrow(/not made from/);
  await clone('t-acme', { source: 'copy', reset: true });
  await drop('copy');
  expect([await run('t-acme', tokens['t-acme']), await describeVolume('t-acme')]).toEqual([
    'welcome,early',
    acme,
  ]);
  expect(await clone('t-acme', { reset: true })).toMatchObject({ wasReset: true });
});

it('revives neither a customer nor a token that has ended since the recovery', async () => {
  await call('DELETE', 'volumes/t-acme/tokens');
  await drop('t-acme');
  expect(await recover('old', 't-a*')).toEqual({ code: 0, 't-acme': 'skipped' });
  expect(await restore('old', `t-acme@${earlier}`, 't-acme')).toMatchObject({ code: 0 });
  expect(await run('t-acme')).toBe('welcome,early');
  for (const token of [tokens.revoked, tokens['t-acme']])
    await expect(run('t-acme', token)).rejects.toThrow(/revoked/);
});

it('recovers from a backup of release 0.6.0, and says what that lacks', async () => {
  unpack(join(import.meta.dirname, '../../../fixtures/customers/sixth-release/data.tar.br'), folder);
  expect((await restore('backups', 're*')).stdout).toMatch(/reused: restored\n.*lacks bound tokens, blocks/);
  expect(await recover('backups', 're*')).toEqual({ code: 0, resting: 'present', reused: 'present' });
  expect(await run('resting')).toContain('resting');
});

it('refuses an upload that is no database', async () => {
  const volume = JSON.stringify({ foreignKeys: true, profile: { tenant: null, origin: {} } });
  await expect(call('PUT', `restores/bad?${new URLSearchParams({ volume })}`, {})).rejects.toThrow(
    /not a whole database/,
  );
});

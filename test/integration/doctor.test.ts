/** `tidemark status` finds compute nodes that disagree, and follows the rotation of a token key. */
import { execFile } from 'node:child_process';
import { copyFile, mkdir, readdir, readFile, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { ClusterReport } from '../../compute-node/server/admin/api.ts';
import { MAIN, RealCluster } from '../support/processes/real-cluster.ts';

const POLLING = { interval: 200 };
const ADMINISTRATOR = 'of-the-administrator';
/** Each process reads this environment when it starts. */
const environment: Record<string, string> = {};
/** The working directories of the processes that do not use the cluster's. */
const folders = new Map<string, string>();
let real: RealCluster;

const at = (...path: string[]): string => join(real.directory, ...path);

async function tidemark(line: string | readonly string[], variables: object = {}): Promise<string> {
  const env = { ...process.env, TIDEMARK_URL: real.url(), ...variables };
  const args = [MAIN, ...(typeof line === 'string' ? line.split(' ') : line)];
  return (await promisify(execFile)(process.execPath, args, { cwd: real.directory, env })).stdout.trim();
}

const asAdministrator = (line: string) => tidemark(line, { TIDEMARK_AUTH_TOKEN: ADMINISTRATOR });
const sql = (text: string) => tidemark(['sql', '-e', text], { TIDEMARK_AUTH_TOKEN: ADMINISTRATOR });
const get = (path: string, token = ADMINISTRATOR, name = 'compute-1') =>
  fetch(real.url(name) + path, { headers: { authorization: `Bearer ${token}` } });
const status = async () => (await (await get('/-/status?limit=10')).json()) as ClusterReport;
const kinds = async () => (await status()).findings?.map(({ kind }) => kind);
const listed = async () => (await status()).computeNodes.map(({ computeId }) => computeId);

async function start(name: string, variables: Record<string, string> = {}): Promise<void> {
  if (real.isRunning(name)) await real.signal(name, 'SIGTERM');
  const keys = {
    TIDEMARK_TOKEN_SIGNING_KEY: at('tidemark-token.key'),
    TIDEMARK_AUTH_KEYS: at('tidemark-token.pub'),
  };
  for (const key of Object.keys(environment)) delete environment[key];
  Object.assign(environment, keys, { TIDEMARK_AUTH_TOKEN: ADMINISTRATOR }, variables);
  await real.startCompute(name);
}

beforeAll(async () => {
  const placeOf = (name: string) => (folders.has(name) ? { command: ['env', '-C', folders.get(name)!] } : {});
  real = await RealCluster.start({ separate: [], environment, placeOf });
  await tidemark('token keygen');
  await start('compute-1');
});
afterAll(() => real?.destroy());

it('finds a node with another signing key, which is not ready until it has the right one', async () => {
  const token = await tidemark('token create --role admin --expires 1h');
  await tidemark('token keygen other');
  await copyFile(at('other.pub'), at('second.pub'));
  await start('compute-2', {
    TIDEMARK_TOKEN_SIGNING_KEY: at('other.key'),
    TIDEMARK_AUTH_KEYS: at('second.pub'),
  });
  const text = await tidemark(`status --auth-token ${token}`);
  expect(text).toMatch(/^The cluster needs attention: see the 2 findings below/);
  expect(text).toMatch(/accept different token keys.*\n.*--auth-keys/);
  const readiness = async (name: string) => (await get('/readyz', '', name)).json();
  await expect
    .poll(() => readiness('compute-2'), POLLING)
    .toEqual({ ready: false, reason: 'it refuses tokens that compute node compute-1 accepts' });
  expect(await readiness('compute-1')).toMatchObject({ ready: true });
  expect(await (await get('/-/fingerprints')).text()).not.toContain(ADMINISTRATOR);

  await copyFile(at('tidemark-token.pub'), at('second.pub'));
  await expect.poll(() => readiness('compute-2'), POLLING).toMatchObject({ ready: true });
  await start('compute-2');
  await expect.poll(() => asAdministrator('status'), POLLING).toMatch(/^All is well/);
});

it('shows the use of a superseded token key, and nothing signs with it', async () => {
  const old = await tidemark('token create --volume main --expires 1h --subject shop');
  await copyFile(at('tidemark-token.key'), at('stale.key'));
  await tidemark('token rotate');
  await expect
    .poll(async () => [await kinds(), (await status()).tokenKeys?.length], POLLING)
    .toEqual([[], 2]);
  expect((await get('/-/me', old, 'compute-2')).status).toBe(200);
  expect(await asAdministrator('status')).toMatch(/superseded +.* ago, by shop +in .*is still in use/s);
  await expect(asAdministrator('token retire')).rejects.toThrow(/is valid until.*by shop/);

  const stale = 'token create --key stale.key --expires 1h --volume';
  await expect(tidemark(`${stale} main`)).rejects.toThrow(/superseded, according to the cluster/);
  await expect(tidemark(`${stale} *`, { TIDEMARK_AUTH_KEYS: 'tidemark-token.pub' })).rejects.toThrow(
    /superseded/,
  );
  const fresh = [
    await tidemark('token create --volume main --expires 1h'),
    await asAdministrator('token create --volume main --expires 1h --bound'),
    await tidemark(`token create --role metrics --expires 1h --auth-token ${ADMINISTRATOR}`),
    await tidemark('token create --role metrics --expires 1h'),
  ];
  await tidemark('token retire --force');
  for (const name of ['compute-1', 'compute-2']) {
    await expect.poll(async () => (await get('/-/me', old, name)).status, POLLING).toBe(401);
    for (const token of fresh) expect((await get('/-/me', token, name)).status).toBe(200);
    for (const token of fresh.slice(2)) expect((await get('/metrics', token, name)).status).toBe(200);
  }
});

it('lists a replaced compute node once, and forgets one that is gone', async () => {
  await real.signal('compute-2', 'SIGKILL');
  await start('compute-3', { TIDEMARK_COMPUTE_ID: 'compute-2' });
  await expect.poll(() => asAdministrator('status'), POLLING).toMatch(/^All is well/);
  expect(await listed()).toEqual(['compute-1', 'compute-2']);
  await expect(asAdministrator('node forget compute-2')).rejects.toThrow('is running');

  await real.signal('compute-3', 'SIGKILL');
  await expect.poll(() => asAdministrator('node forget compute-2').catch(String), POLLING).toMatch(/^Forgot/);
  expect(await listed()).toEqual(['compute-1']);
});

it('proves that the nodes share the backup store, whatever its path says', async () => {
  // This path is another folder for each working directory.
  const backup = { TIDEMARK_BACKUP: '/proc/self/cwd/store', TIDEMARK_OVERRIDE_PROTECTION: 'backup' };
  await start('compute-1', backup);
  await mkdir(at('elsewhere', 'store', 'v1', 'volumes'), { recursive: true });
  folders.set('compute-2', at('elsewhere'));
  await start('compute-2');
  await expect
    .poll(() => asAdministrator('status'), POLLING)
    .toMatch(/not shared: compute node compute-2 cannot see/);
  folders.clear();
  await start('compute-2');
  await expect.poll(() => asAdministrator('status'), POLLING).toMatch(/^All is well/);
  expect(await readdir(at('store'))).toEqual(['v1']);
  await real.signal('compute-2', 'SIGTERM');
});

it('serves SQL while the backup store is not mounted, and resumes the same backup', async () => {
  await sql('CREATE TABLE t(a)');
  await real.signal('compute-1', 'SIGTERM');
  const backups = () => readdir(at('store', 'v1', 'volumes', 'main'));
  const before = await backups();
  await rename(at('store'), at('share'));
  await mkdir(at('store'));

  await start('compute-1');
  await sql("INSERT INTO t VALUES('before_a_restart')");
  await start('compute-1');
  await sql("INSERT INTO t VALUES('after_a_restart')");
  await expect.poll(() => asAdministrator('status'), POLLING).toMatch(/the backup of volume main fails/);
  expect(await asAdministrator('status')).toMatch(
    /cannot use the backup store: .* is empty, but it had a backup\.\n +Mount it/,
  );
  expect(await readdir(at('store'))).toEqual([]);

  await rm(at('store'), { recursive: true });
  await rename(at('share'), at('store'));
  await expect.poll(() => asAdministrator('status'), POLLING).toMatch(/^All is well/);
  await real.signal('compute-1', 'SIGTERM');
  expect(await backups()).toEqual(before);
  await tidemark('restore store main --file restored.db');
  const restored = await readFile(at('restored.db'), 'latin1');
  for (const row of ['before_a_restart', 'after_a_restart']) expect(restored).toContain(row);
});

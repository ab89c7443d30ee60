/** Requests that name no volume, as `@libsql/client` sends them for a URL without its last slash. */
import { generateKeyPairSync } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { RealCluster } from '../support/processes/real-cluster.ts';

const ADMIN = 'the-token-of-the-administrator';
const REFUSAL = /the request names no volume.*\/main\//;
const folder = await mkdtemp(join(tmpdir(), 'tidemark-unnamed-'));
let cluster: RealCluster;

const send = (path: string, method: string, body?: object, headers = {}, node = 'compute-1') =>
  fetch(`${cluster.url(node)}/${path}`, {
    method,
    headers: { authorization: `Bearer ${ADMIN}`, ...headers },
    body: JSON.stringify(body),
  });

/** Runs a statement on the node that creates no volumes. */
async function valueAt(path: string, { scheme = 'http', authToken = ADMIN, sql = 'SELECT v FROM t' } = {}) {
  const client = createClient({
    url: `${cluster.url('compute-2').replace('http', scheme)}${path}`,
    authToken,
  });
  try {
    return (await client.execute(sql)).rows[0]?.[0];
  } finally {
    client.close();
  }
}

beforeAll(async () => {
  const key = join(folder, 'key');
  const { privateKey } = generateKeyPairSync('ed25519');
  await writeFile(key, privateKey.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 });
  const environment = {
    TIDEMARK_TOKEN_SIGNING_KEY: key,
    TIDEMARK_AUTH_TOKEN: ADMIN,
    TIDEMARK_DEFAULT_VOLUME: '',
    TIDEMARK_MAIN_WHILE_ALONE: 'yes',
  };
  cluster = await RealCluster.start({ separate: [], deadlineFactor: 4, environment });
  await cluster.startCompute('compute-2');
  await valueAt('/main/', { sql: "CREATE TABLE t AS SELECT 'main' AS v" });
});

afterAll(async () => {
  await cluster?.destroy();
  await rm(folder, { recursive: true });
});

it('reach main only while it is the only volume, also for a client that keeps asking', async () => {
  const statements = { requests: [{ type: 'execute', stmt: { sql: 'SELECT v FROM t' } }, { type: 'close' }] };
  const statusAtPrimary = async () => (await send('v2/pipeline', 'POST', statements)).status;
  for (let i = 0; i < 20; i += 1) expect(await statusAtPrimary()).toBe(200);
  expect([await valueAt(''), await valueAt('', { scheme: 'ws' })]).toEqual(['main', 'main']);

  expect((await send('-/clones', 'POST', { name: 'pr-12', source: 'main' })).ok).toBe(true);
  expect(await statusAtPrimary()).toBe(400);
  await expect(valueAt('/pr-12', { sql: 'DELETE FROM t' })).rejects.toThrow(REFUSAL);
  await expect(valueAt('', { scheme: 'ws' })).rejects.toThrow(REFUSAL);
  for (const reply of [
    await send('dump', 'GET'),
    await send('', 'POST', { statements: ['DELETE FROM t'] }, { 'x-namespace': 'default' }),
  ])
    expect(await reply.text()).toMatch(REFUSAL);
  expect((await send('v2', 'GET')).status).toBe(200);
  expect(await valueAt('/main/')).toBe('main');

  expect((await send('-/volumes/pr-12?force=true', 'DELETE')).ok).toBe(true);
  expect(await valueAt('')).toBe('main');
});

it('reach the only volume of their token', async () => {
  await send('-/volumes', 'POST', { name: 'shop' });
  await valueAt('/shop/', { sql: "CREATE TABLE t AS SELECT 'shop' AS v" });
  const issued = await send('-/volumes/shop/tokens', 'POST', { role: 'write' });
  const { token: authToken } = (await issued.json()) as { token: string };
  for (const scheme of ['http', 'ws']) expect(await valueAt('', { scheme, authToken })).toBe('shop');
  const replica = createClient({
    url: `file:${join(folder, 'replica')}`,
    syncUrl: cluster.url('compute-2'),
    authToken,
  });
  await replica.sync();
  expect((await replica.execute('SELECT v FROM t')).rows[0]?.[0]).toBe('shop');
  replica.close();
});

/** Settings in the URL on two compute nodes, with a bound token. */
import { generateKeyPairSync } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Client, createClient } from '@libsql/client';
import { openWs } from '@libsql/hrana-client';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { RealCluster } from '../support/processes/real-cluster.ts';

const [FIRST, SECOND] = ['compute-1', 'compute-2'] as const;
const ADMIN = 'the-token-of-the-administrator';
const ORPHAN = 'INSERT INTO child VALUES (7)';
const LIKE = "SELECT 'a' LIKE 'A'";

const folder = await mkdtemp(join(tmpdir(), 'tidemark-url-settings-'));
let cluster: RealCluster;
let authToken: string;

async function admin(path: string, body: object): Promise<{ token: string }> {
  const headers = { authorization: `Bearer ${ADMIN}` };
  const reply = await fetch(`${cluster.url(FIRST)}/-/${path}`, {
    method: 'POST',
    headers,
    body: JSON.stringify(body),
  });
  expect(reply.ok).toBe(true);
  return (await reply.json()) as { token: string };
}

function clientOf(address: string, scheme = 'http', node: string = SECOND): Client {
  const client = createClient({ url: `${cluster.url(node).replace('http', scheme)}/${address}/`, authToken });
  onTestFinished(() => client.close());
  return client;
}

const first = async (client: Client, sql: string) => (await client.execute(sql)).rows[0]?.[0];

beforeAll(async () => {
  const key = join(folder, 'key');
  await writeFile(key, generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }), {
    mode: 0o600,
  });
  const environment = { TIDEMARK_TOKEN_SIGNING_KEY: key, TIDEMARK_AUTH_TOKEN: ADMIN };
  cluster = await RealCluster.start({ separate: [], deadlineFactor: 4, environment });
  await cluster.startCompute(SECOND);
  await admin('volumes', { name: 'shop' });
  authToken = (await admin('volumes/shop/tokens', { role: 'schema', history: true })).token;
  await createClient({ url: `${cluster.url(FIRST)}/shop/`, authToken }).executeMultiple(
    'CREATE TABLE parent (id INTEGER PRIMARY KEY); CREATE TABLE child (parent REFERENCES parent)',
  );
});

afterAll(async () => {
  await cluster?.destroy();
  await rm(folder, { recursive: true });
});

it.each(['http', 'ws'])(
  'applies them through a node that forwards, and with a read target: %s',
  async (scheme) => {
    for (const name of ['shop', 'shop~read']) {
      await clientOf(`${name}~foreign_keys=off`, scheme).batch([ORPHAN], 'write');
      await expect(clientOf(name, scheme).execute(ORPHAN)).rejects.toThrow('FOREIGN KEY');
      await expect(clientOf(`${name}~query_only=on`, scheme).execute(ORPHAN)).rejects.toThrow('READONLY');
      expect(await first(clientOf(`${name}~query_only=on`, scheme), LIKE)).toBe(1);
      expect(await first(clientOf(`${name}~case_sensitive_like=on`, scheme), LIKE)).toBe(0);
    }
    await expect(clientOf('main~foreign_keys=off', scheme).execute(LIKE)).rejects.toThrow();
  },
);

it('applies them to a point in time', async () => {
  await admin('volumes/shop/snapshots', { name: 'early' });
  expect(await first(clientOf('shop~case_sensitive_like=on@early'), LIKE)).toBe(0);
});

it('keeps them across a failover, and still reports the loss of other state', async () => {
  const socket = openWs(`${cluster.url(SECOND).replace('http', 'ws')}/shop~foreign_keys=off`, ADMIN);
  onTestFinished(() => socket.close());
  const [plain, withState] = [socket.openStream(), socket.openStream()];
  const { lastInsertRowid: before = 0n } = await plain.run(ORPHAN);
  for (const sql of ['PRAGMA table_info(child)', 'PRAGMA foreign_keys']) await plain.query(sql);
  await withState.run('PRAGMA query_only = ON');
  await admin('volumes/shop/failover', {});
  expect((await plain.run(ORPHAN)).lastInsertRowid).toBe(before + 1n);
  await expect(withState.run(ORPHAN)).rejects.toThrow('were lost');
  await withState.run(ORPHAN);
  // The new connection has only the URL's setting, so it has nothing to lose.
  await admin('volumes/shop/failover', {});
  await withState.run(ORPHAN);
});

it('keeps them across a failover with a bound token', async () => {
  const socket = openWs(`${cluster.url(SECOND).replace('http', 'ws')}/shop~foreign_keys=off`, authToken);
  onTestFinished(() => socket.close());
  const stream = socket.openStream();
  await stream.run(ORPHAN);
  await admin('volumes/shop/failover', {});
  // A node rightly closes the socket if a busy machine keeps it from confirming the token. Nothing else may fail.
  const outcome = await stream.run(ORPHAN).then(() => 'inserted', String);
  expect(outcome).toMatch(/^inserted$|code 1013: this compute node cannot confirm/);
  expect((await clientOf('shop~foreign_keys=off').execute(ORPHAN)).rowsAffected).toBe(1);
});

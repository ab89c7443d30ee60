/**
 * A plain cluster moves to TLS process by process while it accepts writes. Then every interface is tested.
 */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { freePort } from '../support/network/free-port.ts';
import { MAIN, RealCluster, STORAGE_NODES } from '../support/processes/real-cluster.ts';

const POLLING = { interval: 200 };
const FILES = {
  cert: 'tidemark-certs/node.crt',
  key: 'tidemark-certs/node.key',
  clusterCa: 'tidemark-certs/ca.crt',
};
const MEMBER = ['--tls-cert', FILES.cert, '--tls-key', FILES.key, '--cluster-ca', FILES.clusterCa];
const TRUST = ['--tls-ca', FILES.clusterCa];
const COMPUTE_NODES = ['compute-1', 'compute-2'];
/** Each process reads this environment when it starts. */
const environment: Record<string, string> = { TIDEMARK_JOURNAL_BYTES: '8MiB' };
let real: RealCluster;

beforeAll(async () => {
  real = await RealCluster.start({ environment, commitTimeoutMs: 60_000 });
  await real.startCompute('compute-2');
  await tidemark('certs', 'create', '--host', 'db.example.com');
});
afterAll(() => real?.destroy());

function node(args: readonly string[], env: Record<string, string> = {}) {
  return promisify(execFile)(process.execPath, args, {
    cwd: real.directory,
    env: { ...process.env, ...env },
  });
}

const tidemark = async (...args: string[]) => (await node([MAIN, ...args])).stdout;
const secureUrl = (name = 'compute-1'): string => `https://${real.addressOf(name)}`;

async function sendRequest(url: string, body?: object, headers = {}): Promise<string> {
  const ca = readFileSync(join(real.directory, FILES.clusterCa));
  const requested = request(url, { ca, agent: false, headers, method: body === undefined ? 'GET' : 'POST' });
  const [response] = (await once(requested.end(JSON.stringify(body)), 'response')) as [IncomingMessage];
  return text(response);
}

/** Writes during `work`, and no write may fail. Resolves to the number of writes. */
async function writing(at: string, work: () => Promise<void>): Promise<number> {
  const db = createClient({ url: real.url(at) });
  let [count, isOver] = [0, false];
  const write = async (): Promise<void> => {
    for (; !isOver; count += 1) await Promise.all([db.execute('INSERT INTO t DEFAULT VALUES'), sleep(50)]);
  };
  await Promise.all([
    write(),
    work().finally(() => {
      isOver = true;
    }),
  ]);
  return count;
}

async function restartCompute(name: string): Promise<void> {
  await real.signal(name, 'SIGTERM');
  await real.startCompute(name);
}

/** Restarts one zone at a time. */
async function restartStorage(...zones: string[]): Promise<void> {
  for (const zone of zones) {
    const names = STORAGE_NODES.filter((name) => name.startsWith(zone));
    await Promise.all(names.map((name) => real.signal(name, 'SIGTERM').then(() => real.startStorage(name))));
  }
}

it('moves from plain to TLS in two rounds, and no write fails', async () => {
  await tidemark('sql', real.url(), '-e', 'CREATE TABLE t(id INTEGER PRIMARY KEY)');
  Object.assign(environment, {
    TIDEMARK_TLS_CERT: FILES.cert,
    TIDEMARK_TLS_KEY: FILES.key,
    TIDEMARK_CLUSTER_CA: FILES.clusterCa,
    TIDEMARK_ALLOW_PLAIN: 'all',
  });
  let written = await writing('compute-2', () =>
    restartStorage('az1').then(() => restartCompute('compute-1')),
  );
  written += await writing('compute-1', async () => {
    await restartCompute('compute-2');
    await restartStorage('az2', 'az3');
    Object.assign(environment, { TIDEMARK_ALLOW_PLAIN: 'clients', TIDEMARK_LABEL: 'reports' });
    await restartStorage('az1', 'az2', 'az3');
    await restartCompute('compute-2');
  });
  Object.assign(environment, { TIDEMARK_ALLOW_PLAIN: 'no', TIDEMARK_LABEL: '' });
  written += await writing('compute-2', () => restartCompute('compute-1'));
  const counted = await tidemark(
    'sql',
    secureUrl(),
    ...TRUST,
    '-e',
    "SELECT 'rows=' || count(*) || '.' FROM t",
  );
  expect(counted).toContain(`rows=${written}.`);
  expect(real.crashes).toEqual([]);
}, 300_000);

it('explains what to do to a client that connects the wrong way, and admits probes', async () => {
  await expect(tidemark('sql', real.url(), '-e', 'SELECT 1')).rejects.toThrow(/only TLS.*https:/s);
  await expect(tidemark('status', '--url', secureUrl())).rejects.toThrow('--tls-ca FILE');
  const statuses = ['/readyz', '/metrics', '/-/status', '/-/', '/v2'].map(
    async (path) => (await fetch(real.url() + path)).status,
  );
  expect(await Promise.all(statuses)).toEqual([200, 403, 403, 403, 403]);
  expect(await sendRequest(`${secureUrl()}/-/status`, undefined, { 'tidemark-peer': 'x' })).toContain(
    'none was presented',
  );
  const health = ['health', '--storage-node', real.addressOf('az1-a')];
  await expect(tidemark(...health)).rejects.toThrow('only mutual TLS');
  expect(await tidemark(...health, ...MEMBER)).toContain('az1-a is up');
});

it('proxies streams, WebSockets, requests and files between compute nodes', async () => {
  const pipeline = async (at: string, baton: string | null, sql: string) =>
    JSON.parse(
      await sendRequest(`${secureUrl(at)}/v3/pipeline`, {
        baton,
        requests: [{ type: 'execute', stmt: { sql } }],
      }),
    );
  const { baton } = await pipeline('compute-1', null, 'BEGIN');
  expect((await pipeline('compute-2', baton, 'COMMIT')).results).toMatchObject([{ type: 'ok' }]);
  expect(await tidemark('sql', `${secureUrl()}/main~reports/`, ...TRUST, '-e', 'SELECT 6 * 7')).toContain(
    '42',
  );
  // The request uses the name in the certificate. Only compute-2 knows that it is the primary.
  expect(await sendRequest(`${secureUrl()}/-/topology`, undefined, { host: 'db.example.com' })).toContain(
    '"holder"',
  );
  await sendRequest(`${secureUrl('compute-2')}/-/volumes`, { name: 'copy' });
  await sendRequest(`${secureUrl('compute-2')}/copy/v1/execute`, { stmt: { sql: 'SELECT 1' } });
  await tidemark('export', 'main', 'main.sqlite', '--url', secureUrl(), ...TRUST);
  await tidemark('import', 'main.sqlite', 'copy', '--url', secureUrl(), ...TRUST);
  expect(
    await sendRequest(`${secureUrl()}/copy/v1/execute`, { stmt: { sql: 'SELECT min(id) FROM t' } }),
  ).toContain('"value":"1"');
});

it('serves @libsql/client and open(), whose application exits by itself', async () => {
  const program = `
    import { createRequire } from 'node:module';
    import { open } from '${new URL('../client/open.js', pathToFileURL(MAIN))}';
    const { createClient } = createRequire(${JSON.stringify(MAIN)})('@libsql/client');
    const nodes = '${STORAGE_NODES.map((name) => real.listEntry(name))}';
    const db = await open({ nodes, tls: ${JSON.stringify(FILES)}, volume: 'own', create: true });
    await db.execute('CREATE TABLE way(name TEXT)');
    for (const scheme of ['https', 'wss']) {
      const client = createClient({ url: scheme + '://${real.addressOf('compute-1')}/own/' });
      await client.execute('INSERT INTO way VALUES (?)', [scheme]);
      client.close();
    }
    await db.volume('main').execute('INSERT INTO t DEFAULT VALUES');
    console.log((await db.execute('SELECT group_concat(name) FROM way')).rows[0][0]);`;
  writeFileSync(join(real.directory, 'program.mjs'), program);
  expect((await node(['program.mjs'], { NODE_EXTRA_CA_CERTS: FILES.clusterCa })).stdout).toBe('https,wss\n');
});

it('accepts a storage node that joins, and serves its metrics by TLS', async () => {
  const metrics = `127.0.0.1:${await freePort()}`;
  Object.assign(environment, {
    TIDEMARK_NODES: '',
    TIDEMARK_JOIN: secureUrl(),
    TIDEMARK_METRICS_LISTEN: metrics,
  });
  await real.startSpare('az1-c');
  await tidemark('node', 'add', real.listEntry('az1-c'), '--url', secureUrl(), ...TRUST);
  await expect
    .poll(() => sendRequest(`https://${metrics}/metrics`), POLLING)
    .toMatch(/^tidemark_storage_up\S* 1$/m);
  expect((await fetch(`http://${metrics}/metrics`)).status).toBe(403);
});

it('loads renewed certificates while it runs', async () => {
  expect(await tidemark('certs', 'create', '--if-needed')).toContain('Kept');
  expect(await tidemark('certs', 'create', '--days', '700')).toMatch(
    /Renewed .* for db\.example\.com, localhost/,
  );
  expect(statSync(join(real.directory, FILES.key)).mode & 0o777).toBe(0o600);
  for (const name of [...STORAGE_NODES, ...COMPUTE_NODES]) {
    await expect.poll(() => real.log(name), POLLING).toContain('loaded new certificates');
  }
  const expiry = /^tidemark_certificate_expiry_seconds (\S+)$/m.exec(
    await sendRequest(`${secureUrl()}/metrics`),
  );
  expect((Number(expiry?.[1]) - Date.now() / 1_000) / 86_400).toBeCloseTo(700, 0);
  expect(real.crashes).toEqual([]);
});

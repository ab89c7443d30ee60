/** A customer gets none of Tidemark's own volumes, and its work ends with its permission. */
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest';
import { ROUTE_TABLE } from '../../../../compute-node/main/route-table.ts';
import type { ComputeNode } from '../../../../compute-node/node.ts';
import { type AccessClient, ANONYMOUS_CLIENT } from '../../../../compute-node/server/access/caller.ts';
import { adminHandler } from '../../../../compute-node/server/admin/handler.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { testLimits } from '../../../support/engine/core-harness.ts';
import { InProcessCluster, runOn, sql } from '../../../support/processes/in-process-cluster.ts';
import { until } from '../../../support/until.ts';

const DATABASES = '/-/turso/v1/organizations/any/databases';
const ENDLESS = 'WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r) SELECT max(n) FROM r';
const clients: AccessClient[] = [];
let cluster: InProcessCluster;
let node: ComputeNode;
let server: Server;

beforeAll(async () => {
  cluster = await InProcessCluster.start();
  const engineLimits = { ...testLimits, busyTimeoutMs: 600_000, statementTimeoutMs: 0 };
  node = await cluster.openCompute('c1', silentLogger, { engineLimits });
  const tokenIssuer = { issue: async () => ({ token: 'issued' }) } as never;
  const handle = adminHandler(
    ROUTE_TABLE,
    node,
    { computeId: 'c1', version: '', url: '', uptimeMs: 0, tokenIssuer },
    null,
  );
  server = createServer((request, response) => {
    handle(request, response, null, clients[Number(request.headers.client)]).catch(({ code }) =>
      response.headersSent ? response.destroy() : response.writeHead(400).end(code),
    );
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
});
afterAll(async () => {
  server?.close().closeAllConnections();
  await cluster?.destroy();
});
afterEach(() => void vi.restoreAllMocks());

/** Returns 'ok' or the error's code. */
async function send(route: string, body?: object, client = ANONYMOUS_CLIENT): Promise<string> {
  const [method = '', path] = route.split(' ');
  const headers = { client: String(clients.push(client) - 1) };
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`;
  const response = await fetch(url, { method, headers, body: JSON.stringify(body) });
  const text = await response.text();
  return response.ok ? 'ok' : text;
}

/** Creates a volume whose row was 'old' in the snapshot `before`, and returns a client with a bound token. */
async function customer(name: string): Promise<AccessClient> {
  await node.createVolume(name);
  await sql(node, name, 'CREATE TABLE t (id INTEGER PRIMARY KEY, v)');
  await sql(node, name, "INSERT INTO t VALUES (1, 'old')");
  await send(`POST /-/volumes/${name}/snapshots`, { name: 'before' });
  await sql(node, name, "UPDATE t SET v = 'new'");
  return {
    ...ANONYMOUS_CLIENT,
    grants: [{ volumes: name, role: 'write' }],
    binding: { ...(await node.tokens.bind(name)), history: true },
  };
}

const restore = (name: string, client: AccessClient, select = 'SELECT * FROM t') =>
  send('POST /-/restore-rows', { from: `${name}@before`, select, overwrite: true }, client);
const block = (name: string) => send(`PUT /-/volumes/${name}/restrictions`, { blockReads: true });

it("hands out none of Tidemark's own volumes", async () => {
  await customer('acme');
  await node.features.deploy.create('acme');
  await send('POST /-/clones', {
    source: 'acme',
    name: 'trial',
    purpose: 'rehearsal',
    expiresInMs: 3_600_000,
  });
  for (const name of ['acme-green', 'trial']) {
    for (const route of [
      'POST /auth/tokens',
      'POST /auth/rotate',
      'GET ',
      'GET /usage',
      'GET /configuration',
      'DELETE ',
    ])
      expect(await send(route.replace(' ', ` ${DATABASES}/${name}`)), route).toBe('VOLUME_NOT_FOUND');
    expect(await send(`POST ${DATABASES}`, { name: 'copy', seed: { type: 'database', name } })).toBe(
      'VOLUME_NOT_FOUND',
    );
    for (const seed of [undefined, { type: 'database', name: 'acme' }])
      expect(await send(`POST ${DATABASES}`, { name, seed })).toBe('BAD_NAME');
  }
  expect(await send(`POST ${DATABASES}`, { name: 'acme' })).toBe('VOLUME_EXISTS');
  await node.timelines.changeExpiry('trial', null);
  expect(await send(`POST ${DATABASES}/trial/auth/tokens`)).toBe('ok');
});

it.each(['prompt', 'late'])('commits no restore of a revoked token whose watch is %s', async (name) => {
  const client = await customer(name);
  const watch = vi.spyOn(node.tokens, 'watch');
  if (name === 'late') watch.mockReturnValue(() => {});
  const writer = await node.connect(name);
  await runOn(writer, 'BEGIN IMMEDIATE');
  const restoring = restore(name, client);
  await until(() => writer.holdsUpWriters);
  await node.tokens.revoke(name);
  if (name === 'prompt') await restoring;
  await writer.close();
  expect([await restoring, await sql(node, name, 'SELECT v FROM t')]).toEqual(['UNAUTHORIZED', [['new']]]);
});

it.each([
  ['revoked', (name: string) => node.tokens.revoke(name), 'UNAUTHORIZED'],
  ['blocked', block, 'VOLUME_BLOCKED'],
])("stops a restore's endless query when the customer is %s", async (name, stop, code) => {
  const client = await customer(name);
  const restoring = restore(name, client, `SELECT * FROM t WHERE (${ENDLESS})`);
  const { engine, release } = await node.timelines.open(name, { kind: 'snapshot', name: 'before' });
  await until(() => engine.status().connections > 0 && engine.status().statements > 1);
  await stop(name);
  expect([await restoring, engine.status().connections]).toEqual([code, 0]);
  release();
});

it.each([
  ['export', 'GET /-/volumes/export/database', undefined],
  ['diff', 'POST /-/diff', { from: 'diff@before', to: 'diff' }],
])('stops an admitted %s when its volume is blocked', async (name, route, body) => {
  const client = await customer(name);
  vi.spyOn(node.blocks, 'require').mockResolvedValue();
  await block(name);
  expect(await send(route, body, client)).toBe('VOLUME_BLOCKED');
});

/** A regular client's requests skip the router and the stream, but none of the rules that those apply. */
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createClient } from '@libsql/client';
import { openHttp } from '@libsql/hrana-client';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import { UsageMeter } from '../../../compute-node/features/tenants/usage/meter.ts';
import type { ComputeNode } from '../../../compute-node/node.ts';
import { boundClaimsOf } from '../../../compute-node/server/access/claims.ts';
import { AuditLog } from '../../../compute-node/server/audit/audit-log.ts';
import { silentLogger } from '../../../src/adapters/logger.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { postJson, startTestServer, type TestServer } from '../../support/clients/hrana-server.ts';
import { ed25519, inSeconds, pemOf, sign, TokenMaker } from '../../support/clients/token-maker.ts';
import { testLimits } from '../../support/engine/core-harness.ts';
import { EAGER } from '../../support/engine/short-path.ts';
import { InProcessCluster, sql } from '../../support/processes/in-process-cluster.ts';

const MAX_CONNECTIONS = 4;
const INSERT = 'INSERT INTO t VALUES (NULL)';
const COUNT = 'SELECT count(*) FROM t';
let [cluster, node, server, maker, audit] = [] as unknown as [
  InProcessCluster,
  ComputeNode,
  TestServer,
  TokenMaker,
  AuditLog,
];
let [folder, name, token, volumes] = ['', '', '', 0];

function post(requests: readonly object[], headers: Record<string, string> = {}) {
  const body = { requests: [...requests, { type: 'close' }] };
  return postJson(`${server.url}/${name}/v2/pipeline`, body, {
    authorization: `Bearer ${token}`,
    ...headers,
  });
}

/** Returns the first value, or the error's code. */
async function execute(text: string, headers: Record<string, string> = {}): Promise<string | undefined> {
  const { body } = await post([{ type: 'execute', stmt: { sql: text } }], headers);
  return body.code ?? body.results[0].error?.code ?? body.results[0].response.result.rows[0]?.[0].value;
}

async function opensStream(work: () => Promise<unknown>): Promise<boolean> {
  const open = vi.spyOn(server.sessions, 'open');
  await work();
  const { length } = open.mock.calls;
  open.mockRestore();
  return length > 0;
}

const becomeRegular = (work: () => Promise<unknown> = () => execute(COUNT)) =>
  expect.poll(() => opensStream(work), { interval: 5 }).toBe(false);

beforeAll(async () => {
  [cluster, maker, folder] = await Promise.all([
    InProcessCluster.start(),
    TokenMaker.start(),
    mkdtemp(join(tmpdir(), 'tidemark-regular-')),
  ]);
  const engineLimits = { ...testLimits, maxConnections: MAX_CONNECTIONS };
  node = await cluster.openCompute('c1', silentLogger, {
    engineLimits,
    shortLimits: EAGER,
  });
  audit = await AuditLog.open({
    path: join(folder, 'audit'),
    maxFileBytes: 1e9,
    hasTexts: true,
    logger: silentLogger,
  });
  server = await startTestServer({
    resolveVolume: (volume, how) => node.sessions(volume, how),
    boundTokens: () => node.tokens,
    tokens: maker.tokens,
    audit,
  });
});
afterAll(async () => {
  await server?.close();
  await Promise.all([cluster?.destroy(), maker?.close(), audit?.close()]);
  await rm(folder, { recursive: true, force: true });
});

beforeEach(async () => {
  name = `app-${++volumes}`;
  await node.createVolume(name);
  await sql(node, name, 'CREATE TABLE t (id INTEGER PRIMARY KEY)');
  token = await sign(maker.keys, {
    ...boundClaimsOf(await node.tokens.bind(name), 'write'),
    exp: inSeconds(600),
  });
  await becomeRegular();
});
afterEach(() => {
  vi.restoreAllMocks();
});

it('gets the same response, usage and audit records as any other client', async () => {
  const count = vi.spyOn(UsageMeter.prototype, 'count');
  const record = vi.spyOn(audit, 'record');
  const texts = [
    'BEGIN IMMEDIATE',
    "REPLACE INTO t VALUES (1) RETURNING id, 'é'",
    COUNT,
    'DELETE FROM t',
    'COMMIT',
  ];
  const steps = [
    ...texts.map((_, i) => ({
      stmt: { sql_id: i },
      condition: i === 0 ? null : { type: 'ok', step: i - 1 },
    })),
    { stmt: { sql: 'ROLLBACK' }, condition: { type: 'not', cond: { type: 'ok', step: 4 } } },
  ];
  const requests = [
    ...texts.map((sql, i) => ({ type: 'store_sql', sql_id: i, sql })),
    { type: 'batch', batch: { steps } },
  ];
  const seen = async (own: Record<string, string>) => {
    for (const spy of [count, record]) spy.mockClear();
    const { body, headers } = await post(requests, own);
    const text = JSON.stringify([body, [...headers].filter(([key]) => !/date|length/.test(key))]);
    return [
      text.replace(/(lsn|duration_ms)"(:|,")[\d.e-]+/g, '$1').replaceAll('commit_lsn":null', 'commit_lsn'),
      [...count.mock.calls],
      [...record.mock.calls],
    ];
  };
  let regular: unknown;
  await becomeRegular(async () => (regular = await seen({})));
  expect(regular).toEqual(await seen({ 'tidemark-consistency': 'session' }));
  expect(record).toHaveBeenCalledTimes(texts.length);
  await expect.poll(() => readFile(join(folder, 'audit'), 'utf8')).toContain('DELETE FROM t');
});

it("serves libSQL's clients in JSON and in Protobuf", async () => {
  const client = createClient({ url: `${server.url}/${name}/`, authToken: token });
  await becomeRegular(() => client.batch([INSERT, 'DELETE FROM t'], 'write'));
  const protobuf = openHttp(`${server.url}/${name}/`, token, undefined, undefined, 3);
  await protobuf.getVersion();
  await becomeRegular(async () => {
    const stream = protobuf.openStream();
    const result = stream.queryValue("SELECT 'é'");
    stream.closeGracefully();
    expect((await result).value).toBe('é');
  });
  await expect(client.execute('SELECT missing')).rejects.toThrow('no such column');
  const transaction = await client.transaction('write');
  await transaction.execute(INSERT);
  await transaction.commit();
  expect(await execute(COUNT)).toBe('1');
});

it('reads over a WebSocket without a connection for each stream', async () => {
  const client = createClient({ url: `${server.wsUrl}/${name}/`, authToken: token });
  const count = async () => (await client.execute(COUNT)).rows[0]?.[0];
  const connects = vi.spyOn(node, 'sessions');
  const readsWithoutConnecting = async () => {
    connects.mockClear();
    await count();
    return connects.mock.calls.length === 0;
  };
  await expect.poll(readsWithoutConnecting, { interval: 5 }).toBe(true);
  const transaction = await client.transaction('write');
  await transaction.execute(INSERT);
  expect([await count(), (await transaction.execute('SELECT last_insert_rowid()')).rows[0]?.[0]]).toEqual([
    0, 1,
  ]);
  await transaction.commit();
  await node.closeHere(name, new TidemarkError('DEPOSED', 'the volume has moved'));
  expect(await count()).toBe(1);
  await expect.poll(readsWithoutConnecting, { interval: 5 }).toBe(true);
  await node.restrictions.change(name, { blockReads: true });
  await expect(count()).rejects.toThrow('VOLUME_BLOCKED');
  client.close();
});

it('shows no client the counts of another request', async () => {
  await execute(INSERT);
  expect(await execute('SELECT last_insert_rowid()')).toBe('BAD_REQUEST');
});

it('takes no request with another token or other headers for its own', async () => {
  const reader = await maker.token([{ volumes: name, role: 'read' }]);
  expect(await execute(INSERT, { authorization: `Bearer ${reader}` })).toMatch(/AUTH|READONLY|FORBIDDEN/);
  expect(await execute(COUNT, { authorization: 'Bearer wrong' })).toBe('UNAUTHORIZED');
  expect(await execute(COUNT, { 'tidemark-consistency': 'wrong' })).toBe('BAD_REQUEST');
  await becomeRegular(() => execute(COUNT, { traceparent: `${Math.random()}` }));
});

it('ends with a revocation', async () => {
  await node.tokens.revoke(name);
  expect(await execute(INSERT)).toBe('UNAUTHORIZED');
});

it("ends with its token's lifetime", async () => {
  const later = Date.now() + 3_600_000;
  vi.spyOn(maker.tokens, 'nowMs').mockReturnValue(later);
  expect(await execute(COUNT)).toBe('UNAUTHORIZED');
});

it("ends with its token's key", async () => {
  const old = ed25519();
  await writeFile(maker.path, pemOf(maker.keys) + pemOf(old));
  token = await sign(old, { ...boundClaimsOf(await node.tokens.bind(name), 'write') });
  await expect.poll(() => execute(COUNT)).toBe('0');
  await becomeRegular();
  // The sweep would end an idle client anyway.
  const busy = setInterval(() => void execute(COUNT).catch(() => {}), 20);
  await writeFile(maker.path, pemOf(maker.keys));
  await expect
    .poll(() =>
      Promise.resolve()
        .then(() => maker.tokens.check(token))
        .then(
          () => true,
          () => false,
        ),
    )
    .toBe(false);
  clearInterval(busy);
  expect(await execute(COUNT)).toBe('UNAUTHORIZED');
});

it('obeys a block', async () => {
  await node.restrictions.change(name, { blockWrites: true });
  expect([await execute(INSERT), await execute(COUNT)]).toEqual(['VOLUME_BLOCKED', '0']);
  await becomeRegular();
  await node.restrictions.change(name, { blockReads: true });
  expect(await execute(COUNT)).toBe('VOLUME_BLOCKED');
});

it('follows a backtrack and a failover, and not a reused name', async () => {
  await execute(INSERT);
  await node.timelines.createSnapshot(name, 'one', null);
  await execute(INSERT);
  await becomeRegular();
  await node.timelines.backtrack(name, { kind: 'snapshot', name: 'one' });
  expect(await execute(COUNT)).toBe('1');
  await becomeRegular();
  const other = await cluster.openCompute('c2', silentLogger);
  await node.closeHere(name, new TidemarkError('DEPOSED', 'the volume has moved'));
  await sql(other, name, INSERT);
  await cluster.closeCompute(other);
  expect(await execute(COUNT)).toBe('2');
  await becomeRegular();
  await node.timelines.drop(name);
  await node.createVolume(name);
  expect(await execute('SELECT 1')).toBe('UNAUTHORIZED');
});

it('gives its connection to a client that needs it', async () => {
  const { engine } = await node.volume(name);
  const all = [];
  for (let i = 0; i < MAX_CONNECTIONS; i += 1) all.push(await engine.connect({ readonly: false }));
  await Promise.all(all.map((connection) => connection.close()));
  expect(await execute(COUNT)).toBe('0');
  await becomeRegular();
  expect(engine.status().connections).toBe(0);
});

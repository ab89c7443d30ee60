/** A request that gets the client's previous stream cannot tell it from a new one. */
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createClient } from '@libsql/client';
import { openHttp } from '@libsql/hrana-client';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import { UsageMeter } from '../../../compute-node/features/tenants/usage/meter.ts';
import type { ComputeNode } from '../../../compute-node/node.ts';
import { boundClaimsOf } from '../../../compute-node/server/access/claims.ts';
import { AuditLog } from '../../../compute-node/features/audit/audit-log.ts';
import { HttpStreams } from '../../../compute-node/server/http/streams.ts';
import { silentLogger } from '../../../src/adapters/logger.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { startTestServer, type TestServer } from '../../support/clients/hrana-server.ts';
import { postJson } from '../../support/clients/raw-clients.ts';
import { inSeconds, sign, TokenMaker } from '../../support/clients/token-maker.ts';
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

const untilReused = (work: () => Promise<unknown> = () => execute(COUNT)) =>
  expect.poll(() => opensStream(work), { interval: 5 }).toBe(false);

beforeAll(async () => {
  [cluster, maker, folder] = await Promise.all([
    InProcessCluster.start(),
    TokenMaker.start(),
    mkdtemp(join(tmpdir(), 'tidemark-idle-streams-')),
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
  await untilReused();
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
  let reused: unknown;
  await untilReused(async () => (reused = await seen({})));
  server.sessions.makeRoom();
  expect(reused).toEqual(await seen({}));
  expect(record).toHaveBeenCalledTimes(texts.length);
  await expect.poll(() => readFile(join(folder, 'audit'), 'utf8')).toContain('DELETE FROM t');
});

it("serves libSQL's clients in JSON and in Protobuf", async () => {
  const client = createClient({ url: `${server.url}/${name}/`, authToken: token });
  await untilReused(() => client.batch([INSERT, 'DELETE FROM t'], 'write'));
  const protobuf = openHttp(`${server.url}/${name}/`, token, undefined, undefined, 3);
  await protobuf.getVersion();
  await untilReused(async () => {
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

it('sees no counts, transaction or temporary table of the previous request', async () => {
  await execute(INSERT);
  expect(await execute('SELECT last_insert_rowid()')).toBe('BAD_REQUEST');
  const run = (...texts: string[]) => post(texts.map((text) => ({ type: 'execute', stmt: { sql: text } })));
  await untilReused(() => execute(INSERT));
  expect((await run(COUNT, 'SELECT total_changes()')).body.results[1].response.result.rows[0][0].value).toBe(
    '0',
  );
  const count = await execute(COUNT);
  const { body } = await postJson(
    `${server.url}/${name}/v2/pipeline`,
    { requests: ['BEGIN IMMEDIATE', INSERT].map((text) => ({ type: 'execute', stmt: { sql: text } })) },
    { authorization: `Bearer ${token}` },
  );
  await postJson(
    `${server.url}/${name}/v2/pipeline`,
    { baton: body.baton, requests: [{ type: 'close' }] },
    { authorization: `Bearer ${token}` },
  );
  expect(await execute(COUNT)).toBe(count);
  await run('CREATE TEMP TABLE own (x)', 'SELECT * FROM own', COUNT);
  expect(await execute('SELECT count(*) FROM sqlite_temp_schema')).toBe('0');
});

it('is not given to another token', async () => {
  const reader = await maker.token([{ volumes: name, role: 'read' }]);
  expect(await execute(INSERT, { authorization: `Bearer ${reader}` })).toMatch(/AUTH|READONLY|FORBIDDEN/);
  expect(await execute(COUNT, { authorization: 'Bearer wrong' })).toBe('UNAUTHORIZED');
  expect(await execute(COUNT)).toBe('0');
});

it('is not ended by the late close of the previous response', async () => {
  const end = vi.spyOn(HttpStreams.prototype, 'end');
  await untilReused();
  const [streams, [taken]] = [end.mock.contexts.at(-1) as HttpStreams, end.mock.lastCall!];
  await streams.end(taken);
  expect(taken.stream.isOpen).toBe(true);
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

it('obeys a block', async () => {
  await node.features.tenants.restrictions.change(name, { blockWrites: true });
  expect([await execute(INSERT), await execute(COUNT)]).toEqual(['VOLUME_BLOCKED', '0']);
  await untilReused();
  await node.features.tenants.restrictions.change(name, { blockReads: true });
  expect(await execute(COUNT)).toBe('VOLUME_BLOCKED');
});

it('follows a backtrack and a failover, and not a reused name', async () => {
  await execute(INSERT);
  await node.timelines.createSnapshot(name, 'one', null);
  await execute(INSERT);
  await untilReused();
  await node.timelines.backtrack(name, { kind: 'snapshot', name: 'one' });
  expect(await execute(COUNT)).toBe('1');
  await untilReused();
  const other = await cluster.openCompute('c2', silentLogger);
  await node.closeHere(name, new TidemarkError('DEPOSED', 'the volume has moved'));
  await sql(other, name, INSERT);
  await cluster.closeCompute(other);
  expect(await execute(COUNT)).toBe('2');
  await untilReused();
  await node.timelines.drop(name);
  await node.createVolume(name);
  expect(await execute('SELECT 1')).toBe('UNAUTHORIZED');
});

it('counts as no connection, gives way to a client that needs one, and is closed soon', async () => {
  const { engine } = await node.volume(name);
  expect(engine.status().connections).toBe(0);
  const all = [];
  for (let i = 0; i < MAX_CONNECTIONS; i += 1) all.push(await engine.connect({ readonly: false }));
  await Promise.all(all.map((connection) => connection.close()));
  expect(await execute(COUNT)).toBe('0');
  await expect.poll(() => server.sessions.count).toBe(0);
});

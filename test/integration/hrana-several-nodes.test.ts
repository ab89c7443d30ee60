/** Tests HTTP streams whose requests can reach any compute node of the cluster. */
import { request as httpRequest } from 'node:http';
import { connect, type Socket } from 'node:net';
import { gzipSync } from 'node:zlib';
import { openHttp } from '@libsql/hrana-client';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { PEER_PATH, peerHeaders } from '../../compute-node/peers/peer-key.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { type Balancer, startBalancer } from '../support/network/balancer.ts';
import { execute, integer } from '../support/clients/hrana-requests.ts';
import {
  NO_IDLE_TIMEOUT,
  settled,
  startTestServer,
  type TestServer,
  type TestServerOptions,
} from '../support/clients/hrana-server.ts';
import { type JsonResponse, postJson, RawWs } from '../support/clients/raw-clients.ts';
import { MemoryEngine } from '../support/engine/memory-engine.ts';

const SECRET = 'of the cluster';
const engine = new MemoryEngine();

const startNode = (name: string, options: TestServerOptions = {}): Promise<TestServer> =>
  startTestServer({ engine, member: { incarnation: `${name}~00000001`, secret: SECRET }, ...options });

let first: TestServer;
let second: TestServer;
let balancer: Balancer;

beforeAll(async () => {
  first = await startNode('one', { sessionLimits: NO_IDLE_TIMEOUT });
  second = await startNode('two');
  balancer = await startBalancer([first.url, second.url]);
});

afterAll(async () => {
  await balancer.close();
  await Promise.all([first.close(), second.close()]);
});

const pipeline = (
  { url }: { readonly url: string },
  requests: unknown[],
  baton: string | null = null,
  headers: Record<string, string> = {},
): Promise<JsonResponse> => postJson(`${url}/v2/pipeline`, { baton, requests }, headers);

const rowsOf = (response: JsonResponse): unknown => response.body.results.at(-1).response.result.rows;

describe('a stream at another compute node', () => {
  it('continues its transaction, and responds as if it were local', async () => {
    const begun = await pipeline(first, [execute('create table t (a)'), execute('begin immediate')]);
    const written = await pipeline(second, [execute('insert into t values (1)')], begun.body.baton);
    const read = await pipeline(second, [execute('select a from t')], written.body.baton);
    expect(rowsOf(read)).toEqual([[integer(1)]]);
    expect(second.server.httpStreams).toBe(0);
    const committed = await pipeline(first, [execute('commit'), { type: 'close' }], read.body.baton);
    expect(committed).toMatchObject({ status: 200, body: { baton: null } });
    expect(committed.headers.get('tidemark-lsn')).toMatch(/^\d+$/);
    const direct = await pipeline(second, [execute('select a from t'), { type: 'close' }]);
    expect(direct.body.results[0].response.result.rows).toEqual([[integer(1)]]);
  });

  it('takes its ROLLBACK through a node that is still starting', async () => {
    let refusals = 0;
    const member = {
      incarnation: 'late~00000001',
      get secret() {
        refusals += 1;
        if (refusals <= 2) throw new TidemarkError('UNAVAILABLE', 'the compute node is starting');
        return SECRET;
      },
    };
    const late = await startNode('late', { member });
    const begun = await pipeline(first, [execute('begin immediate')]);
    const ended = await pipeline(late, [execute('rollback'), { type: 'close' }], begun.body.baton);
    await late.close();
    expect(ended).toMatchObject({ status: 200, body: { results: [{ type: 'ok' }, { type: 'ok' }] } });
    expect(refusals).toBeGreaterThan(2);
  });

  it.each([2, 3] as const)('works for a version %i client through a load balancer', async (version) => {
    const before = [...balancer.counts];
    const client = openHttp(balancer.url, undefined, undefined, undefined, version);
    const stream = client.openStream();
    await stream.run('begin immediate');
    await stream.run(`create table of_version_${version} (a)`);
    for (let i = 0; i < 5; i += 1) await stream.run([`insert into of_version_${version} values (?)`, [i]]);
    const batch = stream.batch(version === 3);
    const sum = batch.step().queryValue(`select sum(a) from of_version_${version}`);
    await batch.execute();
    await stream.run('commit');
    expect((await sum)?.value).toBe(10);
    stream.closeGracefully();
    client.close();
    expect(balancer.counts.every((count, i) => count >= before[i]! + 3)).toBe(true);
  });

  it('accepts compressed bodies', async () => {
    const { body } = await pipeline(first, [execute('select 1')]);
    const response = await fetch(`${second.url}/v2/pipeline`, {
      method: 'POST',
      headers: { 'content-encoding': 'gzip' },
      body: gzipSync(JSON.stringify({ baton: body.baton, requests: [execute('select 2')] })),
    });
    expect(await response.json()).toMatchObject({ results: [{ type: 'ok' }] });
  });

  it('refuses what it would refuse there, with the same status', async () => {
    const { body } = await pipeline(first, [execute('select 1')]);
    await pipeline(second, [execute('select 2')], body.baton);
    const reused = await pipeline(second, [execute('select 3')], body.baton);
    expect(reused).toMatchObject({ status: 400, body: { code: 'BATON_REUSED' } });
  });

  it('streams a cursor to its trailer', async () => {
    const { body } = await pipeline(first, [
      execute('create table u (a)'),
      execute('insert into u values (7)'),
    ]);
    const { lines, trailers } = await cursor(second, 'select a from u', body.baton);
    expect(lines).toMatchObject([
      { baton: expect.any(String) },
      { type: 'step_begin' },
      { type: 'row', row: [integer(7)] },
      { type: 'step_end' },
    ]);
    expect(trailers['tidemark-lsn']).toMatch(/^\d+$/);
    const next = await pipeline(second, [execute('select 1')], (lines[0] as { baton: string }).baton);
    expect(next.status).toBe(200);
  });

  it('waits for a client that reads slowly, and stops when it disconnects', async () => {
    const { body } = await pipeline(first, [execute('select 1')]);
    const endless =
      'with recursive c(n) as (select 1 union all select n+1 from c) select n, hex(zeroblob(500)) from c';
    const text = JSON.stringify({ baton: body.baton, batch: { steps: [{ stmt: { sql: endless } }] } });
    const socket = connect(second.server.port, '127.0.0.1');
    socket.write(`POST /v3/cursor HTTP/1.1\r\nhost: x\r\ncontent-length: ${text.length}\r\n\r\n${text}`);
    await new Promise((resolve) => socket.once('readable', resolve));
    socket.pause();
    expect(await settled(() => engine.rowsStepped)).toBeLessThan(100_000);
    expect(first.sessions.busyCount).toBe(1);
    socket.destroy();
    await expect.poll(() => first.sessions.busyCount).toBe(0);
  });

  it('ends when its client hangs up in the middle of a request', async () => {
    const { body } = await pipeline(first, [execute('select 1')]);
    const streams = first.server.httpStreams;
    const blocker = await pipeline(first, [execute('begin immediate')]);
    const gone = new AbortController();
    const waiting = fetch(`${second.url}/v2/pipeline`, {
      method: 'POST',
      body: JSON.stringify({ baton: body.baton, requests: [execute('begin immediate')] }),
      signal: gone.signal,
    });
    await expect.poll(() => engine.waitingWriters).toBe(1);
    gone.abort();
    await expect(waiting).rejects.toThrow();
    await expect.poll(() => first.server.httpStreams).toBe(streams);
    expect(engine.waitingWriters).toBe(0);
    await pipeline(first, [execute('rollback'), { type: 'close' }], blocker.body.baton);
  });
});

describe('a compute node that is gone', () => {
  it('loses its streams, and their clients get an error', async () => {
    const third = await startNode('three');
    const { body } = await pipeline(third, [execute('begin')]);
    await third.close();
    const reported = await pipeline(first, [execute('commit')], body.baton);
    expect(reported).toMatchObject({ status: 400, body: { code: 'STREAM_EXPIRED' } });
    expect(reported.body.message).toContain('rolled back');
  });

  it('leaves a stream with nothing to lose to any other node, where it reads strongly and has no counts', async () => {
    const third = await startNode('three');
    const { body } = await pipeline(third, [execute('select 1')]);
    await third.close();
    const runs = engine.runs.length;
    const requests = ['select 2', 'select 3', 'select last_insert_rowid()'].map((sql) => execute(sql));
    const next = await pipeline(first, requests, body.baton, { 'tidemark-consistency': 'snapshot' });
    expect(next.body.results).toMatchObject([
      { type: 'ok' },
      { type: 'ok' },
      { error: { code: 'UNAVAILABLE' } },
    ]);
    expect(engine.runs.slice(runs).map(({ consistency }) => consistency)).toEqual(['strong', 'snapshot']);
    await pipeline(first, [{ type: 'close' }], next.body.baton);
  });

  it('is not mistaken for its next incarnation, or for another node at its address', async () => {
    const third = await startNode('three');
    const { port } = third.server;
    const { body } = await pipeline(third, [execute('begin')]);
    await third.close();
    const next = await startNode('three', {
      port,
      member: { incarnation: 'three~00000002', secret: SECRET },
    });
    for (const node of [first, next]) {
      const reported = await pipeline(node, [execute('commit')], body.baton);
      expect(reported).toMatchObject({ status: 400, body: { code: 'STREAM_EXPIRED' } });
    }
    await next.close();
  });

  it('leaves what it had begun to commit unknown', async () => {
    const third = await startNode('three', { hranaLimits: { closeTimeoutMs: 50 } });
    const { body } = await pipeline(third, [execute('select 1')]);
    const blocker = await pipeline(first, [execute('begin immediate')]);
    const reported = pipeline(second, [execute('create table never (a)')], body.baton);
    await expect.poll(() => engine.waitingWriters).toBe(1);
    await third.close();
    expect(await reported).toMatchObject({ status: 503, body: { code: 'OUTCOME_UNKNOWN' } });
    await pipeline(first, [execute('rollback'), { type: 'close' }], blocker.body.baton);
  });
});

describe('a server that stops', () => {
  it('rolls back a resting transaction, so that a request that waits for its lock finishes', async () => {
    const hranaLimits = { closeTimeoutMs: 3_600_000 };
    const node = await startNode('stopping', {
      hranaLimits,
      sessionLimits: { ...NO_IDLE_TIMEOUT, streamIdleMs: 3_600_000 },
    });
    await pipeline(node, [execute('begin immediate'), execute('create table abandoned (a)')]);
    const waiting = pipeline(node, [execute('create table abandoned (b)')]);
    await expect.poll(() => engine.waitingWriters).toBe(1);
    await node.close();
    expect((await waiting).body.results).toMatchObject([{ type: 'ok' }]);
  });

  it('stops waiting for a request when the time that is left has passed', async () => {
    const node = await startNode('late', { hranaLimits: { closeTimeoutMs: 3_600_000 } });
    const blocker = await pipeline(first, [execute('begin immediate')]);
    const waiting = pipeline(node, [execute('create table late (a)')]).catch(() => 'cut off');
    await expect.poll(() => engine.waitingWriters).toBe(1);
    await node.server.close(0);
    expect(await waiting).toBe('cut off');
    await pipeline(first, [execute('rollback'), { type: 'close' }], blocker.body.baton);
    await node.close();
  });

  it("does not wait for other compute nodes' links, and leaves them open", async () => {
    const links: Socket[] = [];
    const node = await startNode('linked', {
      hranaLimits: { closeTimeoutMs: 3_600_000 },
      acceptPeer: (_request, socket) => void links.push(socket),
    });
    const peer = connect(node.server.port, '127.0.0.1');
    peer.write(
      `GET ${PEER_PATH} HTTP/1.1\r\nhost: here\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n`,
    );
    await expect.poll(() => links).toHaveLength(1);
    await node.close();
    expect(links[0]?.destroyed).toBe(false);
    for (const socket of [peer, ...links]) socket.destroy();
  });
});

describe('a compute node that falls silent', () => {
  it('is not waited for', async () => {
    let fallSilent = (): void => {};
    const entry = await startNode('entry', {
      watchMember: (_to, onLost) => {
        fallSilent = onLost;
        return () => {};
      },
    });
    const { body } = await pipeline(first, [execute('select 1')]);
    const blocker = await pipeline(first, [execute('begin immediate')]);
    const reported = pipeline(entry, [execute('create table never (a)')], body.baton);
    await expect.poll(() => engine.waitingWriters).toBe(1);
    fallSilent();
    expect(await reported).toMatchObject({ status: 503, body: { code: 'OUTCOME_UNKNOWN' } });
    await pipeline(first, [execute('rollback'), { type: 'close' }], blocker.body.baton);
    await entry.close();
  });
});

describe('a path that names a label', () => {
  let reports: TestServer;
  let entry: TestServer;

  beforeAll(async () => {
    const incarnation = 'reports~00000001';
    reports = await startNode('reports', { findLabelled: () => Promise.resolve(null) });
    // A different node now has the address of the first of them.
    const nodes = [
      { incarnation: 'gone~00000001', url: first.url },
      { incarnation, url: reports.url },
    ];
    entry = await startNode('entry', {
      findLabelled: (label) => Promise.resolve(label === 'reports' ? nodes : []),
    });
  });

  afterAll(() => Promise.all([entry.close(), reports.close()]));

  it('is served by a compute node of that label, wherever the next request arrives', async () => {
    const at = (node: TestServer) => ({ url: `${node.url}/main~reports` });
    const begun = await pipeline(at(entry), [execute('begin')]);
    expect([entry.server.httpStreams, reports.server.httpStreams]).toEqual([0, 1]);
    const next = await pipeline(at(entry), [execute('select 1')], begun.body.baton);
    const last = await pipeline(at(first), [execute('rollback'), { type: 'close' }], next.body.baton);
    expect(last).toMatchObject({ status: 200, body: { results: [{ type: 'ok' }, { type: 'ok' }] } });
    expect(reports.server.httpStreams).toBe(0);
  });

  it('accepts requests that have no stream', async () => {
    const runs = engine.runs.length;
    const { status, body } = await postJson(`${entry.url}/main~reports/`, {
      statements: ['select 5 as five'],
    });
    expect([status, body[0].results.rows]).toEqual([200, [[5]]]);
    expect(engine.runs.slice(runs)).toMatchObject([{ consistency: 'session' }]);
  });

  it('accepts WebSockets and whole requests, whichever node receives them first', async () => {
    for (let i = 0; i < 12; i += 1) {
      const { status } = await postJson(`${entry.url}/main~reports/`, { statements: ['select 1'] });
      const socket = await RawWs.open(`${entry.wsUrl}/main~reports`);
      expect([status, first.server.webSockets, reports.server.webSockets]).toEqual([200, 0, 1]);
      socket.close();
      await expect.poll(() => reports.server.webSockets).toBe(0);
    }
  });

  it('accepts WebSockets', async () => {
    const socket = await RawWs.open(`${entry.wsUrl}/main~reports`);
    await socket.ask({ type: 'open_stream', stream_id: 1 });
    const response = await socket.execute(1, 'select 6');
    expect(response.response.result.rows).toEqual([[integer(6)]]);
    expect([entry.server.webSockets, reports.server.webSockets]).toEqual([0, 1]);
    socket.close();
    await expect.poll(() => reports.server.webSockets).toBe(0);
  });

  it('is refused where no compute node has it', async () => {
    const response = await pipeline({ url: `${entry.url}/main~none` }, [execute('select 1')]);
    expect(response).toMatchObject({ status: 503, body: { code: 'UNAVAILABLE' } });
    expect(response.body.message).toContain('--label none');
    await expect(RawWs.open(`${entry.wsUrl}/main~none`)).rejects.toThrow('503');
  });
});

describe('permission to continue a stream', () => {
  it('belongs to the client that opened it, on any node', async () => {
    const [one, two] = await Promise.all(['a', 'b'].map((token) => startNode(`with-${token}`, { token })));
    const as = (token: string) => ({ authorization: `Bearer ${token}` });
    const { body } = await pipeline(one!, [execute('select 1')], null, as('a'));
    const other = await pipeline(two!, [execute('select 1')], body.baton, as('b'));
    expect(other).toMatchObject({ status: 400, body: { code: 'BATON_INVALID' } });
    const anonymous = await pipeline(two!, [execute('select 1')], body.baton);
    expect(anonymous).toMatchObject({ status: 401, body: { code: 'UNAUTHORIZED' } });
    const own = await pipeline(one!, [execute('select 1')], body.baton, as('a'));
    expect(own.status).toBe(200);
    await Promise.all([one!.close(), two!.close()]);
  });

  it('is denied to an outsider that claims to be a compute node', async () => {
    const { body } = await pipeline(first, [execute('select 1')]);
    for (const shown of [peerHeaders('guessed', 'one~00000001'), peerHeaders(SECRET, 'two~00000001')]) {
      const response = await pipeline(first, [execute('select 1')], body.baton, shown);
      expect(response).toMatchObject({ status: 401, body: { code: 'UNAUTHORIZED' } });
    }
  });

  it('does not let a request be proxied twice', async () => {
    const { body } = await pipeline(first, [execute('select 1')]);
    const shown = peerHeaders(SECRET, 'two~00000001');
    const response = await pipeline(second, [execute('select 1')], body.baton, shown);
    expect(response).toMatchObject({ status: 400, body: { code: 'STREAM_EXPIRED' } });
    expect((await pipeline(first, [execute('select 1')], body.baton)).status).toBe(200);
  });
});

function cursor(
  { url }: TestServer,
  sql: string,
  baton: string,
): Promise<{ readonly lines: readonly unknown[]; readonly trailers: NodeJS.Dict<string> }> {
  return new Promise((resolve, reject) => {
    const requested = httpRequest(`${url}/v3/cursor`, { method: 'POST' }, (response) => {
      let text = '';
      response.setEncoding('utf8').on('data', (chunk: string) => {
        text += chunk;
      });
      response.on('end', () => {
        const lines = text.trimEnd().split('\n');
        resolve({ lines: lines.map((line) => JSON.parse(line)), trailers: response.trailers });
      });
    });
    requested.on('error', reject);
    requested.end(JSON.stringify({ baton, batch: { steps: [{ stmt: { sql } }] } }));
  });
}

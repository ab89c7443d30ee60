/** What the proxy repeats, and what a client is told, when a compute node has run a request and its response is lost. */
import { type Client, createClient } from '@libsql/client/web';
import { type HttpStream, openHttp, openWs, type WsClient } from '@libsql/hrana-client';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { REPEATED_HEADER } from '../../../../src/access/proxy-protocol.ts';
import { type EngineServer, startEngineServer } from '../../../support/clients/engine-server.ts';
import { execute, pipelinesTo } from '../../../support/clients/hrana-requests.ts';
import { NO_IDLE_TIMEOUT, type TestServerOptions } from '../../../support/clients/hrana-server.ts';
import { postJson, RawWs } from '../../../support/clients/raw-clients.ts';
import { startProxiedNodes } from '../../../support/features/proxy/proxied-nodes.ts';
import { until } from '../../../support/until.ts';

const INSERT = 'INSERT INTO t VALUES (1)';
const UNKNOWN = { code: 'OUTCOME_UNKNOWN' };
const LOST = { code: 'TRANSACTION_LOST' };
let direct: EngineServer;
let witness: Client;

beforeAll(async () => {
  // A write that waits for a COMMIT must not give up on a busy machine.
  direct = await startEngineServer({}, 60_000);
  witness = createClient({ url: direct.url });
});
afterAll(() => direct.close());
beforeEach(() =>
  witness.executeMultiple('DROP TABLE IF EXISTS t; DROP TABLE IF EXISTS u; CREATE TABLE t(x)'),
);

const count = async (): Promise<unknown> => (await witness.execute('SELECT count(*) FROM t')).rows[0]?.[0];

async function start(scheme = 'http', options: TestServerOptions = {}) {
  const nodes = await startProxiedNodes({ engine: direct.engine, ...options });
  const url = `${nodes.proxy.url.replace('http', scheme)}/main/`;
  const db = createClient({ url });
  onTestFinished(() => db.close());
  await db.execute('SELECT 1');
  return { ...nodes, url, db };
}

describe.each(['http', 'ws'])('over %s', (scheme) => {
  it('repeats reads of every kind', async () => {
    const { db, loseDuring } = await start(scheme);
    const reads = () =>
      Promise.all([
        db.execute('SELECT count(*) FROM t'),
        db.execute('PRAGMA table_info(t)'),
        db.batch(['SELECT 1', 'SELECT 2']),
        db.executeMultiple('SELECT 1; SELECT 2'),
      ]);
    const [counted, described, batch] = await loseDuring(reads);
    expect([counted.rows[0]?.[0], described.rows[0]?.name, batch.length]).toEqual([0, 'x', 2]);
  });

  it.each([
    ['statement', (db: Client) => db.execute(INSERT)],
    [
      'statement that looks like a query',
      (db: Client) => db.execute(`WITH n AS (SELECT 1) ${INSERT} RETURNING x`),
    ],
    ['batch', (db: Client) => db.batch([INSERT], 'write')],
    ['script', (db: Client) => db.executeMultiple(`SELECT 1; ${INSERT}`)],
  ])('does not double the write of a %s', async (_, write) => {
    const { db, loseDuring } = await start(scheme);
    await expect(
      loseDuring<unknown>(
        () => write(db),
        async () => (await count()) === 1,
      ),
    ).rejects.toMatchObject(UNKNOWN);
    expect(await count()).toBe(1);
    await db.execute(INSERT);
  });

  it("does not report an error that the first attempt's commit has caused", async () => {
    const { db, loseDuring } = await start(scheme);
    // The query fails once the table has a row.
    const write = () => db.batch(['SELECT json(x) FROM t', "INSERT INTO t VALUES ('{')"], 'write');
    await expect(loseDuring(write, async () => (await count()) === 1)).rejects.toMatchObject(UNKNOWN);
  });

  it('does not acknowledge a write that has nothing to do now, because the first attempt may run later', async () => {
    const { db, loseDuring } = await start(scheme);
    await expect(loseDuring(() => db.execute('DROP TABLE IF EXISTS u'))).rejects.toMatchObject(UNKNOWN);
  });

  it.each(['first', 'second'])('loses a transaction whose %s statement is in flight', async (which) => {
    const { db, loseDuring } = await start(scheme);
    const transaction = await db.transaction('write');
    if (which === 'second') await transaction.execute(INSERT);
    await expect(loseDuring(() => transaction.execute(INSERT))).rejects.toMatchObject(LOST);
    await expect(transaction.commit()).rejects.toThrow();
    expect(await count()).toBe(0);
  });

  it('runs no later statement of a transaction that was idle', async () => {
    const { db, lose } = await start(scheme);
    const transaction = await db.transaction('write');
    await transaction.execute(INSERT);
    await lose();
    await expect(transaction.execute('INSERT INTO t VALUES (2)')).rejects.toMatchObject(LOST);
    expect(await count()).toBe(0);
  });

  it('does not call a transaction lost whose COMMIT is in flight', async () => {
    const { db, loseDuring } = await start(scheme);
    const transaction = await db.transaction('write');
    await transaction.execute(INSERT);
    const commit = loseDuring(
      () => transaction.commit(),
      async () => (await count()) === 1,
    );
    await expect(commit).rejects.toMatchObject(UNKNOWN);
  });

  describe.each([2, 3] as const)('with a stream of version %i', (version) => {
    async function startStream() {
      const nodes = await start(scheme);
      const client =
        scheme === 'ws'
          ? openWs(nodes.url, undefined, version)
          : openHttp(nodes.url, undefined, undefined, undefined, version);
      onTestFinished(() => client.close());
      await client.getVersion();
      const stream = client.openStream();
      await stream.run('SELECT 1');
      return { ...nodes, client, stream };
    }

    it('lets the stream write after a repeated read', async () => {
      const { stream, loseDuring } = await startStream();
      expect((await loseDuring(() => stream.queryValue('SELECT 7'))).value).toBe(7);
      await stream.run(INSERT);
    });

    it('does not call a statement lost that has a COMMIT behind it', async () => {
      const { stream, loseDuring } = await startStream();
      await stream.run('BEGIN');
      const both = () => Promise.allSettled([stream.run(INSERT), stream.run('COMMIT')]);
      const outcomes = await loseDuring(both, async () => (await count()) === 1);
      expect(outcomes).toMatchObject([{ reason: UNKNOWN }, { reason: UNKNOWN }]);
    });

    it('does not call a transaction lost whose stored COMMIT is in flight', async () => {
      const { stream, client, loseDuring } = await startStream();
      const commit = ('storeSql' in stream ? (stream as HttpStream) : (client as WsClient)).storeSql(
        'COMMIT',
      );
      await stream.sequence(`BEGIN; ${INSERT}`);
      await expect(
        loseDuring(
          () => stream.run(commit),
          async () => (await count()) === 1,
        ),
      ).rejects.toMatchObject(UNKNOWN);
    });

    it('says that its state is lost, also after a request in flight', async () => {
      const { stream, loseDuring } = await startStream();
      await stream.run('CREATE TEMP TABLE t(x)');
      await expect(loseDuring(() => stream.run('SELECT * FROM t'))).rejects.toMatchObject(UNKNOWN);
      await expect(stream.run(INSERT)).rejects.toThrow();
      expect(await count()).toBe(0);
    });
  });
});

describe('a transaction whose owner is alive', () => {
  const send = (url: string, baton: string | null, sql: string, headers = {}) =>
    postJson(`${url}v2/pipeline`, { baton, requests: [execute(sql)] }, headers);
  async function begin(url: string): Promise<string> {
    const { body } = await send(url, null, 'BEGIN');
    return (await send(url, body.baton, INSERT)).body.baton;
  }

  it('is rolled back by a repetition at another node', async () => {
    const { first, second } = await start();
    const baton = await begin(`${first.url}/main/`);
    const repeated = await send(`${second.url}/main/`, baton, INSERT, { [REPEATED_HEADER]: 'yes' });
    expect(repeated.body).toMatchObject(LOST);
    await send(`${first.url}/main/`, baton, 'COMMIT');
    expect(await count()).toBe(0);
  });

  it('stays lost when an owner that no node could reach comes back', async () => {
    const watchMember: TestServerOptions['watchMember'] = (_, onLost) => {
      queueMicrotask(onLost);
      return () => undefined;
    };
    const { url, first, proxy } = await start('http', { watchMember });
    const baton = await begin(url);
    const become = async (state: 'ready' | 'cut-off'): Promise<void> => {
      const { length } = proxy.logged;
      first.standing.state = state;
      await until(() => proxy.logged.slice(length).some((line) => line.includes(state)));
    };
    await become('cut-off');
    expect((await send(url, baton, INSERT)).body).toMatchObject(LOST);
    await become('ready');
    expect((await send(url, baton, 'COMMIT')).body).toMatchObject(LOST);
    expect(await count()).toBe(0);
    expect((await send(url, baton, 'ROLLBACK')).status).toBe(200);
  });
});

it('does not count a repetition that skips a step which the first attempt has run', async () => {
  await witness.execute("INSERT INTO t VALUES ('{')");
  const { url, loseDuring } = await start();
  const write = { stmt: { sql: 'DELETE FROM t' }, condition: { type: 'error', step: 0 } };
  const batch = { type: 'batch', batch: { steps: [{ stmt: { sql: 'SELECT json(x) FROM t' } }, write] } };
  const { body } = await loseDuring(() => pipelinesTo(() => `${url}.`).pipeline([batch, { type: 'close' }]));
  expect(body.results[0].error).toMatchObject(UNKNOWN);
});

it.each([
  ['', (sql: string) => ({ statements: [sql] })],
  ['v1/execute', (sql: string) => ({ stmt: { sql } })],
  ['v3/cursor', (sql: string) => ({ batch: { steps: [{ stmt: { sql } }] } })],
])('repeats a read, but no write, at /%s', async (path, bodyOf) => {
  for (const [sql, expected] of [
    ['SELECT 4242', '4242'],
    [INSERT, 'OUTCOME_UNKNOWN'],
  ] as const) {
    const { url, loseDuring } = await start();
    const send = () => fetch(`${url}${path}`, { method: 'POST', body: JSON.stringify(bodyOf(sql)) });
    expect(await (await loseDuring(send)).text()).toContain(expected);
  }
  expect(await count()).toBe(1);
});

it('does not pass on the refusal of a repetition, which says nothing of the first attempt', async () => {
  const { url, loseDuring, second } = await start();
  second.sessions.open = () => {
    throw new Error('no stream is left');
  };
  const response = await loseDuring(() => postJson(`${url}v2/pipeline`, { requests: [execute(INSERT)] }));
  expect(response.body).toMatchObject(UNKNOWN);
});

it('does not repeat a body that is too large to keep', async () => {
  const { db, loseDuring } = await start();
  const write = () => db.execute('INSERT INTO t VALUES (?)', ['x'.repeat(2_000_000)]);
  await expect(loseDuring(write)).rejects.toMatchObject(UNKNOWN);
  expect(await count()).toBe(1);
});

it.each([
  ['GET', 200, 2],
  ['POST', 503, 1],
])('sends an admin %s that ends with status %i %i times', async (method, status, times) => {
  let calls = 0;
  const admin: TestServerOptions['admin'] = (_, response) => {
    calls += 1;
    response.end('{}');
  };
  const { proxy, loseDuring } = await start('http', { admin });
  const response = await loseDuring(() => fetch(`${proxy.url}/-/volumes`, { method }));
  expect([response.status, calls]).toEqual([status, times]);
});

it("closes an embedded replica's connection after a lost response, so that it cannot pass for a receipt", async () => {
  const { url, loseDuring } = await start();
  const headers = { 'content-type': 'application/grpc-web+proto' };
  const response = await loseDuring(() =>
    fetch(`${url}proxy.Proxy/Execute`, { method: 'POST', headers, body: 'x' }),
  );
  expect(response.headers.get('grpc-message')).toMatch(/^OUTCOME_UNKNOWN/);
  expect(response.headers.get('connection')).toBe('close');
});

describe('a WebSocket', () => {
  async function startSocket(hello: object = {}) {
    const nodes = await start('ws');
    const ws = await RawWs.open(nodes.url, ['hrana3'], hello);
    onTestFinished(() => ws.close());
    await ws.ask({ type: 'open_stream', stream_id: 1 });
    return { ...nodes, ws };
  }
  const stored = { type: 'execute', stream_id: 1, stmt: { sql_id: 5 } };

  it('repeats a read with the stored text that it meant, and keeps the newer one', async () => {
    const { ws, loseDuring } = await startSocket();
    await ws.ask({ type: 'store_sql', sql_id: 5, sql: "SELECT 'old'" });
    const responses = await loseDuring(() => {
      for (const request of [
        stored,
        { type: 'close_sql', sql_id: 5 },
        { type: 'store_sql', sql_id: 5, sql: "SELECT 'new'" },
      ])
        ws.post(request);
      return Promise.all([ws.next(), ws.next(), ws.next()]);
    });
    expect(JSON.stringify(responses)).toContain('"value":"old"');
    expect(JSON.stringify(await ws.ask(stored))).toContain('"value":"new"');
  });

  it('reads a COMMIT behind more waiting writes than it otherwise keeps', async () => {
    const { db } = await start('ws', { sessionLimits: NO_IDLE_TIMEOUT });
    const transaction = await db.transaction('write');
    await transaction.execute(INSERT);
    const large = ['x'.repeat(1_000_000)];
    const writes = Array.from({ length: 12 }, () => db.execute('INSERT INTO t VALUES (length(?))', large));
    // The client sends its writes before this task ends.
    await new Promise(setImmediate);
    await Promise.all([transaction.commit(), ...writes]);
    expect(await count()).toBe(13);
  });

  it('keeps the max_role of its first hello', async () => {
    const { ws, lose } = await startSocket({ max_role: 'read' });
    ws.send({ type: 'hello', jwt: null });
    await ws.next();
    await lose();
    await ws.execute(1, 'SELECT 1');
    expect((await ws.execute(1, INSERT)).error).toMatchObject({ code: 'SQLITE_AUTH' });
  });

  it('reports the lost settings of an idle stream', async () => {
    const { ws, lose, proxy } = await startSocket();
    await ws.execute(1, 'PRAGMA foreign_keys = OFF');
    await lose();
    await until(() => proxy.logged.some((line) => line.includes('unreachable')));
    expect((await ws.execute(1, INSERT)).error).toMatchObject({ code: 'STREAM_EXPIRED' });
  });

  it('opens new streams at the primary, and leaves a stream its last_insert_rowid()', async () => {
    let primary = 'first';
    const { url, second } = await start('ws', { primaryOf: () => primary });
    const client = openWs(url);
    onTestFinished(() => client.close());
    const stream = client.openStream();
    await stream.run('SELECT 1');
    primary = 'second';
    await stream.run(INSERT);
    await client.openStream().run('SELECT 1');
    expect(second.server.webSockets).toBe(1);
    expect((await stream.queryValue('SELECT last_insert_rowid()')).value).toBe(1);
  });

  it('does not end a lost cursor as if it were complete', async () => {
    const { ws, lose } = await startSocket();
    await ws.ask({
      type: 'open_cursor',
      stream_id: 1,
      cursor_id: 1,
      batch: { steps: [{ stmt: { sql: INSERT } }] },
    });
    await lose();
    expect((await ws.ask({ type: 'fetch_cursor', cursor_id: 1, max_count: 9 })).error).toMatchObject(UNKNOWN);
    expect((await ws.ask({ type: 'close_cursor', cursor_id: 1 })).type).toBe('response_ok');
  });

  it.each([2, 3] as const)('passes large results of two nodes on whole, in version %i', async (version) => {
    const { url, first, second } = await start('ws');
    const client = openWs(url, undefined, version);
    onTestFinished(() => client.close());
    await client.getVersion();
    const bound = client.openStream();
    await bound.run('BEGIN');
    first.standing.state = 'stopping';
    const free = client.openStream();
    await until(async () => (await free.run('SELECT 1')) && second.server.webSockets === 1);
    const reads = [...'äöüßéñ'].map(async (letter, i) => {
      const { value } = await (i % 2 === 0 ? bound : free).queryValue([
        "SELECT replace(hex(zeroblob(600000)), '0', ?)",
        [letter],
      ]);
      return value === letter.repeat(1_200_000);
    });
    expect(await Promise.all(reads)).not.toContain(false);
    await bound.run('ROLLBACK');
  });

  it('finishes its transaction on a stopping node, while new streams go to another', async () => {
    const { db, first, second } = await start('ws');
    const transaction = await db.transaction('write');
    await transaction.execute(INSERT);
    first.standing.state = 'stopping';
    const dismissed = first.server.proxies.dismiss(3_600_000);
    await until(async () => (await db.execute('SELECT 1')) && second.server.webSockets === 1);
    await transaction.commit();
    await dismissed;
    expect(await count()).toBe(1);
  });
});

it("sends a volume's requests to its primary", async () => {
  const { url, second } = await start('http', { primaryOf: () => 'second' });
  await postJson(`${url}v2/pipeline`, { requests: [execute('SELECT 1')] });
  expect(second.server.httpStreams).toBe(1);
});

it('leaves a node that still answers, but is cut off', async () => {
  const { db, first } = await start('http');
  const { promise: never } = Promise.withResolvers<never>();
  const open = first.sessions.open.bind(first.sessions);
  first.sessions.open = () => {
    first.standing.state = 'cut-off';
    return open(() => never);
  };
  expect((await db.batch(['SELECT 1'])).length).toBe(1);
});

it('sends a write on that a stopping node has refused', async () => {
  const { db, first } = await start('http');
  first.sessions.isStopping = true;
  await db.execute(INSERT);
  expect(await count()).toBe(1);
});

it('replaces an idle stream of a stopping node, at the node that gets its next request', async () => {
  const { first, second } = await start();
  const { body } = await pipelinesTo(() => first.url).pipeline([execute('SELECT 1')]);
  first.sessions.isStopping = true;
  await pipelinesTo(() => second.url).pipeline([execute(INSERT)], body.baton);
  expect(await count()).toBe(1);
});

it('begins no transaction on a stopping node, and runs none of its statements', async () => {
  const { first } = await start();
  const ws = await RawWs.open(first.wsUrl);
  onTestFinished(() => ws.close());
  await ws.ask({ type: 'open_stream', stream_id: 1 });
  first.sessions.isStopping = true;
  expect((await ws.execute(1, 'BEGIN')).error).toMatchObject({ code: 'UNAVAILABLE' });
  expect((await ws.execute(1, INSERT)).error).toMatchObject(LOST);
});

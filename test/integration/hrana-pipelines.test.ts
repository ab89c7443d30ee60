/** Tests the requests and responses of Hrana pipelines over HTTP, valid and invalid. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { execute, integer, text, pipelinesTo } from '../support/clients/hrana-requests.ts';
import { startTestServer, type TestServer } from '../support/clients/hrana-server.ts';
import { postJson } from '../support/clients/raw-clients.ts';
import { ManualTimers } from '../support/manual-timers.ts';

let test: TestServer;
let url: string;
const { one, pipeline } = pipelinesTo(() => url);

beforeAll(async () => {
  test = await startTestServer({
    hranaLimits: { maxRequestBytes: 1 << 20, maxResponseBytes: 1 << 20 },
  });
  url = test.url;
});

afterAll(() => test.close());

describe('pipelines', () => {
  it('run every kind of request in order and close', async () => {
    const { status, headers, body } = await pipeline([
      {
        type: 'sequence',
        sql: 'create table p (id integer primary key, name text); create index p_name on p (name)',
      },
      { type: 'store_sql', sql_id: 1, sql: 'insert into p (name) values (?)' },
      { type: 'execute', stmt: { sql_id: 1, args: [text('a')] } },
      {
        type: 'batch',
        batch: { steps: [{ stmt: { sql_id: 1, args: [text('b')] } }, { stmt: { sql: 'selec' } }] },
      },
      { type: 'describe', sql: 'select id, name, 1+1 as two from p where id = :id' },
      { type: 'get_autocommit' },
      { type: 'close_sql', sql_id: 1 },
      {
        type: 'execute',
        stmt: { sql: 'select * from p where name = $n', named_args: [{ name: 'n', value: text('b') }] },
      },
      { type: 'execute', stmt: { sql: 'select * from p', want_rows: false } },
      { type: 'close' },
    ]);
    expect(status).toBe(200);
    expect(headers.get('content-type')).toBe('application/json');
    expect(body.baton).toBeNull();
    expect(body.base_url).toBeNull();
    expect(body.lsn).toBe(Number(headers.get('tidemark-lsn')));
    expect(body.lsn).toBeGreaterThan(0);
    const responses = body.results.map((result: { response: unknown }) => result.response);
    expect(responses[0]).toEqual({ type: 'sequence' });
    expect(responses[2].result).toMatchObject({
      affected_row_count: 1,
      last_insert_rowid: '1',
      rows: [],
      cols: [],
    });
    expect(responses[3].result.step_results).toMatchObject([{ last_insert_rowid: '2' }, null]);
    expect(responses[3].result.step_errors).toMatchObject([null, { code: 'SQLITE_ERROR', offset: 0 }]);
    expect(responses[4].result).toEqual({
      params: [{ name: ':id' }],
      cols: [
        { name: 'id', decltype: 'INTEGER' },
        { name: 'name', decltype: 'TEXT' },
        { name: 'two', decltype: null },
      ],
      is_explain: false,
      is_readonly: true,
    });
    expect(responses[5]).toEqual({ type: 'get_autocommit', is_autocommit: true });
    expect(responses[7].result).toMatchObject({
      cols: [
        { name: 'id', decltype: 'INTEGER' },
        { name: 'name', decltype: 'TEXT' },
      ],
      rows: [[integer(2), text('b')]],
    });
    expect(responses[8].result.rows).toEqual([]);
    expect(responses[9]).toEqual({ type: 'close' });
  });

  it('keep a transaction open between requests, with single-use batons', async () => {
    await one('create table tx (a)');
    const first = await pipeline([execute('begin immediate'), execute('insert into tx values (1)')]);
    const second = await pipeline([execute('select count(*) from tx')], first.body.baton);
    expect(second.body.results[0].response.result.rows).toEqual([[integer(1)]]);
    expect(second.body.baton).not.toBe(first.body.baton);
    expect(await pipeline([], first.body.baton)).toMatchObject({
      status: 400,
      body: { code: 'BATON_REUSED' },
    });
    const last = await pipeline([execute('commit'), { type: 'close' }], second.body.baton);
    expect(last.body.results[0].type).toBe('ok');
    expect(await pipeline([], second.body.baton)).toMatchObject({
      status: 400,
      body: { code: 'BATON_INVALID' },
    });
    expect((await one('select a from tx')).response.result.rows).toEqual([[integer(1)]]);
  });

  it('roll back what a closed stream left open', async () => {
    await one('create table left_open (a)');
    await pipeline([
      execute('begin immediate'),
      execute('insert into left_open values (1)'),
      { type: 'close' },
    ]);
    expect((await one('select count(*) from left_open')).response.result.rows).toEqual([[integer(0)]]);
  });

  it('go on after a request that failed', async () => {
    const { body } = await pipeline([
      execute('select 1/0 from nowhere'),
      execute('select 2'),
      { type: 'close' },
    ]);
    expect(body.results[0]).toEqual({
      type: 'error',
      error: { message: 'no such table: nowhere', code: 'SQLITE_ERROR' },
    });
    expect(body.results[1].response.result.rows).toEqual([[integer(2)]]);
  });

  it('name constraint errors by their base and extended codes', async () => {
    await one('create table uni (a unique)');
    const { body } = await pipeline([
      execute('insert into uni values (1)'),
      execute('insert into uni values (1)'),
      { type: 'close' },
    ]);
    expect(body.results[1].error).toEqual({
      message: 'UNIQUE constraint failed: uni.a',
      code: 'SQLITE_CONSTRAINT',
      extended_code: 'SQLITE_CONSTRAINT_UNIQUE',
    });
  });

  it('refuse only the request that names unknown stored SQL', async () => {
    const { body } = await pipeline([
      { type: 'sequence', sql_id: 9 },
      execute('select 1'),
      { type: 'close' },
    ]);
    expect(body.results[0].error.code).toBe('SQL_NOT_STORED');
    expect(body.results[1].type).toBe('ok');
  });

  it('have no effect at all when any part is malformed, and the stream is gone', async () => {
    await one('create table whole (a)');
    const open = await pipeline([execute('begin immediate')]);
    const bad = await pipeline(
      [execute('insert into whole values (1)'), execute('commit'), execute('x', [{ type: 'what' }])],
      open.body.baton,
    );
    expect(bad.status).toBe(400);
    expect(bad.headers.get('content-type')).toBe('application/json');
    expect(bad.body.code).toBe('BAD_REQUEST');
    expect(bad.body.message).toContain('requests[2]: args[0]');
    expect((await one('select count(*) from whole')).response.result.rows).toEqual([[integer(0)]]);
  });

  it.each([
    ['not JSON', '{'],
    ['an array', []],
    ['no requests', {}],
    ['an unknown request', { requests: [{ type: 'explode' }] }],
    ['a request after close', { requests: [{ type: 'close' }, { type: 'close' }] }],
    [
      'an id in use',
      {
        requests: [
          { type: 'store_sql', sql_id: 1, sql: 'a' },
          { type: 'store_sql', sql_id: 1, sql: 'a' },
        ],
      },
    ],
    ['a baton of another type', { baton: 5, requests: [] }],
    ['a baton of no stream', { baton: 'AAAA', requests: [] }],
  ])('answer 400 to %s', async (_name, body) => {
    const response = await postJson(`${url}/v2/pipeline`, body);
    expect(response.status).toBe(400);
    expect(response.body.code).toMatch(/BAD_REQUEST|BATON_INVALID/);
  });

  it('speak version 2 without the features of version 3', async () => {
    const response = await pipeline([{ type: 'get_autocommit' }], null, 'v2');
    expect(response).toMatchObject({
      status: 400,
      body: { message: expect.stringContaining('requires version 3') },
    });
  });

  it('refuse a result past the limit and go on', async () => {
    const { body } = await pipeline([
      execute(
        'with recursive c(n) as (select 1 union all select n+1 from c) select n, hex(zeroblob(100)) from c',
      ),
      execute('select 1'),
      { type: 'close' },
    ]);
    expect(body.results[0].error.code).toBe('RESPONSE_TOO_LARGE');
    expect(body.results[1].type).toBe('ok');
  });
});

describe('a statement that writes and returns too much', () => {
  const grow = execute(`update wide set a = a + 1 returning hex(zeroblob(600000)) as pad`);

  it('is known to be part of the open transaction', async () => {
    await one('create table wide (a)');
    await one('insert into wide values (1)');
    const { body } = await pipeline([
      execute('begin immediate'),
      grow,
      execute('select a from wide'),
      execute('commit'),
      { type: 'close' },
    ]);
    expect(body.results[1].error).toMatchObject({
      code: 'RESPONSE_TOO_LARGE',
      message: expect.stringContaining('is part of the open transaction'),
    });
    expect(body.results[2].response.result.rows).toEqual([[integer(2)]]);
    expect(body.results[3].type).toBe('ok');
  });

  it('may have been committed outside of one', async () => {
    const { body } = await pipeline([grow, { type: 'close' }]);
    expect(body.results[0].error.code).toBe('OUTCOME_UNKNOWN');
  });
});

describe('consistency', () => {
  it('is passed to the engine as the headers request', async () => {
    const runs = test.engines.get('main')!.runs;
    const request = (headers: Record<string, string>) =>
      postJson(`${url}/v1/execute`, { stmt: { sql: 'select 1' } }, headers);
    await request({});
    expect(runs.at(-1)).toEqual({ consistency: 'strong', minLsn: undefined });
    await request({ 'tidemark-consistency': 'session', 'tidemark-min-lsn': '17' });
    expect(runs.at(-1)).toEqual({ consistency: 'session', minLsn: 17 });
    await request({ 'tidemark-consistency': 'snapshot' });
    expect(runs.at(-1)).toEqual({ consistency: 'snapshot', minLsn: undefined });
    expect(await request({ 'tidemark-consistency': 'eventual' })).toMatchObject({ status: 400 });
  });
});

describe('abandoned streams', () => {
  it('report once that their transaction was rolled back, and continue', async () => {
    const timers = new ManualTimers();
    const own = await startTestServer({ timers });
    const request = (requests: unknown[], baton: string | null = null) =>
      postJson(`${own.url}/v2/pipeline`, { baton, requests });
    const expire = async (): Promise<void> => {
      const other = request([execute('begin immediate'), execute('rollback')]);
      await expect.poll(() => own.engines.get('main')?.waitingWriters).toBe(1);
      await timers.pass(5_000);
      await other;
    };
    const open = await request([
      execute('create table t (a)'),
      execute('begin immediate'),
      execute('insert into t values (1)'),
    ]);
    await expire();
    const reported = await request(
      [execute('insert into t values (2)'), execute('insert into t values (3)')],
      open.body.baton,
    );
    expect(reported.body.results.map((result: { error: { code: string } }) => result.error.code)).toEqual([
      'TRANSACTION_TIMEOUT',
      'TRANSACTION_TIMEOUT',
    ]);
    const after = await request(
      [execute('rollback'), execute('insert into t values (4)'), execute('select a from t')],
      reported.body.baton,
    );
    expect(after.body.results[0].type).toBe('ok');
    expect(after.body.results[2].response.result.rows).toEqual([[integer(4)]]);
    const again = await request([execute('begin immediate')], after.body.baton);
    await expire();
    const reportedAgain = await request([execute('insert into t values (5)')], again.body.baton);
    expect(reportedAgain.body.results[0].error.code).toBe('TRANSACTION_TIMEOUT');
    const last = await request([execute('insert into t values (6)')], reportedAgain.body.baton);
    expect(last.body.results[0].error.code).toBe('TRANSACTION_TIMEOUT');
    await timers.pass(600_000);
    expect(await request([], last.body.baton)).toMatchObject({
      status: 400,
      body: { code: 'STREAM_EXPIRED' },
    });
    await own.close();
  });
});

/** Tests Hrana version 1 over HTTP, and the legacy interface that preceded it. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { integer, pipelinesTo } from '../support/clients/hrana-requests.ts';
import { startTestServer, type TestServer } from '../support/clients/hrana-server.ts';
import { postJson } from '../support/clients/raw-clients.ts';

let test: TestServer;
let url: string;
const { one } = pipelinesTo(() => url);

beforeAll(async () => {
  test = await startTestServer({
    volumes: ['main', 'dev'],
    hranaLimits: { maxRequestBytes: 1 << 20, maxResponseBytes: 1 << 20 },
  });
  url = test.url;
});

afterAll(() => test.close());

describe('version 1 and the legacy interface', () => {
  it('execute and batch on a stream of their own', async () => {
    const ok = await postJson(`${url}/v1/execute`, { stmt: { sql: 'select ?', args: [integer(3)] } });
    expect(ok).toMatchObject({ status: 200, body: { result: { rows: [[integer(3)]] } } });
    expect(ok.body.type).toBeUndefined();
    const failed = await postJson(`${url}/v1/execute`, { stmt: { sql: 'selec' } });
    expect(failed).toMatchObject({ status: 400, body: { code: 'SQLITE_ERROR' } });
    const batch = await postJson(`${url}/v1/batch`, {
      batch: {
        steps: [
          { stmt: { sql: 'select 1' } },
          { stmt: { sql: 'select 2' }, condition: { type: 'error', step: 0 } },
        ],
      },
    });
    expect(batch.body.result).toMatchObject({
      step_results: [{ rows: [[integer(1)]] }, null],
      step_errors: [null, null],
    });
  });

  it('accept statements in plain JSON', async () => {
    const { status, body } = await postJson(url, {
      statements: [
        'create table legacy (a, b)',
        { q: 'insert into legacy values (?, ?)', params: [1, { base64: 'AQI' }] },
        { q: 'insert into legacy values (:a, @b)', params: { a: 'x', '@b': 2.5 } },
        'select a, b from legacy',
      ],
    });
    expect(status).toBe(200);
    expect(body[3].results).toMatchObject({
      columns: ['a', 'b'],
      rows: [
        [1, { base64: 'AQI' }],
        ['x', 2.5],
      ],
    });
  });

  it('keep every number as it was written', async () => {
    const response = await fetch(url, {
      method: 'POST',
      body: '{"statements": [{"q": "select typeof(?1), cast(?1 as text), ?1, ?2", "params": [9007199254740993, 3.0]}]}',
    });
    expect(await response.text()).toContain('[["integer","9007199254740993",9007199254740993,3.0]]');
  });

  it('stop at the first failure and roll an open transaction back', async () => {
    const { body } = await postJson(url, {
      statements: ['create table halves (a)', 'begin', 'insert into halves values (1)', 'selec', 'commit'],
    });
    expect(body[3].error).toMatchObject({ code: 'SQLITE_ERROR' });
    expect(body[4]).toBeNull();
    expect((await one('select count(*) from halves')).response.result.rows).toEqual([[integer(0)]]);
  });

  it('keep nothing of a transaction that is not ended, and say so', async () => {
    await one('create table unended (a)');
    const response = await postJson(url, { statements: ['begin', 'insert into unended values (1)'] });
    expect(response).toMatchObject({
      status: 400,
      body: { message: expect.stringContaining('leave a transaction open') },
    });
    expect((await one('select count(*) from unended')).response.result.rows).toEqual([[integer(0)]]);
  });
});

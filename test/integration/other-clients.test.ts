/** Sends the requests of libSQL's clients for Java, Go and Python, and reads only the fields that those clients read. */
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { TidemarkError } from '../../src/base/errors.ts';
import { startEngineServer } from '../support/clients/engine-server.ts';
import { execute, integer } from '../support/clients/hrana-requests.ts';
import { startTestServer, type TestServerOptions } from '../support/clients/hrana-server.ts';
import { postJson, RawWs } from '../support/clients/raw-clients.ts';
import { freePort } from '../support/network/free-port.ts';

const DRIVER = 'DBeaver LibSQL JDBC driver 1.1.4';
const GO = { 'x-libsql-client-version': 'libsql-remote-go-unknown' };
const memberOf = (name: string) => ({ incarnation: `${name}~00000001`, secret: 'of the cluster' });
const first = await startEngineServer({ member: memberOf('first'), publicUrl: 'https://db.example.com' });
const second = await startTestServer({
  member: memberOf('second'),
  findLabelled: async () => [{ ...memberOf('first'), url: first.url }],
});

/** The driver ignores the status, and needs a text in `error`. */
async function jdbc(url: string, statement: unknown, agent = DRIVER): Promise<unknown[][]> {
  const { body } = await postJson(url, { statements: [statement] }, { 'user-agent': agent });
  const [{ error, results }] = [body].flat();
  if (error !== undefined) throw new Error(typeof error === 'string' ? error : 'expected a string');
  return results?.rows;
}

async function go(url: string, sql: string, stream = { baton: undefined }): Promise<{ value: unknown }[][]> {
  const { status, body } = await postJson(`${url}v2/pipeline`, { ...stream, requests: [execute(sql)] }, GO);
  if (status !== 200) throw new Error(body.error);
  expect(body.base_url).toBeNull();
  stream.baton = body.baton;
  const [{ error, response }] = body.results;
  if (error !== undefined) throw new Error(error.message);
  return response.result.rows;
}

/** Without a token, the client still sends the header. */
async function python(url: string, sql: string, args: unknown[] = []): Promise<unknown[][]> {
  const stmt = { sql, args, named_args: [], want_rows: true };
  const { status, body } = await postJson(`${url}v1/execute`, { stmt }, { authorization: 'Bearer None' });
  if (status >= 400) throw new Error(body.message);
  return body.result.rows;
}

beforeAll(() => jdbc(first.url, 'CREATE TABLE city (id INTEGER PRIMARY KEY, name)').then(() => {}));
afterAll(() => second.close().then(() => first.close()));

describe.each([
  ['directly', `${first.url}/shop/`],
  ['through a second compute node', `${second.url}/shop~far/`],
])('%s', (_, url) => {
  it("every client shows SQLite's message", async () => {
    for (const client of [jdbc, go, python])
      await expect(client(url, 'SELECT * FROM town')).rejects.toThrow('no such table: town');
  });

  it('the JDBC driver does so under any name, and other callers keep the object', async () => {
    await expect(jdbc(url, 'SELECT x', 'DBeaver 25.1.0 - Main')).rejects.toThrow('no such column');
    await expect(jdbc(`${url}jdbc`, 'SELECT x', 'Billing')).rejects.toThrow('no such column');
    expect((await postJson(url, { statements: ['SELECT x'] })).body[0].error.code).toBe('SQLITE_ERROR');
  });

  it('every client keeps the child rows with a setting in its URL', async () => {
    await go(url, 'CREATE TABLE street (city REFERENCES city ON DELETE CASCADE)');
    await go(url, 'REPLACE INTO city VALUES (7, 0)');
    await go(url, 'INSERT INTO street VALUES (7)');
    await expect(jdbc(url, 'PRAGMA foreign_keys = OFF')).rejects.toThrow('~foreign_keys=off');
    const lasting = url.replace(/\/$/, '~foreign_keys=off/');
    for (const client of [jdbc, go, python]) await client(lasting, 'REPLACE INTO city VALUES (7, 1)');
    await jdbc(`${lasting}jdbc`, 'REPLACE INTO city VALUES (7, 2)');
    expect(await jdbc(url, 'SELECT * FROM street')).toEqual([[7]]);
    await go(url, 'REPLACE INTO city VALUES (7, 3)');
    expect(await jdbc(url, 'SELECT * FROM street')).toEqual([]);
    await go(url, 'DROP TABLE street');
  });

  it('the JDBC driver cannot begin a transaction', async () => {
    await expect(jdbc(url, 'BEGIN')).rejects.toThrow('leave a transaction open');
  });

  it('the JDBC driver gets the version, its rows and the primary key', async () => {
    for (const path of ['version', 'jdbc/version'])
      expect(await (await fetch(url + path)).text()).toBe('tidemark 0.0.0-test\n');
    expect((await fetch(`${url}health`)).status).toBe(200);
    const insert = { q: 'INSERT INTO city (name) VALUES (?) RETURNING name', params: ['Faro'] };
    expect(await jdbc(`${url}jdbc`, insert)).toEqual([['Faro']]);
    expect((await jdbc(url, "pragma table_info('city')")).map((column) => column[5])).toEqual([1, 0]);
  });

  it.each([1, 3_000])("only Go's client gets null for an infinite REAL, in %i rows", async (count) => {
    const text = 'é{"type":"float","value":1e999}';
    const sql = `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${count}) SELECT 1e999, -1e999, 0.5, '${text}' FROM n`;
    const rows = (await go(url, sql)).map((row) => row.map(({ value }) => value));
    expect(rows).toEqual(Array(count).fill([null, null, 0.5, text]));
    const { body } = await postJson(`${url}v2/pipeline`, { requests: [execute(sql)] });
    expect(body.results[0].response.result.rows[0][0].value).toBe(Number.POSITIVE_INFINITY);
  });

  it("Go's client keeps its URL, and rolls a transaction back", async () => {
    const stream = { baton: undefined };
    for (const sql of ['BEGIN', 'INSERT INTO city VALUES (99, 0)', 'ROLLBACK']) await go(url, sql, stream);
    expect(await go(url, 'SELECT * FROM city WHERE id = 99')).toEqual([]);
  });

  it("$1 is bound by position, and fails if the client leaves its value out, as Go's does", async () => {
    expect(await python(url, 'SELECT $1', [integer(7)])).toEqual([[integer(7)]]);
    await expect(go(url, 'SELECT $1')).rejects.toThrow(/argument|parameter/);
  });

  it("Python's DB-API, under SQLAlchemy and Django, runs executemany() in a transaction", async () => {
    const socket = await RawWs.open(url.replace('http', 'ws').slice(0, -1), ['hrana2']);
    onTestFinished(() => socket.close());
    await socket.ask({ type: 'open_stream', stream_id: 0 });
    await socket.execute(0, 'BEGIN');
    await socket.ask({ type: 'store_sql', sql_id: 0, sql: 'INSERT INTO city (id) VALUES (?)' });
    const stmt = { sql_id: 0, args: [integer(50)], want_rows: false };
    const steps = [{ stmt }, { stmt, condition: { type: 'ok', step: 0 } }];
    const { response } = await socket.ask({ type: 'batch', stream_id: 0, batch: { steps } });
    expect(response.result.step_errors).toMatchObject([null, { code: 'SQLITE_CONSTRAINT' }]);
    expect((await socket.execute(0, 'ROLLBACK')).type).toBe('response_ok');
    expect(await python(url, 'SELECT * FROM city WHERE id = 50')).toEqual([]);
  });
});

const failing = (code: 'VOLUME_BLOCKED' | 'UNAVAILABLE', message: string): TestServerOptions => ({
  resolveVolume: () => Promise.reject(new TidemarkError(code, message)),
});
const gone = { ...memberOf('gone'), url: `http://127.0.0.1:${await freePort()}` };

it.each<[string, string, TestServerOptions]>([
  ['token', '/main/', { token: 'secret' }],
  ['no volume', '/nowhere/', {}],
  ['not a valid volume name', '/No_Name/', {}],
  ['no endpoint', '/main/typo/', {}],
  ['larger than', '/main/', { hranaLimits: { maxRequestBytes: 8 } }],
  ['blocked', '/main/', failing('VOLUME_BLOCKED', 'the volume is blocked')],
  ['stopping', '/main/', failing('UNAVAILABLE', 'the compute node is stopping')],
  ['no compute node with the label', '/main~far/', { findLabelled: async () => [gone] }],
])('every client shows the refusal of a whole request: %s', async (message, path, options) => {
  const server = await startTestServer(options);
  onTestFinished(() => server.close());
  for (const client of [jdbc, go, python])
    await expect(client(server.url + path, 'CREATE TABLE t (a)')).rejects.toThrow(message);
});

it('the JDBC driver shows the refusal of a request whose headers are too long', async () => {
  await expect(jdbc(first.url, 'SELECT 1', 'x'.repeat(20_000))).rejects.toThrow('not a valid HTTP request');
});

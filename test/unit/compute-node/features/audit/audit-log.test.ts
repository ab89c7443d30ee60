import { mkdtemp, readdir, readFile, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { once } from 'node:events';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { AuditLog, type AuditLogOptions } from '../../../../../compute-node/features/audit/audit-log.ts';
import type { Act } from '../../../../../compute-node/server/http/request-observer.ts';
import { silentLogger } from '../../../../../src/adapters/logger.ts';
import { startTestServer, type TestServer } from '../../../../support/clients/hrana-server.ts';
import { postJson, RawWs } from '../../../../support/clients/raw-clients.ts';
import { TokenMaker } from '../../../../support/clients/token-maker.ts';
import { sendJson, sendLines } from '../../../../../compute-node/server/admin/http.ts';
import { CLIENT_ADDRESS, peerHeaders } from '../../../../../compute-node/peers/peer-key.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';

let folder: string;
let path: string;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'tidemark-audit-'));
  path = join(folder, 'audit.log');
});

afterEach(() => rm(folder, { recursive: true }));

const open = (options: Partial<AuditLogOptions> = {}) =>
  AuditLog.open({ path, maxFileBytes: 1 << 20, hasTexts: false, logger: silentLogger, ...options });

const act = (name: string): Act => ({
  client: 'ann',
  from: '::1',
  volumes: ['main'],
  act: name,
  outcome: 'ok',
});

type Line = Partial<Act> & { readonly time: string; readonly lost?: number };

async function linesOf(file = path): Promise<readonly Line[]> {
  const text = await readFile(file, 'utf8');
  expect(text === '' || text.endsWith('\n')).toBe(true);
  return text
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line) as Line);
}

describe('the audit log', () => {
  it('appends to its existing file, which only its owner can access', async () => {
    for (const name of ['one', 'two']) {
      const log = await open();
      log.record(act(name));
      await log.close();
    }
    expect((await linesOf()).map((line) => line.act)).toEqual(['one', 'two']);
    expect((await stat(path)).mode & 0o077).toBe(0);
  });

  it('keeps nine old files, none of them much above the size limit', async () => {
    const log = await open({ maxFileBytes: 300 });
    for (let i = 0; i < 40; i += 1) {
      log.record(act(`${i}`));
      // Lines that wait together go into one file.
      await expect.poll(() => readFile(path, 'utf8'), { interval: 2 }).toContain(`"act":"${i}"`);
    }
    await log.close();
    expect((await readdir(folder)).length).toBe(10);
    expect((await linesOf()).at(-1)?.act).toBe('39');
    const before = await linesOf(`${path}.1`);
    expect(Number(before.at(-1)?.act)).toBe(Number((await linesOf())[0]?.act) - 1);
  });

  it('records how many lines were dropped, and never makes a request wait for the disk', async () => {
    const log = await open({ maxWaitingBytes: 250 });
    for (let i = 0; i < 10; i += 1) log.record(act(`${i}`));
    await expect.poll(async () => (await linesOf()).length).toBeGreaterThan(0);
    log.record(act('later'));
    await log.close();
    const lines = await linesOf();
    const lost = lines.reduce((sum, line) => sum + (line.lost ?? 0), 0);
    expect(lost).toBeGreaterThan(0);
    expect(lines.filter((line) => line.act !== undefined).length + lost).toBe(11);
    expect(lines.some((line) => line.act === 'later')).toBe(true);
  });

  it('is refused where it cannot be written', async () => {
    await expect(open({ path: join(folder, 'none', 'audit.log') })).rejects.toThrow('ENOENT');
  });
});

describe('of a server', () => {
  let maker: TokenMaker;
  let log: AuditLog;
  let server: TestServer;

  const start = async (hasTexts: boolean): Promise<void> => {
    [maker, log] = await Promise.all([TokenMaker.start(), open({ hasTexts })]);
    server = await startTestServer({
      tokens: maker.tokens,
      audit: log,
      admin: (_request, response) => void response.end('{}'),
    });
  };

  const end = async (): Promise<readonly Line[]> => {
    await server.close();
    await Promise.all([maker.close(), log.close()]);
    return linesOf();
  };

  const token = () => maker.token([{ volumes: 'main', role: 'schema' }], { sub: 'ann' });

  it('it records who did what, from where, and with what outcome', async () => {
    await start(false);
    const headers = { authorization: `Bearer ${await token()}` };
    const batch = (...sqls: string[]) => ({
      requests: [
        { type: 'batch', batch: { steps: sqls.map((sql) => ({ stmt: { sql, args: [] } })) } },
        { type: 'close' },
      ],
    });
    await postJson(
      `${server.url}/v2/pipeline`,
      batch('create table own(a)', 'select * from nowhere'),
      headers,
    );
    await postJson(
      `${server.url}/v1/execute`,
      { stmt: { sql: 'select ?1', args: [{ type: 'text', value: 'my secret' }] } },
      headers,
    );
    const sequence = { type: 'sequence', sql: "create table t(a); insert into t values ('x;y')" };
    await postJson(`${server.url}/v2/pipeline`, { requests: [sequence, { type: 'close' }] }, headers);
    await postJson(`${server.url}/v2/pipeline`, batch('select 1'));
    await postJson(`${server.url}/other/v2/pipeline`, batch('select 1'), headers);
    const socket = await RawWs.open(server.wsUrl, ['hrana3'], { jwt: await token() });
    await socket.ask({ type: 'open_stream', stream_id: 1 });
    await socket.execute(1, "with replace(a) as (select ')') delete from t");
    socket.close();
    await RawWs.open(server.wsUrl, ['hrana3'], { jwt: 'none' });
    await fetch(`${server.url}/-/clones`, {
      method: 'POST',
      headers,
      body: JSON.stringify({ source: 'main', name: 'dev' }),
    });
    await fetch(`${server.url}/-/status`, { headers });
    const lines = await end();
    expect(lines.map(({ client, act: name, outcome }) => `${client} ${name} ${outcome}`)).toEqual([
      'ann CREATE TABLE ok',
      'ann SELECT SQLITE_ERROR',
      'ann SELECT ok',
      'ann CREATE TABLE, INSERT ok',
      'null POST /v2/pipeline UNAUTHORIZED',
      'ann POST /other/v2/pipeline FORBIDDEN',
      'ann DELETE ok',
      'null hello UNAUTHORIZED',
      'ann POST /-/clones ok',
    ]);
    expect(lines[5]?.volumes).toEqual(['other']);
    expect(lines[0]).toEqual({
      time: expect.stringMatching(/^20.*Z$/),
      client: 'ann',
      from: '127.0.0.1',
      volumes: ['main'],
      act: 'CREATE TABLE',
      outcome: 'ok',
    });
    expect(JSON.stringify(lines)).not.toContain('secret');
  });

  it('it records the volumes that a timeline statement names', async () => {
    await start(false);
    const args = [{ type: 'text', value: 'new' }];
    const requests = [
      { type: 'execute', stmt: { sql: 'CREATE CLONE IF NOT EXISTS ? FROM template', args } },
      { type: 'sequence', sql: 'CREATE VOLUME one; DROP VOLUME IF EXISTS two' },
      { type: 'execute', stmt: { sql: 'CREATE VOLUME' } },
      { type: 'close' },
    ];
    await postJson(`${server.url}/v2/pipeline`, { requests }, { authorization: `Bearer ${await token()}` });
    expect((await end()).map(({ act: name, volumes }) => `${name}: ${volumes}`)).toEqual([
      'CREATE CLONE: main,template,new',
      'CREATE VOLUME, DROP VOLUME: main,one,two',
      'CREATE VOLUME: main',
    ]);
  });

  it('it records the outcome of an action on another compute node, and the address of a proxied client', async () => {
    log = await open();
    const secret = 'of the cluster';
    async function* failsLate() {
      yield { pages: 1 };
      throw new TidemarkError('NO_QUORUM', 'too few');
    }
    const primary = await startTestServer({
      member: { incarnation: 'holder', secret },
      audit: log,
      admin: ({ url }, response) => {
        if (url === '/-/merge') throw new TidemarkError('MERGE_CONFLICT', 'both changed it');
        return url === '/-/diff' ? sendLines(response, failsLate()) : sendJson(response, 200, {});
      },
    });
    const to = { incarnation: 'holder', url: primary.url };
    server = await startTestServer({
      member: { incarnation: 'entry', secret },
      audit: log,
      admin: (_request, _response, proxy) => proxy?.(to, new Uint8Array()),
    });
    for (const route of ['merge', 'diff', 'clones'])
      await (await fetch(`${server.url}/-/${route}`, { method: 'POST' })).text();
    await once(new WebSocket(server.wsUrl, { origin: 'https://elsewhere.example' }), 'error');
    for (const seal of [peerHeaders(secret, 'holder'), {}]) {
      const socket = new WebSocket(primary.wsUrl, { headers: { ...seal, [CLIENT_ADDRESS]: '192.0.2.7' } });
      await once(socket, 'open');
      for (const message of [
        { type: 'hello', jwt: null },
        { type: 'request', request_id: 1, request: { type: 'open_stream', stream_id: 1 } },
        {
          type: 'request',
          request_id: 2,
          request: { type: 'execute', stream_id: 1, stmt: { sql: 'select 1', want_rows: true } },
        },
      ]) {
        socket.send(JSON.stringify(message));
        await once(socket, 'message');
      }
      socket.close();
    }
    await Promise.all([server.close(), primary.close()]);
    await log.close();
    expect((await linesOf()).map((line) => `${line.from} ${line.act} ${line.outcome}`)).toEqual([
      '127.0.0.1 POST /-/merge MERGE_CONFLICT',
      '127.0.0.1 POST /-/diff NO_QUORUM',
      '127.0.0.1 POST /-/clones ok',
      '127.0.0.1 GET / FORBIDDEN',
      '192.0.2.7 SELECT ok',
      '127.0.0.1 SELECT ok',
    ]);
  });

  it('it has statement texts if they are enabled, and never parameter values', async () => {
    await start(true);
    const stmt = { sql: 'select ?1 as one', args: [{ type: 'text', value: 'my secret' }] };
    await postJson(`${server.url}/v1/execute`, { stmt }, { authorization: `Bearer ${await token()}` });
    const lines = await end();
    expect(lines).toMatchObject([{ act: 'SELECT', sql: 'select ?1 as one' }]);
    expect(JSON.stringify(lines)).not.toContain('secret');
  });
});

/** The change stream through real processes: HTTP, the command and `open()`, across failures and timelines. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { promisify } from 'node:util';
import { createClient } from '@libsql/client';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import type { ChangeEvent } from '../../../../compute-node/features/changes/format/events.ts';
import { ChangeMirror } from '../../../support/features/changes/change-mirror.ts';
import { isNginxInstalled, startNginx } from '../../../support/network/nginx.ts';
import { MAIN, RealCluster, STORAGE_NODES } from '../../../support/processes/real-cluster.ts';
import { inSeconds, sign, TokenMaker } from '../../../support/clients/token-maker.ts';
import { eventually } from '../../../support/until.ts';

const TOKEN = 'administrator';
const AUTH = { authorization: `Bearer ${TOKEN}` };
const POLLING = { interval: 100 };
const CREATE = 'create table t (id integer primary key, v)';
const fill = (count: number, width: number) =>
  `with recursive n(i) as (select 1 union all select i + 1 from n limit ${count}) insert into t (v) select printf('%0${width}d', i) from n`;

let cluster: RealCluster;
let tokens: TokenMaker;
let cleanUps: (() => unknown)[] = [];

beforeAll(async () => {
  tokens = await TokenMaker.start();
  const environment = { TIDEMARK_AUTH_TOKEN: TOKEN, TIDEMARK_AUTH_KEYS: tokens.path };
  cluster = await RealCluster.start({ separate: [], pgPages: 512, environment });
  Object.assign(environment, { TIDEMARK_IDLE_CLOSE_MS: '1000' });
  await cluster.startCompute('compute-2');
  Object.assign(environment, { TIDEMARK_IDLE_CLOSE_MS: '0' });
});

afterEach(async () => {
  await Promise.all(cleanUps.map((cleanUp) => cleanUp()));
  cleanUps = [];
});

afterAll(async () => {
  await cluster.destroy();
  await tokens.close();
  expect(cluster.crashes).toEqual([]);
});

async function admin(method: string, path: string, body?: object): Promise<void> {
  const response = await fetch(`${cluster.url()}/-/${path}`, {
    method,
    headers: AUTH,
    body: JSON.stringify(body),
  });
  const text = await response.text();
  expect(response.ok, text).toBe(true);
}

async function sql(volume: string, statement: string, compute = 'compute-1'): Promise<string[]> {
  const client = createClient({ url: `${cluster.url(compute)}/${volume}/`, authToken: TOKEN });
  const { rows } = await client.execute(statement).finally(() => client.close());
  return rows.map((row) => JSON.stringify(Array.from(row))).sort();
}

async function createVolume(name: string, ...statements: string[]): Promise<void> {
  await admin('POST', 'volumes', { name });
  for (const statement of [CREATE, ...statements]) await sql(name, statement);
}

function request(volume: string, query: string, url = cluster.url(), headers = AUTH): Promise<Response> {
  const abort = new AbortController();
  cleanUps.push(() => abort.abort());
  return fetch(`${url}/-/volumes/${volume}/changes?${query}`, { headers, signal: abort.signal });
}

async function refusal(volume: string, query: string): Promise<string> {
  const response = await request(volume, query);
  return response.ok ? 'accepted' : ((await response.json()) as { code: string }).code;
}

/** Reads lines into a mirror. `ended` resolves with the stream's error. */
function consume(lines: Readable, mirror = new ChangeMirror()) {
  const events: ChangeEvent[] = [];
  const ended = (async (): Promise<unknown> => {
    for await (const line of createInterface({ input: lines }).on('error', () => undefined)) {
      const event = JSON.parse(line) as ChangeEvent | { kind: 'error'; error: unknown };
      if (event.kind === 'error') return event.error;
      events.push(event);
      mirror.apply(event);
    }
    return null;
  })().catch((error: unknown) => error);
  const expectInStep = async (volume: string, compute?: string): Promise<void> => {
    const expected = await sql(volume, 'select * from t', compute);
    const isEqual = (): void => void expect(mirror.rowsOf('t').join() === expected.join()).toBe(true);
    expect(await Promise.race([eventually(isEqual, POLLING), ended])).toBeUndefined();
  };
  return { events, mirror, ended, expectInStep };
}

/** The clean-up aborts the request, which is no failure. */
const bodyOf = ({ body }: Response): Readable => Readable.fromWeb(body as never).on('error', () => undefined);

async function follow(...parameters: Parameters<typeof request>) {
  const response = await request(...parameters);
  expect(response.status).toBe(200);
  return consume(bodyOf(response));
}

function tidemark(...args: string[]) {
  const env = { ...process.env, TIDEMARK_URL: cluster.url(), TIDEMARK_AUTH_TOKEN: TOKEN };
  const child = spawn(process.execPath, [MAIN, ...args], { env });
  cleanUps.push(() => child.kill('SIGKILL'));
  let stderr = '';
  child.stderr.on('data', (text) => {
    stderr += text;
  });
  return { child, exited: once(child, 'close').then(([code]) => ({ code, stderr })) };
}

describe('a change stream', () => {
  it('keeps a mirror in step at another node through failovers, a backtrack, VACUUM and a large commit', async () => {
    await createVolume('moves', fill(2_000, 200));
    const consumer = await follow('moves', 'snapshot=true', cluster.url('compute-2'));
    await consumer.expectInStep('moves');
    expect(consumer.events[0]).toMatchObject({ kind: 'heartbeat', cursor: expect.stringMatching(/\.s$/) });
    const { lsn, cursor } = consumer.mirror;

    await sql('moves', fill(800, 3_000));
    await consumer.expectInStep('moves');
    await sql('moves', `backtrack to 'lsn:${lsn}'`);
    await sql('moves', 'delete from t where id % 3 = 0');
    await sql('moves', 'vacuum');
    await consumer.expectInStep('moves');
    expect(consumer.mirror.backtracks).toBe(1);

    await admin('POST', 'volumes/moves/failover', {});
    await sql('moves', "update t set v = 'moved' where id = 1");
    // Net changes merge only the commits between two failovers.
    await sql('moves', "update t set v = 'moved too' where id = 2");
    await admin('POST', 'volumes/moves/failover', {});
    await sql('moves', "update t set v = 'back' where id = 1");
    await cluster.signal('compute-1', 'SIGKILL');
    // This read waits for the takeover. A write that was forwarded to the dead node would have an unknown outcome.
    await consumer.expectInStep('moves', 'compute-2');
    await sql('moves', "update t set v = 'killed' where id = 1", 'compute-2');
    await consumer.expectInStep('moves', 'compute-2');
    await cluster.startCompute();

    // The same history, read later from the cursor, gives the same events.
    const changes = (events: readonly ChangeEvent[]) => events.filter(({ kind }) => kind !== 'heartbeat');
    const live = changes(
      consumer.events.slice(
        consumer.events.findIndex((event) => event.kind === 'commit' && event.cursor === cursor) + 1,
      ),
    );
    const replayed: ChangeEvent[] = [];
    const lines = createInterface({ input: bodyOf(await request('moves', `from=${cursor}`)) }).on(
      'error',
      () => undefined,
    );
    for await (const line of lines) if (replayed.push(...changes([JSON.parse(line)])) === live.length) break;
    expect(JSON.stringify(replayed) === JSON.stringify(live)).toBe(true);

    const net = await follow('moves', `snapshot=true&from=lsn:${lsn}&net=true`);
    await net.expectInStep('moves');
    expect(net.mirror.commits).toBeLessThan(consumer.mirror.commits);
  });

  it('follows a clone and a bulk-loaded volume', async () => {
    await createVolume('parent', fill(300, 100));
    await admin('POST', 'clones', { source: 'parent', name: 'clone' });
    const file = await fetch(`${cluster.url()}/-/volumes/parent/database`, { headers: AUTH });
    const body = await file.arrayBuffer();
    await (
      await fetch(`${cluster.url()}/-/volumes/imported/database`, { method: 'PUT', headers: AUTH, body })
    ).text();
    for (const [volume, from] of [
      ['clone', ''],
      ['imported', '&from=lsn:1'],
    ] as const) {
      const consumer = await follow(volume, `snapshot=true${from}`);
      await sql(volume, 'delete from t where id < 100');
      await consumer.expectInStep(volume);
    }
  });

  it('continues after its volume has closed as idle at another node', async () => {
    await admin('POST', 'volumes', { name: 'idle' });
    await sql('idle', CREATE);
    await admin('POST', 'volumes/idle/failover', { to: 'compute-2' });
    const consumer = await follow('idle', 'snapshot=true');
    const hasReturned = async (): Promise<void> => {
      const status = await (
        await fetch(`${cluster.url()}/-/pulse?volume=idle&own=true`, { headers: AUTH })
      ).json();
      expect(status).toMatchObject({ role: 'holder' });
    };
    await eventually(hasReturned, POLLING);
    await sql('idle', fill(3, 1));
    await consumer.expectInStep('idle');
  });

  it('refuses a start that it cannot honor, and ends when its volume is dropped', async () => {
    await createVolume('strict', fill(1, 1));
    const consumer = await follow('strict', 'snapshot=true');
    await consumer.expectInStep('strict');
    const { cursor = '' } = consumer.mirror;
    const [id, lsn, micros] = cursor.split('.');
    expect(await refusal('main', `from=${cursor}`)).toBe('VOLUME_DROPPED');
    expect(await refusal('strict', `from=${id}.${lsn}.${Number(micros) + 1}`)).toBe('CUT');
    expect(await refusal('strict', `from=${id}.${Number(lsn) + 50}.${micros}`)).toBe('CUT');
    for (const query of [`from=${cursor}x`, 'table=t&table=typo', 'format=xml', 'keyed=true', 'snapshot=1'])
      expect(await refusal('strict', query), query).toBe('BAD_REQUEST');

    await sql('strict', fill(1, 1));
    await sql('strict', fill(1, 1));
    await admin('PUT', 'volumes/strict/window', { windowMs: 1_000 });
    const hasPassed = async (): Promise<void> => {
      const window = await (
        await fetch(`${cluster.url()}/-/volumes/strict/window`, { headers: AUTH })
      ).json();
      expect((window as { floorLsn: number }).floorLsn).toBeGreaterThan(Number(lsn));
    };
    await eventually(hasPassed, { interval: 500 });
    expect(await refusal('strict', `from=${cursor}`)).toBe('GONE');

    await admin('DELETE', 'volumes/strict?force=true');
    expect(await consumer.ended).toMatchObject({ code: 'VOLUME_DROPPED' });
  });

  it('needs the role read, and ends when its token expires', async () => {
    const bearer = (token: string) => ({ authorization: `Bearer ${token}` });
    const other = bearer(await tokens.token([{ volumes: 'other', role: 'admin' }]));
    expect((await request('main', '', cluster.url(), other)).status).toBe(403);
    const expiring = bearer(await sign(tokens.keys, { a: 'ro', exp: inSeconds(1) }));
    expect(await (await follow('main', '', cluster.url(), expiring)).ended).toMatchObject({
      code: 'UNAUTHORIZED',
    });
  });

  it.skipIf(!isNginxInstalled())('passes through nginx line by line', async () => {
    await createVolume('proxied');
    const nginx = await startNginx(join(cluster.directory, 'nginx'), [cluster.addressOf('compute-1')]);
    cleanUps.push(() => nginx.stop());
    for (const url of [nginx.http10Url, nginx.http11Url]) {
      const consumer = await follow('proxied', 'snapshot=true', url);
      await sql('proxied', fill(1, 1));
      await consumer.expectInStep('proxied');
    }
  });
});

describe('tidemark changes', () => {
  it('resumes from its cursor file without losing or repeating a commit', async () => {
    await createVolume('files', fill(5, 1), 'create table other (v)');
    const file = join(cluster.directory, 'files.cursor');
    const mirror = new ChangeMirror();
    for (let round = 0; round < 2; round += 1) {
      await sql('files', fill(2, 2));
      const { child, exited } = tidemark(
        'changes',
        'files',
        '--snapshot',
        '--table',
        't',
        '--cursor-file',
        file,
        '--pipe-to',
        'cat',
      );
      const consumer = consume(child.stdout, mirror);
      await sql('files', 'insert into other values (1)');
      await sql('files', `update t set v = ${round}`);
      await consumer.expectInStep('files');
      await expect
        .poll(async () => (await readFile(file, 'utf8').catch(() => '')) === `${mirror.cursor}\n`)
        .toBe(true);
      child.kill('SIGTERM');
      expect(await exited).toEqual({ code: 0, stderr: '' });
    }
    expect(mirror.tableNames).toEqual(['t']);
    const piped = await tidemark('changes', 'files', '--cursor-file', file).exited;
    expect(piped).toEqual({ code: 2, stderr: expect.stringContaining('--pipe-to') });
  });

  it("prints only rows in Debezium's format, and stops at a dropped table", async () => {
    await createVolume('debezium', fill(1, 1));
    const { child, exited } = tidemark(
      'changes',
      'debezium',
      '--snapshot',
      '--format',
      'debezium',
      '--keyed',
    );
    const lines: string[] = [];
    createInterface({ input: child.stdout }).on('line', (line) => lines.push(line));
    await eventually(() => expect(lines).toHaveLength(1), POLLING);
    for (const statement of ['update t set v = 2', 'drop table t']) await sql('debezium', statement);
    const { code, stderr } = await exited;
    expect(lines.map((line) => line.replace(/\t.*"op":"(\w)".*/, ' $1'))).toEqual([
      '{"id":1} r',
      '{"id":1} u',
    ]);
    expect([code, stderr]).toEqual([1, expect.stringContaining("table 't' was dropped")]);
    expect(await refusal('debezium', `format=debezium&from=${/\w+\.\d+\.\d+/.exec(stderr)}`)).toBe(
      'accepted',
    );
  });
});

it('db.changes() follows a volume in process, and lets the process exit after the loop', async () => {
  await createVolume('embedded', fill(1, 1));
  const config = { nodes: STORAGE_NODES.map((node) => cluster.listEntry(node)).join(), volume: 'embedded' };
  const program = `
    import { open } from ${JSON.stringify(join(MAIN, '../../client/open.js'))};
    const db = await open(${JSON.stringify(config)});
    const kinds = [];
    for await (const event of db.changes({ snapshot: true })) {
      if (event.kind !== 'heartbeat') kinds.push(event.kind);
      if (event.cause === 'snapshot') await db.execute('delete from t');
      if (event.cause === 'write') break;
    }
    await db.changes({ table: 'typo' }).next().catch((error) => kinds.push(error.code));
    const other = db.volume('embedded');
    for await (const event of other.changes()) void other.close();
    console.log(kinds.join());`;
  const path = join(cluster.directory, 'program.mjs');
  await writeFile(path, program);
  const { stdout } = await promisify(execFile)(process.execPath, [path]);
  expect(stdout).toBe('schema,read,commit,delete,commit,BAD_REQUEST\n');
});

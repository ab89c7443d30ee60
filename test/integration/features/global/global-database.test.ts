/** Global databases on two real clusters, with the command and real clients at the second compute nodes. */
import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { type Client, createClient } from '@libsql/client';
import { afterAll, afterEach, beforeAll, expect, it, onTestFinished } from 'vitest';
import type { GlobalStatus } from '../../../../compute-node/features/global/api.ts';
import { MAIN } from '../../../support/processes/real-cluster.ts';
import { startReplicaProcess } from '../../../support/clients/replica-process.ts';
import { TokenMaker } from '../../../support/clients/token-maker.ts';
import {
  type RegionName,
  type RealRegions,
  startRealRegions,
} from '../../../support/processes/real-regions.ts';
import { until } from '../../../support/until.ts';

const TOKEN = 'administrator';
const POLL = { interval: 100 };
const execute = promisify(execFile);

let regions: RealRegions;
let tokens: TokenMaker;
let folder: string;

beforeAll(async () => {
  tokens = await TokenMaker.start();
  folder = await mkdtemp(join(tmpdir(), 'tidemark-regions-'));
  await writeFile(join(folder, 'token'), `\uFEFF${TOKEN}\r\n`);
  regions = await startRealRegions(['us', 'eu'], {
    pgPages: 256,
    roundTripMs: 20,
    // The large forwarded writes keep the one process of all storage nodes busy for seconds.
    deadlineFactor: 3,
    environment: {
      TIDEMARK_AUTH_TOKEN: TOKEN,
      TIDEMARK_AUTH_KEYS: tokens.path,
      TIDEMARK_PEER_REGION_TOKEN_FILE: join(folder, 'token'),
    },
  });
});

afterEach(() => regions.heal());

afterAll(async () => {
  const errors = await regions.loggedErrors();
  await Promise.all([regions.destroy(), tokens.close(), rm(folder, { recursive: true })]);
  expect([...regions.us.crashes, ...regions.eu.crashes, ...errors]).toEqual([]);
});

async function tidemark(region: RegionName, ...args: string[]): Promise<string> {
  const env = { ...process.env, TIDEMARK_URL: regions[region].url('compute-2'), TIDEMARK_AUTH_TOKEN: TOKEN };
  return (await execute(process.execPath, [MAIN, ...args], { env })).stdout;
}

/** Returns the last line of the response, or throws its error. */
async function admin<T = Record<string, unknown>>(
  region: RegionName,
  method: string,
  path: string,
  body?: object,
  token = TOKEN,
): Promise<T> {
  const response = await fetch(`${regions[region].url('compute-2')}/-/${path}`, {
    method,
    headers: { authorization: `Bearer ${token}` },
    body: JSON.stringify(body),
  });
  const last = JSON.parse((await response.text()).trim().split('\n').at(-1) ?? '');
  const error = response.ok ? last.error : last;
  if (error !== undefined) throw new Error(`${error.code}: ${error.message}`);
  return last;
}

function connect(
  region: RegionName,
  path: string,
  { scheme = 'http', authToken = TOKEN, node = 'compute-2' } = {},
): Client {
  const client = createClient({
    url: `${regions[region].url(node).replace('http', scheme)}/${path}/`,
    authToken,
  });
  onTestFinished(() => client.close());
  return client;
}

async function column(client: Client, sql: string): Promise<unknown[]> {
  return (await client.execute(sql)).rows.map((row) => row[0]);
}

/** Reads the region's own copy, without the other region. */
async function local(region: RegionName, name: string, sql: string): Promise<string[]> {
  const response = await fetch(`${regions[region].url('compute-2')}/${name}/v1/execute`, {
    method: 'POST',
    headers: { authorization: `Bearer ${TOKEN}`, 'tidemark-consistency': 'snapshot' },
    body: JSON.stringify({ stmt: { sql } }),
  });
  const body = (await response.json()) as { result: { rows: { value: string }[][] } };
  expect(body).toHaveProperty('result');
  return body.result.rows.map((row) => row[0]!.value);
}

const status = (region: RegionName, name: string) => admin<GlobalStatus>(region, 'GET', `global/${name}`);

function reaches(region: RegionName, name: string, wanted: Partial<GlobalStatus>): Promise<void> {
  return until(
    async () => expect(await status(region, name)).toMatchObject(wanted) === undefined || true,
    '',
    POLL,
  );
}

async function expectEqualCopies(name: string, region: RegionName = 'us'): Promise<void> {
  expect(await admin(region, 'POST', `global/${name}/verify`)).toMatchObject({ differingPages: 0 });
}

async function addVolume(name: string, schema: string, options: object = {}): Promise<Client> {
  await admin('us', 'POST', 'volumes', { name });
  const us = connect('us', name);
  await us.executeMultiple(schema);
  await admin('us', 'POST', `global/${name}`, { to: 'eu', ...options });
  return us;
}

const FILL = (rows: number) =>
  `WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < ${rows}) INSERT INTO big SELECT i, randomblob(1000) FROM n`;

it('copies a volume, serves it in both regions, and forwards writes with the role of the client', async () => {
  const us = connect('us', 'main');
  // The vacuum leaves pages beyond the end, on which later records build.
  await us.executeMultiple(`CREATE TABLE t (id INTEGER PRIMARY KEY, v); CREATE TABLE big (id INTEGER PRIMARY KEY, b);
    ${FILL(2_000)}; DELETE FROM big WHERE id > 5; VACUUM`);
  expect(await tidemark('us', 'global', 'add', 'main', '--to', 'eu')).toMatch(/eu now follows main/);
  expect(await tidemark('eu', 'global', 'status')).toMatch(/main +us +eu \(here\) +replicating/);
  await us.executeMultiple(`DELETE FROM big; ${FILL(9_000)}`);
  await expect(tidemark('eu', 'trace', 'main', 'DELETE FROM big')).rejects.toThrow(/was not run/);
  // A strong read waits only for the commit timeout, and a busy machine takes longer to copy these rows.
  await until(
    async () => (await local('eu', 'main', 'SELECT max(id) FROM big'))[0] === '9000',
    'the copy',
    POLL,
  );

  for (const scheme of ['http', 'ws']) {
    const eu = connect('eu', 'main', { scheme });
    await us.execute(`INSERT INTO t (v) VALUES ('us ${scheme}')`);
    expect(await column(eu, 'SELECT v FROM t')).toContain(`us ${scheme}`);
    const { lastInsertRowid } = await eu.execute(`INSERT INTO t (v) VALUES ('eu ${scheme}')`);
    expect(await local('eu', 'main', `SELECT v FROM t WHERE id = ${lastInsertRowid}`)).toEqual([
      `eu ${scheme}`,
    ]);
    const transaction = await eu.transaction('write');
    await transaction.execute("INSERT INTO t (v) VALUES ('undone')");
    expect((await transaction.execute('SELECT b FROM big')).rows).toHaveLength(9_000);
    await transaction.rollback();
    await expect(
      eu.batch(["INSERT INTO t (v) VALUES ('undone')", 'INSERT INTO t VALUES (1, 1)'], 'write'),
    ).rejects.toThrow(/UNIQUE/);
    await eu.executeMultiple(`CREATE TABLE ${scheme} (a); INSERT INTO ${scheme} VALUES (1)`);
    expect(await local('eu', 'main', `SELECT a FROM ${scheme}`)).toEqual(['1']);
  }
  expect(await column(us, "SELECT count(*) FROM t WHERE v = 'undone'")).toEqual([0]);

  const writer = connect('eu', 'main', {
    authToken: await tokens.token([{ volumes: 'main', role: 'write' }]),
  });
  await writer.execute("INSERT INTO t (v) VALUES ('allowed')");
  await expect(writer.execute('DROP TABLE t')).rejects.toThrow(/role/);
  await expect(
    connect('eu', 'main', { authToken: await tokens.token([{ volumes: 'main', role: 'read' }]) }).execute(
      'DELETE FROM t',
    ),
  ).rejects.toThrow();
  await expect(
    admin(
      'us',
      'POST',
      'global/main',
      { to: 'eu' },
      await tokens.token([{ volumes: 'main', role: 'admin' }]),
    ),
  ).rejects.toThrow(/FORBIDDEN/);
  await expect(writer.execute("BACKTRACK main TO '-1s'")).rejects.toThrow();
  await expect(connect('eu', 'main').execute('ALTER VOLUME main SET foreign_keys = OFF')).rejects.toThrow(
    /copy of the volume in region 'us'/,
  );
  await expect(admin('us', 'DELETE', 'volumes/main')).rejects.toThrow(/WRONG_MODE/);
  expect(await tidemark('eu', 'global', 'verify')).toMatch(/Both regions have the same/);
});

it('switches over and back under writers in both regions, which see only a pause', async () => {
  const us = await addVolume('moves', 'CREATE TABLE t (v TEXT PRIMARY KEY)');
  const acknowledged: string[] = [];
  let isOver = false;
  const writers = (['us', 'eu'] as const).flatMap((region) =>
    ['http', 'ws'].map(async (scheme) => {
      const client = connect(region, 'moves', { scheme, node: scheme === 'ws' ? 'compute-1' : 'compute-2' });
      for (let i = 0; !isOver; i += 1) {
        const [value, seen] = [`${region} ${scheme} ${i}`, acknowledged.length];
        await client.execute({ sql: 'INSERT INTO t VALUES (?)', args: [value] });
        acknowledged.push(value);
        expect((await column(client, 'SELECT count(*) FROM t'))[0]).toBeGreaterThan(seen);
        await new Promise((resolve) => setTimeout(resolve, 20));
      }
    }),
  );
  const operate = async () => {
    expect(await tidemark('us', 'global', 'switchover', 'moves', '--to', 'eu', '--yes')).toMatch(
      /eu is the primary/,
    );
    await admin('eu', 'POST', 'volumes/moves/failover', {});
    await admin('us', 'POST', 'volumes/moves/failover', {});
    expect(await admin('us', 'POST', 'global/moves/switchover', { to: 'us' })).toMatchObject({
      role: 'primary',
    });
    expect(await admin('eu', 'POST', 'global/moves/promote', {})).toMatchObject({
      role: 'primary',
      tail: null,
    });
  };
  await Promise.all([operate().finally(() => (isOver = true)), ...writers]);
  expect((await column(us, 'SELECT v FROM t')).sort()).toEqual(acknowledged.sort());
  await expectEqualCopies('moves');
  await expect(tidemark('us', 'global', 'switchover', 'moves', '--to', 'us')).rejects.toThrow(/--yes/);
});

it('repeats backtracks, also to before a switchover, and goes stale at one to before the copy', async () => {
  await admin('us', 'POST', 'volumes', { name: 'undo' });
  const us = connect('us', 'undo');
  await us.executeMultiple('CREATE TABLE t (v); INSERT INTO t VALUES (1)');
  await us.execute('CREATE SNAPSHOT early');
  await us.execute('INSERT INTO t VALUES (2)');
  await admin('us', 'POST', 'global/undo', { to: 'eu' });
  await us.execute('CREATE SNAPSHOT copied');
  const eu = connect('eu', 'undo');
  await eu.execute('INSERT INTO t VALUES (3)');
  await eu.execute('CREATE SNAPSHOT three');
  await admin('us', 'POST', 'volumes/undo/backtrack', { to: 'copied' });
  await us.execute('INSERT INTO t VALUES (4)');
  expect(await column(eu, 'SELECT v FROM t')).toEqual([1, 2, 4]);
  await admin('us', 'POST', 'global/undo/switchover', { to: 'eu' });
  await admin('eu', 'POST', 'volumes/undo/backtrack', { to: 'three' });
  expect(await column(us, 'SELECT v FROM t')).toEqual([1, 2, 3]);
  await expectEqualCopies('undo');

  await admin('us', 'POST', 'global/undo/switchover', { to: 'us' });
  await expect(admin('us', 'POST', 'volumes/undo/backtrack', { to: 'early' })).rejects.toThrow(
    /replication would then end/,
  );
  await admin('us', 'POST', 'volumes/undo/backtrack', { to: 'early', force: true });
  await reaches('us', 'undo', { state: 'stale' });
  expect(await local('eu', 'undo', 'SELECT v FROM t')).toEqual(['1', '2', '3']);
  await expect(eu.execute('INSERT INTO t VALUES (5)')).rejects.toThrow(/backtracked to a point in time/);
  await expect(admin('us', 'POST', 'global/undo/switchover', { to: 'eu' })).rejects.toThrow(
    /GLOBAL_NOT_READY/,
  );
  expect(await tidemark('eu', 'global', 'detach', 'undo', '--yes')).toMatch(/independent/);
  await expect(admin('us', 'POST', 'global/undo', { to: 'eu' })).rejects.toThrow(/VOLUME_EXISTS/);
  await admin('eu', 'DELETE', 'volumes/undo?force=true');
  await admin('us', 'POST', 'global/undo', { to: 'eu' });
  expect(await local('eu', 'undo', 'SELECT v FROM t')).toEqual(['1']);
});

it('keeps replicating, settings too, after the primaries of both regions are killed', async () => {
  const us = await addVolume(
    'crash',
    'CREATE TABLE p (id INTEGER PRIMARY KEY); CREATE TABLE c (p REFERENCES p)',
  );
  await us.execute('ALTER VOLUME crash SET foreign_keys = OFF');
  regions.cut();
  await us.execute('INSERT INTO c VALUES (7)');
  for (const node of ['compute-1', 'compute-2'])
    await Promise.all([regions.us.signal(node, 'SIGKILL'), regions.eu.signal(node, 'SIGKILL')]);
  regions.heal();
  await Promise.all(
    ['compute-1', 'compute-2'].flatMap((node) => [
      regions.us.startCompute(node),
      regions.eu.startCompute(node),
    ]),
  );
  await until(async () => (await local('eu', 'crash', 'SELECT p FROM c')).length === 1, 'the commit', POLL);
  await admin('eu', 'POST', 'global/crash/promote', { allowDataLoss: true });
  await connect('eu', 'crash').execute('INSERT INTO c VALUES (8)');
  await reaches('us', 'crash', { role: 'secondary', state: 'replicating', tail: null });
  await expectEqualCopies('crash');
});

it('promotes during a partition, and keeps the commits of the old primary region for a merge', async () => {
  const us = await addVolume(
    'split',
    "CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, v); INSERT INTO t (v) VALUES ('both')",
  );
  const eu = connect('eu', 'split');
  regions.cut();
  await us.execute("INSERT INTO t (v) VALUES ('us')");
  expect(await local('eu', 'split', 'SELECT v FROM t')).toEqual(['both']);
  expect(await tidemark('eu', 'global', 'promote', 'split', '--allow-data-loss', '--yes')).toMatch(
    /eu is the primary/,
  );
  expect((await eu.execute("INSERT INTO t (v) VALUES ('eu')")).lastInsertRowid).toBe(1_000_002n);
  regions.heal();
  await reaches('us', 'split', {
    role: 'secondary',
    state: 'replicating',
    tail: { snapshot: 'tail-1', base: 'fork-1' },
  });
  expect(await column(us, 'SELECT v FROM t')).toEqual(['both', 'eu']);
  await admin('us', 'POST', 'global/split/switchover', { to: 'us' });
  await tidemark('us', 'merge', 'split@tail-1', 'split', '--base', 'split@fork-1');
  expect(await column(eu, 'SELECT v FROM t')).toEqual(['both', 'us', 'eu']);
  await expectEqualCopies('split', 'eu');
});

it('gives clones, snapshots and exports of a secondary region every acknowledged commit, or refuses them', async () => {
  const us = await addVolume('fresh', 'CREATE TABLE t (v)');
  const exported = async (node: string, place = 'fresh') => {
    const headers = { authorization: `Bearer ${TOKEN}` };
    return (await fetch(`${regions.eu.url(node)}/-/volumes/${place}/database`, { headers })).text();
  };
  const uses: Record<string, () => Promise<unknown>> = {
    clone: async () => {
      await admin('eu', 'POST', 'clones', { name: 'fresh-clone', source: 'fresh' });
      return (await local('eu', 'fresh-clone', 'SELECT v FROM t')).join();
    },
    snapshot: async () => {
      await admin('eu', 'POST', 'volumes/fresh/snapshots', { name: 'last' });
      return exported('compute-1', 'fresh@last');
    },
    export: () => exported('compute-2'),
  };
  for (const [name, use] of Object.entries(uses)) {
    regions.cut();
    await us.execute(`INSERT INTO t VALUES ('before the ${name}')`);
    const using = use();
    await local('eu', 'fresh', 'SELECT 1');
    regions.heal();
    expect(await using).toContain(`before the ${name}`);
  }
  regions.cut();
  const place = /name (fresh@lsn:\d+)/.exec(await exported('compute-1'))?.[1] ?? 'not refused';
  expect(await exported('compute-1', place)).toContain('before the export');
});

it("hides the deleted rows of a clone's source in a secondary region too", async () => {
  await admin('us', 'POST', 'volumes', { name: 'template' });
  await connect('us', 'template').executeMultiple(`CREATE VIRTUAL TABLE note USING fts5(body);
    INSERT INTO note VALUES ('welcome'); INSERT INTO note VALUES ('zebra'); DELETE FROM note WHERE rowid = 2`);
  await admin('us', 'POST', 'clones', { name: 'customer', source: 'template' });
  for (const name of ['template', 'customer']) await admin('us', 'POST', `global/${name}`, { to: 'eu' });
  const headers = { authorization: `Bearer ${TOKEN}` };
  const exported = async (name: string) =>
    (await fetch(`${regions.eu.url('compute-2')}/-/volumes/${name}/database`, { headers })).text();
  expect(await exported('template')).toContain('ebra');
  expect(await exported('customer')).toContain('welcome');
  expect(await exported('customer')).not.toContain('ebra');
  const eu = connect('eu', 'customer');
  await expect(eu.execute('SELECT block FROM note_data')).rejects.toThrow(/cannot be read in a clone/);

  const replicas = startReplicaProcess();
  onTestFinished(() => replicas.stop());
  const synced = async (region: RegionName) => {
    const path = join(await mkdtemp(join(folder, 'replica-')), 'replica.db');
    const config = { url: `file:${path}`, syncUrl: `${regions[region].url('compute-2')}/customer/` };
    const replica = await replicas.clients.make('createClient', { ...config, authToken: TOKEN });
    await replica.call('sync');
    return (await readFile(path, 'latin1')) + (await readFile(`${path}-wal`, 'latin1'));
  };
  await expect(synced('eu')).rejects.toThrow(/secondary region cannot rewrite/);
  await synced('us');
  expect(await synced('eu')).toContain('welcome');
  expect(await synced('eu')).not.toContain('ebra');

  await admin('eu', 'POST', 'global/customer/switchover', { to: 'eu' });
  await expect(eu.execute('SELECT block FROM note_data')).rejects.toThrow(/cannot be read in a clone/);
  expect(await column(eu, "SELECT rowid FROM note('welcome')")).toEqual([1]);
});

it('with --max-lag, backtracks to before the copy only after a confirmation', async () => {
  const us = await addVolume('asked', 'CREATE TABLE t (v); CREATE SNAPSHOT early; INSERT INTO t VALUES (1)', {
    maxLagMs: 3_600_000,
  });
  await expect(us.execute("BACKTRACK TO 'early'")).rejects.toThrow(/--max-lag/);
  expect(await column(us, 'SELECT v FROM t')).toEqual([1]);
  expect(await tidemark('us', 'backtrack', 'asked', '--to', 'early', '--force')).toMatch(/Backtracked/);
  await reaches('us', 'asked', { state: 'stale', isDiverged: false });
  await admin('us', 'POST', 'global/asked/detach', {});
});

it('with --max-lag, stops the old primary region before the promoted one writes', async () => {
  const us = await addVolume('bound', 'CREATE TABLE t (v)', { maxLagMs: 2_000 });
  expect(await status('eu', 'bound')).toMatchObject({ isMaxLagEnforced: true });
  regions.cut();
  await admin('eu', 'POST', 'global/bound/promote', { allowDataLoss: true });
  expect(await status('us', 'bound')).toMatchObject({ role: 'primary', isBlocked: true });
  expect(await admin('us', 'GET', 'pulse?volume=bound')).toMatchObject({
    obstacle: { code: 'UNAVAILABLE', why: expect.stringContaining('--max-lag') },
  });
  await connect('eu', 'bound').execute("INSERT INTO t VALUES ('eu')");
  // Both wait, and continue once this region has rejoined.
  const waiting = Promise.all([column(us, 'SELECT v FROM t'), us.execute("INSERT INTO t VALUES ('us')")]);
  expect(await local('us', 'bound', 'SELECT v FROM t')).toEqual([]);
  regions.heal();
  expect((await waiting)[0]).toContain('eu');
  expect(await local('eu', 'bound', 'SELECT v FROM t')).toEqual(['eu', 'us']);
  await reaches('us', 'bound', { isMaxLagEnforced: true, tail: null });

  regions.cut();
  await reaches('eu', 'bound', { isBlocked: true });
  expect(await admin('eu', 'POST', 'global/bound/detach', { force: true })).toMatchObject({
    isOtherDetached: false,
  });
  await connect('eu', 'bound').execute("INSERT INTO t VALUES ('alone')");
});

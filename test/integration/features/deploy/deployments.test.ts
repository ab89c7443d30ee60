/** Blue/green deployments through real processes, with the command and real clients at a second compute node. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { promisify } from 'node:util';
import { type Client, createClient } from '@libsql/client';
import Database from 'libsql';
import type { VolumeBackupStatus } from '../../../../compute-node/features/backup/status.ts';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import type { ChangeEvent } from '../../../../compute-node/features/changes/format/events.ts';
import { MAX_DEADLINE_FACTOR } from '../../../../src/base/deadlines.ts';
import { ChangeMirror } from '../../../support/features/changes/change-mirror.ts';
import { MAIN, RealCluster } from '../../../support/processes/real-cluster.ts';
import { startReplicaProcess } from '../../../support/clients/replica-process.ts';
import { TokenMaker } from '../../../support/clients/token-maker.ts';
import { eventually, until } from '../../../support/until.ts';

const TOKEN = 'administrator';
const AUTH = { authorization: `Bearer ${TOKEN}` };
const POLLING = { interval: 100 };
const WRITE_INTERVAL_MS = 100;
const FRAMEWORKS = join(import.meta.dirname, '../../../frameworks');
const DRIZZLE_KIT = join(FRAMEWORKS, 'node_modules/drizzle-kit/bin.cjs');
const execute = promisify(execFile);

let cluster: RealCluster;
let tokens: TokenMaker;
let store: string;

beforeAll(async () => {
  tokens = await TokenMaker.start();
  store = await mkdtemp(join(tmpdir(), 'tidemark-backup-'));
  const environment = {
    TIDEMARK_AUTH_TOKEN: TOKEN,
    TIDEMARK_AUTH_KEYS: tokens.path,
    TIDEMARK_BACKUP: store,
    TIDEMARK_BACKUP_VOLUMES: 'app',
  };
  cluster = await RealCluster.start({
    pgPages: 512,
    environment,
    separate: [],
    deadlineFactor: MAX_DEADLINE_FACTOR,
  });
  await cluster.startCompute('compute-2');
});

afterAll(async () => {
  const logs = await Promise.all(['compute-1', 'compute-2'].map((name) => cluster.log(name)));
  await cluster.destroy();
  await Promise.all([tokens.close(), rm(store, { recursive: true })]);
  expect(cluster.crashes).toEqual([]);
  expect(
    logs
      .join('')
      .split('\n')
      .filter((line) => line.includes('"level":"error"')),
  ).toEqual([]);
});

function commandOptions() {
  return {
    cwd: cluster.directory,
    env: { ...process.env, TIDEMARK_URL: cluster.url('compute-2'), TIDEMARK_AUTH_TOKEN: TOKEN },
  };
}

async function tidemark(...args: string[]): Promise<string> {
  return (await execute(process.execPath, [MAIN, ...args], commandOptions())).stdout;
}

/** Returns the last line of the response. */
async function admin(method: string, path: string, body?: object): Promise<Record<string, unknown>> {
  const response = await fetch(`${cluster.url('compute-2')}/-/${path}`, {
    method,
    headers: AUTH,
    body: JSON.stringify(body),
  });
  const text = await response.text();
  expect(response.ok && !text.includes('"error":{'), text).toBe(true);
  return JSON.parse(text.trim().split('\n').at(-1) ?? '');
}

function clientOf(volume: string, { node = 'compute-2', authToken = TOKEN, scheme = 'http' } = {}): Client {
  const client = createClient({ url: `${scheme}://${cluster.addressOf(node)}/${volume}/`, authToken });
  onTestFinished(() => client.close());
  return client;
}

async function rows(volume: string, sql: string): Promise<string[]> {
  return (await clientOf(volume).execute(sql)).rows.map((row) => JSON.stringify(Array.from(row))).sort();
}

/** Creates the volume with compute-1 as its primary, so that everything else is forwarded. */
async function createVolume(name: string, script: string): Promise<void> {
  await admin('POST', 'volumes', { name });
  await clientOf(name, { node: 'compute-1' }).executeMultiple(script);
}

/** Applies a change stream to the mirror in the background, and notes its switches and its error. */
async function mirrorOf(volume: string, mirror = new ChangeMirror()) {
  const abort = new AbortController();
  onTestFinished(() => abort.abort());
  const query = mirror.cursor === undefined ? 'snapshot=true' : `from=${mirror.cursor}`;
  const response = await fetch(`${cluster.url('compute-2')}/-/volumes/${volume}/changes?${query}`, {
    headers: AUTH,
    signal: abort.signal,
  });
  const state = { mirror, switches: 0, error: null as unknown, stop: () => abort.abort() };
  void (async () => {
    const input = Readable.fromWeb(response.body as never);
    for await (const line of createInterface({ input }).on('error', () => undefined)) {
      const event = JSON.parse(line) as ChangeEvent;
      if ('error' in event || 'code' in event) throw new Error(line);
      if (event.kind === 'commit' && event.cause === 'switch') state.switches += 1;
      mirror.apply(event);
    }
  })().catch((error: unknown) => {
    state.error = error;
  });
  await until(() => mirror.cursor !== undefined);
  return state;
}

it('runs the worked migration of the manual', async () => {
  const page = await readFile(join(import.meta.dirname, '../../../../docs/guides/deployments.md'), 'utf8');
  const script = [...page.matchAll(/^```sh\n(.*?)^```/gms)].map(([, block]) => block).join('');
  const command = `set -e
    tidemark() { "${process.execPath}" "${MAIN}" "$@"; }
    ${script}`;
  const { stdout } = await execute('sh', ['-c', command], commandOptions());
  expect(stdout).toMatch(
    /users +mapped.*Rollback is possible.*Verification passed: 2 rows.*shop is now green.*shop-old is gone/s,
  );
  expect(await rows('shop', 'SELECT login FROM users')).toEqual([
    '["ana@example.com"]',
    '["bo@example.com"]',
    '["cy"]',
  ]);
}, 300_000);

it('is only a pause for clients, sessions, change streams, embedded replicas and backups', async () => {
  await createVolume(
    'app',
    "CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT); INSERT INTO t VALUES (1, 'first')",
  );
  const authToken = await tokens.token([{ volumes: 'app', role: 'write' }]);
  const [live, resting] = [await mirrorOf('app'), await mirrorOf('app')];
  resting.stop();
  const child = startReplicaProcess();
  onTestFinished(() => child.stop());
  const config = {
    url: `file:${join(cluster.directory, 'replica.db')}`,
    syncUrl: `${cluster.url('compute-2')}/app/`,
    authToken,
  };
  const replica = await child.clients.make('createClient', config);
  await replica.call('sync');

  let [written, isWriting] = [1, true];
  const writers = ['http', 'ws'].map(async (scheme) => {
    const client = clientOf('app', { authToken, scheme });
    while (isWriting) {
      const id = ++written;
      await client.execute('INSERT INTO t (id, v) VALUES (?, ?)', [id, scheme]);
      expect((await client.execute('SELECT v FROM t WHERE id = ?', [id])).rows).toHaveLength(1);
      await new Promise((resolve) => setTimeout(resolve, WRITE_INTERVAL_MS));
    }
  });
  const writing = Promise.all(writers);
  writing.catch(() => undefined);
  onTestFinished(() => {
    isWriting = false;
  });
  const moreWrites = (count = written + 5) => Promise.race([writing, until(() => written >= count)]);

  const createdAtMs = Date.now();
  await admin('POST', 'deployments/app');
  await clientOf('app-green').migrate([
    "CREATE TABLE n (id INTEGER PRIMARY KEY, v TEXT NOT NULL, added DEFAULT 'new')",
    'INSERT INTO n (id, v) SELECT id, v FROM t',
    'DROP TABLE t',
    'ALTER TABLE n RENAME TO t',
  ]);
  await admin('POST', 'deployments/app/follow', {});
  const greenToken = await tokens.token([{ volumes: 'app-green', role: 'admin' }]);
  const ofGreen = clientOf('app-green', { authToken: greenToken, scheme: 'ws' });
  await expect(ofGreen.execute('DELETE FROM t')).rejects.toThrow(/follows 'app' in a deployment/);
  for (const to of ['compute-2', 'compute-1']) await admin('POST', 'volumes/app/failover', { to });
  expect(await admin('POST', 'deployments/app/verify')).toMatchObject({
    hasPassed: true,
  });
  await expect(tidemark('deploy', 'switch', 'app')).rejects.toThrow(/--yes/);
  const select = (headers: Record<string, string>): Promise<Response> =>
    fetch(`${cluster.url('compute-2')}/app/v1/execute`, {
      method: 'POST',
      headers: { ...AUTH, ...headers },
      body: '{"stmt":{"sql":"SELECT * FROM t"}}',
    });
  const seen = (await select({})).headers.get('tidemark-lsn') ?? '';
  const beforeSwitch = new Date().toISOString();

  await admin('POST', 'deployments/app/switch', {});
  expect(
    await (await select({ 'tidemark-consistency': 'session', 'tidemark-min-lsn': seen })).text(),
  ).toContain('added');
  await expect(ofGreen.execute('DELETE FROM t')).rejects.toThrow();
  await moreWrites();
  const whileGreen = new Date().toISOString();
  await until(() => live.switches === 1 || live.error !== null);
  await replica.call('sync');
  expect((await replica.call('execute', 'SELECT added FROM t LIMIT 1')).rows).toEqual([['new']]);
  await admin('POST', 'deployments/app/rollback', {});
  await moreWrites();
  await admin('POST', 'deployments/app/switch', {});
  await moreWrites();
  isWriting = false;
  await writing;

  const all = await rows('app', 'SELECT * FROM t');
  expect(all).toHaveLength(written);
  resting.mirror.rollBack();
  for (const stream of [live, await mirrorOf('app', resting.mirror)])
    await eventually(() => expect([stream.error, stream.mirror.rowsOf('t')]).toEqual([null, all]), POLLING);

  await cluster.signal('compute-1', 'SIGKILL');
  // A read waits for the failover. A write that was sent to the dead node would have an unknown outcome.
  await eventually(() => rows('app', 'SELECT 1 FROM t'), POLLING);
  await clientOf('app').execute('DELETE FROM t WHERE id = 1');
  await eventually(
    async () => expect(await rows('app-old', 'SELECT id FROM t')).toHaveLength(written - 1),
    POLLING,
  );
  await cluster.startCompute('compute-1');
  for (const volume of ['app', 'app-old'])
    await until(async () => (await admin('POST', `volumes/${volume}/backup`)).isCurrent === true);
  let files = 0;
  const restoredColumns = async (source: string): Promise<number> => {
    const path = join(cluster.directory, `restored-${files++}.db`);
    await tidemark('restore', store, source, '--file', path);
    const db = new Database(path);
    onTestFinished(() => void db.close());
    return db.prepare('SELECT * FROM t').columns().length;
  };
  expect(await Promise.all([`app@${beforeSwitch}`, `app@${whileGreen}`].map(restoredColumns))).toEqual([
    2, 3,
  ]);
  await admin('POST', 'deployments/app/finish', {});
  expect(await Promise.all([`app@${beforeSwitch}`, 'app'].map(restoredColumns))).toEqual([2, 3]);
  const [{ backup }] = (await admin('GET', 'backup?pattern=app&limit=1')).volumes as [VolumeBackupStatus];
  expect(backup?.restorable[0]?.from.micros).toBeLessThan(createdAtMs * 1_000);
}, 300_000);

it.runIf(existsSync(DRIZZLE_KIT) || process.env.CI !== undefined)(
  'deploys a table rebuild by drizzle-kit migrate',
  async () => {
    await mkdir(join(FRAMEWORKS, 'node_modules/.cache'), { recursive: true });
    const cwd = await mkdtemp(join(FRAMEWORKS, 'node_modules/.cache/drizzle-'));
    onTestFinished(() => rm(cwd, { recursive: true }));
    const migrate = async (volume: string, checks: string): Promise<void> => {
      const table = `sqliteTable('users', { id: integer().primaryKey({ autoIncrement: true }), name: text() }, () => [${checks}])`;
      await writeFile(
        join(cwd, 'schema.ts'),
        `import { sql } from 'drizzle-orm';\nimport { check, integer, sqliteTable, text } from 'drizzle-orm/sqlite-core';\nexport const users = ${table};`,
      );
      const dbCredentials = { url: `${cluster.url('compute-2')}/${volume}/`, authToken: TOKEN };
      await writeFile(
        join(cwd, 'drizzle.config.json'),
        JSON.stringify({ dialect: 'turso', schema: 'schema.ts', out: 'out', dbCredentials }),
      );
      for (const command of ['generate', 'migrate'])
        await execute(process.execPath, [DRIZZLE_KIT, command], { cwd });
    };
    await createVolume('orm', 'SELECT 1');
    await migrate('orm', '');
    await clientOf('orm').execute("INSERT INTO users (name) VALUES ('a')");
    await admin('POST', 'deployments/orm');
    await migrate('orm-green', "check('named', sql`name IS NOT NULL`)");
    await clientOf('orm').execute("INSERT INTO users (name) VALUES ('b'), (NULL)");
    await expect(tidemark('deploy', 'follow', 'orm', '--own', '__drizzle_migrations')).rejects.toMatchObject({
      code: 1,
      stdout: expect.stringMatching(/halted.*'users' with id = 3 .*CHECK/s),
    });
    await clientOf('orm').execute("UPDATE users SET name = 'c' WHERE id = 3");
    expect(await admin('POST', 'deployments/orm/verify')).toMatchObject({
      hasPassed: true,
      rows: 3,
    });
    await admin('POST', 'deployments/orm/switch', {});
    expect(await rows('orm', 'SELECT count(*) FROM __drizzle_migrations')).toEqual(['[2]']);
    await expect(clientOf('orm').execute('INSERT INTO users (name) VALUES (NULL)')).rejects.toThrow(/CHECK/);
  },
);

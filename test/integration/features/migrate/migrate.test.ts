/** `tidemark migrate` and `migrate()` with real processes: two compute nodes, and a token with the role schema. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { migrate } from '../../../../client/open.ts';
import { AdminClient } from '../../../../client/remote/admin.ts';
import { parseTarget } from '../../../../client/remote/target.ts';
import type { ClusterReport } from '../../../../compute-node/server/admin/api.ts';
import { folderWith } from '../../../support/features/migrate/migration-folder.ts';
import { MAIN, RealCluster } from '../../../support/processes/real-cluster.ts';
import { TokenMaker } from '../../../support/clients/token-maker.ts';
import { eventually, until } from '../../../support/until.ts';

const ADMIN = 'administrator-token';
const INIT = `CREATE TABLE team(id INTEGER PRIMARY KEY, title, note, nick);
  CREATE TABLE member(team REFERENCES team ON DELETE CASCADE, who); CREATE TABLE visit(page);
  CREATE TABLE n(x); INSERT INTO n VALUES (1)`;
const ROWS = `INSERT INTO team VALUES (1, 'red', 'old', 'r'), (2, 'blue', NULL, 'b'), (3, NULL, NULL, NULL);
  INSERT INTO member VALUES (1, 'ana'), (2, 'bo'); INSERT INTO visit VALUES ('/')`;
const REBUILD = `ALTER TABLE member RENAME COLUMN who TO person; ALTER TABLE n RENAME TO counter; DROP TABLE visit;
  CREATE TABLE new_team(id INTEGER PRIMARY KEY, title NOT NULL, nick);
  INSERT INTO new_team(id, title) SELECT id, title FROM team WHERE title NOT NULL;
  DROP TABLE team; ALTER TABLE new_team RENAME TO team; VACUUM`;

let cluster: RealCluster;
let tokens: TokenMaker;
let schemaToken: string;

beforeAll(async () => {
  tokens = await TokenMaker.start();
  schemaToken = await tokens.token([{ volumes: '*', role: 'schema' }], {});
  const environment = { TIDEMARK_AUTH_KEYS: tokens.path, TIDEMARK_AUTH_TOKEN: ADMIN };
  cluster = await RealCluster.start({ separate: [], environment });
  await cluster.startCompute('compute-2');
});

afterAll(async () => {
  await cluster.destroy();
  await tokens.close();
});

function start(
  args: readonly string[],
  token = schemaToken,
): { child: ChildProcess; ended: Promise<{ code: number; text: string }> } {
  const env = { ...process.env, TIDEMARK_URL: cluster.url('compute-2'), TIDEMARK_AUTH_TOKEN: token };
  const child = spawn(process.execPath, [MAIN, ...args], { env });
  let text = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (text += chunk));
  return { child, ended: once(child, 'close').then(([code]) => ({ code, text })) };
}

const tidemark = (...args: string[]) => start(args).ended;

async function list(volume: string, sql: string, compute = 'compute-2'): Promise<string> {
  const client = createClient({ url: `${cluster.url(compute)}/${volume}/`, authToken: ADMIN });
  const results = await client.batch(sql.split(';'), 'deferred').finally(() => client.close());
  return results
    .at(-1)!
    .rows.map((row) => Array.from(row))
    .join(' ');
}

/** Creates volumes whose primary is the first compute node, as an application creates a tenant. */
async function createTenants(...volumes: string[]): Promise<void> {
  for (const name of volumes) {
    const headers = { authorization: `Bearer ${ADMIN}` };
    await fetch(`${cluster.url()}/-/volumes`, { method: 'POST', headers, body: JSON.stringify({ name }) });
    await list(name, 'PRAGMA user_version = 0', 'compute-1');
  }
  await migrate({
    folder: folderWith({ '1_init.sql': INIT }),
    url: cluster.url(),
    authToken: schemaToken,
    volumes,
  });
}

it('rehearses a rebuild, applies it through another compute node, and prints a command that undoes it', async () => {
  await createTenants('shop');
  await list('shop', ROWS);
  const folder = folderWith({ '1_init.sql': INIT, '2_rebuild.sql': REBUILD });
  expect(await tidemark('migrate', folder, 'shop', '--status')).toEqual({
    code: 1,
    text: 'shop: lacks 2_rebuild\n',
  });
  expect((await tidemark('migrate', folder, 'shop', '--dry-run')).text).toContain('the role branch');

  const misspelt = { folder, url: `${cluster.url()}/shop/`, authToken: ADMIN, dryrun: true };
  await expect(migrate(misspelt)).rejects.toThrow(/no option "dryrun"/);
  const { volumes } = await migrate({
    folder,
    url: `${cluster.url()}/shop/`,
    authToken: ADMIN,
    dryRun: true,
  });
  expect(volumes[0]?.rehearsal?.losses).toEqual(
    expect.arrayContaining([
      { table: 'team', column: null, count: 1, isDropped: false },
      { table: 'team', column: 'note', count: 1, isDropped: true },
      { table: 'team', column: 'nick', count: 2, isDropped: true },
      { table: 'visit', column: null, count: 1, isDropped: true },
    ]),
  );
  expect(volumes[0]?.rehearsal?.losses).toHaveLength(4);
  expect((await tidemark('volumes')).text).not.toContain('rehearsal');
  expect(await list('shop', 'SELECT count(*) FROM visit')).toBe('1');

  const { code, text } = await tidemark('migrate', folder, 'shop');
  expect([code, await list('shop', 'SELECT person FROM member')]).toEqual([0, 'ana bo']);
  expect(await tidemark('migrate', folder, 'shop', '--status')).toEqual({
    code: 0,
    text: 'shop is up to date.\n',
  });
  const undo = /tidemark (backtrack .*)/.exec(text)?.[1] ?? '';
  expect((await start(undo.split(' '), ADMIN).ended).code).toBe(0);
  expect(await list('shop', 'SELECT who FROM member, visit')).toBe('ana bo');
});

it('refuses a REPLACE that needs a cascade in a file that rebuilds a table', async () => {
  await createTenants('league');
  await list('league', ROWS);
  const replacing = (id: number) => {
    const sql = `PRAGMA foreign_keys = ON; REPLACE INTO team(id, title) VALUES (${id}, 'new'); ${REBUILD}`;
    return tidemark('migrate', folderWith({ '1_init.sql': INIT, '2_replace.sql': sql }), 'league');
  };
  expect(await replacing(1)).toEqual({ code: 1, text: expect.stringContaining('needs a cascade') });
  expect(await replacing(3)).toMatchObject({ code: 0 });
  expect(await list('league', 'SELECT title FROM team')).toBe('red blue new');
});

it('stops at the first volume that fails, unless it is told to keep going', async () => {
  await createTenants('stop-2', 'stop-10', 'stop-11');
  await list('stop-2', 'DROP TABLE n');
  const folder = folderWith({ '1_init.sql': INIT, '2_double.sql': 'SELECT 1;\nUPDATE n\nSET x = 2 * x' });
  const { code, text } = await tidemark('migrate', folder, 'stop-*');
  expect([code, await list('stop-10', 'SELECT x FROM n')]).toEqual([1, '1']);
  expect(text).toMatch(/volume stop-2: .*2_double\.sql:2: no such table: n/);

  const options = { folder, url: cluster.url(), authToken: schemaToken, volumes: 'stop-*', keepGoing: true };
  await expect(migrate(options)).rejects.toMatchObject({
    code: 'SQLITE_ERROR',
    result: {
      volumes: [{ state: 'failed', error: { line: 2 } }, { state: 'migrated' }, { state: 'migrated' }],
    },
  });
});

it('fails at a quoted column that is missing, also in a dry run and online', async () => {
  await createTenants('quoted');
  const sql = `CREATE TABLE "m"("x" CHECK ("x" > 0), "gone");
    INSERT INTO m SELECT "x", "gone" FROM "n"`;
  const folder = folderWith({ '1_init.sql': INIT, '2.sql': sql });
  const message = expect.stringContaining('2.sql:2: no such column: gone');
  for (const mode of [{ dryRun: true }, { online: true }, {}]) {
    const options = { folder, url: cluster.url(), authToken: ADMIN, volumes: 'quoted', ...mode };
    await expect(migrate(options)).rejects.toMatchObject({ result: { volumes: [{ error: { message } }] } });
  }
});

it('leaves the volumes open, and a program can close one that it has just opened', async () => {
  await createTenants('visit-open');
  const headers = { authorization: `Bearer ${ADMIN}` };
  await fetch(`${cluster.url()}/-/volumes`, { method: 'POST', headers, body: '{"name": "visit-closed"}' });
  const folder = folderWith({ '1_init.sql': INIT, '2.sql': 'UPDATE n SET x = 2' });
  await migrate({ folder, url: cluster.url(), authToken: schemaToken, volumes: 'visit-*' });
  const status = (await (await fetch(`${cluster.url()}/-/status`, { headers })).json()) as ClusterReport;
  const open = status.volumes.filter((volume) => volume.open).map(({ name }) => name);
  expect(open).toEqual(expect.arrayContaining(['visit-closed', 'visit-open']));
  const admin = new AdminClient(parseTarget(cluster.url(), schemaToken));
  const close = (openedWithinMs: number) =>
    admin.call('POST /-/volumes/NAME/close', { names: ['visit-closed'], body: { openedWithinMs } });
  expect(await close(0)).toMatchObject({ closed: false });
  await eventually(async () => expect(await close(60_000)).toMatchObject({ closed: true }));
});

it('leaves both sides of a deployment alone, unless green is named', async () => {
  await createTenants('busy');
  expect((await start(['deploy', 'create', 'busy'], ADMIN).ended).code).toBe(0);
  const folder = folderWith({ '1_init.sql': INIT, '2.sql': 'UPDATE n SET x = 2' });
  const options = { folder, url: cluster.url(), authToken: schemaToken, keepGoing: true };
  await expect(migrate({ ...options, volumes: 'busy*' })).rejects.toMatchObject({
    message: expect.stringContaining('tidemark deploy finish busy'),
    result: { volumes: [{ volume: 'busy' }] },
  });
  expect((await migrate({ ...options, volumes: 'busy-green' })).volumes[0]?.state).toBe('migrated');
  expect((await start(['deploy', 'finish', 'busy', '--yes'], ADMIN).ended).code).toBe(0);
});

it('finds a tenant that is created while it runs', async () => {
  await createTenants('late-1');
  const headers = { authorization: `Bearer ${ADMIN}` };
  const holder = createClient({ url: `${cluster.url()}/late-1/`, authToken: ADMIN });
  const lock = await holder.transaction('write');
  await lock.execute('SELECT 1');
  let created: Promise<unknown> | undefined;
  const { volumes } = await migrate({
    ...{ url: cluster.url(), authToken: schemaToken, volumes: 'late-*' },
    folder: folderWith({ '1_init.sql': INIT, '2.sql': 'UPDATE n SET x = 2' }),
    onProgress: () => {
      const body = '{"name": "late-2"}';
      created ??= fetch(`${cluster.url()}/-/volumes`, { method: 'POST', headers, body }).then(() =>
        lock.close(),
      );
    },
  });
  await created;
  holder.close();
  expect(volumes.map(({ volume, applied }) => [volume, applied.length])).toEqual([
    ['late-1', 1],
    ['late-2', 2],
  ]);
});

it('runs each migration once, although commands race and are killed, and the primary dies', async () => {
  const volumes = ['race-1', 'race-2', 'race-3'];
  await createTenants(...volumes);
  expect((await tidemark('volumes', 'set', 'race-3', '--concurrent-transactions', 'on')).code).toBe(0);
  const count = 20;
  const steps = Array.from({ length: count }, (_, at) => [
    `${at + 2}.sql`,
    `UPDATE n SET x = x + 1; -- ${at}`,
  ]);
  const args = ['migrate', folderWith({ '1_init.sql': INIT, ...Object.fromEntries(steps) }), 'race-*'];
  const passed = (value: number) =>
    until(async () => Number(await list('race-1', 'SELECT x FROM n')) > value);
  const [killed, ...rivals] = [start(args), start(args), start(args)];
  await passed(2);
  killed?.child.kill('SIGKILL');
  await cluster.signal('compute-1', 'SIGKILL');
  for (const { ended } of rivals) expect(await ended).toMatchObject({ code: 0 });
  const counts = 'SELECT x, (SELECT count(*) FROM _tidemark_migrations) FROM n';
  for (const volume of volumes) expect(await list(volume, counts)).toBe(`${count + 1},${count + 1}`);
});

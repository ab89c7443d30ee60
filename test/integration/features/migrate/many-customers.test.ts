/** Commands on a pattern, and the history across online migrations, with real processes and through a second compute node. */
import { execFile } from 'node:child_process';
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { migrate } from '../../../../client/open.ts';
import { MAX_DEADLINE_FACTOR } from '../../../../src/base/deadlines.ts';
import { folderWith } from '../../../support/features/migrate/migration-folder.ts';
import { MAIN, RealCluster } from '../../../support/processes/real-cluster.ts';

const FILES = Object.entries({
  '1_note.sql':
    "CREATE TABLE note (id INTEGER PRIMARY KEY, body TEXT); INSERT INTO note VALUES (1, 'a'), (2, 'b')",
  '2_index.sql': 'CREATE INDEX by_body ON note (body)',
  '3_done.sql': 'ALTER TABLE note ADD done DEFAULT 0',
  '4_tag.sql': 'ALTER TABLE note ADD tag',
});
const IDS = 'SELECT id FROM note ORDER BY id';

let cluster: RealCluster;

beforeAll(async () => {
  cluster = await RealCluster.start({ separate: [], deadlineFactor: MAX_DEADLINE_FACTOR });
  await cluster.startCompute('compute-2');
});

afterAll(() => cluster.destroy());

function tidemark(...args: string[]): Promise<{ code: unknown; text: string }> {
  const env = { ...process.env, TIDEMARK_URL: cluster.url('compute-2') };
  return new Promise((resolve) => {
    execFile(process.execPath, [MAIN, ...args], { env }, (error, stdout, stderr) =>
      resolve({ code: error?.code ?? 0, text: stdout + stderr }),
    );
  });
}

async function output(...args: string[]): Promise<string> {
  const { code, text } = await tidemark(...args);
  expect(code, text).toBe(0);
  return text;
}

async function admin(method: string, path: string, body?: object): Promise<string> {
  return (
    await fetch(`${cluster.url('compute-2')}/-/${path}`, { method, body: JSON.stringify(body) })
  ).text();
}

async function sql(volume: string, statement: string): Promise<string> {
  const client = createClient({ url: `${cluster.url('compute-2')}/${volume}/` });
  const { rows } = await client.execute(statement).finally(() => client.close());
  return rows.map((row) => Array.from(row)).join(' ');
}

/** The first compute node becomes the primary. */
function migrateTo(count: number, volumes: string, online = true): Promise<unknown> {
  return migrate({
    folder: folderWith(Object.fromEntries(FILES.slice(0, count))),
    url: cluster.url(),
    volumes,
    online,
  });
}

async function create(...names: string[]): Promise<void> {
  for (const name of names) {
    await admin('POST', 'volumes', { name });
    await migrateTo(1, name, false);
  }
}

it("keeps a name's history through several online migrations, and for no successor", async () => {
  await create('shop');
  await admin('POST', 'volumes/shop/snapshots', { name: 'first' });
  const first = new Date().toISOString();
  await sql('shop', 'DELETE FROM note WHERE id = 2');
  await migrateTo(2, 'shop');
  await sql('shop', "INSERT INTO note VALUES (3, 'c')");
  const second = new Date().toISOString();
  await sql('shop', 'DELETE FROM note WHERE id = 1');
  await migrateTo(3, 'shop');
  expect(await sql(`shop@${second}`, IDS)).toBe('1 3');
  await migrateTo(4, 'shop', false);
  expect(await admin('GET', 'volumes')).not.toContain('shop-');

  const points = [first, 'first', second].map((when) => `shop@${when}`);
  expect(await Promise.all(points.map((point) => sql(point, IDS)))).toEqual(['1 2', '1 2', '1 3']);
  expect(await output('log', 'shop')).toMatch(/(?:Switched.*note.*){2}Volume created/s);
  expect(await output('diff', `shop@${first}`, `shop@${second}`)).toContain('by_body');
  await admin('POST', 'clones', { source: `shop@${second}`, name: 'then' });
  expect(await sql('then', IDS)).toBe('1 3');
  const restore = ['restore-rows', `shop@${first}`, 'SELECT * FROM note WHERE id = 2'];
  expect(await tidemark(...restore)).toEqual({ code: 1, text: expect.stringContaining('--as-is') });
  await output(...restore, '--as-is');
  expect(await sql('shop', IDS)).toBe('2 3');
  expect(await admin('POST', 'volumes/shop/backtrack', { to: 'first' })).toContain('before the switch');
  expect(await admin('POST', 'volumes/shop/snapshots', { name: 'first' })).toContain('SNAPSHOT_EXISTS');

  await admin('DELETE', 'volumes/shop?force=true');
  await create('shop');
  for (const point of points)
    await expect(sql(point, IDS)).rejects.toThrow(/BEFORE_CREATION|SNAPSHOT_NOT_FOUND/);
  expect(await sql('then', IDS)).toBe('1 3');
});

it('rolls back one migration of all, lists what is unfinished, and drops all', async () => {
  await create('app-1', 'app-2', 'app-3');
  await migrateTo(2, 'app-*');
  for (const name of ['app-1', 'app-2']) await migrateTo(3, name);
  expect(await output('status')).not.toContain('unfinished');
  expect(await tidemark('deploy', 'rollback', 'app-*', '--yes')).toMatchObject({
    code: 1,
    text: expect.stringContaining('are for 3_done, 2_index'),
  });
  await admin('POST', 'deployments/app-1/rollback', {});
  expect(await output('deploy', 'rollback', 'app-*', '--yes', '--migration', '3_done')).toContain(
    '3 volumes: 1 done, 2 unchanged',
  );
  expect(await output('deploy', 'status')).toMatch(
    /app-1 +rolled-back.*app-2 +rolled-back.*app-3 +switched/s,
  );
  expect(await output('status')).toMatch(/cluster needs attention.*app-2 +unfinished/s);

  await admin('POST', 'deployments/app-2/finish', {});
  const { code, text } = await tidemark('drop', 'app-*', '--yes', '--force');
  expect([code, text]).toEqual([
    1,
    expect.stringMatching(/2 done, 1 failed.*volume app-1: .*has a deployment/s),
  ]);
  expect(await output('deploy', 'finish', 'app-*', '--yes')).toContain('1 done');
  await output('drop', 'app-*', '--yes', '--force');
  expect(await admin('GET', 'volumes')).not.toContain('app-');
});

it('skips the volumes of its own run, and fails for those of an earlier one', async () => {
  await create('web-1');
  const firstRun = JSON.parse(await output('snapshot', 'create', 'web-*', 'good', '--json')).startedAt;
  await create('web-2');
  await sql('web-1', "INSERT INTO note VALUES (9, 'z')");
  expect(await output('snapshot', 'create', 'web-*', 'good', '--continue', firstRun)).toContain(
    '1 done, 1 unchanged',
  );
  const next = await tidemark('snapshot', 'create', 'web-*', 'good');
  expect(next).toEqual({ code: 1, text: expect.stringContaining('1 unchanged, 1 failed') });
  const [, nextRun = ''] = /--continue (\S+Z)/.exec(next.text) ?? [];
  expect((await tidemark('snapshot', 'create', 'web-*', 'good', '--continue', nextRun)).text).toContain(
    'failed for web-1',
  );

  await sql('web-2', 'DELETE FROM note');
  expect((await tidemark('backtrack', 'web-*', '--to', 'good')).text).toContain('Add --yes');
  const backtrack = ['backtrack', 'web-*', '--to', 'good', '--yes'];
  const { startedAt } = JSON.parse(await output(...backtrack.with(1, 'web*1'), '--json'));
  await sql('web-1', "INSERT INTO note VALUES (3, 'c')");
  expect(await output(...backtrack, '--continue', startedAt)).toContain('1 done, 1 unchanged');
  expect(await tidemark(...backtrack)).toEqual({ code: 1, text: expect.stringContaining('add --again') });
  expect([await sql('web-1', IDS), await sql('web-2', IDS)]).toEqual(['1 2 3', '1 2']);
  await output(...backtrack, '--again', '--continue', new Date().toISOString());
  expect(await sql('web-1', IDS)).toBe('1 2');
});

it('undoes the backtrack of a pattern, each volume to its own LSN', async () => {
  await create('busy-1', 'busy-2');
  await output('snapshot', 'create', 'busy-*', 'start');
  await sql('busy-1', "INSERT INTO note VALUES (3, 'c')");
  await output('backtrack', 'busy*1', '--to', 'start', '--yes');
  // No single time has both inserts.
  await sql('busy-2', "INSERT INTO note VALUES (4, 'd')");
  expect(await output('backtrack', 'busy*2', '--to', 'start', '--yes')).toContain(
    "To undo it for all: tidemark backtrack 'busy*2' --to start --undo",
  );
  const undo = ['backtrack', 'busy-*', '--to', 'start', '--undo', '--yes'];
  await output(...undo);
  expect([await sql('busy-1', IDS), await sql('busy-2', IDS)]).toEqual(['1 2 3', '1 2 4']);

  await sql('busy-1', "INSERT INTO note VALUES (5, 'e')");
  await output('backtrack', 'busy-2', '--to', 'start');
  expect(await tidemark(...undo)).toEqual({
    code: 1,
    text: expect.stringMatching(/2 failed.*by an earlier run.*last backtrack of volume 'busy-2' was not/s),
  });
  expect([await sql('busy-1', IDS), await sql('busy-2', IDS)]).toEqual(['1 2 3 5', '1 2']);
});

it('moves the old side of a finished deployment off a storage node', async () => {
  await create('moved');
  const before = new Date().toISOString();
  await sql('moved', 'DELETE FROM note');
  await migrateTo(2, 'moved');
  await admin('POST', 'deployments/moved/finish', {});
  await cluster.startSpare('az1-c');
  await output('node', 'add', cluster.listEntry('az1-c'));
  expect(await output('node', 'replace', 'az1-a', 'az1-c')).toContain('moved-old');
  await output('node', 'remove', 'az1-a');
  expect(await sql(`moved@${before}`, IDS)).toBe('1 2');
});

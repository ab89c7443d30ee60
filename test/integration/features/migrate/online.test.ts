/** `tidemark migrate --online` and `deploy verify --migrations` with real processes, through a second compute node. */
import { execFile } from 'node:child_process';
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { migrate } from '../../../../client/open.ts';
import { MAX_DEADLINE_FACTOR } from '../../../../src/base/deadlines.ts';
import { folderWith } from '../../../support/features/migrate/migration-folder.ts';
import { MAIN, RealCluster } from '../../../support/processes/real-cluster.ts';

const ITEMS = `CREATE TABLE item (id INTEGER PRIMARY KEY, name TEXT, price); INSERT INTO item VALUES (1, 'pen', 2);
  CREATE VIRTUAL TABLE notes USING fts5(body); INSERT INTO notes VALUES ('red fox')`;
const CENTS = {
  '1_cents.sql': 'ALTER TABLE item RENAME price TO cents;\nUPDATE item SET cents = abs(cents) * 100',
};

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
      resolve({ code: error?.code ?? 0, text: stdout + (error === null ? '' : stderr) }),
    );
  });
}

async function admin(method: string, path: string, body?: object): Promise<string> {
  return (
    await fetch(`${cluster.url('compute-2')}/-/${path}`, { method, body: JSON.stringify(body) })
  ).text();
}

async function sql(volume: string, script: string, compute = 'compute-2'): Promise<string> {
  const client = createClient({ url: `${cluster.url(compute)}/${volume}/` });
  const results = await client.batch(script.split(';'), 'deferred').finally(() => client.close());
  return results
    .at(-1)!
    .rows.map((row) => Array.from(row))
    .join(' ');
}

/** The first compute node becomes the primary. */
async function createVolume(name: string): Promise<void> {
  await fetch(`${cluster.url()}/-/volumes`, { method: 'POST', body: JSON.stringify({ name }) });
  await sql(name, ITEMS, 'compute-1');
}

async function volumesOf(name: string): Promise<string[]> {
  const { volumes } = JSON.parse(await admin('GET', 'volumes')) as { volumes: { name: string }[] };
  return volumes
    .map((volume) => volume.name)
    .filter((other) => other.startsWith(name))
    .sort();
}

it('converts rows without a map, and says how to roll back', async () => {
  await createVolume('shop');
  const files = { '0_seed.sql': "INSERT OR IGNORE INTO item VALUES (1, 'cap', 9)", ...CENTS };
  const folder = folderWith(files);
  const back = 'item=SELECT *, cents / 100 AS price FROM item';
  const { text } = await tidemark('migrate', folder, 'shop', '--online', '--map-back', back);
  expect(text).toMatch(
    /applied .*1_cents.* online.*Verified by replay: 4 rows in 3 tables.*keeping later writes: tidemark deploy rollback shop/s,
  );
  expect(await volumesOf('shop')).toEqual(['shop', 'shop-old']);
  expect(await sql('shop', "INSERT INTO item VALUES (2, 'ink', 500); SELECT cents FROM item")).toBe(
    '200 500',
  );
  await admin('POST', 'deployments/shop/rollback', {});
  expect(await sql('shop', 'SELECT price FROM item')).toBe('2 5');
  await expect(migrate({ folder, url: cluster.url(), volumes: 'shop', online: true })).rejects.toThrow(
    'was rolled back',
  );
});

it('leaves a deployment by hand alone, whose failed replay blocks the switch', async () => {
  await createVolume('hand');
  const folder = folderWith(CENTS);
  const url = cluster.url('compute-2');
  await admin('POST', 'deployments/hand');
  await expect(migrate({ folder, url, volumes: 'hand', online: true })).rejects.toThrow(
    'another command began',
  );
  expect(await admin('POST', 'deployments/hand/finish', { label: 'mine' })).toContain('another label');
  await migrate({ folder, url, volumes: 'hand-green' });
  await admin('POST', 'deployments/hand/follow', {
    maps: { item: 'SELECT *, price * 100 AS cents FROM item' },
  });
  await sql('hand', "INSERT INTO item VALUES (2, 'refund', -3)");
  expect(await admin('POST', 'deployments/hand/verify')).toContain('"hasPassed":true');

  expect(await tidemark('deploy', 'verify', 'hand', '--migrations', folder)).toMatchObject({
    code: 1,
    text: expect.stringContaining('item: the row with id = 2 has cents = -300, but 300 in the replay'),
  });
  expect(await admin('POST', 'deployments/hand/verify')).toContain('was by replay, and has not passed');
  expect(await admin('POST', 'deployments/hand/switch')).toContain('failed its verification');
  await sql('hand', 'DELETE FROM item WHERE id = 2');
  expect(await tidemark('deploy', 'verify', 'hand', '--migrations', folder)).toMatchObject({ code: 0 });
  expect(await volumesOf('hand')).toEqual(['hand', 'hand-green']);

  await admin('POST', 'deployments/hand/replay', { clone: 'hand-unfinished' });
  expect(await admin('POST', 'deployments/hand/switch')).toContain(
    'the replay of the migrations has not finished',
  );
});

/** Leaves a verified deployment of the volume `guarded`, whose guard a later write has violated. */
async function violateGuard(): Promise<void> {
  await createVolume('guarded');
  const folder = folderWith({
    '1_guard.sql': `CREATE TEMP TABLE guard (n CHECK (n = 0));
      INSERT INTO guard SELECT count(*) FROM item WHERE price > 100;
      DROP TABLE guard; ALTER TABLE item DROP price`,
  });
  await expect(
    migrate({
      ...{ folder, url: cluster.url('compute-2'), volumes: 'guarded', online: true },
      onProgress: (progress) =>
        void (progress.kind === 'online' && progress.activity === 'switching' && expect.fail('interrupted')),
    }),
  ).rejects.toThrow('interrupted');
  await sql('guarded', "INSERT INTO item VALUES (2, 'gold', 900)");
  expect(await admin('POST', 'deployments/guarded/verify')).toContain('"hasPassed":true');
}

it("uses spare names where users' volumes have the usual ones, and leaves those volumes alone", async () => {
  const names = ['inn', 'inn-green', 'inn-old'];
  for (const name of names) await createVolume(name);
  expect(await admin('POST', 'deployments/inn')).toContain('--spare-names');
  const folder = folderWith({ '1_note.sql': "ALTER TABLE item ADD note DEFAULT 'new'" });
  await migrate({ folder, url: cluster.url('compute-2'), volumes: 'inn', online: true });
  expect(await sql('inn', 'SELECT note FROM item')).toBe('new');
  expect(await admin('GET', 'deployments/inn')).toMatch(/"standby":"inn-\w{8}-old"/);
  expect(await admin('POST', 'deployments/inn/rollback', {})).toMatch(/"standby":"inn-\w{8}-green"/);
  await admin('POST', 'deployments/inn/finish', {});
  expect(await volumesOf('inn')).toEqual(names);
  for (const name of names) expect(await sql(name, 'SELECT * FROM item')).toBe('1,pen,2');
});

it('goes on after interruptions and the death of the primary, under continuous writes', async () => {
  await violateGuard();
  await createVolume('app-1');
  const options = {
    folder: folderWith(CENTS),
    url: cluster.url('compute-2'),
    volumes: 'app-*',
    online: true,
  };
  const runUntil = (stage: string, act: () => void, mapsBack = {}) =>
    migrate({
      ...{ ...options, mapsBack },
      onProgress: (progress) =>
        void (progress.kind === 'online' && progress.activity.startsWith(stage) && act()),
    });
  const interrupt = () => expect.fail('interrupted');
  // The second run removes the deployment of the first, which has other options.
  const stages = [
    ['applying', { item: 'SELECT *, 1 AS price FROM item' }],
    ['letting', {}],
  ] as const;
  for (const [at, [stage, map]] of stages.entries()) {
    await expect(runUntil(stage, interrupt, map)).rejects.toThrow('interrupted');
    await sql('app-1', `INSERT INTO item (price) VALUES (${-3 - at})`);
  }
  // Each write names the old column, so it fails once green is live.
  const acknowledged: number[] = [];
  let isDone = false;
  const writing = (async () => {
    for (let id = 10; !isDone; id += 1) {
      const script = `INSERT INTO item (id, price) VALUES (${id}, 0); UPDATE item SET price = -id, name = ${id} WHERE id >= max(10, ${id - 1})`;
      const [{ status }] = await Promise.allSettled([sql('app-1', script)]);
      if (status === 'fulfilled') acknowledged.push(id);
    }
  })();
  let killed: Promise<void> | undefined;
  const { volumes } = await runUntil('replaying', () => {
    killed ??= cluster.signal('compute-1', 'SIGKILL');
  }).finally(() => {
    isDone = true;
  });
  await Promise.all([killed, writing]);
  expect(volumes).toMatchObject([{ volume: 'app-1', state: 'migrated', online: { standby: 'app-1-old' } }]);
  expect(volumes[0]?.notices).toContain('The deployment of app-1 continues from an interrupted run.');
  expect(await sql('app-1', 'SELECT cents FROM item WHERE id < 10')).toBe('200 300 400');
  expect(acknowledged.length).toBeGreaterThan(0);
  expect(await sql('app-1', `SELECT cents FROM item WHERE id IN (${acknowledged})`)).toBe(
    acknowledged.map((id) => id * 100).join(' '),
  );
  expect(await sql('app-1', 'SELECT * FROM item')).toBe(
    await sql('app-1-old', 'SELECT id, name, abs(price) * 100 FROM item'),
  );
  // The new primary knows of the write that the old one has followed.
  expect(await admin('POST', 'deployments/guarded/switch')).toMatch(
    /1_guard\.sql:2: .* table 'item' has changed since the replay/,
  );
  expect(await sql('guarded', 'UPDATE item SET name = 1; SELECT price FROM item')).toBe('2 900');
  expect(await volumesOf('app-1')).toEqual(['app-1', 'app-1-old']);
});

/** A vector index follows its volume through the features of a real cluster. The tests build on each other. */
import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { type Client, createClient } from '@libsql/client';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { writeDatabase } from '../../../support/sqlite/database-files.ts';
import { MAIN, RealCluster } from '../../../support/processes/real-cluster.ts';

const POLLING = { interval: 200 };
/** Row n lies at an angle of n / 100, so the rows nearest to the query are those with the lowest ids. */
const SCHEMA = `
  CREATE TABLE items (id INTEGER PRIMARY KEY, v F32_BLOB(2));
  CREATE INDEX near ON items (libsql_vector_idx(v));
  ${Array.from({ length: 100 }, (_, i) => insert(10 + i)).join(';')}`;

let cluster: RealCluster;
let folder: string;
let compute = 'compute-1';

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'tidemark-vectors-'));
  cluster = await RealCluster.start({
    separate: [],
    environment: { TIDEMARK_BACKUP: join(folder, 'store') },
  });
  await cluster.startCompute('compute-2');
  await run('main', SCHEMA);
});

afterAll(async () => {
  await cluster.destroy();
  await rm(folder, { recursive: true });
  expect(cluster.crashes).toEqual([]);
});

function insert(id: number): string {
  return `INSERT INTO items VALUES (${id}, vector('[${Math.cos(id / 100)}, ${Math.sin(id / 100)}]'))`;
}

async function using<T>(volume: string, node: string, use: (client: Client) => Promise<T>): Promise<T> {
  const client = createClient({ url: `${cluster.url(node)}/${volume}/` });
  return use(client).finally(() => client.close());
}

function run(volume: string, script: string, node = compute): Promise<void> {
  return using(volume, node, (client) => client.executeMultiple(script));
}

/** Returns the three nearest rows, after checking that the index matches its table. */
function nearest(volume: string, node = compute): Promise<unknown[]> {
  return using(volume, node, async (client) => {
    expect((await client.execute('PRAGMA integrity_check')).rows[0]?.[0]).toBe('ok');
    return (await client.execute("SELECT id FROM vector_top_k('near', '[1, 0]', 3)")).rows.map(
      ({ id }) => id,
    );
  });
}

async function tidemark(...args: string[]): Promise<void> {
  const env = { ...process.env, TIDEMARK_URL: cluster.url(compute) };
  await promisify(execFile)(process.execPath, [MAIN, ...args], { cwd: folder, env });
}

it('is read and written through a second compute node', async () => {
  expect(await nearest('main', 'compute-2')).toEqual([10, 11, 12]);
  await run('main', insert(9), 'compute-2');
  expect(await nearest('main', 'compute-2')).toEqual([9, 10, 11]);
});

it('is cloned, merged, read at a point in time and backtracked', async () => {
  await tidemark('snapshot', 'create', 'main', 'before');
  await tidemark('clone', 'main', 'dev');
  await run('dev', `${insert(5)}; DELETE FROM items WHERE id = 9`);
  await run('main', insert(7));
  expect([await nearest('dev'), await nearest('main')]).toEqual([
    [5, 10, 11],
    [7, 9, 10],
  ]);
  await tidemark('merge', 'dev', 'main');
  expect(await nearest('main')).toEqual([5, 7, 10]);
  expect(await nearest('main@before')).toEqual([9, 10, 11]);
  await tidemark('backtrack', 'main', '--to', 'before');
  expect(await nearest('main')).toEqual([9, 10, 11]);
});

it("is imported from libSQL's file, from an export and from a dump", async () => {
  await tidemark(
    'import',
    writeDatabase(join(folder, 'libsql.db'), `BEGIN; ${SCHEMA}; COMMIT`),
    'from-libsql',
  );
  expect(await nearest('from-libsql')).toEqual([10, 11, 12]);
  await tidemark('export', 'main', 'export.db');
  await tidemark('import', 'export.db', 'from-export');
  expect(await nearest('from-export')).toEqual([9, 10, 11]);
  await tidemark('volumes', 'create', 'from-dump');
  await run('from-dump', await (await fetch(`${cluster.url()}/main/dump`)).text());
  expect(await nearest('from-dump')).toEqual([9, 10, 11]);
});

it('is restored from a backup', async () => {
  const backUp = async (): Promise<unknown> =>
    (await fetch(`${cluster.url()}/-/volumes/main/backup`, { method: 'POST' })).json();
  await expect.poll(backUp, POLLING).toEqual({ isCurrent: true });
  await tidemark('restore', join(folder, 'store'), 'main', 'restored');
  await run('restored', insert(1));
  expect(await nearest('restored')).toEqual([1, 9, 10]);
});

it('survives a failover', async () => {
  await run('main', insert(3));
  await cluster.signal('compute-1', 'SIGKILL');
  compute = 'compute-2';
  await expect.poll(() => nearest('main'), POLLING).toEqual([3, 9, 10]);
  await run('main', insert(2));
  expect(await nearest('main')).toEqual([2, 3, 9]);
});

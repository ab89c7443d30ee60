/** Balancing, maximum sizes and expiries, as users meet them: real processes, the command and a real client. */
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { Topology } from '../../../../compute-node/monitoring/topology.ts';
import { startBusyVolume } from '../../../support/processes/busy-volumes.ts';
import { MAIN, RealCluster } from '../../../support/processes/real-cluster.ts';
import { eventually, until } from '../../../support/until.ts';

let cluster: RealCluster;

beforeAll(async () => {
  const environment = {
    TIDEMARK_BALANCE: 'yes',
    TIDEMARK_AUTO_UPGRADE: 'yes',
    TIDEMARK_CACHE_MEMORY_BYTES: '16MiB',
  };
  cluster = await RealCluster.start({ separate: [], environment });
  await cluster.startCompute('compute-2');
  await until(async () => (await topology()).length === 2);
});

afterAll(() => cluster.destroy());

async function tidemark(...args: string[]) {
  const env = { ...process.env, TIDEMARK_URL: cluster.url() };
  return (await promisify(execFile)(process.execPath, [MAIN, ...args], { env })).stdout;
}

const topology = async () => ((await (await fetch(`${cluster.url()}/-/topology`)).json()) as Topology).nodes;
const clientOf = (volume: string, node = 'compute-1') =>
  createClient({ url: `${cluster.url(node)}/${volume}/` });
const blobs = (count: number) =>
  `INSERT INTO t SELECT randomblob(3000) FROM (WITH RECURSIVE c(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM c WHERE i < ${count}) SELECT i FROM c)`;

it('moves busy volumes without an error, keeps one that has connection state, and reports why', async () => {
  const names = ['bound', 'busy-1', 'busy-2', 'busy-3', 'busy-4', 'busy-5'];
  const busy = [await startBusyVolume(cluster.url(), 'bound')];
  const bound = createClient({ url: `${cluster.url().replace('http', 'ws')}/bound/` });
  const transaction = await bound.transaction('deferred');
  await transaction.executeMultiple('CREATE TEMP TABLE own(x); COMMIT; BEGIN');
  for (const name of names.slice(1)) busy.push(await startBusyVolume(cluster.url(), name));

  await until(async () => ((await topology())[0]?.balance?.moved ?? 0) >= 2, 'two moves', { interval: 250 });
  expect((await Promise.all(busy.map((volume) => volume.finish()))).flat()).toEqual([]);
  expect((await transaction.execute('SELECT count(*) AS n FROM own')).rows).toEqual([{ n: 0 }]);
  bound.close();
  expect(await tidemark('status')).toMatch(
    /Moves that balanced the load.*busy-\d +compute-1 +compute-2 +the nodes had loads/s,
  );
  expect(await cluster.log('compute-1')).toContain('moved a volume to balance the load');
});

it('returns right results while the caches of several volumes take memory from one another', async () => {
  await tidemark('volumes', 'create', 'scanned');
  const parent = clientOf('scanned');
  await parent.batch(['CREATE TABLE t(b)', blobs(5_000)], 'write');
  const digest = 'SELECT sum(unicode(hex(substr(b, -2))) * rowid) AS n FROM t';
  const clones = await Promise.all(
    [1, 2, 3].map(async (n) => {
      await tidemark('clone', 'scanned', `scanned-${n}`);
      const client = clientOf(`scanned-${n}`);
      await client.execute(`UPDATE t SET b = randomblob(3000) WHERE rowid % 4 = ${n}`);
      return { client, expected: (await client.execute(digest)).rows };
    }),
  );
  for (const idle of [0, 1, 2]) {
    const scans = clones
      .filter((_, i) => i !== idle)
      .map(async ({ client, expected }) => {
        for (const untilMs = Date.now() + 2_000; Date.now() < untilMs;)
          expect((await client.execute(digest)).rows).toEqual(expected);
      });
    await Promise.all(scans);
  }
});

it('refuses writes beyond the maximum size, through any node and after a failover', async () => {
  await tidemark('volumes', 'create', 'tenant', '--max-size', '1MiB');
  const db = clientOf('tenant');
  await db.batch(['CREATE TABLE t(b)', blobs(200)], 'write');
  const isFull = { code: 'SQLITE_FULL', message: expect.stringContaining('maximum size of 1.0 MiB') };
  await expect(clientOf('tenant', 'compute-2').execute(blobs(100))).rejects.toMatchObject(isFull);
  await tidemark('failover', 'tenant');
  await expect(db.execute(blobs(100))).rejects.toMatchObject(isFull);
  await tidemark('clone', 'tenant', 'tenant-copy');
  await expect(clientOf('tenant-copy').execute(blobs(100))).rejects.toMatchObject(isFull);
  expect(await tidemark('volumes')).toMatch(/maximum size.*tenant .* 1\.0 MiB/s);

  const file = join(cluster.directory, 'tenant.sqlite');
  await tidemark('export', 'tenant', file);
  await tidemark('volumes', 'create', 'tiny', '--max-size', '64KiB');
  await expect(tidemark('import', file, 'tiny')).rejects.toThrow(/maximum size is 64\.0 KiB/);

  expect(await tidemark('volumes', 'set', 'tenant', '--max-size', 'none')).toContain('has no maximum size');
  await db.execute(blobs(100));
  expect((await db.execute('SELECT count(*) AS n FROM t')).rows).toEqual([{ n: 300 }]);
});

it('reports the maximum size with one code, whichever command reaches it', async () => {
  await tidemark('volumes', 'create', 'small');
  const db = clientOf('small');
  await db.batch(['CREATE TABLE t(b)', blobs(50), 'CREATE TABLE u(b)'], 'write');
  await db.executeMultiple('CREATE SNAPSHOT filled; DELETE FROM t; VACUUM; CREATE CLONE small-dev');
  await clientOf('small-dev').execute(blobs(50));
  await tidemark('volumes', 'set', 'small', '--max-size', '64KiB');
  const file = join(cluster.directory, 'rows.csv');
  writeFileSync(file, `b\n${`${'x'.repeat(3_000)}\n`.repeat(50)}`);
  for (const args of [
    ['merge', 'small-dev', 'small'],
    ['restore-rows', 'small@filled', 'SELECT * FROM t'],
    ['sql', 'small', '-e', `.import ${file} u`],
  ]) {
    const errors = await tidemark(...args).catch(({ stderr }) => String(stderr));
    expect(errors.match(/\b[A-Z]+_[A-Z_]+\b/g), errors).toEqual(['SQLITE_FULL']);
  }
});

it('lists an expiry, changes it, and drops the clone when it has passed', async () => {
  expect(await tidemark('clone', 'main', 'preview', '--expires-in', '2h')).toMatch(/It expires at 20\d\d-/);
  expect(await tidemark('volumes')).toMatch(/expires.*preview .*20\d\d-/s);
  const listed = (await clientOf('main').execute('SHOW VOLUMES')).rows.find(
    ({ volume }) => volume === 'preview',
  );
  expect(Date.parse(String(listed?.expires_at)) - Date.now()).toBeGreaterThan(3_600_000);
  await expect(tidemark('volumes', 'set', 'main', '--expires-in', '1s')).rejects.toThrow(
    /has no expiry to change/,
  );
  await tidemark('volumes', 'set', 'preview', '--expires-in', '1s');
  await eventually(() => expect(clientOf('preview').execute('SELECT 1')).rejects.toThrow(), {
    interval: 500,
  });
  await eventually(async () => expect(await tidemark('volumes')).not.toContain('preview'));
});

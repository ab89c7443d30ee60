/** One volume in three real clusters, with clients at the second compute node of each. The tests build on each other. */
import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { GlobalStatus } from '../../../../compute-node/features/global/api.ts';
import { MAIN } from '../../../support/processes/real-cluster.ts';
import {
  COMPUTE_NODES,
  type RealRegions,
  startRealRegions,
} from '../../../support/processes/real-regions.ts';
import { eventually, until } from '../../../support/until.ts';

const NAMES = ['us', 'eu', 'asia'] as const;
type Name = (typeof NAMES)[number];
const POLL = { interval: 100 };

let regions: RealRegions<Name>;
let sent = 0;
const acknowledged: string[] = [];

beforeAll(async () => {
  regions = await startRealRegions(NAMES, { roundTripMs: 20, deadlineFactor: 4 });
});

afterAll(async () => {
  const errors = await regions.loggedErrors();
  await regions.destroy();
  expect([...NAMES.flatMap((name) => regions[name].crashes), ...errors]).toEqual([]);
});

const urlOf = (region: Name): string => regions[region].url('compute-2');

async function tidemark(region: Name, command: string): Promise<string> {
  const env = { ...process.env, TIDEMARK_URL: urlOf(region) };
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [MAIN, ...command.split(' ')], {
    env,
  });
  return stderr + stdout;
}

async function column(region: Name, sql: string, place = 'main'): Promise<unknown[]> {
  const client = createClient({ url: `${urlOf(region)}/${place}/` });
  return (await client.execute(sql).finally(() => client.close())).rows.map((row) => row[0]);
}

async function insert(region: Name): Promise<void> {
  const value = `${region} ${++sent}`;
  await column(region, `INSERT INTO t (v) VALUES ('${value}')`);
  acknowledged.push(value);
}

/** Writes in every region during `work`, and until one more write has succeeded in each. Returns the errors. */
async function whileWriting(work: () => Promise<unknown>): Promise<string[]> {
  const errors: string[] = [];
  let isWorking = true;
  const writing = NAMES.map(async (region) => {
    for (; isWorking; await sleep(100))
      await insert(region).catch((error) => errors.push(`${region}: ${error}`));
  });
  await work().finally(() => {
    isWorking = false;
  });
  await Promise.all(writing);
  await Promise.all(NAMES.map(insert));
  return errors;
}

function whenFollowed(primary: Name): Promise<GlobalStatus> {
  return eventually(async () => {
    const status = (await (await fetch(`${urlOf(primary)}/-/global/main`)).json()) as GlobalStatus;
    expect(status).toMatchObject({ role: 'primary', state: 'replicating' });
    return status;
  }, POLL);
}

it('adds two regions with one command, and shows each', async () => {
  await column('us', 'CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, v TEXT UNIQUE)');
  expect(await tidemark('us', 'global add --to eu --to asia')).toMatch(/eu now follows.*asia now follows/s);
  expect(await tidemark('asia', 'global status')).toMatch(/main +us +eu .*\n.*main +us +asia \(here\) /);
  const metrics = await Promise.all(
    COMPUTE_NODES.map(async (node) => (await fetch(`${regions.us.url(node)}/metrics`)).text()),
  );
  for (const other of ['eu', 'asia'])
    expect(metrics.join()).toContain(
      `tidemark_global_lag_seconds{volume="main",region="us",other_region="${other}"}`,
    );
});

it('switches over without a failed write in any region', async () => {
  expect(await whileWriting(() => tidemark('asia', 'global switchover --to eu --yes'))).toEqual([]);
  for (const region of NAMES)
    expect((await column(region, 'SELECT v FROM t')).sort()).toEqual(acknowledged.toSorted());
});

it('loses no acknowledged commit when the primary region is lost, another is promoted, and the first returns', async () => {
  await whileWriting(async () => {
    // `asia` misses a commit that `us` has, and both miss the last one.
    for (const node of COMPUTE_NODES) await regions.asia.signal(node, 'SIGKILL');
    await insert('us');
    regions.into.eu.cut();
    await insert('eu');
    await regions.eu.killAll();
    regions.heal();
    await Promise.all(COMPUTE_NODES.map((node) => regions.asia.startCompute(node)));
    const promote = 'global promote --allow-data-loss --yes';
    await expect(tidemark('asia', promote)).rejects.toThrow(/region 'us' has commits/);
    expect(await tidemark('asia', `${promote} --force`)).toMatch(
      /has no --max-lag.*asia is the primary region/s,
    );
    const count = acknowledged.length;
    await until(() => acknowledged.slice(count).some((value) => value.startsWith('us')));
    await regions.eu.startAll();
    await regions.eu.startCompute('compute-2');
    const tail = { snapshot: 'tail-1', base: 'fork-1' };
    expect((await whenFollowed('asia')).secondaries).toMatchObject([{ tail }, { tail }]);
  });
  await tidemark('eu', 'global switchover --to eu --yes');
  await tidemark('eu', 'merge main@tail-1 main --base main@fork-1');
  const kept = [...acknowledged, ...(await column('us', 'SELECT v FROM t', 'main@tail-1'))];
  for (const region of NAMES)
    expect(await column(region, 'SELECT v FROM t')).toEqual(expect.arrayContaining(kept));
  expect(await tidemark('us', 'global verify')).toMatch(
    /eu: Both regions have the same.*asia: Both regions/s,
  );
});

it('detaches one region, and leaves the others', async () => {
  expect(await tidemark('asia', 'global detach --region us --yes')).toMatch(
    /Detached region us .* stays in eu, asia/,
  );
  await column('us', 'DELETE FROM t');
  await insert('asia');
  expect(await column('eu', 'SELECT v FROM t')).toEqual(expect.arrayContaining(acknowledged));
  expect(await column('us', 'SELECT v FROM t')).toEqual([]);
});

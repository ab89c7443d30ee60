/** Unchanged libSQL clients behind `tidemark proxy`, while the compute nodes of a real cluster stop, die and freeze. */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { startReplicaProcess } from '../../../support/clients/replica-process.ts';
import { underLoad } from '../../../support/clients/steady-application.ts';
import { type ProxyProcess, startProxyProcess } from '../../../support/features/proxy/proxy-process.ts';
import { RealCluster } from '../../../support/processes/real-cluster.ts';
import { untilTruthy } from '../../../support/until.ts';

const TOKEN = 'a-token-of-the-administrator';
const IN_FLIGHT = /^(?:write OUTCOME_UNKNOWN|transaction (?:OUTCOME_UNKNOWN|TRANSACTION_LOST)):/;
const names = ['compute-1', 'compute-2', 'compute-3'];
let cluster: RealCluster;
let proxy: ProxyProcess;
let directory: string;

beforeAll(async () => {
  cluster = await RealCluster.start({
    separate: [],
    environment: { TIDEMARK_AUTH_TOKEN: TOKEN },
  });
  await Promise.all(names.slice(1).map((name) => cluster.startCompute(name)));
  directory = join(cluster.directory, 'proxy');
  proxy = await startProxyProcess(directory, cluster.url());
});

afterAll(async () => {
  await proxy?.stop();
  await cluster?.destroy();
});

const admin = (path: string): Promise<Response> =>
  fetch(`${proxy.url}${path}`, { headers: { authorization: `Bearer ${TOKEN}` } });

async function remembered(): Promise<readonly string[]> {
  const [file = ''] = (await readdir(directory)).filter((name) => name.endsWith('.json'));
  return JSON.parse(await readFile(join(directory, file), 'utf8')).urls;
}

const running = (): readonly string[] => names.map((name) => cluster.url(name)).sort();

function primary(): Promise<string> {
  return untilTruthy(async () => {
    type Topology = { nodes: { computeId: string; volumes?: { role: string }[] }[] };
    const { nodes } = (await (await admin('/-/topology')).json()) as Topology;
    return nodes.find(({ volumes }) => volumes?.some(({ role }) => role === 'holder'))?.computeId;
  });
}

it("has no rights of its own, and learns the compute nodes with a client's token", async () => {
  expect((await fetch(`${proxy.url}/-/topology`)).status).toBe(401);
  const report = await fetch(`${cluster.url()}/-/proxy`, { method: 'POST' });
  expect(await report.json()).toMatchObject({ state: 'ready', urls: null });
  expect(
    (await underLoad(proxy.url, () => expect.poll(remembered).toEqual(running()), TOKEN)).errors,
  ).toEqual([]);
});

it('shows no error while each compute node is stopped and started in turn', async () => {
  const restartAll = async (): Promise<void> => {
    for (const name of names) {
      await cluster.signal(name, 'SIGTERM');
      await cluster.startCompute(name);
    }
  };
  const { errors } = await underLoad(proxy.url, restartAll, TOKEN);
  expect(errors).toEqual([]);
});

it.each(['SIGKILL', 'SIGSTOP'] as const)(
  'fails only writes in flight after %s of the primary',
  async (signal) => {
    const name = await primary();
    const { errors } = await underLoad(proxy.url, () => cluster.signal(name, signal), TOKEN);
    expect(errors.filter((error) => !IN_FLIGHT.test(error))).toEqual([]);
    if (signal === 'SIGSTOP') await cluster.signal(name, 'SIGCONT');
    else await cluster.startCompute(name);
  },
);

it('serves an embedded replica and the native client, with their transactions, across a planned stop', async () => {
  const { clients, stop } = startReplicaProcess();
  onTestFinished(stop);
  const syncUrl = `${proxy.url}/main/`;
  const url = `file:${join(cluster.directory, 'replica.db')}`;
  const replica = await clients.make('createClient', { url, syncUrl, authToken: TOKEN });
  const native = await clients.make('database', syncUrl, { authToken: TOKEN });
  const write = async (): Promise<void> => {
    await replica.call('batch', ['INSERT INTO r VALUES (1)', 'INSERT INTO r VALUES (1)'], 'write');
    // The client closes its stream after a statement that it has prepared before BEGIN.
    const insert = await native.make('prepare', 'INSERT INTO r VALUES (1)');
    await native.call('exec', 'BEGIN');
    await insert.call('run');
    await native.call('exec', 'COMMIT');
  };
  await replica.call('execute', 'CREATE TABLE r(x)');
  await write();
  const name = await primary();
  await cluster.signal(name, 'SIGTERM');
  await write();
  await replica.call('sync');
  expect((await replica.call('execute', 'SELECT count(*) AS n FROM r')).rows).toEqual([[6]]);
  await cluster.startCompute(name);
});

it('forgets a replaced node, and starts again although the URL of its command line is gone', async () => {
  for (const [old, next] of [
    ['compute-1', 'compute-4'],
    ['compute-2', 'compute-5'],
  ] as const) {
    await cluster.signal(old, 'SIGKILL');
    await cluster.startCompute(next);
    names.splice(names.indexOf(old), 1, next);
  }
  await expect.poll(remembered).toEqual(running());
  await proxy.stop();
  proxy = await startProxyProcess(directory, cluster.url());
  expect((await underLoad(proxy.url, async () => {}, TOKEN)).errors).toEqual([]);
});

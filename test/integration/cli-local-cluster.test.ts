/** Tests how `up` manages its processes and its directory. The processes are stand-ins. */
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { LocalCluster, type LocalClusterEvent } from '../../client/local-cluster/cluster.ts';
import { requestSwitch, serveControl } from '../../client/local-cluster/control.ts';
import { Keeper } from '../../client/local-cluster/keeper.ts';
import { connectToKeeper, readEndpoint, sendGoodbye } from '../../client/local-cluster/keeper-protocol.ts';
import { nodeNames, prepareLayout } from '../../client/local-cluster/layout.ts';
import { lockDirectory, ownerOf } from '../../client/local-cluster/lock.ts';
import { freePorts } from '../../client/local-cluster/ports.ts';
import { until } from '../support/until.ts';

const FAKE = resolve(import.meta.dirname, '../support/processes/fake-tidemark.mjs');
let folder: string;
let clusters: LocalCluster[] = [];
let events: LocalClusterEvent[] = [];

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'tidemark-test-'));
  clusters = [];
  events = [];
});
afterEach(async () => {
  for (const cluster of clusters) cluster.kill();
  await new Promise((done) => setTimeout(done, 50));
  rmSync(folder, { recursive: true, force: true });
});

interface StartOptions {
  readonly data?: string;
  readonly port?: number;
  readonly storageProcesses?: number;
}

async function start(env: Record<string, string> = {}, options: StartOptions = {}) {
  const cluster = await LocalCluster.start(
    {
      directory: join(folder, options.data ?? 'data'),
      host: '127.0.0.1',
      port: options.port ?? 0,
      storageNodes: null,
      storageProcesses: options.storageProcesses,
      commandPath: FAKE,
      env: { ...process.env, FAKE_FOLDER: join(folder, 'fake'), ...env },
      onEvent: (event) => events.push(event),
    },
    (begun) => clusters.push(begun),
  );
  return cluster;
}

const log = (): string[] => readFileSync(join(folder, 'fake/events'), 'utf8').trim().split('\n');
const isAlive = (pid: number | undefined): boolean => {
  try {
    process.kill(pid!, 0);
    return true;
  } catch {
    return false;
  }
};
function listen(port: number): Promise<Server> {
  return new Promise((done) => {
    const server = createServer();
    server.listen(port, '127.0.0.1', () => done(server));
  });
}

describe('a local cluster', () => {
  it('starts six storage nodes and a compute node, and stops the compute node first', async () => {
    const cluster = await start({}, { storageProcesses: 6 });
    expect(cluster.url).toBe('http://127.0.0.1:4321');
    expect(cluster.nodes.map(({ nodeId, az }) => `${az} ${nodeId}`)).toEqual([
      ...['az1 az1-a', 'az1 az1-b', 'az2 az2-a', 'az2 az2-b', 'az3 az3-a', 'az3 az3-b'],
    ]);
    const pids = [...cluster.pids.values()];
    expect(pids.length).toBe(7);
    await cluster.stop();
    expect(pids.some(isAlive)).toBe(false);
    const ends = log().filter((line) => line.startsWith('end'));
    expect(ends[0]).toBe('end compute SIGTERM');
    expect(ends.length).toBe(7);
    expect(existsSync(join(folder, 'data/up.lock'))).toBe(false);
  });

  it('runs the storage nodes of a zone in one process', async () => {
    const cluster = await start();
    expect([...cluster.pids.keys()]).toEqual(['az1', 'az2', 'az3', 'compute']);
    const started = events.flatMap((event) => (event.kind === 'storage-node-ready' ? [event.nodeId] : []));
    expect(started.sort()).toEqual(['az1-a', 'az1-b', 'az2-a', 'az2-b', 'az3-a', 'az3-b']);
    process.kill(cluster.pids.get('az2')!, 'SIGKILL');
    await until(() => events.some((event) => event.kind === 'restarted'), 'restarted');
    expect(events.filter((event) => 'name' in event).map(({ name }) => name)).toEqual(['az2', 'az2']);
  });

  it('gives an override of protections only to the first start of a compute node', async () => {
    const cluster = await start({ TIDEMARK_OVERRIDE_PROTECTION: 'tokens' }, { storageProcesses: 1 });
    process.kill(cluster.pids.get('compute')!, 'SIGKILL');
    await until(() => events.some((event) => event.kind === 'restarted'), 'restarted');
    await cluster.restartCompute();
    expect(readFileSync(join(folder, 'fake/overrides-compute'), 'utf8')).toBe('tokens;;;');
  });

  it('runs them in the requested number of processes, if that divides them evenly', async () => {
    expect([...(await start({}, { storageProcesses: 1 })).pids.keys()]).toEqual(['storage', 'compute']);
    await expect(start({}, { data: 'other', storageProcesses: 4 })).rejects.toMatchObject({
      code: 'BAD_REQUEST',
      nextStep: expect.stringContaining('1, 3 (one for each zone) or 6'),
    });
  });

  it('does not start without one of them', async () => {
    await expect(start({ FAKE_BROKEN: 'az3-b' })).rejects.toMatchObject({
      code: 'CORRUPT',
      message: 'az3-b: told to be broken',
    });
  });

  it('restarts a process that died, and reports that', async () => {
    const cluster = await start({}, { storageProcesses: 6 });
    process.kill(cluster.pids.get('az2-b')!, 'SIGKILL');
    await until(() => events.some((event) => event.kind === 'restarted'), 'restarted');
    expect(events.filter((event) => 'name' in event)).toEqual([
      { kind: 'died', name: 'az2-b', reason: 'SIGKILL', restartInMs: 250 },
      { kind: 'restarted', name: 'az2-b' },
    ]);
    expect(isAlive(cluster.pids.get('az2-b'))).toBe(true);
    // A compute node that was started on an arbitrary port restarts on the same one.
    process.kill(cluster.pids.get('compute')!, 'SIGKILL');
    await until(() => events.filter((event) => event.kind === 'restarted').length === 2, 'compute restarted');
  });

  it('kills a process that does not exit', async () => {
    const cluster = await start({ FAKE_STUBBORN: 'az1-a' }, { storageProcesses: 6 });
    const pid = cluster.pids.get('az1-a');
    await cluster.stop();
    expect(isAlive(pid)).toBe(false);
  });

  it('leaves no process behind when a start fails, and says why', async () => {
    await expect(start({ FAKE_FAIL: 'WRONG_CLUSTER' })).rejects.toMatchObject({
      code: 'WRONG_CLUSTER',
      message: expect.stringContaining('told to fail'),
      nextStep: 'do not',
    });
    const pids = log().map((line) => Number(line.split(' ')[2]));
    await until(() => !pids.some((pid) => pid > 0 && isAlive(pid)), 'all ended');
    expect(existsSync(join(folder, 'data/up.lock'))).toBe(false);
  });

  it('waits for files that a previous process still uses', async () => {
    await start({ FAKE_FAIL: 'IN_USE', FAKE_FAIL_TIMES: '2' });
    expect(log().filter((line) => line.startsWith('start az1-a,az1-b')).length).toBe(3);
  });

  it('keeps its ports, and moves only nodes whose port was taken', async () => {
    const first = await start();
    const before = first.nodes.map(({ address }) => address);
    await first.stop();
    const taken = await listen(Number(before[2]!.split(':')[1]));
    const second = await start();
    const after = second.nodes.map(({ address }) => address);
    expect(after.filter((address, i) => address !== before[i]).length).toBe(1);
    expect(after[2]).not.toBe(before[2]);
    await second.stop();
    taken.close();
    const third = await start();
    expect(third.nodes.map(({ address }) => address)).toEqual(after);
  });

  it('waits for the ports of a previous process that was killed', async () => {
    const data = join(folder, 'data');
    const { nodes } = await prepareLayout(data, '127.0.0.1', null, new Set());
    const ending = await listen(nodes[0]!.port);
    const prepared = prepareLayout(data, '127.0.0.1', null, new Set(), 60_000);
    setTimeout(() => ending.close(), 50);
    expect((await prepared).nodes).toEqual(nodes);
  });

  const startKeeper = () =>
    Keeper.start({
      directory: join(folder, 'data'),
      commandPath: FAKE,
      env: { ...process.env, FAKE_FOLDER: join(folder, 'fake') },
      onEvent: () => {},
    });

  it('stops storage nodes that were kept running for applications when none is left', async () => {
    const keeper = await startKeeper();
    await start();
    await keeper.ended;
  });

  it('waits for a keeper that has the lock and does not listen yet', async () => {
    const starting = startKeeper();
    expect(ownerOf(join(folder, 'data'))).toMatchObject({ isForPrograms: true });
    expect(readEndpoint(join(folder, 'data'))).toBe(null);
    await start();
    await (await starting).ended;
  });

  it('leaves a keeper to an application, unless that yields to `up`', async () => {
    const keeper = await startKeeper();
    const endpoint = readEndpoint(join(folder, 'data'))!;
    await connectToKeeper(endpoint, true);
    const staying = await connectToKeeper(endpoint);
    await expect(start()).rejects.toMatchObject({
      code: 'IN_USE',
      message: expect.stringContaining('applications that have it open'),
    });
    await sendGoodbye(staying!);
    await start();
    await keeper.ended;
  });

  it('refuses a directory or a port in use, and other people’s directories', async () => {
    await start();
    await expect(start()).rejects.toMatchObject({
      code: 'IN_USE',
      message: expect.stringContaining(`process ${process.pid}`),
    });
    const [port = 0] = await freePorts('127.0.0.1', 1, new Set());
    const taken = await listen(port);
    await expect(start({}, { data: 'other', port })).rejects.toMatchObject({
      code: 'IN_USE',
      nextStep: expect.stringContaining('--port'),
    });
    taken.close();
    mkdirSync(join(folder, 'mine'));
    writeFileSync(join(folder, 'mine/thesis.doc'), '');
    await expect(start({}, { data: 'mine' })).rejects.toMatchObject({ code: 'NOT_EMPTY' });
    writeFileSync(join(folder, 'file'), '');
    await expect(start({}, { data: 'file/x' })).rejects.toMatchObject({ code: 'IO_ERROR' });
  });
});

describe('stopping its nodes', () => {
  const stopZone = (data: string, name = 'az1') =>
    requestSwitch(join(folder, data), { action: 'stop', name });
  async function startControlled(): Promise<LocalCluster> {
    const cluster = await start();
    onTestFinished(await serveControl(cluster, () => {}));
    return cluster;
  }

  it('needs the token in the directory itself', async () => {
    const cluster = await startControlled();
    const endpoint = readEndpoint(join(folder, 'data'), 'up')!;
    expect(await connectToKeeper({ ...endpoint, token: 'wrong' })).toBe(null);
    cpSync(join(folder, 'data'), join(folder, 'copy'), { recursive: true });
    for (const data of ['copy', 'missing'])
      await expect(stopZone(data)).rejects.toThrow('no `tidemark up` is running');
    expect(isAlive(cluster.pids.get('az1'))).toBe(true);
    // An application must not take `up` for a keeper.
    expect(readEndpoint(join(folder, 'data'))).toBe(null);
  });

  it('does not use the endpoint of an earlier `up`', async () => {
    (await startControlled()).kill();
    await expect(stopZone('data')).rejects.toThrow('no `tidemark up` is running');
    await start();
    await expect(stopZone('data')).rejects.toThrow('is starting or stopping');
  });

  it('lists the names, accepts repetitions, and shuts down with stopped nodes', async () => {
    const cluster = await startControlled();
    await expect(stopZone('data', 'az 4')).rejects.toMatchObject({
      message: "the cluster has no node or zone 'az 4'",
      nextStep: expect.stringMatching(/az1, az2, az3.* az3-b, compute\./),
    });
    expect((await stopZone('data')).changed).toEqual(['az1-a', 'az1-b']);
    expect((await stopZone('data')).changed).toEqual([]);
    await stopZone('data', 'compute');
    const run = (name: string) => requestSwitch(join(folder, 'data'), { action: 'start', name });
    await stopZone('data', 'az2');
    await expect(run('compute')).rejects.toThrow('needs four storage nodes');
    await run('az2');
    await run('compute');
    await cluster.stop();
    expect([...cluster.pids.values()].some(isAlive)).toBe(false);
    expect(log().filter((line) => line.includes('az1'))).toEqual([expect.stringMatching(/^start/)]);
    expect(log().filter((line) => line.startsWith('start compute')).length).toBe(2);
    expect(events.filter((event) => 'name' in event)).toEqual([]);
  });
});

describe('its directory', () => {
  it('names nodes over three zones', () => {
    expect(nodeNames(7).map(({ nodeId }) => nodeId)).toEqual([
      ...['az1-a', 'az1-b', 'az1-c', 'az2-a', 'az2-b', 'az3-a', 'az3-b'],
    ]);
  });

  it.each([
    ['{', /not JSON/],
    ['{"format":2,"nodes":[]}', /format 2/],
    ['{"format":1,"nodes":[]}', /damaged/],
  ])('with cluster.json %s is refused', async (content, message) => {
    writeFileSync(join(folder, 'cluster.json'), content);
    await expect(prepareLayout(folder, '127.0.0.1', null, new Set())).rejects.toThrow(message);
  });

  it('does not change its number of nodes', async () => {
    await prepareLayout(folder, '127.0.0.1', 9, new Set());
    await expect(prepareLayout(folder, '127.0.0.1', 6, new Set())).rejects.toThrow(/9 storage nodes/);
    expect((await prepareLayout(folder, '127.0.0.1', null, new Set())).nodes.length).toBe(9);
  });

  it('takes the lock of a dead process, but not of a live one', () => {
    const lock = lockDirectory(folder);
    expect(lock.wasStale).toBe(false);
    expect(() => lockDirectory(folder)).toThrow(expect.objectContaining({ code: 'IN_USE' }));
    lock.release();
    for (const stale of [
      '{"pid":999999999,"startedAt":"1"}',
      `{"pid":${process.ppid},"startedAt":"1"}`,
      'garbage',
      '',
    ]) {
      writeFileSync(join(folder, 'up.lock'), stale);
      const taken = lockDirectory(folder);
      expect(taken.wasStale).toBe(true);
      taken.release();
    }
    expect(existsSync(join(folder, 'up.lock'))).toBe(false);
  });
});

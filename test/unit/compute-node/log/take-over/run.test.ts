/**
 * Tests the volume directory and the takeover driver as operators and competing compute nodes use them, over
 * real storage-node cores in memory and in real time.
 */
import { afterEach, describe, expect, it, vi } from 'vitest';
import {
  type DirectoryOptions,
  type NamedVolume,
  openDirectory,
} from '../../../../../compute-node/cluster/io/directory.ts';
import { Registers } from '../../../../../compute-node/cluster/io/registers.ts';
import { StorageLinks } from '../../../../../compute-node/cluster/io/storage-links.ts';
import { openWrittenLog } from '../../../../../compute-node/log/write/io/written-log.ts';
import type { VolumeLog } from '../../../../../compute-node/log/volume-log.ts';
import {
  epochOnceClosed,
  type TakeOverVolumeOptions,
  takeOverVolume,
} from '../../../../../compute-node/log/take-over/io/run.ts';
import type { TakenOver } from '../../../../../compute-node/log/take-over/taken-over.ts';
import { nodeClock } from '../../../../../src/adapters/clock.ts';
import { nodeTimers } from '../../../../../src/adapters/timers.ts';
import { nodeCrc32 } from '../../../../../src/adapters/crc32.ts';
import { silentLogger } from '../../../../../src/adapters/logger.ts';
import { nodeRandom } from '../../../../../src/adapters/random.ts';
import { DEFAULT_DEADLINES } from '../../../../../src/base/deadlines.ts';
import type { ErrorCode } from '../../../../../src/base/errors.ts';
import type { Clock } from '../../../../../src/env/env.ts';
import type { NodeId } from '../../../../../src/log/lsn.ts';
import { encodeCluster } from '../../../../../src/register/codec.ts';
import { REGISTER_FORMAT, type ClusterNode } from '../../../../../src/register/values.ts';
import { TEST_NODES } from '../../../../support/storage/storage-cluster.ts';
import { MemoryTransport } from '../../../../support/log/writer-memory-transport.ts';

const NODE_IDS = TEST_NODES.map(({ nodeId }) => nodeId) as [NodeId, NodeId, NodeId, NodeId, NodeId, NodeId];
const toClose: { close(): void }[] = [];
afterEach(() => {
  for (const thing of toClose.splice(0).reverse()) thing.close();
});

const fails = (code: ErrorCode, message?: RegExp) =>
  expect.objectContaining({
    code,
    nextStep: expect.any(String),
    ...(message && { message: expect.stringMatching(message) }),
  });

function network(): MemoryTransport {
  const transport = new MemoryTransport();
  toClose.push(transport);
  return transport;
}

async function join(transport: MemoryTransport, options: Partial<DirectoryOptions> = {}) {
  const directory = await openDirectory({
    clients: transport.clients,
    nodes: TEST_NODES,
    random: nodeRandom,
    clock: nodeClock,
    timers: nodeTimers,
    logger: silentLogger,
    timeoutMs: 1_500,
    ...options,
  });
  toClose.push(directory);
  return directory;
}

describe('a cluster', () => {
  it('is created once, and found by nodes that start later', async () => {
    const transport = network();
    const [first, rival] = await Promise.all([join(transport), join(transport)]);
    expect(first.cluster.clusterId).toMatch(/^[0-9a-v]{16}$/);
    expect(rival.cluster).toEqual(first.cluster);
    const later = await join(transport, { settings: { lal: 5 } });
    expect(later.cluster).toEqual(first.cluster);
  });

  it('is created only with all nodes, and can be joined with two of them down', async () => {
    const transport = network();
    transport.crash(NODE_IDS[0]);
    await expect(join(transport)).rejects.toEqual(fails('NO_QUORUM', /all listed nodes respond: az1-a/));
    transport.bringBack(NODE_IDS[0]);
    const { cluster } = await join(transport);
    for (const node of [NODE_IDS[0], NODE_IDS[3]]) transport.crash(node);
    expect((await join(transport)).cluster).toEqual(cluster);
  });

  it('names the nodes that did not answer when there are too few', async () => {
    const transport = network();
    for (const node of NODE_IDS.slice(0, 3)) transport.crash(node);
    await expect(join(transport)).rejects.toEqual(fails('NO_QUORUM', /az1-a .*az1-b .*az2-a /));
  });

  it('accepts new addresses, and refuses other nodes', async () => {
    const transport = network();
    const { cluster } = await join(transport);
    const moved = TEST_NODES.map((node, i) => (i === 2 ? { ...node, address: 'elsewhere:1' } : node));
    expect((await join(transport, { nodes: moved })).cluster).toEqual({ ...cluster, nodes: moved });
    const renamed: ClusterNode[] = TEST_NODES.map((node, i) => (i === 2 ? { ...node, az: 'az1' } : node));
    const seven = [...TEST_NODES, { nodeId: 'az3-c' as NodeId, az: 'az3', address: 'x:1' }];
    await expect(join(transport, { nodes: seven })).rejects.toEqual(fails('WRONG_CLUSTER'));
    await expect(join(transport, { nodes: renamed })).rejects.toEqual(fails('WRONG_CLUSTER'));
    await expect(join(network(), { nodes: renamed })).rejects.toEqual(
      fails('BAD_REQUEST', /two storage nodes in each/),
    );
  });

  it('is found through any one of its nodes', async () => {
    const transport = network();
    const { cluster } = await join(transport);
    expect((await join(transport, { nodes: TEST_NODES.slice(3, 4) })).cluster).toEqual(cluster);
  });

  it('is not created again if some nodes already belong to one', async () => {
    const transport = network();
    const foreign = {
      format: REGISTER_FORMAT,
      clusterId: 'foreign',
      nodes: TEST_NODES,
      draining: [],
      constants: { lal: 1, leaseTermMs: 1, defaultPgPages: 1 },
    } as const;
    const accept = {
      clusterId: 'foreign',
      key: 'cluster',
      ballot: { number: 1, writerId: 'x' },
      version: 1,
      value: encodeCluster(foreign),
    };
    await transport.clients.get(NODE_IDS[5])?.call('registerAccept', accept, { timeoutMs: 500 });
    // The node that knows the cluster responds like an empty one when the register is read.
    const silent = new Map(transport.clients);
    const client = transport.clients.get(NODE_IDS[5]);
    const empty = transport.clients.get(NODE_IDS[4]);
    if (client === undefined || empty === undefined) throw new Error('no client');
    silent.set(NODE_IDS[5], {
      ...client,
      call: (method, request, options) =>
        (method === 'status' ? client : empty).call(method, request, options),
    });
    await expect(join(transport, { clients: silent })).rejects.toEqual(
      fails('WRONG_CLUSTER', /belongs to cluster foreign/),
    );
  });
});

describe('volumes', () => {
  it('are created, found and listed by name', async () => {
    const directory = await join(network());
    expect(await directory.lookup('main')).toBeNull();
    expect(await directory.list()).toEqual([]);
    const main = await directory.createVolume('main');
    const dev = await directory.createVolume('dev', { pgPages: 4, windowMs: 60_000 });
    expect(main.volume).not.toBe(dev.volume);
    expect(await directory.lookup('main')).toEqual(main);
    expect(await directory.list()).toEqual([dev, main]);
  });

  it('have one creator per name', async () => {
    const transport = network();
    const [a, b] = await Promise.all([join(transport), join(transport)]);
    const created = await Promise.allSettled([a.createVolume('main'), b.createVolume('main')]);
    const made = created.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
    const refused = created.flatMap((result) => (result.status === 'rejected' ? [result.reason] : []));
    expect(refused).toEqual([fails('VOLUME_EXISTS')]);
    expect(await a.lookup('main')).toEqual(made[0]);
    await expect(a.createVolume('main')).rejects.toEqual(fails('VOLUME_EXISTS'));
  });

  it('refuse invalid names', async () => {
    const directory = await join(network());
    for (const name of ['', 'Main', '-a', 'a_b', 'x'.repeat(64), 'v2', 'health', 'a/b', 'main@now']) {
      await expect(directory.createVolume(name)).rejects.toEqual(fails('BAD_NAME'));
      await expect(directory.lookup(name)).rejects.toEqual(fails('BAD_NAME'));
    }
    await expect(directory.createVolume('a')).resolves.toMatchObject({ name: 'a' });
    await expect(directory.createVolume(`9${'x'.repeat(62)}`)).resolves.toBeDefined();
  });

  it('list needs three nodes, and finds what only four know', async () => {
    const transport = network();
    const directory = await join(transport);
    transport.crash(NODE_IDS[0]);
    transport.crash(NODE_IDS[1]);
    const main = await directory.createVolume('main');
    const back = NODE_IDS.slice(0, 2);
    for (const node of back) transport.bringBack(node);
    await expect.poll(() => back.every((node) => transport.cluster.core(node)?.isIntact)).toBe(true);
    transport.crash(NODE_IDS[2]);
    transport.crash(NODE_IDS[3]);
    expect(await directory.list()).toEqual([main]);
    for (const node of NODE_IDS.slice(0, 2)) transport.crash(node);
    await expect(directory.list()).rejects.toEqual(fails('NO_QUORUM'));
  });
});

describe('registers', () => {
  it('let each of many competing proposers succeed', async () => {
    const transport = network();
    const { cluster } = await join(transport);
    const add = (current: Uint8Array | null, id: number) => new Uint8Array([...(current ?? []), id]);
    const rivals = [0, 1, 2, 3].map(
      () =>
        new Registers({
          clients: transport.clients,
          clusterId: cluster.clusterId,
          random: nodeRandom,
          clock: nodeClock,
          timers: nodeTimers,
        }),
    );
    const mine = rivals.map((registers, id) =>
      registers.change('name/counted', NODE_IDS, (current) =>
        current?.includes(id) === true ? null : add(current, id),
      ),
    );
    await Promise.all(mine);
    const { value } = await (rivals[0] as Registers).read('name/counted', NODE_IDS);
    expect([...(value ?? [])].sort()).toEqual([0, 1, 2, 3]);
  });

  it('are changed only after a precondition has completed, whichever proposer intervenes', async () => {
    const transport = network();
    const { registers } = await join(transport);
    const { registers: rival } = await join(transport);
    const key = 'name/ahead';
    const add = (id: number) => (current: Uint8Array | null) => new Uint8Array([...(current ?? []), id]);
    let done = (): void => {};
    const before = new Promise<void>((resolve) => {
      done = resolve;
    });
    const changing = registers.change(key, NODE_IDS, add(1), before);
    await new Promise((resolve) => setTimeout(resolve, 50));
    expect((await registers.read(key, NODE_IDS)).value).toBeNull();
    await rival.change(key, NODE_IDS, add(2));
    done();
    expect((await changing).content.value).toEqual(new Uint8Array([2, 1]));

    const failed = Promise.reject(new Error('not done'));
    await expect(registers.change(key, NODE_IDS, add(3), failed)).rejects.toThrow('not done');
    expect((await registers.read(key, NODE_IDS)).value).toEqual(new Uint8Array([2, 1]));
  });

  it('are created once, and keep the value of a faster proposer', async () => {
    const { registers } = await join(network());
    const made = await registers.create('name/made', NODE_IDS, new Uint8Array([1]));
    expect(made).toMatchObject({ changed: true, content: { value: new Uint8Array([1]), version: 1 } });
    await registers.change('name/taken', NODE_IDS, () => new Uint8Array([2]));
    const late = await registers.create('name/taken', NODE_IDS, new Uint8Array([1]));
    expect(late).toMatchObject({ changed: false, content: { value: new Uint8Array([2]) } });
  });
});

describe('taking over', () => {
  async function cluster() {
    const transport = network();
    const directory = await join(transport);
    const name = await directory.createVolume('main', { pgPages: 4 });
    const take = (computeId: string, options: Partial<TakeOverVolumeOptions> = {}): Promise<TakenOver> =>
      takeOverVolume({
        name,
        cluster: directory.cluster,
        clients: transport.clients,
        computeId,
        force: options.force ?? false,
        ownLastEpoch: options.ownLastEpoch ?? null,
        timeoutMs: options.timeoutMs ?? 5_000,
        random: nodeRandom,
        clock: options.clock ?? nodeClock,
        timers: options.timers ?? nodeTimers,
        probe: options.probe,
        responds: options.responds,
        crc32: nodeCrc32,
        logger: silentLogger,
      });
    const hold = async (computeId: string, options: { force?: boolean; clock?: Clock } = {}) => {
      const takenOver = await take(computeId, options);
      const links = new StorageLinks({
        clients: transport.clients,
        clusterId: directory.cluster.clusterId,
        computeId,
        computeUrl: `http://${computeId}:8080`,
        clock: nodeClock,
        timers: nodeTimers,
      });
      toClose.push(links);
      const volume = openWrittenLog({
        takenOver,
        cluster: () => directory.cluster,
        links,
        random: nodeRandom,
        clock: nodeClock,
        timers: nodeTimers,
        crc32: nodeCrc32,
        logger: silentLogger,
      });
      toClose.push({ close: () => void volume.close() });
      await new Promise((resolve) => setTimeout(resolve, 300));
      return volume;
    };
    return { transport, directory, name, take, hold };
  }

  it('opens a created volume with the settings it was created with', async () => {
    const { take } = await cluster();
    const takenOver = await take('c1');
    expect(takenOver.manifest.pgPages).toBe(4);
    expect(takenOver.manifest.runs).toMatchObject([{ id: 0, firstLsn: 1, lastLsn: null, parent: null }]);
    expect(takenOver.vdl).toBe(0);
  });

  it('leaves a volume to its live primary, and says where that is', async () => {
    const { take, hold } = await cluster();
    const volume = await hold('c1');
    await expect(take('c2')).rejects.toMatchObject({
      code: 'VOLUME_HELD',
      message: expect.stringContaining('c1 at http://c1:8080'),
      nextStep: expect.stringContaining('or stop that compute node'),
    });
    // The primary's own next incarnation may take over, and so may a failover.
    const again = await take('c1');
    expect(again.epoch.number).toBeGreaterThan(volume.epoch.number);
    const forced = await take('c2', { force: true });
    expect(forced.epoch.number).toBeGreaterThan(again.epoch.number);
  });

  describe('from a silent primary', () => {
    /** With these deadlines, every heartbeat is too old. */
    const impatient = (stalledMs: number) => ({
      ...nodeTimers,
      deadlines: { ...DEFAULT_DEADLINES, silentMs: 0, stalledMs },
    });

    it.each(['stalled', 'reopening'])(
      'waits while it is %s, and then leaves it the volume',
      async (state) => {
        const { take, hold } = await cluster();
        await hold('c1');
        const timers = impatient(1e9);
        const resume = async () => {
          await new Promise((resolve) => setTimeout(resolve, 200));
          timers.deadlines.silentMs = 1e9;
        };
        const probe = async () => {
          const resumed = resume();
          return { whenRunning: state === 'stalled' ? resumed : Promise.resolve() };
        };
        const responds = async () => state === 'reopening';
        await expect(take('c2', { timers, probe, responds })).rejects.toMatchObject({ code: 'VOLUME_HELD' });
      },
    );

    it.each([
      ['its machine does not answer', 1e9, null, false],
      ['another process has its address', 1e9, { whenRunning: Promise.resolve() }, false],
      ['it responds but stays without heartbeats', 500, { whenRunning: Promise.resolve() }, true],
      ['it stays stalled', 500, { whenRunning: new Promise<void>(() => undefined) }, false],
    ])('goes ahead if %s', async (_, stalledMs, found, isItself) => {
      const { take, hold } = await cluster();
      const volume = await hold('c1');
      const { epoch } = await take('c2', {
        timers: impatient(stalledMs),
        probe: async () => found,
        responds: async () => isItself,
      });
      expect(epoch.number).toBeGreaterThan(volume.epoch.number);
    });
  });

  /** Calls `epochOnceClosed` with a clock that shows `time.ms`. */
  function closing(log: VolumeLog, hasReadLease: boolean, time = { ms: 0 }) {
    vi.spyOn(log, 'status').mockReturnValue({ ...log.status(), hasReadLease });
    const now = () => ({ monotonicMs: time.ms, wallMicros: time.ms * 1_000 });
    return epochOnceClosed(Promise.resolve({ log }), { ...nodeClock, now, uptimeMs: () => time.ms });
  }

  it('looks for a primary if it may have slept through a takeover, before or while it closed the volume', async () => {
    const volume = await (await cluster()).hold('c1');
    expect((await closing(volume, false))()).toBeNull();
    const time = { ms: 0 };
    const ownLastEpoch = await closing(volume, true, time);
    expect(ownLastEpoch()).toEqual(volume.epoch);
    time.ms = 1_500;
    expect(ownLastEpoch()).toBeNull();
  });

  it('continues from an epoch that it ended itself without looking for a primary, unless others were faster', async () => {
    const { take, hold } = await cluster();
    const volume = await hold('c1');
    const ownLastEpoch = await closing(volume, true);
    await volume.close();
    expect(ownLastEpoch()).toEqual(volume.epoch);
    const next = await take('c1', { ownLastEpoch: ownLastEpoch() });
    expect(next.epoch.number).toBe(volume.epoch.number + 1);

    const deposed = await hold('c1');
    const noneOfOurs = await closing(deposed, true);
    const rival = await hold('c2', { force: true });
    await expect.poll(noneOfOurs).toBeNull();
    await expect(take('c1', { ownLastEpoch: noneOfOurs() })).rejects.toEqual(fails('VOLUME_HELD'));
    // Even from a long-expired epoch, the rival is detected by its higher epoch.
    const old = take('c1', { ownLastEpoch: volume.epoch });
    await expect(old).rejects.toEqual(fails('VOLUME_HELD'));
    expect(rival.writable).toBe(true);
  });

  it('lets concurrent takeovers win one at a time', async () => {
    const { take } = await cluster();
    const results = await Promise.allSettled(['c1', 'c2', 'c3'].map((id) => take(id, { force: true })));
    const won = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
    const lost = results.flatMap((result) => (result.status === 'rejected' ? [result.reason] : []));
    expect(won.length).toBeGreaterThan(0);
    for (const error of lost) expect(error).toEqual(fails('DEPOSED'));
    expect(new Set(won.map(({ epoch }) => epoch.number)).size).toBe(won.length);
    // Each builds on the previous one, with one run per epoch.
    const last = won.sort((a, b) => a.epoch.number - b.epoch.number).at(-1);
    const ids = last?.manifest.runs.map((run) => run.id) ?? [];
    expect(ids).toEqual(ids.map((_, i) => i));
  });

  it('leaves the volume to the fastest of several nodes that find no primary at the same time', async () => {
    const { hold } = await cluster();
    // The slow clock keeps them from timing out before they hear the winner, however busy this machine is.
    const clock: Clock = {
      ...nodeClock,
      now: () => ({ ...nodeClock.now(), monotonicMs: nodeClock.now().monotonicMs / 50 }),
    };
    const results = await Promise.allSettled(['c1', 'c2', 'c3', 'c4'].map((id) => hold(id, { clock })));
    const lost = results.flatMap((result) => (result.status === 'rejected' ? [result.reason] : []));
    expect(lost).toEqual([fails('VOLUME_HELD'), fails('VOLUME_HELD'), fails('VOLUME_HELD')]);
  });

  it('waits for a quorum, and goes on as soon as there is one', async () => {
    const { transport, take } = await cluster();
    for (const node of NODE_IDS.slice(0, 4)) transport.crash(node);
    await expect(take('c1', { timeoutMs: 300 })).rejects.toEqual(fails('NO_QUORUM', /az1-a/));
    const taking = take('c1');
    await new Promise((resolve) => setTimeout(resolve, 400));
    transport.bringBack(NODE_IDS[0]);
    transport.bringBack(NODE_IDS[1]);
    expect((await taking).installed.length).toBeGreaterThanOrEqual(4);
  });

  it('does not know a name without a volume', async () => {
    const { directory, transport, name } = await cluster();
    const gone = { ...name, volume: null } as unknown as NamedVolume;
    const taking = takeOverVolume({
      name: gone,
      cluster: directory.cluster,
      clients: transport.clients,
      computeId: 'c1',
      force: false,
      random: nodeRandom,
      clock: nodeClock,
      timers: nodeTimers,
      crc32: nodeCrc32,
      logger: silentLogger,
    });
    await expect(taking).rejects.toEqual(fails('VOLUME_NOT_FOUND'));
  });
});

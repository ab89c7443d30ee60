/** Combined peeks, and the calls that they save a takeover, over real storage-node cores. */
import { expect, it, onTestFinished } from 'vitest';
import { openDirectory } from '../../../../compute-node/cluster/io/directory.ts';
import { surveyFrom } from '../../../../compute-node/cluster/io/primary-survey.ts';
import { StorageLinks } from '../../../../compute-node/cluster/io/storage-links.ts';
import type { Engine } from '../../../../compute-node/engine/api.ts';
import { Calls } from '../../../../compute-node/log/take-over/calls.ts';
import { Fencing } from '../../../../compute-node/log/take-over/fence.ts';
import { takeOverVolume } from '../../../../compute-node/log/take-over/io/run.ts';
import { readManifest } from '../../../../compute-node/cluster/io/volume-registers.ts';
import type { Engines } from '../../../../compute-node/volumes/engines.ts';
import { OpenVolumes } from '../../../../compute-node/volumes/open.ts';
import { nodeClock } from '../../../../src/adapters/clock.ts';
import { nodeCrc32 } from '../../../../src/adapters/crc32.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { nodeRandom } from '../../../../src/adapters/random.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import { MAX_PEEKS } from '../../../../src/messages/peek.ts';
import type { StorageNodeClient } from '../../../../src/messages/transport.ts';
import { decodeRetention, encodeRetention } from '../../../../src/register/codec.ts';
import { placeOf } from '../../../../src/register/place.ts';
import { peekAt, Registers } from '../../../../storage-node/core/registers/acceptor.ts';
import { TEST_NODES } from '../../../support/storage/storage-cluster.ts';
import { MemoryTransport } from '../../../support/log/writer-memory-transport.ts';

const KEY = 'retention/peeked';
const BALLOT = { number: 5, writerId: 'w' };
const members = TEST_NODES.map(({ nodeId }) => nodeId);
const common = { clock: nodeClock, timers: nodeTimers, random: nodeRandom, logger: silentLogger };

async function start() {
  const transport = new MemoryTransport();
  const calls: string[] = [];
  const clients = new Map(transport.clients);
  for (const [node, client] of transport.clients) {
    // No call times out, however busy this machine is.
    const call: StorageNodeClient['call'] = (method, request) => {
      calls.push(method);
      return client.call(method, request, { timeoutMs: 60_000 });
    };
    clients.set(node, { ...client, call });
  }
  const directory = await openDirectory({ ...common, clients, nodes: TEST_NODES });
  // This stops only the periodic reads, which would be counted.
  directory.close();
  const { clusterId } = directory.cluster;
  const links = new StorageLinks({ ...common, clients, clusterId, computeId: 'c', computeUrl: 'http://c' });
  const open: Engines['open'] = async (log) => {
    await directory.settings.read((await log).volume);
    return { status: () => ({ connections: 0, transfers: 0 }), close: async () => {} } as unknown as Engine;
  };
  const now = nodeClock.now();
  const volumes = new OpenVolumes({
    ...{ ...common, computeId: 'c', directory, clients, links, crc32: nodeCrc32 },
    ...{ engines: { open } as Engines, commitTimeoutMs: 5_000, maxOpenVolumes: 100 },
    // With a clock that stands still, a takeover waits for all six installs, and leaves none for the writer to repeat.
    takeOver: (options) => takeOverVolume({ ...options, clock: { ...nodeClock, now: () => now } }),
  });
  onTestFinished(async () => {
    await volumes.close();
    links.close();
    transport.close();
  });
  const { cluster } = transport;
  const proposal = (version: number, value = Uint8Array.of(version)) => ({
    clusterId,
    key: KEY,
    ballot: BALLOT,
    version,
    value,
  });
  return {
    ...{ transport, cluster, clusterId, clients, directory, volumes, proposal },
    accept(version: number, nodes = members) {
      for (const node of nodes) cluster.ask(node, 'registerAccept', proposal(version));
    },
    async closedVolume(name: string) {
      const named = await directory.createVolume(name);
      await (await volumes.get(name)).log.confirmReadable();
      await volumes.end(named, new TidemarkError('UNAVAILABLE', 'closed'));
      return named;
    },
    async callsOf(work: () => Promise<unknown>) {
      calls.length = 0;
      await work();
      const counts: Record<string, number> = {};
      for (const method of calls) counts[method] = (counts[method] ?? 0) + 1;
      return counts;
    },
  };
}

it('opens a volume with four writes and two peeks, which concurrent openings share', async () => {
  const { volumes, closedVolume, callsOf } = await start();
  const names = Array.from({ length: 12 }, (_, at) => `shop-${at}`);
  await Promise.all(['alone', ...names].map(closedVolume));
  const writes = (count: number) => ({
    registerPrepare: count,
    fence: count,
    registerAccept: count,
    install: count,
  });
  expect(await callsOf(() => volumes.get('alone'))).toEqual({ ...writes(6), peek: 12 });
  const { peek, ...others } = await callsOf(() => Promise.all(names.map((name) => volumes.get(name))));
  expect(others).toEqual(writes(6 * names.length));
  expect(peek).toBeLessThanOrEqual(3 * names.length);
});

it('shows a reader what was committed while an earlier round was in flight', async () => {
  const { directory, cluster, accept } = await start();
  accept(1);
  const earlier = directory.peeks.register(KEY);
  cluster.pump();
  accept(2);
  expect(await Promise.all([earlier, directory.peeks.register(KEY)])).toMatchObject([
    { version: 1 },
    { version: 2 },
  ]);
});

it('proves nothing unless four acceptors agree', async () => {
  const { directory, accept } = await start();
  accept(1);
  accept(2, members.slice(0, 3));
  expect(await directory.peeks.register(KEY)).toBeNull();
});

it('does not take a refused register for an empty one', async () => {
  const { directory, cluster, proposal } = await start();
  for (const node of members) cluster.ask(node, 'registerAccept', proposal(1, new Uint8Array(100_000)));
  expect(await directory.peeks.register(KEY)).toBeNull();
});

it('serves more readers than fit into a call, beside a frozen zone', async () => {
  const { directory, clients, accept } = await start();
  accept(1);
  for (const node of members.slice(0, 2))
    clients.set(node, { ...clients.get(node)!, call: () => new Promise(() => {}) });
  const others = Array.from({ length: 3 * MAX_PEEKS }, (_, at) => `${KEY}-${at}`);
  const found = await Promise.all([...others, KEY].map((key) => directory.peeks.register(key)));
  expect(found.map((content) => content?.version)).toEqual([...others.map(() => 0), 1]);
});

it('reports a value only once it is durable', async () => {
  const { cluster, clusterId, proposal } = await start();
  const node = members[0]!;
  const versions: unknown[] = [];
  cluster.stalledDisks.add(node);
  cluster.send(node, 'registerAccept', proposal(1), () => {});
  cluster.send(node, 'peek', { clusterId, keys: [KEY], names: [] }, ({ registers }) =>
    versions.push(registers[0]?.acceptedVersion),
  );
  cluster.pump();
  expect(versions).toEqual([]);
  cluster.stalledDisks.clear();
  cluster.pump();
  expect(versions).toEqual([1]);
});

it('gets no vote from an acceptor that has lost state', async () => {
  const core = (await start()).cluster.core(members[0]!)!;
  const registers = new Registers();
  registers.recall({
    kind: 'register',
    key: KEY,
    promised: BALLOT,
    acceptedBallot: BALLOT,
    acceptedVersion: 1,
  });
  expect(peekAt(core, registers, KEY).refusal?.code).toBe('QUARANTINED');
  expect(peekAt(core, registers, 'name/other').refusal).toBeNull();
  registers.isTrusted = false;
  expect(peekAt(core, registers, 'name/other').refusal?.code).toBe('QUARANTINED');
});

it("replaces a survey only with four reports of the volume's own segments", async () => {
  const { directory, closedVolume } = await start();
  const { volume } = await closedVolume('main');
  const { reports } = (await directory.peeks.opening('main'))!;
  expect(surveyFrom(volume, reports, nodeTimers)).toMatchObject({ primary: null, highestEpochNumber: 2 });
  expect(surveyFrom(volume, reports.slice(0, 3), nodeTimers)).toBeNull();
  expect(surveyFrom('other' as VolumeId, reports, nodeTimers)).toBeNull();
});

it('learns of a drop from the replies to its fences', async () => {
  const { directory, volumes, closedVolume, callsOf } = await start();
  const named = await closedVolume('main');
  await directory.registers.changeVolume('retention', named.volume, placeOf(named), (value) =>
    encodeRetention({ ...decodeRetention(value!), dropped: true }),
  );
  const calls = await callsOf(() =>
    expect(volumes.get('main')).rejects.toMatchObject({ code: 'VOLUME_DROPPED' }),
  );
  expect(calls).toEqual({ peek: 12, registerPrepare: 6, fence: 6 });
});

it('ignores the peeks of fenced nodes that are not acceptors', async () => {
  const { directory, cluster, clusterId } = await start();
  const manifest = await readManifest(directory.registers, await directory.createVolume('main'));
  const calls = new Calls();
  const fencing = new Fencing(
    { clusterId, epoch: BALLOT, calls, peekKey: KEY, onDeposed: () => {} },
    manifest,
  );
  fencing.decide();
  expect(fencing.peeksOf(members)).toBeNull();
  for (const { token, node, method, body } of calls.takeOutgoing())
    calls.deliver({ kind: 'answered', token, body: cluster.ask(node, method, body) });
  expect(fencing.peeksOf(members.slice(0, 2))).toHaveLength(2);
});

it('does not wait for the peek of a silent acceptor once four segments have promised', async () => {
  const { directory, cluster, clusterId } = await start();
  const manifest = await readManifest(directory.registers, await directory.createVolume('main'));
  const calls = new Calls();
  const fencing = new Fencing(
    { clusterId, epoch: BALLOT, calls, peekKey: KEY, onDeposed: () => {} },
    manifest,
  );
  fencing.decide();
  const outgoing = calls.takeOutgoing();
  const acceptors = outgoing.slice(1).map(({ node }) => node);
  for (const { token, node, method, body } of outgoing.slice(0, 4)) {
    expect(fencing.peeksOf(acceptors)).toBeNull();
    calls.deliver({ kind: 'answered', token, body: cluster.ask(node, method, body) });
  }
  expect(fencing.peeksOf(acceptors)).toHaveLength(3);
});

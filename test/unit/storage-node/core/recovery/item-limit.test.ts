import { expect, it, onTestFinished } from 'vitest';
import { openDirectory } from '../../../../../compute-node/cluster/io/directory.ts';
import { nodeClock } from '../../../../../src/adapters/clock.ts';
import { silentLogger } from '../../../../../src/adapters/logger.ts';
import { nodeRandom } from '../../../../../src/adapters/random.ts';
import { nodeTimers } from '../../../../../src/adapters/timers.ts';
import { GIB, MIB } from '../../../../../src/base/limits.ts';
import type { NodeId, VolumeId } from '../../../../../src/log/lsn.ts';
import { encodeName } from '../../../../../src/register/codec.ts';
import { REGISTER_FORMAT } from '../../../../../src/register/values.ts';
import { planStorageMemory } from '../../../../../storage-node/memory.ts';
import { StorageCluster, TEST_CLUSTER, TEST_NODES } from '../../../../support/storage/storage-cluster.ts';
import { MemoryTransport } from '../../../../support/log/writer-memory-transport.ts';

it('warns before the limit, and then refuses only a record that no node has', () => {
  const cluster = new StorageCluster({ limits: { maxItems: 5 } });
  const [a, b] = cluster.nodeIds as [NodeId, NodeId];
  const enter = (node: NodeId, name: string, volume: string | null = name) => {
    const place = { registerMembers: cluster.nodeIds, registerGeneration: 0 };
    const value = encodeName({ format: REGISTER_FORMAT, name, volume: volume as VolumeId | null, ...place });
    const proposal = { key: `volume/${name}`, ballot: { number: 1, writerId: 'p' }, version: 1, value };
    const { accepted, refusal } = cluster.ask(node, 'registerAccept', {
      clusterId: TEST_CLUSTER,
      ...proposal,
    });
    cluster.advance(1_200);
    return refusal?.code ?? accepted;
  };
  const warnings = () => cluster.logs.filter(({ node, level }) => node === a && level === 'warn').length;
  expect(['v1', 'v2', 'v3', 'v4', 'v5'].map((name) => enter(a, name) === true && warnings())).toEqual([
    0, 0, 0, 1, 1,
  ]);
  expect(cluster.ask(b, 'status', { clusterId: '' })).toMatchObject({ items: 5, maxItems: 5 });
  expect([enter(a, 'v6'), enter(b, 'v6')]).toEqual(['TOO_MANY_VOLUMES', 'TOO_MANY_VOLUMES']);
  expect([enter(a, 'v5'), enter(b, 'v5'), enter(a, 'v6', null)]).toEqual([true, true, true]);
});

it('fails the creation of a volume with its own code, and lets existing volumes change', async () => {
  const transport = new MemoryTransport();
  onTestFinished(() => transport.close());
  const adapters = { random: nodeRandom, clock: nodeClock, timers: nodeTimers, logger: silentLogger };
  const directory = await openDirectory({ ...adapters, clients: transport.clients, nodes: TEST_NODES });
  onTestFinished(() => directory.close());
  const { volume } = await directory.createVolume('main');
  for (const { nodeId } of TEST_NODES.slice(0, 3))
    Object.assign(transport.cluster.core(nodeId)!.limits, { maxItems: 1 });
  await expect(directory.createVolume('other')).rejects.toMatchObject({ code: 'TOO_MANY_VOLUMES' });
  await directory.settings.change(volume, { foreignKeys: false });
  await directory.records.giveUp(volume);
  expect(await directory.records.read(volume)).toBeNull();
});

it('derives the limit from the memory and from the heap, whichever is shorter', () => {
  const volumes = (...plan: [number, number, number]) => planStorageMemory(...plan).coreLimits.maxItems / 6;
  expect(volumes(8 * GIB, 1, 2 * GIB)).toBeGreaterThan(100_000);
  expect(volumes(8 * GIB, 1, 512 * MIB)).toBeLessThan(50_000);
  expect(volumes(1 * GIB, 1, 4 * GIB)).toBeLessThan(50_000);
});

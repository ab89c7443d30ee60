/** Moves a dropped volume that has a clone, over real storage-node cores in memory. */
import { expect, it, onTestFinished } from 'vitest';
import { openDirectory } from '../../../../compute-node/cluster/io/directory.ts';
import { NO_REGIONS } from '../../../../compute-node/features/global/link/context.ts';
import { DroppedMembers, droppedParents } from '../../../../compute-node/operations/dropped-members.ts';
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import { type NodeId, toPageNumber, toPgIndex } from '../../../../src/log/lsn.ts';
import { common, computeNode, POLLING } from '../../../support/features/global/memory-regions.ts';
import { TEST_NODES } from '../../../support/storage/storage-cluster.ts';
import { untilTruthy } from '../../../support/until.ts';
import { MemoryTransport } from '../../../support/log/writer-memory-transport.ts';

const PG = toPgIndex(0);
const NODES = [...TEST_NODES, { nodeId: 'az1-c' as NodeId, az: 'az1', address: 'az1-c:1' }];

async function droppedParent() {
  const transport = new MemoryTransport(NODES);
  const { clients, cluster } = transport;
  const directory = await openDirectory({
    ...common,
    clients,
    nodes: NODES,
    settings: { defaultPgPages: 100 },
  });
  const node = computeNode(transport, directory, 'compute', NO_REGIONS);
  const { timelines } = node;
  onTestFinished(async () => {
    await node.close();
    directory.close();
    transport.close();
  });
  await directory.createVolume('parent', { foreignKeys: true });
  const { log } = await node.volumes.get('parent');
  const body = new Uint8Array(PAGE_SIZE_BYTES).fill(7);
  await log.whenDurable(log.submit({ changes: [{ page: toPageNumber(2), kind: 'image', body }] }).cpl);
  await timelines.clone({ name: 'parent', pointInTime: null }, 'clone');
  const { volume, vdl } = log;
  const { members } = log.members.pgs[0]!;
  const leaving = members.find((one) => one.startsWith('az1'))!;
  const taker = NODES.find(({ nodeId }) => !members.includes(nodeId))!.nodeId;
  const six = members.map((one) => (one === leaving ? taker : one));
  return {
    ...{ transport, directory, timelines, volume, vdl, members, leaving, taker, six, log },
    drop: () => timelines.drop('parent', { force: true }),
    access: () => DroppedMembers.open({ ...common, directory, clients }, volume),
    segmentOn: (nodeId: NodeId) => cluster.core(nodeId)?.segments.get(volume, PG) ?? null,
  };
}

it('removes a member only after its replacement has the pages', async () => {
  const { transport, drop, access, segmentOn, members, leaving, taker, six, vdl } = await droppedParent();
  await drop();
  for (const member of members) transport.cluster.cut(taker, member);
  await (await access()).propose(PG, six);
  await untilTruthy(async () => (await (await access()).read()) && segmentOn(taker), POLLING);
  expect((await (await access()).read()).pgs).toMatchObject([{ members, proposed: six }]);
  expect(segmentOn(leaving)).not.toBeNull();

  transport.cluster.heal();
  await untilTruthy(async () => (await (await access()).read()).changes.length === 0, POLLING);
  expect(segmentOn(taker)).toMatchObject({ isHydrated: true, isDropped: true, scl: vdl });
  await untilTruthy(async () => (await (await access()).read()) && segmentOn(leaving) === null, POLLING);
});

it('copies again to a newcomer that the writer added, which may have missed the last commits', async () => {
  const { transport, drop, access, segmentOn, members, taker, six, log } = await droppedParent();
  for (const member of members) transport.cluster.cut(taker, member);
  log.members.propose(PG, six);
  await untilTruthy(() => segmentOn(taker), POLLING);
  await drop();
  transport.cluster.heal();
  await untilTruthy(() => segmentOn(taker)?.isHydrated, POLLING);
  for (const member of members) transport.cluster.cut(taker, member);
  expect((await (await access()).read()).pgs).toMatchObject([{ members, proposed: six }]);
  expect(segmentOn(taker)?.isHydrated).toBe(false);
  transport.cluster.heal();
  await untilTruthy(async () => (await (await access()).read()).changes.length === 0, POLLING);
});

it('moves although an interrupted takeover has left a higher promise', async () => {
  const { transport, directory, drop, access, segmentOn, volume, members, leaving, six, log } =
    await droppedParent();
  const { clusterId } = directory.cluster;
  const { configVersion } = log.members.pgs[0]!;
  const epoch = { number: 50, writerId: 'interrupted' };
  transport.cluster.ask(leaving, 'fence', { clusterId, volume, pg: PG, configVersion, epoch });
  await drop();
  await (await access()).propose(PG, six);
  await untilTruthy(async () => (await (await access()).read()) && segmentOn(leaving) === null, POLLING);
  expect((await (await access()).read()).pgs[0]?.members).not.toEqual(members);
});

it('reverts a move, moves the registers, and is still deleted with its last clone', async () => {
  const { directory, timelines, drop, access, segmentOn, volume, members, taker, six } =
    await droppedParent();
  expect(await droppedParents(directory)).toEqual([]);
  await drop();
  expect(await droppedParents(directory)).toMatchObject([{ volume }]);
  await (await access()).propose(PG, six);
  await (await access()).revert(PG);
  await (await access()).moveRegisters(six);
  expect(await (await access()).read()).toMatchObject({
    pgs: [{ members, proposed: null }],
    registers: { members: six, generation: 1 },
  });
  await timelines.drop('clone', { force: true });
  await expect(access()).rejects.toMatchObject({ code: 'VOLUME_DROPPED' });
  await untilTruthy(() => [...members, taker].every((node) => segmentOn(node) === null), POLLING);
});

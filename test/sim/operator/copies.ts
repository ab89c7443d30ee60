/**
 * The operator starts a copy of the cluster beside the original, and later switches it off.
 *
 * Invariant: the original notices nothing. Its nodes keep running and stay out of quarantine, and its writes continue.
 */
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { Workload } from '../cluster/client.ts';
import type { DiskImage, SimStorageNode } from '../cluster/storage-node.ts';
import { Copy } from './copy.ts';
import { changeAddress } from './lists.ts';
import { replaceNode } from './moves.ts';
import { COPY } from './network.ts';
import { configsOf, join, namesOf, type Operator, OUTAGE_MS, RETURN_MS } from './operator.ts';

const LOOK_EVERY_MS = 200;
/** A node tries another address after a second or two. */
const TEMPTING_MS = 4_000;

export async function runCopy(operator: Operator): Promise<void> {
  const { cluster, chance } = operator;
  for (let spares = operator.choose('spares', [0, 1, 1, 2]); spares > 0; spares -= 1)
    await operator.addSpare(chance.pick(operator.seated()).az);
  await operator.untilHealed();
  const copy = await takeImages(operator);
  const isWhole = copy.nodes.length === operator.living.length && operator.choices.images !== 'staggered';
  const stopWatching = watchOriginal(operator, copy);
  if (isWhole && operator.choose('copyRanElsewhere', [false, false, true]))
    await runElsewhere(operator, copy);
  const hasShortLists = operator.choose('copyLists', ['own', 'own', 'short']) === 'short';
  if (hasShortLists) {
    for (const node of copy.nodes)
      node.listed = configsOf([...new Set([node, ...chance.some(copy.nodes, 2)])]);
    copy.compute.listed = configsOf(chance.some(copy.nodes, 2));
  }
  const compute = operator.choose('copyCompute', ['first', 'last', 'last', 'none']);
  if (compute === 'first') copy.compute.start();
  copy.workload.start();
  await operator.boot(
    chance.some(copy.nodes, copy.nodes.length),
    operator.choose('copyGapMs', [0, 500, 3_000]),
  );
  if (compute === 'last') copy.compute.start();
  const mustWork = isWhole && !hasShortLists && compute !== 'none';
  if (mustWork) await expectCopyToWork(operator, copy);
  else await operator.pause(TEMPTING_MS);
  if (operator.choose('copyGrows', [false, true])) await joinCopy(operator, copy, mustWork);
  await MEANWHILE[operator.choose('meanwhile', Object.keys(MEANWHILE) as (keyof typeof MEANWHILE)[])](
    operator,
    copy,
  );
  await operator.expectWrites(OUTAGE_MS, 'beside a copy');
  const ending = operator.choose('copyEnds', ['at once', 'storage first', 'in order', 'in order']);
  if (ending === 'in order') await shutDown(operator, copy);
  if (ending === 'storage first') {
    await operator.switchOff(copy.nodes, 'kill');
    await operator.pause(TEMPTING_MS);
  }
  operator.note('switches the copy off');
  copy.switchOff();
  // What the copy has left in the original's memory of its peers would show at the next start.
  if (operator.choose('restartsAfterCopy', [false, true])) await restartAll(operator);
  await operator.expectWrites(RETURN_MS, 'after the copy was switched off');
  await (cluster.workloads[0] as Workload).until('look');
  await operator.untilHealed();
  stopWatching();
}

/** What happens while both clusters run. */
const MEANWHILE = {
  nothing: async (): Promise<void> => {},

  async 'the copy restarts'(operator: Operator, copy: Copy): Promise<void> {
    for (let round = 0; round < 2; round += 1) {
      const nodes = operator.chance.some(copy.nodes, operator.chance.integer(1, 6));
      await operator.switchOff(nodes, 'kill');
      await operator.pause(operator.chance.pick([10, 2_500]));
      await operator.boot(nodes, 300);
      await operator.pause(1_000);
    }
  },

  async 'two originals are down'(operator: Operator): Promise<void> {
    const nodes = operator.seated(2);
    await operator.switchOff(nodes, 'kill');
    await operator.pause(TEMPTING_MS);
    await operator.expectWrites(OUTAGE_MS, `without ${namesOf(nodes)}, beside a copy`);
    await operator.boot(nodes, 0);
    await operator.untilHealed();
  },

  async 'an original loses its disk'(operator: Operator, copy: Copy): Promise<void> {
    const [node] = operator.seated(1) as [SimStorageNode];
    copy.mayRecover.add(node);
    node.replaceDisks(null);
    await operator.pause(operator.chance.pick([10, 2_500]));
    node.start();
    await operator.expectWrites(OUTAGE_MS, `after ${node.nodeId} lost its disk beside a copy`);
    await operator.untilHealed();
  },

  /** The copy's compute node has the spare's address from its disks, and no running node can speak for either side. */
  async 'a spare of the original boots first, and empty'(operator: Operator, copy: Copy): Promise<void> {
    const seated = operator.seated();
    const spare = operator.living.find((node) => !seated.includes(node));
    if (spare === undefined) return;
    const { computes } = operator.cluster;
    for (const compute of computes) compute.kill();
    await operator.switchOff(operator.living, 'power cut');
    copy.mayRecover.add(spare);
    spare.replaceDisks(null);
    spare.start();
    await operator.pause(TEMPTING_MS);
    for (const machine of [...operator.living, ...computes]) machine.start();
    await operator.expectWrites(RETURN_MS, 'after a power cut beside a copy');
    await operator.untilHealed();
  },

  async 'a node of the copy loses its disk'(operator: Operator, copy: Copy): Promise<void> {
    const node = operator.chance.pick(copy.nodes);
    node.replaceDisks(null);
    node.start();
    await operator.pause(TEMPTING_MS);
  },

  /** The copy has one compute node, so the command must fail. */
  async 'the copy is told to fail over'(operator: Operator, copy: Copy): Promise<void> {
    if (copy.compute.serve === null) return;
    const { failovers } = await copy.compute.parts();
    failovers.move(copy.workload.name, null).then(
      ({ to }) =>
        to.startsWith(COPY) || operator.cluster.world.violate('copy', `the copy has failed over to ${to}`),
      (error: unknown) => operator.note(`the failover fails: ${error}`),
    );
    await operator.pause(TEMPTING_MS);
  },

  'the original replaces a node': replaceNode,

  'an original gets a new address': (operator: Operator): Promise<void> =>
    changeAddress(operator, operator.seated(1)[0] as SimStorageNode),

  async 'the original restarts'(operator: Operator): Promise<void> {
    await restartAll(operator);
    await operator.expectWrites(RETURN_MS, 'after a restart beside a copy');
    await operator.untilHealed();
  },
};

async function takeImages(operator: Operator): Promise<Copy> {
  const { chance, living, cluster } = operator;
  const count = operator.choose('copiedDisks', ['all', 'all', 'all', 1, 3, 4, 5, 6, 6, 6]);
  const nodes = count === 'all' ? living : operator.seated(count);
  const when = operator.choose('images', ['stopped', 'running', 'staggered']);
  const images = new Map<SimStorageNode, DiskImage>();
  if (when === 'stopped') {
    for (const compute of cluster.computes) compute.kill();
    await operator.switchOff(living, 'stop');
  }
  for (const node of nodes) {
    if (when === 'staggered') await operator.pause(chance.between(0, 1_500));
    images.set(node, node.image());
  }
  operator.note(`has images of ${namesOf(nodes)}`);
  const copy = new Copy(operator, images, (cluster.workloads[0] as Workload).lastElement);
  for (const machine of [...living, ...cluster.computes]) machine.start();
  await operator.expectWrites(RETURN_MS, 'after the images were taken');
  await operator.untilHealed();
  return copy;
}

/** An empty node joins the copy, whose disks have the original's addresses, and takes the place of one of its nodes. */
async function joinCopy(operator: Operator, copy: Copy, mustWork: boolean): Promise<void> {
  if (copy.compute.serve === null) return;
  const { operations } = await copy.compute.parts();
  const leaving = operator.chance.pick(copy.nodes);
  const node = copy.addMachine({ ...leaving.config, nodeId: `${leaving.az}-new` as NodeId });
  let isOver = false;
  const grow = async (): Promise<void> => {
    await join(node, operations);
    node.start();
    await operator.pause(operator.chance.pick([1_000, TEMPTING_MS]));
    await operations.add(node.config);
    for await (const _ of operations.replace(leaving.nodeId, node.nodeId, () => isOver));
    if (!isOver) operator.count('nodes that joined a copy');
  };
  operator.note(`lets ${node.nodeId} join the copy`);
  const growing = grow().catch((error: unknown) => {
    if (mustWork || !isTidemarkError(error)) throw error;
    operator.note(`the copy does not grow: ${error.message}`);
  });
  if (mustWork) await operator.within(4 * RETURN_MS, 'staging', 'no node can join a copy', () => growing);
  else await Promise.race([growing, operator.pause(4 * TEMPTING_MS)]);
  isOver = true;
}

/** In a network of its own, the copy starts more often than the original has, and writes more. */
async function runElsewhere(operator: Operator, copy: Copy): Promise<void> {
  const reconnect = operator.separate(copy.machines, [
    ...operator.cluster.nodes,
    ...operator.cluster.computes,
  ]);
  for (let starts = 0; starts < 3; starts += 1) {
    for (const machine of copy.machines) machine.start();
    await expectCopyToWork(operator, copy);
    for (let writes = 0; writes < 10; writes += 1) await copy.workload.until('write');
    for (const machine of copy.machines) machine.kill();
  }
  reconnect();
}

/** A compute node that shuts down offers its volumes to the others in its registry, which was copied too. */
async function shutDown(operator: Operator, copy: Copy): Promise<void> {
  const { world, oracle, workloads } = operator.cluster;
  const epochOf = (): string => JSON.stringify(oracle.manifestOf(workloads[0]!.volume!)?.epoch);
  if (copy.compute.serve === null) return;
  const before = epochOf();
  operator.note("shuts the copy's compute node down");
  await Promise.race([(await copy.compute.parts()).leave(), operator.pause(TEMPTING_MS)]);
  await operator.pause(1_000);
  if (epochOf() !== before)
    world.violate('copy', "the copy's shutdown has caused a takeover in the original");
}

async function expectCopyToWork(operator: Operator, copy: Copy): Promise<void> {
  await operator.within(RETURN_MS, 'staging', 'a whole copy with its own list does not commit', async () => {
    await copy.workload.untilThrough('write', () => [copy.compute]);
    await copy.workload.untilThrough('look', () => [copy.compute]);
  });
  operator.count('starts of a copy that committed');
}

async function restartAll(operator: Operator): Promise<void> {
  const { living, cluster, chance } = operator;
  for (const compute of cluster.computes) compute.kill();
  await operator.switchOff(living, chance.pick(['stop', 'power cut']));
  await operator.pause(chance.pick([10, 2_500]));
  await operator.boot(chance.some(living, living.length), chance.pick([0, 0, 1_500]));
  for (const compute of cluster.computes) compute.start();
}

/** Returns the function that ends the watch. */
function watchOriginal(operator: Operator, copy: Copy): () => void {
  const { world } = operator.cluster;
  let isOver = false;
  const look = (): void => {
    if (isOver) return;
    const doubted = operator.living.filter((node) => node.core?.isRecovering && !copy.mayRecover.has(node));
    if (doubted.length > 0) world.violate('copy', `beside a copy, ${namesOf(doubted)} went into quarantine`);
    copy.checkReads();
    world.after(LOOK_EVERY_MS, null, 'watch', look);
  };
  look();
  return () => {
    copy.checkReads();
    isOver = true;
  };
}

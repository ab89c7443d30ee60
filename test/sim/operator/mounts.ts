/**
 * Machines boot without their disks, and so start on empty mount points. The operator later returns the disks. Other disks
 * are lost for good.
 *
 * Invariant: a node that has voted on its mount point loses those votes when its disk returns. The operator does that only while
 * at most one other disk is behind a successor, so the cluster must open again with every acknowledged write.
 */
import { incarnationCounter, REPLACEMENT_STEP } from '../../../src/log/incarnation.ts';
import { CLIENTS } from '../cluster/client.ts';
import type { DiskImage, SimStorageNode } from '../cluster/storage-node.ts';
import { configsOf, namesOf, type Operator, RETURN_MS } from './operator.ts';

const MAX_BEHIND = 2;

export async function failMounts(operator: Operator): Promise<void> {
  const { cluster, chance } = operator;
  if (operator.choose('spares', [0, 0, 3]) === 3)
    for (const az of ['az1', 'az2', 'az3']) await operator.addSpare(az);
  if (operator.choose('listsSpares', [false, true])) operator.updateLists();
  await operator.pause(chance.between(0, 3_000));
  const failing = operator.seated(operator.choose('failedMounts', [1, 2, 3, 4, 4, 4, 5, 6]));
  const isPowerCut = operator.choose('powerCutOfAll', [false, true]);
  const booting = isPowerCut ? operator.living : failing;
  const mounts = new Mounts(operator);
  if (isPowerCut) for (const compute of cluster.computes) compute.kill();
  const order = operator.choose('bootOrder', ['empty first', 'any', 'rolling']);
  const gapMs = operator.choose('bootGapMs', [0, 0, 500, 3_000]);
  if (isPowerCut || order !== 'rolling')
    await operator.switchOff(booting, isPowerCut ? 'power cut' : chance.pick(['stop', 'kill']));
  if (chance.chance(0.5)) for (const compute of cluster.computes) compute.start();
  for (const [at, node] of (order === 'any' ? chance.some(booting, booting.length) : failing).entries()) {
    if (at > 0) await operator.pause(gapMs * chance.next());
    if (failing.includes(node)) mounts.fail(node);
    node.start();
  }
  if (isPowerCut && order !== 'any') await operator.pause(chance.between(0, 6_000));
  for (const machine of [...booting, ...cluster.computes]) machine.start();
  await operator.pause(operator.choose('emptyMs', [500, 3_000, 8_000]));
  await mounts.giveBack(operator.choose('returnGapMs', [0, 0, 500, 3_000]));
  await operator.expectWrites(RETURN_MS, `with the disks of ${namesOf(failing)} back`);
  await operator.untilHealed();
  mounts.end();
}

/** Up to three disks with data are lost, and maybe that of a spare which has none. */
export async function loseDisks(operator: Operator): Promise<void> {
  const { chance } = operator;
  const lost = operator.seated(operator.choose('lostDisks', [1, 2, 3, 3]));
  if (operator.choose('losesSpare', [false, true])) lost.push(await operator.addSpare(chance.pick(lost).az));
  await operator.pause(chance.between(1_500, 3_000));
  operator.note(`${namesOf(lost)} lose their disks`);
  for (const node of lost) {
    node.listed = configsOf(operator.living);
    node.replaceDisks(null);
  }
  await operator.boot(lost, chance.pick([0, 1_500]));
  await operator.expectWrites(RETURN_MS, `after ${namesOf(lost)} lost their disks`);
}

class Mounts {
  readonly #operator: Operator;
  /** The disks that are not mounted. */
  readonly #disks = new Map<SimStorageNode, DiskImage>();
  /** The nodes that have voted on their mount points. */
  readonly #voters = new Set<SimStorageNode>();
  readonly #restores: (() => void)[] = [];

  /** Four empty nodes and a compute node may form a new cluster. It gets no clients, and the checks ignore it. */
  constructor(operator: Operator) {
    const { cluster, placements } = operator;
    const { clusterId } = placements.value;
    // A compute node that ends at once has not yet introduced the nodes to its cluster.
    const newClusterMs = operator.choose('newClusterMs', [0, 2_500]);
    this.#operator = operator;
    cluster.isCounted = (nodeId, _, reply) => {
      const node = cluster.node(nodeId);
      if (!this.#disks.has(node)) return true;
      if (node.core?.clusterId !== clusterId) return false;
      const isVote =
        (reply.method === 'registerAccept' && reply.body.accepted) ||
        (reply.method === 'append' && reply.body.refusal === null && reply.body.hydrated);
      if (isVote) this.#voters.add(node);
      return true;
    };
    for (const compute of cluster.computes) {
      const { onJoined } = compute;
      this.#restores.push(() => Object.assign(compute, { onJoined }));
      compute.onJoined = (parts) => {
        if (parts.context.directory.cluster.clusterId === clusterId) return onJoined(parts);
        operator.count('new clusters on mount points');
        const cut = [cluster.links.between(CLIENTS, compute.computeId)];
        const end = (): void => {
          compute.kill();
          cluster.links.change(cut, (link) => void link.cuts--);
          cluster.world.after(3_000, null, 'restart', () => compute.start());
        };
        cluster.links.change(cut, (link) => void link.cuts++);
        if (newClusterMs === 0) end();
        else cluster.world.after(newClusterMs, null, 'a new cluster ends', end);
      };
    }
  }

  fail(node: SimStorageNode): void {
    this.#operator.note(`${node.nodeId} gets an empty mount point`);
    node.kill();
    this.#disks.set(node, node.files);
    // A returned disk stops once if it learns of its successor only from a late response.
    const { onExit } = node;
    this.#restores.push(() => Object.assign(node, { onExit }));
    node.onExit = () => Object.assign(node, { onExit });
    node.replaceDisks(null);
  }

  async giveBack(gapMs: number): Promise<void> {
    const operator = this.#operator;
    const returned: SimStorageNode[] = [];
    const hasSucceeded = (node: SimStorageNode): boolean =>
      !this.#hasVoted(node) && incarnationCounter(node.core?.incarnation ?? '') >= REPLACEMENT_STEP;
    const behind = (): SimStorageNode[] => [
      ...returned.filter(({ core }) => core?.isIntact !== true),
      ...[...this.#disks.keys()].filter(hasSucceeded),
    ];
    const mayReturn = (node: SimStorageNode): boolean =>
      !this.#hasVoted(node) || behind().length < MAX_BEHIND;
    while (this.#disks.size > 0) {
      const ready = (): SimStorageNode[] => [...this.#disks.keys()].filter(mayReturn);
      await operator.until(() => (ready().length > 0 ? null : `${namesOf(behind())} do not recover`));
      const node = operator.chance.pick(ready());
      if (this.#hasVoted(node) || hasSucceeded(node)) returned.push(node);
      operator.note(`${node.nodeId} gets its disk back${this.#hasVoted(node) ? ', and loses votes' : ''}`);
      node.replaceDisks(this.#disks.get(node) as DiskImage);
      this.#disks.delete(node);
      node.start();
      if (gapMs > 0) await operator.pause(gapMs * operator.chance.next());
    }
  }

  end(): void {
    for (const restore of this.#restores) restore();
  }

  /** A node that has recovered may also have been another's sponsor. */
  #hasVoted(node: SimStorageNode): boolean {
    const { core } = node;
    const isOurs = core?.clusterId === this.#operator.placements.value.clusterId;
    return this.#voters.has(node) || (isOurs && core.isIntact && core.segments.size > 0);
  }
}

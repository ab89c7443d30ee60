/** Operator actions at the worst possible times. */
import { isTidemarkError } from '../../../src/base/errors.ts';
import { readPointAt } from '../../../compute-node/log/read-point.ts';
import type { NodeOperations, OperationProgress } from '../../../compute-node/operations/nodes.ts';
import type { SimStorageNode } from '../cluster/storage-node.ts';
import { primaryAmong, type SimComputeNode } from '../cluster/compute-node.ts';
import type { Fault, FaultKind } from './fault.ts';

/** A failed attempt is no violation: another node may have won, or there was no quorum. */
function attempt(fault: Fault, compute: SimComputeNode, what: string, act: () => Promise<void>): void {
  compute.process.later(0, what, () => {
    act().catch((error: unknown) => {
      if (!isTidemarkError(error)) fault.world.fail(what, error);
    });
  });
}

const PIN_PREFIX = 'pin-';

function anyVolume(fault: Fault): string {
  return fault.chance.pick(fault.cluster.workloads).name;
}

/** Returns undefined if there is no other compute node. */
function anotherThan(fault: Fault, primary: SimComputeNode | null): SimComputeNode | undefined {
  const others = fault.cluster.computes.filter((compute) => compute !== primary);
  return others.length === 0 ? undefined : fault.chance.pick(others);
}

export const OPERATIONS: readonly FaultKind[] = [
  {
    name: 'pin',
    weight: 3,
    strike(fault) {
      const volume = anyVolume(fault);
      const primary = primaryAmong(fault.cluster.computes, volume);
      const by = fault.anyCompute;
      const log = primary?.engines.get(volume)?.volume;
      if (log === undefined || !by.process.isUp) return;
      const manifest = fault.cluster.oracle.manifestOf(log.volume);
      const point = manifest === null ? null : readPointAt(manifest, log.vdl);
      if (point === null) return;
      const name = `${PIN_PREFIX}${fault.chance.id(6)}`;
      const pin = { name, point: { volume: log.volume, ...point } };
      attempt(fault, by, 'pin', async () => {
        const { pins } = await by.changeRetention(volume, (current) => {
          if (pin.point.lsn < current.floor || current.pins.some((other) => other.name === name)) return null;
          return { ...current, pins: [...current.pins, pin] };
        });
        if (!pins.some((other) => other.name === name)) return;
        fault.hit(`${volume} at ${point.lsn}`);
        // If the volume was dropped in the meantime, only the pins of clones count.
        if (fault.cluster.workloads.some((workload) => workload.name === volume))
          fault.cluster.historyReaders.pinned(name, pin.point);
      });
    },
  },
  {
    name: 'unpin',
    weight: 1,
    strike(fault) {
      const { historyReaders, workloads } = fault.cluster;
      const own = [...historyReaders.pins.keys()].filter((pin) => pin.startsWith(PIN_PREFIX));
      const [name] = fault.chance.some(own, 1);
      const by = fault.anyCompute;
      if (name === undefined || !by.process.isUp) return;
      historyReaders.unpinned(name);
      fault.hit(name);
      for (const { name: volume } of workloads) {
        attempt(fault, by, 'unpin', async () => {
          await by.changeRetention(volume, (current) => {
            const pins = current.pins.filter((pin) => pin.name !== name);
            return pins.length === current.pins.length ? null : { ...current, pins };
          });
        });
      }
    },
  },
  {
    name: 'failover',
    weight: 5,
    strike(fault) {
      const volume = anyVolume(fault);
      const to = fault.anyCompute;
      if (!to.process.isUp) return;
      fault.hit(`${volume} to ${to.computeId}`);
      attempt(fault, to, 'failover', () => to.takeByForce(volume));
    },
  },
  {
    name: 'planned-failover',
    weight: 3,
    strike(fault) {
      const volume = anyVolume(fault);
      const primary = primaryAmong(fault.cluster.computes, volume);
      const to = anotherThan(fault, primary);
      if (primary === null || to === undefined) return;
      fault.hit(`${volume} from ${primary.computeId} to ${to.computeId}`);
      attempt(fault, primary, 'release', () => primary.release(volume));
      fault.later(fault.chance.between(1, 400), () =>
        attempt(fault, to, 'failover', () => to.takeByForce(volume)),
      );
    },
  },
  {
    name: 'handed-over',
    weight: 4,
    strike(fault) {
      const volume = anyVolume(fault);
      const primary = primaryAmong(fault.cluster.computes, volume);
      const to = anotherThan(fault, primary);
      if (primary === null || to?.process.isUp !== true) return;
      fault.hit(`${volume} by ${primary.computeId} to ${to.computeId}`);
      attempt(fault, primary, 'hand-over', () => primary.failOver(volume, to));
    },
  },
  {
    name: 'double-failover',
    weight: 3,
    strike(fault) {
      const volume = anyVolume(fault);
      fault.hit(`${volume} to everyone at once`);
      for (const compute of fault.cluster.computes)
        attempt(fault, compute, 'failover', () => compute.takeByForce(volume));
    },
  },
  {
    name: 'competing-failovers',
    weight: 2,
    strike(fault) {
      const volume = anyVolume(fault);
      fault.hit(`${volume}, again and again`);
      for (let i = 0; i < 6; i += 1) {
        const compute = fault.anyCompute;
        fault.later(i * fault.chance.between(5, 150), () =>
          attempt(fault, compute, 'failover', () => compute.takeByForce(volume)),
        );
      }
    },
  },
  {
    name: 'sleeping-writer',
    weight: 4,
    strike(fault) {
      const volume = anyVolume(fault);
      const primary = primaryAmong(fault.cluster.computes, volume);
      const to = anotherThan(fault, primary);
      if (primary === null || to?.process.isUp !== true) return;
      fault.hit(`${primary.computeId} sleeps while ${to.computeId} takes ${volume}`);
      primary.process.stop(fault.chance.chance(0.4));
      fault.lasts(300, 4_000, () => primary.process.goOn());
      fault.later(fault.chance.between(0, 300), () =>
        attempt(fault, to, 'failover', () => to.takeByForce(volume)),
      );
    },
  },
  {
    name: 'deaf-writer',
    weight: 3,
    strike(fault) {
      const volume = anyVolume(fault);
      const primary = primaryAmong(fault.cluster.computes, volume);
      const to = anotherThan(fault, primary);
      if (primary === null || to?.process.isUp !== true) return;
      // Sometimes the writer still hears one or two nodes that no other process can reach.
      const loyal = fault.chance.chance(0.4)
        ? fault.chance
            .some(fault.cluster.nodes, fault.chance.pick([1, 2]))
            .map(({ nodeId }) => nodeId as string)
        : [];
      fault.hit(
        `${primary.computeId} hears ${loyal.join(' ') || 'nothing'} while ${to.computeId} takes ${volume}`,
      );
      const links = fault
        .linksOf([primary.computeId])
        .filter((link) => link.to === primary.computeId && !loyal.includes(link.from));
      const severed = fault
        .linksOf(loyal)
        .filter(({ from, to: end }) => from !== primary.computeId && end !== primary.computeId);
      fault.onLinks([...links, ...severed], 500, 4_000, (link, sign) => {
        link.cuts += sign;
      });
      fault.later(fault.chance.between(0, 300), () =>
        attempt(fault, to, 'failover', () => to.takeByForce(volume)),
      );
    },
  },
  {
    name: 'holders-killed-in-a-row',
    weight: 3,
    strike(fault) {
      const volume = anyVolume(fault);
      const kill = (rest: number): void => {
        const primary = primaryAmong(fault.cluster.computes, volume);
        if (primary !== null) {
          fault.hit(`${primary.computeId}, the primary of ${volume}`);
          fault.computeDown(primary, 50, 4_000);
        }
        // Kill the next primary too, during its takeover or soon after.
        if (rest > 0) fault.later(fault.chance.between(300, 1_200), () => kill(rest - 1));
      };
      kill(fault.chance.integer(1, 2));
    },
  },
  {
    name: 'holder-stands-still',
    weight: 3,
    strike(fault) {
      const volume = anyVolume(fault);
      const primary = primaryAmong(fault.cluster.computes, volume);
      if (primary === null) return;
      fault.hit(`${primary.computeId}, the primary of ${volume}`);
      primary.process.stop(fault.chance.chance(0.3));
      fault.lasts(200, 5_000, () => primary.process.goOn());
    },
  },
  {
    name: 'holder-without-storage',
    weight: 3,
    strike(fault) {
      const volume = anyVolume(fault);
      const primary = primaryAmong(fault.cluster.computes, volume);
      if (primary === null) return;
      const nodes = fault.cluster.nodes.map(({ nodeId }) => nodeId as string);
      fault.hit(`${primary.computeId}, the primary of ${volume}; other compute nodes reach it`);
      const links = fault
        .linksOf([primary.computeId])
        .filter(({ from, to }) => nodes.includes(from) || nodes.includes(to));
      fault.onLinks(links, 500, 6_000, (link, sign) => {
        link.cuts += sign;
      });
    },
  },
  {
    name: 'compute-nodes-parted',
    weight: 3,
    strike(fault) {
      const computes = fault.cluster.computes.map(({ computeId }) => computeId);
      const [one = '', other = ''] = fault.chance.some(computes, 2);
      const { links } = fault.cluster;
      const ways = [links.between(one, other), links.between(other, one)];
      fault.hit(`${one} and ${other}; both reach the storage nodes`);
      fault.onLinks(fault.chance.chance(0.3) ? ways.slice(1) : ways, 500, 6_000, (link, sign) => {
        link.cuts += sign;
      });
    },
  },
  {
    name: 'taken-back-in-a-failover',
    weight: 2,
    strike(fault) {
      const { cluster, chance } = fault;
      const volume = anyVolume(fault);
      const primary = primaryAmong(cluster.computes, volume);
      const by = anotherThan(fault, primary);
      if (primary === null || by === undefined) return;
      fault.hit(`${volume}, while ${primary.computeId} dies`);
      fault.later(chance.between(0, 600), () => fault.computeDown(primary, 50, 3_000));
      cluster.operators.interfere(by, chance.chance(0.2) ? 'drop' : 'backtrack', volume);
    },
  },
  {
    name: 'segment-moved',
    weight: 4,
    strike: (fault) => moveSegment(fault, null),
  },
  {
    name: 'node-added',
    weight: 3,
    strike(fault) {
      const node = fault.cluster.spares.shift();
      if (node === undefined) return;
      fault.hit(node.nodeId);
      fault.cluster.nodes.push(node);
      node.start();
      addNode(fault, node, 20);
    },
  },
  {
    name: 'node-drained',
    weight: 3,
    strike(fault) {
      const { nodeId } = fault.anyNode;
      fault.hit(nodeId);
      empty(fault, (operations) => operations.drain(nodeId, () => false));
    },
  },
  {
    name: 'node-replaced',
    weight: 3,
    strike(fault) {
      const { cluster, chance, anyNode: leaving } = fault;
      const takers = cluster.nodes.filter(({ az, nodeId }) => az === leaving.az && nodeId !== leaving.nodeId);
      const taker = chance.pick(takers);
      fault.hit(`${leaving.nodeId} by ${taker.nodeId}`);
      empty(fault, (operations) => operations.replace(leaving.nodeId, taker.nodeId, () => false));
      if (chance.chance(0.4))
        fault.later(chance.between(50, 2_000), () =>
          attempt(fault, fault.anyCompute, 'revert', () =>
            fault.anyCompute.operate(async (operations) => {
              await operations.revert(leaving.nodeId);
            }),
          ),
        );
    },
  },
  {
    name: 'segment-move-taken-back',
    weight: 2,
    strike: (fault) => moveSegment(fault, fault.chance.between(5, 1_500)),
  },
];

/** Retries, as an operator would, until the node is added, the attempts run out or the fault phase ends. */
function addNode(fault: Fault, node: SimStorageNode, attempts: number): void {
  const compute = fault.anyCompute;
  attempt(fault, compute, 'add a node', async () => {
    try {
      await compute.operate((operations) => operations.add(node.config));
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      if (attempts > 0) fault.later(300, () => addNode(fault, node, attempts - 1));
    }
  });
}

function empty(fault: Fault, begin: (operations: NodeOperations) => AsyncGenerator<OperationProgress>): void {
  const compute = fault.anyCompute;
  attempt(fault, compute, 'empty a node', () =>
    compute.operate(async (operations) => {
      for await (const progress of begin(operations))
        if (progress.kind === 'end') fault.world.note(compute.computeId, () => `emptied ${progress.node}`);
    }),
  );
}

/**
 * Moves one segment of an open volume to another node of its zone. If `revertAfterMs` is set, reverts the
 * move unless it has finished by then.
 */
function moveSegment(fault: Fault, revertAfterMs: number | null): void {
  const { chance, cluster } = fault;
  const volume = anyVolume(fault);
  const engine = primaryAmong(fault.cluster.computes, volume)?.engines.get(volume);
  if (engine === undefined) return;
  const { members: operator } = engine.volume;
  const config = chance.pick(operator.pgs);
  const choices = config.members.flatMap((old) => {
    const zone = cluster.node(old).az;
    const others = cluster.nodes.filter(({ az, nodeId }) => az === zone && !config.members.includes(nodeId));
    return others.map(({ nodeId }) => ({ old, newcomer: nodeId }));
  });
  const choice = chance.pick(choices);
  if (choice === undefined || config.proposed !== null) return;
  const { old, newcomer } = choice;
  const proposed = config.members.map((member) => (member === old ? newcomer : member));
  fault.hit(`${volume}/${config.pg} from ${old} to ${newcomer}`);
  request(fault, () => operator.propose(config.pg, proposed));
  if (revertAfterMs !== null)
    fault.later(revertAfterMs, () => request(fault, () => operator.revert(config.pg)));
}

/** A refused request is no violation. */
function request(fault: Fault, act: () => void): void {
  try {
    act();
  } catch (error) {
    if (!isTidemarkError(error)) fault.world.fail('a change of members', error);
  }
}

/**
 * Decides which storage nodes are lost, and which have returned, from this compute node's view of their health, and from what they
 * report of each other.
 *
 * Invariants
 * 1. One compute node's view is no evidence. Most other storage nodes in service must have failed to reach the node for the
 *    whole period too, and most of them must reach it again before it has returned.
 * 2. No time counts while a whole zone is silent. Its nodes come back one by one, and the last get the full period.
 */
import type { NodeId } from '../../src/log/lsn.ts';
import type { StatusReply } from '../../src/messages/status.ts';
import { isLost, isVacated, type NodeLists } from '../../src/register/node-states.ts';
import type { StorageHealth } from '../cluster/storage-health.ts';

type Statuses = ReadonlyMap<NodeId, Pick<StatusReply, 'silences'>>;

export interface SilenceVerdict {
  readonly lost: readonly NodeId[];
  readonly returned: readonly NodeId[];
}

export class SilenceWatch {
  /** The nodes about which the others should be asked next. */
  probed: readonly NodeId[] = [];
  readonly #repairAfterMs: number;
  readonly #health: StorageHealth;
  /** Since when each node has been in service, with some node of its zone responding. */
  readonly #watchedSinceMs = new Map<NodeId, number>();

  constructor(health: StorageHealth, repairAfterMs: number) {
    this.#health = health;
    this.#repairAfterMs = repairAfterMs;
  }

  /** Returns the time until the node may be declared lost, or null if no time is counting. */
  msUntilLost(node: NodeId, nowMs: number): number | null {
    const sinceMs = this.#watchedSinceMs.get(node);
    const failingMs = sinceMs === undefined ? null : this.#health.failingMs(node, sinceMs, nowMs);
    return failingMs === null ? null : Math.max(0, this.#repairAfterMs - failingMs);
  }

  /** `statuses` has those of the nodes that responded. The health must have been told of them. */
  observe(cluster: NodeLists, statuses: Statuses, nowMs: number): SilenceVerdict {
    const nodes = cluster.nodes.map(({ nodeId }) => nodeId);
    const liveZones = new Set(cluster.nodes.filter(({ nodeId }) => statuses.has(nodeId)).map(({ az }) => az));
    const watched = cluster.nodes
      .filter(({ nodeId, az }) => !isLost(cluster, nodeId) && liveZones.has(az))
      .map(({ nodeId }) => nodeId);
    for (const node of this.#watchedSinceMs.keys())
      if (!watched.includes(node)) this.#watchedSinceMs.delete(node);
    for (const node of watched) if (!this.#watchedSinceMs.has(node)) this.#watchedSinceMs.set(node, nowMs);
    const silent = watched.filter((node) => !statuses.has(node));
    const back = nodes.filter((node) => statuses.has(node) && isLost(cluster, node));
    this.probed = [...silent, ...back];

    const judges = nodes.filter((node) => !isLost(cluster, node) && !isVacated(cluster, node));
    const isMajority = (node: NodeId, agrees: (silentMs: number) => boolean): boolean => {
      const others = judges.filter((judge) => judge !== node);
      const agreeing = others.filter((judge) =>
        statuses.get(judge)?.silences?.some(({ nodeId, silentMs }) => nodeId === node && agrees(silentMs)),
      );
      return 2 * agreeing.length > others.length;
    };
    const isLong = (silentMs: number): boolean => silentMs > 0 && silentMs >= this.#repairAfterMs;
    return {
      lost: silent.filter((node) => this.msUntilLost(node, nowMs) === 0 && isMajority(node, isLong)),
      returned: back.filter((node) => isMajority(node, (silentMs) => silentMs === 0)),
    };
  }
}

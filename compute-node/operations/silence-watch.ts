/**
 * Decides which storage nodes are lost, and which have returned, from the statuses that a compute node collects.
 *
 * Invariants
 * 1. One compute node's view is no evidence. Most other storage nodes in service must have failed to reach the node for the
 *    whole period too, and most of them must reach it again before it has returned.
 * 2. No time counts while a whole zone is silent. Its nodes come back one by one, and the last get the full period.
 */
import type { NodeId } from '../../src/log/lsn.ts';
import type { StatusReply } from '../../src/messages/status.ts';
import { isLost, isVacated, type NodeLists } from '../../src/register/node-states.ts';

type Statuses = ReadonlyMap<NodeId, Pick<StatusReply, 'silences'>>;

export interface SilenceVerdict {
  readonly lost: readonly NodeId[];
  readonly returned: readonly NodeId[];
}

export class SilenceWatch {
  /** The nodes about which the others should be asked next. */
  probed: readonly NodeId[] = [];
  readonly #repairAfterMs: number;
  readonly #silentSinceMs = new Map<NodeId, number>();

  constructor(repairAfterMs: number) {
    this.#repairAfterMs = repairAfterMs;
  }

  /** Returns the time until the node may be declared lost, or null if no time is counting. */
  msUntilLost(node: NodeId, nowMs: number): number | null {
    const sinceMs = this.#silentSinceMs.get(node);
    return sinceMs === undefined ? null : Math.max(0, sinceMs + this.#repairAfterMs - nowMs);
  }

  /** `statuses` has those of the nodes that responded. */
  observe(cluster: NodeLists, statuses: Statuses, nowMs: number): SilenceVerdict {
    const nodes = cluster.nodes.map(({ nodeId }) => nodeId);
    const liveZones = new Set(cluster.nodes.filter(({ nodeId }) => statuses.has(nodeId)).map(({ az }) => az));
    const silent = cluster.nodes
      .filter(({ nodeId, az }) => !statuses.has(nodeId) && !isLost(cluster, nodeId) && liveZones.has(az))
      .map(({ nodeId }) => nodeId);
    for (const node of this.#silentSinceMs.keys())
      if (!silent.includes(node)) this.#silentSinceMs.delete(node);
    for (const node of silent) if (!this.#silentSinceMs.has(node)) this.#silentSinceMs.set(node, nowMs);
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

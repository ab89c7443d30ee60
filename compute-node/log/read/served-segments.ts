/**
 * Tracks a volume's segments for a reader that receives no SCL reports. A node that has served a PG before is
 * preferred. A node that lacks the data responds BEHIND.
 */
import { type Lsn, NO_LSN, type NodeId, type PgIndex } from '../../../src/log/lsn.ts';
import { QuorumSet } from '../../../src/quorum/quorum-set.ts';
import type { PgConfig } from '../../../src/register/values.ts';
import type { SegmentView } from './read-router.ts';

export class ServedSegments {
  /** Returns the SCL that a segment needs to serve this reader's reads of the PG. */
  readonly #requiredScl: (pg: PgIndex) => Lsn;
  readonly #served: Set<NodeId>[] = [];
  #pgs: readonly (readonly NodeId[])[];

  constructor(pgs: readonly PgConfig[], requiredScl: (pg: PgIndex) => Lsn) {
    this.#requiredScl = requiredScl;
    this.#pgs = nodesOf(pgs);
  }

  setMembers(pgs: readonly PgConfig[]): void {
    this.#pgs = nodesOf(pgs);
  }

  noteServed(pg: PgIndex, node: NodeId): void {
    this.#servedBy(pg).add(node);
  }

  of(pg: PgIndex): readonly SegmentView[] {
    const required = this.#requiredScl(pg);
    return (this.#pgs[pg] ?? []).map((nodeId) => ({
      nodeId,
      scl: this.#servedBy(pg).has(nodeId) ? required : NO_LSN,
      // Closed runs and the GC horizon are committed facts, so any node's refusal about them is final.
      isInstalled: true,
    }));
  }

  #servedBy(pg: PgIndex): Set<NodeId> {
    this.#served[pg] ??= new Set();
    return this.#served[pg];
  }
}

function nodesOf(pgs: readonly PgConfig[]): readonly (readonly NodeId[])[] {
  return pgs.map((config) => QuorumSet.of(config).nodes);
}

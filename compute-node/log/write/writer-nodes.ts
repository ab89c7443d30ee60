/**
 * Tracks the storage nodes that hold a volume's segments, for its writer: which streams are up, and which
 * nodes have too much unacknowledged data.
 */
import type { NodeId } from '../../../src/log/lsn.ts';
import { QuorumSet } from '../../../src/quorum/quorum-set.ts';
import type { PgConfig } from '../../../src/register/values.ts';
import { NodeLink } from './writer-lane.ts';

export class NodeLinks {
  readonly #links = new Map<NodeId, NodeLink>();
  /** The nodes whose streams are up, including those that hold no segment of this volume yet. */
  readonly #upNodes = new Set<NodeId>();
  readonly #maxUnackedBytes: number;

  constructor(maxUnackedBytes: number) {
    this.#maxUnackedBytes = maxUnackedBytes;
  }

  get all(): Iterable<NodeLink> {
    return this.#links.values();
  }

  get(node: NodeId): NodeLink | undefined {
    return this.#links.get(node);
  }

  /** Returns the links to all nodes that host the PG, and creates any that are missing. */
  of(config: PgConfig): readonly NodeLink[] {
    return QuorumSet.of(config).nodes.map((node) => this.#to(node));
  }

  onUp(node: NodeId): NodeLink | undefined {
    this.#upNodes.add(node);
    return this.#set(node, true);
  }

  onDown(node: NodeId): NodeLink | undefined {
    this.#upNodes.delete(node);
    return this.#set(node, false);
  }

  /** Removes the link if its node no longer holds a segment of this volume. */
  forgetIfIdle(link: NodeLink): void {
    if (link.lanes.length === 0) this.#links.delete(link.nodeId);
  }

  isPastBound(link: NodeLink): boolean {
    return link.unackedBytes > this.#maxUnackedBytes;
  }

  /** True if a node is over its limit of unacknowledged bytes and cannot be dropped. The engine must wait. */
  get isBacklogged(): boolean {
    for (const link of this.#links.values()) if (this.isPastBound(link)) return true;
    return false;
  }

  #to(node: NodeId): NodeLink {
    let link = this.#links.get(node);
    if (link === undefined) {
      link = new NodeLink(node);
      link.isUp = this.#upNodes.has(node);
      this.#links.set(node, link);
    }
    return link;
  }

  #set(node: NodeId, isUp: boolean): NodeLink | undefined {
    const link = this.#links.get(node);
    if (link === undefined) return undefined;
    link.isUp = isUp;
    link.isFull = false;
    link.refusal = null;
    return link;
  }
}

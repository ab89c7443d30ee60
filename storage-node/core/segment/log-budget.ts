/**
 * Bounds the log that a node keeps beside its pages. That log is only a cache: it lets a peer catch up without copying
 * pages, and lets a round be redone without a flush. A segment's *share* of a budget is that budget divided by the number of
 * segments with a log.
 *
 * Invariants
 * 1. While the node's log exceeds `nodeLogBytes`, a segment with more than its share keeps none for absent peers or for its
 *    rounds. On a short disk, no segment does.
 * 2. While it exceeds `idleLogBytes`, an idle segment with more than its share of that keeps none for its rounds.
 */
import { KIB } from '../../../src/base/limits.ts';
import type { Now } from '../../../src/env/env.ts';
import type { DiskFreeSpace } from '../api/effects.ts';
import type { CoreLimits } from '../api/limits.ts';
import type { SegmentTable } from './segment-table.ts';
import type { Segment } from './segment.ts';
import { SegmentSum } from './segment-sum.ts';

/** Less log than this is not worth the two flushes that release it. */
const MIN_RELEASED_BYTES = 16 * KIB;

interface Node {
  readonly segments: SegmentTable;
  readonly limits: CoreLimits;
  readonly now: Now;
  readonly startedAtMs: number;
  readonly isShortOfSpace: boolean;
  readonly freeSpace: DiskFreeSpace;
}

export class LogBudget {
  readonly #node: Node;
  readonly #bytes: SegmentSum;
  readonly #coalescedAtMs = new WeakMap<Segment, number>();

  constructor(node: Node) {
    this.#node = node;
    this.#bytes = new SegmentSum(node.segments, ({ log }) => log.bytes);
  }

  /** Changes whenever a segment that sleeps may have come to exceed its share. */
  get pressure(): string {
    const { nodeLogBytes, idleLogBytes } = this.#node.limits;
    const magnitudeOf = (budgetBytes: number): number => Math.log2(this.#shareOf(budgetBytes));
    return `${magnitudeOf(nodeLogBytes)} ${magnitudeOf(idleLogBytes)}`;
  }

  /** The most log that a segment may keep for absent peers. It is infinite while the node is within its budget. */
  get shareBytes(): number {
    return this.#shareOf(this.#node.limits.nodeLogBytes);
  }

  get totalBytes(): number {
    return this.#bytes.total;
  }

  isIdle(segment: Segment): boolean {
    return this.#idleAtMs(segment) <= this.#node.now.monotonicMs;
  }

  noteRound(segment: Segment): void {
    this.#coalescedAtMs.set(segment, this.#node.now.monotonicMs);
  }

  recount(segment: Segment): void {
    if (this.#node.segments.has(segment)) this.#bytes.recount(segment);
  }

  /** Returns when the segment must release the log of its rounds, unless it has another round. It is infinite for never. */
  releaseAtMs(segment: Segment): number {
    const { limits } = this.#node;
    const { log } = segment;
    const idleShareBytes = this.#shareOf(limits.idleLogBytes);
    if (log.bytes <= idleShareBytes) return Number.POSITIVE_INFINITY;
    const { releasableBytes } = log;
    if (releasableBytes <= Math.max(MIN_RELEASED_BYTES, idleShareBytes)) return Number.POSITIVE_INFINITY;
    if (releasableBytes > this.shareBytes) return 0;
    return this.#idleAtMs(segment);
  }

  #idleAtMs(segment: Segment): number {
    const { limits, startedAtMs } = this.#node;
    return (this.#coalescedAtMs.get(segment) ?? startedAtMs) + limits.logIdleMs;
  }

  /** Rounds down to a power of two, so that new segments seldom make the node look at all others again. */
  #shareOf(budgetBytes: number): number {
    if (this.#node.isShortOfSpace || this.#node.freeSpace !== 'enough') return 0;
    if (this.#bytes.total <= budgetBytes) return Number.POSITIVE_INFINITY;
    return 2 ** Math.floor(Math.log2(budgetBytes / this.#bytes.count));
  }
}

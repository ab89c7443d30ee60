/**
 * Tracks a storage node's page-read latency as exponential averages of mean and deviation (the estimator of
 * RFC 6298). The router uses it to choose a node and to decide when a read is late. Small reads and batches
 * are tracked separately, because a large reply is expected to be slower.
 */

/** No read is hedged sooner: below this, a second request costs more than it saves. */
const MIN_HEDGE_MS = 5;
const MAX_HEDGE_MS = 500;
/** The latency assumed for an unmeasured node: low enough to get it tried, too high to beat a fast node. */
const ASSUMED_MS = 1;
/** A read of at most this many pages counts as small. */
const SMALL_READ_PAGES = 4;
/** An unused node's latency estimate decays with this half-life, so a slow node is eventually retried. */
const FORGIVE_HALF_LIFE_MS = 1_000;

interface Estimate {
  meanMs: number;
  deviationMs: number;
  updatedAtMs: number;
}

/** The volumes of a process share these. Most read too rarely to measure a node, and would hedge every read under load. */
export interface NodeEstimates {
  small: Estimate | null;
  batch: Estimate | null;
}

export class NodeLatency {
  readonly #estimates: NodeEstimates;
  #inFlight = 0;

  constructor(estimates: NodeEstimates) {
    this.#estimates = estimates;
  }

  onSent(): void {
    this.#inFlight += 1;
  }

  onResponse(elapsedMs: number, pageCount: number, nowMs: number): void {
    this.#inFlight = Math.max(0, this.#inFlight - 1);
    const estimate = this.#estimateOf(pageCount);
    if (estimate === null) {
      this.#set(pageCount, { meanMs: elapsedMs, deviationMs: elapsedMs / 2, updatedAtMs: nowMs });
      return;
    }
    estimate.deviationMs += (Math.abs(elapsedMs - estimate.meanMs) - estimate.deviationMs) / 4;
    estimate.meanMs += (elapsedMs - estimate.meanMs) / 8;
    estimate.updatedAtMs = nowMs;
  }

  /** Records that a read is still unanswered after `elapsedMs`, which is a lower bound on the latency. */
  onLate(elapsedMs: number, pageCount: number, nowMs: number): void {
    const estimate = this.#estimateOf(pageCount);
    if (estimate === null) this.#set(pageCount, { meanMs: elapsedMs, deviationMs: 0, updatedAtMs: nowMs });
    else if (estimate.meanMs < elapsedMs) {
      estimate.meanMs = elapsedMs;
      estimate.updatedAtMs = nowMs;
    }
  }

  onNoResponse(): void {
    this.#inFlight = Math.max(0, this.#inFlight - 1);
  }

  /** Resets the estimates when a connection has ended, because they may not apply to the next. */
  forget(): void {
    this.#estimates.small = null;
    this.#estimates.batch = null;
    this.#inFlight = 0;
  }

  /** Returns the expected latency scaled by the reads in flight at this node. Lower is better. */
  score(pageCount: number, nowMs: number): number {
    const estimate = this.#estimateOf(pageCount);
    if (estimate === null) return ASSUMED_MS * (1 + this.#inFlight);
    const idleMs = Math.max(0, nowMs - estimate.updatedAtMs);
    const held = estimate.meanMs * 0.5 ** (idleMs / FORGIVE_HALF_LIFE_MS);
    return Math.max(held, Math.min(estimate.meanMs, ASSUMED_MS / 4)) * (1 + this.#inFlight);
  }

  /** Returns how long to wait for this node before hedging: roughly its 95th percentile latency. */
  hedgeBudgetMs(pageCount: number): number {
    const estimate = this.#estimateOf(pageCount);
    if (estimate === null) return pageCount > SMALL_READ_PAGES ? 4 * MIN_HEDGE_MS : 2 * MIN_HEDGE_MS;
    return Math.min(MAX_HEDGE_MS, Math.max(MIN_HEDGE_MS, estimate.meanMs + 3 * estimate.deviationMs));
  }

  get averageMs(): number | null {
    return this.#estimates.small?.meanMs ?? this.#estimates.batch?.meanMs ?? null;
  }

  #estimateOf(pageCount: number): Estimate | null {
    return pageCount > SMALL_READ_PAGES ? this.#estimates.batch : this.#estimates.small;
  }

  #set(pageCount: number, estimate: Estimate): void {
    if (pageCount > SMALL_READ_PAGES) this.#estimates.batch = estimate;
    else this.#estimates.small = estimate;
  }
}

/**
 * Throttles new MTRs while storage nodes are behind with coalescing. Records that are not yet in page form
 * occupy a node's memory and must be applied on reads. At full speed the writer would fill the nodes until
 * they refuse appends, and nothing would become durable until they had caught up. So the writer slows down
 * earlier, but only if no write quorum keeps up: one or two slow nodes throttle only a span (writer-pressure.ts).
 */
import type { PgIndex } from '../../../../src/log/lsn.ts';

export class Throttle {
  readonly #bytesPerSecond: number;
  /** The PGs in which no write quorum keeps up. */
  readonly #behind = new Set<PgIndex>();
  /** The bytes accepted while throttled that the rate has not yet paid off. */
  #debtBytes = 0;
  #countedAtMs = 0;

  constructor(bytesPerSecond: number) {
    this.#bytesPerSecond = bytesPerSecond;
  }

  /** True while new MTRs should wait. The debt shrinks over time, so writes never stop entirely. */
  get isHolding(): boolean {
    return this.#debtBytes > 0;
  }

  note(pg: PgIndex, isBehind: boolean): void {
    if (isBehind) this.#behind.add(pg);
    else this.#behind.delete(pg);
    if (this.#behind.size === 0) this.#debtBytes = 0;
  }

  onTaken(bytes: number): void {
    if (this.#behind.size > 0) this.#debtBytes += bytes;
  }

  onTick(nowMs: number): void {
    const paid = ((nowMs - this.#countedAtMs) / 1_000) * this.#bytesPerSecond;
    this.#countedAtMs = nowMs;
    this.#debtBytes = Math.max(0, this.#debtBytes - paid);
  }
}

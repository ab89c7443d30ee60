/**
 * Throttles new MTRs while storage nodes are behind with coalescing. Records that are not yet in page form
 * occupy a node's memory and must be applied on reads. At full speed the writer would fill the nodes until
 * they refuse appends, and nothing would become durable until they had caught up. So the writer slows down
 * earlier, but only if no write quorum keeps up: one or two slow nodes throttle only a span (writer-pressure.ts).
 */
import type { PgIndex } from '../../../../src/log/lsn.ts';

export class Throttle {
  readonly #bytesPerSecond: number;
  readonly #isOutrunning: () => boolean;
  /** The PGs in which no write quorum keeps up. */
  readonly #behind = new Set<PgIndex>();
  /** The bytes accepted while throttled that the rate has not yet paid off. */
  #debtBytes = 0;
  #countedAtMs = 0;

  /** The throttle also applies while `isOutrunning` returns true. */
  constructor(bytesPerSecond: number, isOutrunning: () => boolean) {
    this.#bytesPerSecond = bytesPerSecond;
    this.#isOutrunning = isOutrunning;
  }

  /** True while new MTRs should wait. The debt shrinks over time, so writes never stop entirely. */
  get isHolding(): boolean {
    return this.#debtBytes > 0 && (this.#behind.size > 0 || this.#isOutrunning());
  }

  note(pg: PgIndex, isBehind: boolean): void {
    if (isBehind) this.#behind.add(pg);
    else this.#behind.delete(pg);
  }

  onTaken(bytes: number): void {
    if (this.#behind.size > 0) this.#debtBytes += bytes;
    // Earlier bytes are forgiven, because the slowest node's acknowledgements let these in.
    else this.#debtBytes = this.#isOutrunning() ? bytes : 0;
  }

  onTick(nowMs: number): void {
    const paid = ((nowMs - this.#countedAtMs) / 1_000) * this.#bytesPerSecond;
    this.#countedAtMs = nowMs;
    this.#debtBytes = Math.max(0, this.#debtBytes - paid);
  }
}

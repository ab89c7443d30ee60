/**
 * Records latencies in Node's HdrHistogram, whose memory is fixed and whose error is below 0.1 %. A percentile
 * is the upper end of its bucket, so it is never better than what was measured. The mean and maximum are exact.
 */
import { createHistogram } from 'node:perf_hooks';

export class Histogram {
  /** Holds microseconds plus one, because an HdrHistogram cannot record zero. */
  readonly #buckets = createHistogram();
  #sumMicros = 0;
  #largestMicros = 0;

  recordMs(ms: number): void {
    const micros = Math.max(0, Math.round(ms * 1_000));
    this.#buckets.record(micros + 1);
    this.#sumMicros += micros;
    if (micros > this.#largestMicros) this.#largestMicros = micros;
  }

  get count(): number {
    return this.#buckets.count;
  }

  get meanMs(): number {
    return this.count === 0 ? 0 : this.#sumMicros / this.count / 1_000;
  }

  get maxMs(): number {
    return this.#largestMicros / 1_000;
  }

  /** Returns a percentile, such as p99 for a `share` of 0.99, or 0 if nothing was recorded. */
  percentileMs(share: number): number {
    const { count } = this;
    if (count === 0) return 0;
    // The library would round to the nearest rank, which can understate a percentile.
    const rank = Math.max(1, Math.ceil(share * count));
    return Math.min(this.#buckets.percentile((100 * rank) / count) - 1, this.#largestMicros) / 1_000;
  }

  merge(other: Histogram): void {
    this.#buckets.add(other.#buckets);
    this.#sumMicros += other.#sumMicros;
    this.#largestMicros = Math.max(this.#largestMicros, other.#largestMicros);
  }
}

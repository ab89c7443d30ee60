/**
 * Generates closed-loop load: each client sends its next operation when the previous one completes.
 * Operations that complete during the warm-up or after the end are not counted.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Histogram } from './histogram.ts';

export type Operation = () => Promise<void>;

export interface Metrics {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p95Ms: number;
  readonly p99Ms: number;
  readonly p999Ms: number;
  readonly maxMs: number;
}

export interface LoadResult extends Metrics {
  readonly clients: number;
  readonly seconds: number;
  readonly operations: number;
  /** The count including operations in the warm-up and those that ended late. */
  readonly allOperations: number;
  readonly meanMs: number;
}

export interface LoadOptions {
  /** One operation per client. */
  readonly operations: readonly Operation[];
  readonly warmUpMs: number;
  readonly durationMs: number;
  /** Also receives the counted latencies, so that several runs can be pooled. */
  readonly pool?: Histogram | undefined;
  /** Runs before each operation, and does not count towards its latency. */
  readonly pause?: (() => Promise<void>) | undefined;
}

export async function runLoad(options: LoadOptions): Promise<LoadResult> {
  const startedMs = performance.now();
  const measureFromMs = startedMs + options.warmUpMs;
  const untilMs = measureFromMs + options.durationMs;
  const histogram = new Histogram();
  let allOperations = 0;
  const client = async (operate: Operation): Promise<void> => {
    for (;;) {
      if (options.pause !== undefined) await options.pause();
      const beginMs = performance.now();
      if (beginMs >= untilMs) return;
      await operate();
      const endMs = performance.now();
      allOperations += 1;
      if (endMs < measureFromMs || endMs > untilMs) continue;
      histogram.recordMs(endMs - beginMs);
    }
  };
  await Promise.all(options.operations.map(client));
  options.pool?.merge(histogram);
  const seconds = options.durationMs / 1_000;
  return {
    clients: options.operations.length,
    seconds,
    operations: histogram.count,
    allOperations,
    meanMs: histogram.meanMs,
    perSecond: histogram.count / seconds,
    p50Ms: histogram.percentileMs(0.5),
    p95Ms: histogram.percentileMs(0.95),
    p99Ms: histogram.percentileMs(0.99),
    p999Ms: histogram.percentileMs(0.999),
    maxMs: histogram.maxMs,
  };
}

/** Runs the operations numbered from 0 to `total` - 1 at a steady rate, each on a client that is free. */
export async function atRate<Client>(
  clients: readonly Client[],
  perSecond: number,
  total: number,
  operation: (client: Client, n: number) => Promise<void>,
): Promise<void> {
  const startMs = performance.now();
  let next = 0;
  await Promise.all(
    clients.map(async (client) => {
      for (let n = next++; n < total; n = next++) {
        const earlyMs = startMs + (1_000 * n) / perSecond - performance.now();
        if (earlyMs > 0) await sleep(earlyMs);
        await operation(client, n);
      }
    }),
  );
}

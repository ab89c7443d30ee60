/** Sums the calls of one pattern, in a form that can be merged across minutes and compute nodes. */
import type { Durations } from '../../../src/base/prometheus.ts';
import type { StatementUse } from '../../engine/statement-use.ts';

/** Each bucket's bound is about a fifth above the previous one, which limits percentile accuracy. */
const BUCKETS_PER_OCTAVE = 4;
/** The last bucket starts at about 30 minutes. */
const BUCKETS = 31 * BUCKETS_PER_OCTAVE;
const MICROS_PER_MS = 1_000;

export const SUMMED = [
  'calls',
  'failures',
  'conflicts',
  'totalMs',
  'cpuMs',
  'storageMs',
  'lockMs',
  'quorumMs',
  'clientMs',
  'modelMs',
  'rowsRead',
  'rowsReturned',
  'rowsWritten',
  'pagesRead',
  'pagesFromFile',
  'pagesFetched',
  'redoBytes',
] as const;

export type Sums = Readonly<Record<(typeof SUMMED)[number], number>>;

/** The totals in the form that one compute node sends to another. */
export interface TotalsJson extends Sums {
  /** The histogram of call durations, without trailing zeros. */
  readonly buckets: readonly number[];
}

export class Totals implements Sums {
  calls = 0;
  failures = 0;
  /** The failures that were SQLITE_BUSY_SNAPSHOT. */
  conflicts = 0;
  totalMs = 0;
  /** The time not spent in any measured wait: running on a CPU or waiting for one. */
  cpuMs = 0;
  storageMs = 0;
  lockMs = 0;
  quorumMs = 0;
  clientMs = 0;
  modelMs = 0;
  rowsRead = 0;
  rowsReturned = 0;
  rowsWritten = 0;
  pagesRead = 0;
  pagesFromFile = 0;
  pagesFetched = 0;
  redoBytes = 0;
  readonly #buckets = new Uint32Array(BUCKETS);

  add(use: StatementUse): void {
    this.calls += 1;
    if (use.outcome !== 'ok') this.failures += 1;
    if (use.isConflict === true) this.conflicts += 1;
    this.totalMs += use.elapsedMs;
    this.cpuMs += cpuMsOf(use);
    this.storageMs += use.storageMs;
    this.lockMs += use.lockMs;
    this.quorumMs += use.quorumMs;
    this.clientMs += use.clientMs;
    this.modelMs += use.modelMs;
    this.rowsRead += use.rowsRead;
    this.rowsReturned += use.rowsReturned;
    this.rowsWritten += use.rowsWritten;
    this.pagesRead += use.pagesRead;
    this.pagesFromFile += use.pagesFromFile;
    this.pagesFetched += use.pagesFetched;
    this.redoBytes += use.redoBytes;
    this.#buckets[bucketOf(use.elapsedMs)]! += 1;
  }

  addTotals(others: TotalsJson): void {
    for (const name of SUMMED) this[name] += others[name];
    for (const [i, count] of others.buckets.entries()) if (i < BUCKETS) this.#buckets[i]! += count;
  }

  get json(): TotalsJson {
    const sums = Object.fromEntries(SUMMED.map((name) => [name, this[name]])) as unknown as Sums;
    const end = this.#buckets.findLastIndex((count) => count > 0) + 1;
    return { ...sums, buckets: [...this.#buckets.subarray(0, end)] };
  }

  /** The duration histogram in steps of a factor of four, from 1 ms to 17 s. */
  get durations(): Durations {
    const upTo = Array.from({ length: 8 }, (_, i) => {
      const octaves = 10 + 2 * i;
      const below = this.#buckets.subarray(0, octaves * BUCKETS_PER_OCTAVE);
      return { seconds: 2 ** octaves / 1_000_000, count: below.reduce((sum, count) => sum + count, 0) };
    });
    return { count: this.calls, sumSeconds: this.totalMs / 1_000, upTo };
  }

  get waitSeconds(): Readonly<Record<'cpu' | 'storage' | 'lock' | 'quorum' | 'client' | 'model', number>> {
    const { cpuMs, storageMs, lockMs, quorumMs, clientMs, modelMs } = this;
    return {
      cpu: cpuMs / 1_000,
      storage: storageMs / 1_000,
      lock: lockMs / 1_000,
      quorum: quorumMs / 1_000,
      client: clientMs / 1_000,
      model: modelMs / 1_000,
    };
  }

  /** Estimates the duration that `percent` percent of the calls did not exceed. */
  percentileMs(percent: number): number {
    let left = Math.ceil((this.calls * percent) / 100);
    // This call and the slower ones cannot have taken longer than all together.
    const mostMs = this.totalMs / (this.calls - left + 1);
    for (const [i, count] of this.#buckets.entries()) {
      left -= count;
      if (left <= 0) return Math.min(mostMs, 2 ** ((i + 0.5) / BUCKETS_PER_OCTAVE) / MICROS_PER_MS);
    }
    return 0;
  }
}

/** Returns the time outside all waits. Two threads measure these, so the waits may exceed the total. */
export function cpuMsOf({ elapsedMs, storageMs, lockMs, quorumMs, clientMs, modelMs }: StatementUse): number {
  return Math.max(0, elapsedMs - storageMs - lockMs - quorumMs - clientMs - modelMs);
}

function bucketOf(ms: number): number {
  const micros = ms * MICROS_PER_MS;
  if (!(micros > 1)) return 0;
  return Math.min(BUCKETS - 1, Math.floor(Math.log2(micros) * BUCKETS_PER_OCTAVE));
}

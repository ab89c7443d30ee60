/**
 * Computes where commit time is spent, from the times at which each LSN reached each stage. All times come
 * from one process's clock:
 *
 *     called … submitted … sent … first ack … durable … returned
 *         engine      batch  network,    quorum    engine
 *                            sync
 *
 * The time from sending to the first acknowledgement is the journal write (`syncMs`, as the nodes report it)
 * plus "network": the round trip, and the wait for the node's previous write.
 */
import type { Lsn } from '../../src/log/lsn.ts';
import type { TimedCommit } from '../ways/embedded.ts';

/** Records when a stage reached each LSN. It ignores LSNs that do not advance. */
export class Progress {
  readonly #lsns: Lsn[] = [];
  readonly #timesMs: number[] = [];

  note(lsn: Lsn, atMs: number): void {
    if (lsn <= (this.#lsns.at(-1) ?? 0)) return;
    this.#lsns.push(lsn);
    this.#timesMs.push(atMs);
  }

  /** Returns the time at which the stage reached `lsn`, or NaN if it never did. */
  reachedMs(lsn: Lsn): number {
    let low = 0;
    let high = this.#lsns.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#lsns[middle]! < lsn) low = middle + 1;
      else high = middle;
    }
    return this.#timesMs[low] ?? Number.NaN;
  }
}

export interface LogProgress {
  readonly handedOver: Progress;
  readonly sent: Progress;
  readonly heldByOne: Progress;
  readonly durable: Progress;
}

/** The parts, in display order. */
export const PARTS = ['engine', 'batch', 'network', 'sync', 'quorum'] as const;
/** The milliseconds of each part. They add up to the latency of a commit. */
export type TimeParts = Readonly<Record<(typeof PARTS)[number], number>>;

/** Returns the mean of each part. `syncMs` is the duration of one journal write. */
export function timeParts(
  commits: readonly TimedCommit[],
  { handedOver, sent, heldByOne, durable }: LogProgress,
  syncMs: number,
): TimeParts {
  const mean = (of: (commit: TimedCommit) => number): number =>
    commits.reduce((sum, commit) => sum + of(commit), 0) / commits.length;
  const submittedMs = mean(({ lsn }) => handedOver.reachedMs(lsn));
  const sentMs = mean(({ lsn }) => sent.reachedMs(lsn));
  const durableMs = mean(({ lsn }) => durable.reachedMs(lsn));
  // The acknowledgement that made the commit durable may have arrived in a heartbeat.
  const heldMs = mean(({ lsn }) => Math.min(heldByOne.reachedMs(lsn), durable.reachedMs(lsn)));
  const calledMs = mean((commit) => commit.calledMs);
  const answeredMs = mean((commit) => commit.answeredMs);
  const sync = Math.min(syncMs, heldMs - sentMs);
  return {
    engine: submittedMs - calledMs + answeredMs - durableMs,
    batch: sentMs - submittedMs,
    network: heldMs - sentMs - sync,
    sync,
    quorum: durableMs - heldMs,
  };
}

/**
 * Where the time of commits goes, from when which LSN had got how far. All times are of one process's clock:
 *
 *     called … handed over … sent … held by one … durable … answered
 *     |engine |      batch  | network, sync | quorum |  engine |
 *
 * What lies between sending a commit and the first node's word that it holds it is the journal's write
 * (`syncMs`, as nodes tell it) and the rest: the way there and back, and the wait for the write before.
 */
import type { Lsn } from '../../src/log/lsn.ts';
import type { TimedCommit } from '../ways/embedded.ts';

/** How far something had got when; only news counts. */
export class Progress {
  readonly #lsns: Lsn[] = [];
  readonly #timesMs: number[] = [];

  note(lsn: Lsn, atMs: number): void {
    if (lsn <= (this.#lsns.at(-1) ?? 0)) return;
    this.#lsns.push(lsn);
    this.#timesMs.push(atMs);
  }

  /** When it had got to `lsn`; never: NaN. */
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

/** In the order in which they are shown. */
export const PARTS = ['engine', 'batch', 'network', 'sync', 'quorum'] as const;
/** Milliseconds, which add up to the time of a commit. */
export type TimeParts = Readonly<Record<(typeof PARTS)[number], number>>;

/** Means. `syncMs`: of one write of a journal. */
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
  // A heartbeat may have brought the word that made it durable.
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

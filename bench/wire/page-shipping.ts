/**
 * Computes what a system that ships pages would have sent for the commits that ran here. The model is the
 * mirrored MySQL of the Aurora paper (section 3.1, figure 2). At each commit, its primary writes the redo log
 * and the binary log. At each checkpoint, it writes every changed page twice, to protect against torn pages
 * (double-write). Every copy receives all of this.
 *
 * The pages, their changes and the redo bytes come from the real log. Every assumption favours that system:
 *
 * - Pages have 4 KiB, as in Tidemark (InnoDB's have 16), and its redo is as small as Tidemark's.
 * - Commits share log writes as they did here, and double-write messages are as large as Tidemark's can be.
 * - Framing, acknowledgements, metadata and table definitions are omitted; Tidemark's figures include them.
 */
import { MAX_MESSAGE_BYTES, PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import type { PageNumber } from '../../src/log/lsn.ts';

/** A section of a volume's log. */
export interface CommitLog {
  /** The commits in order. There is at least one. */
  readonly commits: readonly LoggedCommit[];
  /** The bytes that were sent to one copy. */
  readonly redoBytes: number;
  readonly redoMessages: number;
}

export interface LoggedCommit {
  readonly timeMicros: number;
  /** The distinct pages that the commit changed. */
  readonly pages: readonly PageNumber[];
}

/** The amounts per commit and per copy. */
export interface Shipped {
  /** The pages written at checkpoints. Each counts once, although it is sent twice. */
  readonly pages: number;
  readonly bytes: number;
  readonly messages: number;
}

interface Checkpoints {
  readonly commits: number;
  readonly pages: number;
  readonly messages: number;
}

/**
 * `binaryLogBytes` is the total for all commits. `pagesChanged` estimates how many pages a number of commits
 * change, for an interval that is longer than the log.
 */
export function shipPages(
  log: CommitLog,
  binaryLogBytes: number,
  intervalMs: number,
  pagesChanged: (commits: number) => number,
): Shipped {
  const intervalMicros = intervalMs * 1_000;
  const intervals = Math.floor(spanMicros(log.commits) / intervalMicros);
  const { commits, pages, messages } =
    intervals === 0
      ? longCheckpoint(log.commits, intervalMicros, pagesChanged)
      : checkpoints(log.commits, intervalMicros, intervals);
  const logged = log.commits.length;
  return {
    pages: pages / commits,
    bytes: (log.redoBytes + binaryLogBytes) / logged + (2 * pages * PAGE_SIZE_BYTES) / commits,
    messages: (2 * log.redoMessages) / logged + messages / commits,
  };
}

/** Returns the time that the log covers. */
export function spanMicros(commits: readonly LoggedCommit[]): number {
  return Math.max(1, commits.at(-1)!.timeMicros - commits[0]!.timeMicros);
}

/** Extrapolates one long checkpoint interval from the measured commit rate. */
function longCheckpoint(
  logged: readonly LoggedCommit[],
  intervalMicros: number,
  pagesChanged: (commits: number) => number,
): Checkpoints {
  const commits = (logged.length * intervalMicros) / spanMicros(logged);
  const pages = pagesChanged(commits);
  return { commits, pages, messages: pageMessages(pages) };
}

/** Counts only whole intervals, and ignores the commits after the last one. */
function checkpoints(
  commits: readonly LoggedCommit[],
  intervalMicros: number,
  intervals: number,
): Checkpoints {
  const found = { commits: 0, pages: 0, messages: 0 };
  let interval = 0;
  let dirty = new Set<PageNumber>();
  const checkpoint = (): void => {
    found.pages += dirty.size;
    found.messages += pageMessages(dirty.size);
    dirty = new Set();
  };
  for (const { timeMicros, pages } of commits) {
    const own = Math.floor((timeMicros - commits[0]!.timeMicros) / intervalMicros);
    if (own === intervals) break;
    if (own !== interval) checkpoint();
    interval = own;
    found.commits += 1;
    for (const page of pages) dirty.add(page);
  }
  checkpoint();
  return found;
}

/** Pages are written sequentially to the double-write buffer, and then individually in place. */
function pageMessages(pages: number): number {
  return Math.ceil((pages * PAGE_SIZE_BYTES) / MAX_MESSAGE_BYTES) + pages;
}

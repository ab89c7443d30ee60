/** Reads a volume's history: its window, commits, snapshots, clones, backtracks and backups. */
import { admin, type Commit, type HistoryWindow, type Snapshot, type Timeline } from '../../api/admin.ts';

export interface Past {
  /** The start of the history window. */
  readonly oldestMicros: number;
  /** The time of this read. It is never before the newest commit, even if the browser's clock is behind. */
  readonly nowMicros: number;
  readonly window: HistoryWindow;
  readonly snapshots: readonly Snapshot[];
  readonly timeline: Timeline;
  /** The commits, newest first. */
  readonly commits: readonly Commit[];
  /** True if there are older commits. */
  readonly hasMore: boolean;
}

const FIRST_COMMITS = 100;

export async function readPast(volume: string): Promise<Past> {
  const [window, snapshots, timeline, commits] = await Promise.all([
    admin.window(volume),
    admin.snapshots(volume),
    admin.timeline(volume),
    admin.commits(volume, null, FIRST_COMMITS),
  ]);
  const nowMicros = Math.max(Date.now() * 1_000, commits.commits[0]?.committedAtMicros ?? 0);
  // A volume that is younger than its window has no commit at its GC horizon.
  const bornMicros =
    timeline.runs.find(({ openedAtMicros }) => openedAtMicros > 0)?.openedAtMicros ?? nowMicros;
  const oldestMicros = window.oldestMicros ?? Math.max(bornMicros, nowMicros - window.windowMs * 1_000);
  return {
    oldestMicros,
    nowMicros,
    window,
    snapshots,
    timeline,
    commits: commits.commits,
    hasMore: commits.more,
  };
}

/** Estimates when an LSN was written, by interpolating between the known commits. */
export function stampOfLsn(lsn: number, known: readonly Commit[]): number | null {
  const sorted = [...known].sort((a, b) => a.lsn - b.lsn);
  const after = sorted.findIndex((commit) => commit.lsn >= lsn);
  if (after < 0) return sorted.at(-1)?.committedAtMicros ?? null;
  const next = sorted[after]!;
  const before = sorted[after - 1];
  if (before === undefined || next.lsn === lsn) return next.committedAtMicros;
  const share = (lsn - before.lsn) / (next.lsn - before.lsn);
  return before.committedAtMicros + share * (next.committedAtMicros - before.committedAtMicros);
}

/** Returns all points for which both the LSN and the time are known. */
export function knownStamps({ window, snapshots, timeline, commits }: Past): readonly Commit[] {
  const { floorLsn, oldestMicros, newestLsn, newestMicros } = window;
  const ends = [
    { lsn: floorLsn, committedAtMicros: oldestMicros },
    { lsn: newestLsn, committedAtMicros: newestMicros },
    ...snapshots,
    ...timeline.runs.map(({ firstLsn, openedAtMicros }) => ({
      lsn: firstLsn,
      // A time of 0 means that the run was never opened.
      committedAtMicros: openedAtMicros || null,
    })),
  ];
  return [
    ...commits,
    ...ends.flatMap(({ lsn, committedAtMicros }) =>
      committedAtMicros === null ? [] : [{ lsn, committedAtMicros }],
    ),
  ];
}

export interface Backtrack {
  readonly micros: number;
  /** The volume's last LSN before the backtrack, which is the undo bookmark. */
  readonly leftLsn: number;
}

/** Finds backtracks: runs that do not continue from the end of the previous run. */
export function backtracksIn({ runs }: Pick<Timeline, 'runs'>): readonly Backtrack[] {
  return runs.flatMap(({ parent, openedAtMicros }, i) => {
    const before = runs[i - 1];
    if (before?.lastLsn == null || parent === null || openedAtMicros === 0) return [];
    const isContinuation = parent.run === before.run && parent.lsn >= before.lastLsn;
    return isContinuation ? [] : [{ micros: openedAtMicros, leftLsn: before.lastLsn }];
  });
}

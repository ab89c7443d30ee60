/** What is known of a volume's past: its window, commits, snapshots, clones, backtracks and backups. */
import { admin, type Commit, type HistoryWindow, type Snapshot, type Timeline } from '../../api/admin.ts';

export interface Past {
  /** Where the window begins. */
  readonly oldestMicros: number;
  /** When this was read; never before the newest commit, whatever the browser's clock says. */
  readonly nowMicros: number;
  readonly window: HistoryWindow;
  readonly snapshots: readonly Snapshot[];
  readonly timeline: Timeline;
  /** The newest first. */
  readonly commits: readonly Commit[];
  /** There are older ones. */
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
  // No commit stands at the floor of a volume that is younger than its window.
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

export function readOlder(volume: string, before: Commit): ReturnType<typeof admin.commits> {
  return admin.commits(volume, before.lsn, FIRST_COMMITS);
}

/** When an LSN was written, as well as what is known tells: between two commits it lies in proportion. */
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

/** All that has both. */
export function knownStamps({ window, snapshots, timeline, commits }: Past): readonly Commit[] {
  const { floorLsn, oldestMicros, newestLsn, newestMicros } = window;
  const ends = [
    { lsn: floorLsn, committedAtMicros: oldestMicros },
    { lsn: newestLsn, committedAtMicros: newestMicros },
    ...snapshots,
    ...timeline.runs.map(({ firstLsn, openedAtMicros }) => ({
      lsn: firstLsn,
      // 0: it was never opened.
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
  /** What the volume showed until then: the way forward again. */
  readonly leftLsn: number;
}

/** Runs that do not go on from the end of the one before them. */
export function backtracksIn({ runs }: Pick<Timeline, 'runs'>): readonly Backtrack[] {
  return runs.flatMap(({ parent, openedAtMicros }, i) => {
    const before = runs[i - 1];
    if (before?.lastLsn == null || parent === null || openedAtMicros === 0) return [];
    const goesOn = parent.run === before.run && parent.lsn >= before.lastLsn;
    return goesOn ? [] : [{ micros: openedAtMicros, leftLsn: before.lastLsn }];
  });
}

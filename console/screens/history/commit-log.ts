/** Reads a volume's commit log page by page. A search continues until it has filled a page or is stopped. */
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { admin, type Commit, type LogEntry, type LogQuery } from '../../api/admin.ts';
import { ApiError } from '../../api/request.ts';

/** A cluster that is not upgraded yet reports only the LSN and the time of a commit. */
export type ListedCommit = Commit & Partial<Omit<LogEntry, keyof Commit>>;

export type CommitFilter = Pick<LogQuery, 'table' | 'kind'>;

interface LogState {
  readonly commits: readonly ListedCommit[];
  /** The point in time at which older commits begin, or null if there are none. */
  readonly next: string | null;
  readonly searched: number;
  readonly reachedMicros: number | null;
  readonly isSearching: boolean;
  /** True once the oldest retained commit has been searched. */
  readonly isComplete: boolean;
  readonly error: unknown;
}

export interface CommitLog extends LogState {
  readonly readOlder: () => void;
  readonly stop: () => void;
  /** True while a request runs, also if the old list is still shown. */
  readonly isReading: boolean;
}

export const PAGE = 50;
/** A link to an older commit than this many opens the list without it. */
const MAX_READ_THROUGH = 2_000;
const START: LogState = {
  commits: [],
  next: null,
  searched: 0,
  reachedMicros: null,
  isSearching: true,
  isComplete: false,
  error: null,
};

/**
 * Starts again from the newest commit when the filter or `version` changes, and reads at least back to the commit
 * `throughLsn`. For a new version, the old list stays until the new one is complete.
 */
export function useCommitLog(
  volume: string,
  filter: CommitFilter,
  version: unknown,
  throughLsn: number | null,
): CommitLog {
  const [state, setState] = useState(START);
  const [isReading, setReading] = useState(true);
  const running = useRef<AbortController | null>(null);
  const stop = (): void => running.current?.abort();
  const search = async (from: LogState, isQuiet = false): Promise<void> => {
    stop();
    const controller = new AbortController();
    running.current = controller;
    let latest: LogState = { ...from, isSearching: true, error: null };
    const show = (change: Partial<LogState>): void => {
      latest = { ...latest, ...change };
      if (running.current === controller && !(isQuiet && latest.isSearching)) setState(latest);
    };
    let wanted = from.commits.length + PAGE;
    show({});
    setReading(true);
    try {
      do {
        const before = latest.searched;
        const query = { ...filter, at: latest.next ?? undefined, limit: wanted - latest.commits.length };
        let hasEnded = false;
        for await (const line of admin.log(volume, query, controller.signal)) {
          if (line.kind === 'commit') {
            const next = line.previousLsn === null ? null : `lsn:${line.previousLsn}`;
            show({ commits: [...latest.commits, line as ListedCommit], next, isComplete: next === null });
          } else {
            hasEnded = line.kind === 'end';
            const next = line.kind === 'end' ? line.next : latest.next;
            show({
              searched: before + line.searched,
              reachedMicros: line.reachedMicros ?? latest.reachedMicros,
              isComplete: hasEnded && next === null,
              next,
            });
          }
        }
        if (!hasEnded) throw new Error('the response ended before the log was complete');
        const isBeyond = throughLsn !== null && (latest.commits.at(-1)?.lsn ?? 0) > throughLsn;
        if (isBeyond && latest.commits.length === wanted && wanted < MAX_READ_THROUGH) wanted += PAGE;
      } while (latest.next !== null && latest.commits.length < wanted);
    } catch (error) {
      if (!controller.signal.aborted) show(await withoutSummaries(volume, filter, latest, error));
    }
    show({ isSearching: false });
    if (running.current === controller) setReading(false);
  };
  const subject = JSON.stringify([volume, filter.table, filter.kind]);
  const shown = useRef<string | null>(null);
  useLayoutEffect(() => {
    // A search may take long, so it shows its progress.
    void search(START, shown.current === subject && filter.table === undefined && filter.kind === undefined);
    shown.current = subject;
    return stop;
  }, [subject, version]);
  return { ...state, isReading, stop, readOlder: () => void search(state) };
}

/** Falls back to the plain list of commits if the cluster cannot decode them. */
async function withoutSummaries(
  volume: string,
  { table, kind }: CommitFilter,
  { commits }: LogState,
  error: unknown,
): Promise<Partial<LogState>> {
  const isUnsupported = error instanceof ApiError && (error.code === 'UNSUPPORTED' || error.status === 404);
  if (!isUnsupported || table !== undefined || kind !== undefined) return { error };
  try {
    const page = await admin.commits(volume, commits.at(-1)?.lsn ?? null, PAGE);
    return {
      commits: [...commits, ...page.commits],
      isComplete: !page.more,
      next: page.more ? `lsn:${page.commits.at(-1)!.lsn - 1}` : null,
    };
  } catch (failure) {
    return { error: failure };
  }
}

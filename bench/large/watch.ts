/** Observes a cluster while one long statement runs: its memory, other clients' reads, and its commit. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { RunningStatement } from '../../compute-node/engine/running-batches.ts';
import { AdminDriver } from '../drivers/admin.ts';
import { WsConnection, type WsTarget } from '../drivers/ws.ts';
import { whileRepeating } from '../load.ts';
import { processHeapBytes } from '../process-io.ts';
import type { OwnCluster } from '../suite.ts';
import { timed } from '../timeline/setting.ts';
import type { StoredVolume } from './stored-volume.ts';

const PAUSE_MS = 200;
const POLL_MS = 5;

interface Peaks {
  readonly tookMs: number;
  /** The peaks of anonymous memory. */
  readonly computeBytes: number;
  readonly storageBytes: number;
}

export interface Watched extends Peaks {
  /** The time from the commit point to the response, and the pages sent. Both are 0 without a span. */
  readonly commitMs: number;
  readonly commitPages: number;
  readonly failedReads: number;
  readonly longestReadMs: number;
}

/** Returns the progress of the large commit that the compute node is sending, if there is one. */
async function commitOf(admin: AdminDriver): Promise<RunningStatement['commit']> {
  const { statements } = await admin.json<{ statements: RunningStatement[] }>('GET', '/-/statements');
  return statements.find(({ commit }) => commit !== undefined)?.commit;
}

/** Waits until this share of the commit's pages is sent. Returns false if the commit ended between two polls. */
export async function untilSent(
  primary: WsTarget,
  share: number,
  response: Promise<unknown>,
): Promise<boolean> {
  const admin = new AdminDriver(primary);
  let isOver = false;
  let hasBegun = false;
  void response.then(() => {
    isOver = true;
  });
  try {
    for (; !isOver; await sleep(POLL_MS)) {
      const commit = await commitOf(admin);
      hasBegun ||= commit !== undefined;
      if (commit !== undefined && commit.sentPages >= share * commit.totalPages) return true;
    }
  } finally {
    admin.close();
  }
  if (!hasBegun) throw new Error(`the statement ended without a large commit (${await response})`);
  return false;
}

async function watchMemory(own: OwnCluster, work: () => Promise<unknown>): Promise<Peaks> {
  const peaks = { computeBytes: Number.NaN, storageBytes: Number.NaN };
  // A process that is restarting has no figure, and outside Linux none has.
  const raise = (field: keyof typeof peaks, pids: readonly number[]): void => {
    for (const bytes of pids.flatMap((pid) => processHeapBytes(pid) ?? []))
      peaks[field] = Math.max(peaks[field] || 0, bytes);
  };
  const look = (): void => {
    raise('computeBytes', own.computePids);
    raise('storageBytes', own.storagePids);
  };
  const timer = setInterval(look, PAUSE_MS);
  const tookMs = await timed(work).finally(() => clearInterval(timer));
  look();
  return { ...peaks, tookMs };
}

export async function watch(
  { own, admin, target }: StoredVolume,
  work: () => Promise<unknown>,
): Promise<Watched> {
  const reader = await WsConnection.open(target);
  const found = { commitPages: 0, failedReads: 0, longestReadMs: 0 };
  const startMs = performance.now();
  let beforeCommitMs: number | undefined;
  const follow = async (): Promise<void> => {
    const commit = await commitOf(admin);
    if (commit === undefined) return;
    beforeCommitMs ??= performance.now() - startMs;
    found.commitPages = commit.totalPages;
  };
  const read = async (): Promise<void> => {
    const query = 'SELECT note FROM event WHERE id >= (SELECT abs(random()) % max(id) FROM event) LIMIT 1';
    const tookMs = await timed(() => reader.execute(query).catch(() => found.failedReads++));
    found.longestReadMs = Math.max(found.longestReadMs, tookMs);
  };
  const steps = [follow, read].map((step) => () => step().then(() => sleep(PAUSE_MS, undefined)));
  const peaks = await whileRepeating(steps, () => watchMemory(own, work)).finally(() => reader.close());
  return { ...found, ...peaks, commitMs: peaks.tookMs - (beforeCommitMs ?? peaks.tookMs) };
}

/** Observes a cluster while one long statement runs: its memory, other clients' reads, and its commit. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { RunningStatement } from '../../compute-node/engine/running-batches.ts';
import type { AdminDriver } from '../drivers/admin.ts';
import { WsConnection, type WsTarget } from '../drivers/ws.ts';
import { processHeapBytes } from '../process-io.ts';
import type { OwnCluster } from '../suite.ts';

const PAUSE_MS = 200;

export interface Watched {
  readonly tookMs: number;
  /** The time from the commit point to the response, and the pages sent. Both are 0 without a span. */
  readonly commitMs: number;
  readonly commitPages: number;
  /** The peaks of anonymous memory. */
  readonly computeBytes: number;
  readonly storageBytes: number;
  readonly failedReads: number;
  readonly longestReadMs: number;
}

/** Returns the progress of the large commit that the compute node is sending, if there is one. */
export async function commitOf(admin: AdminDriver): Promise<RunningStatement['commit']> {
  const { statements } = await admin.json<{ statements: RunningStatement[] }>('GET', '/-/statements');
  return statements.find(({ commit }) => commit !== undefined)?.commit;
}

export async function watch(
  own: OwnCluster,
  admin: AdminDriver,
  target: WsTarget,
  work: () => Promise<unknown>,
): Promise<Watched> {
  const reader = await WsConnection.open(target);
  const found = { commitPages: 0, computeBytes: 0, storageBytes: 0, failedReads: 0, longestReadMs: 0 };
  let commitSinceMs: number | null = null;
  let isOver = false;
  const repeat = async (step: () => Promise<void>): Promise<void> => {
    for (; !isOver; await sleep(PAUSE_MS)) await step();
  };
  const watching = Promise.all([
    repeat(async () => {
      const bytesOf = (pid: number): number => processHeapBytes(pid) ?? Number.NaN;
      found.computeBytes = Math.max(found.computeBytes, bytesOf(own.pid('compute')));
      found.storageBytes = Math.max(found.storageBytes, ...own.storagePids.map(bytesOf));
      const commit = await commitOf(admin);
      if (commit === undefined) return;
      commitSinceMs ??= performance.now();
      found.commitPages = commit.totalPages;
    }),
    repeat(async () => {
      const sinceMs = performance.now();
      const query = 'SELECT note FROM event WHERE id >= (SELECT abs(random()) % max(id) FROM event) LIMIT 1';
      await reader.execute(query).catch(() => {
        found.failedReads += 1;
      });
      found.longestReadMs = Math.max(found.longestReadMs, performance.now() - sinceMs);
    }),
  ]);
  watching.catch(() => undefined);
  const startMs = performance.now();
  try {
    await work();
    const endMs = performance.now();
    isOver = true;
    await watching;
    return { ...found, tookMs: endMs - startMs, commitMs: endMs - (commitSinceMs ?? endMs) };
  } finally {
    isOver = true;
    reader.close();
  }
}

/** One turn of the suite `storage`: a new cluster imports a database, rewrites it, and takes small commits. */
import { setTimeout as sleep } from 'node:timers/promises';
import { AdminDriver } from '../drivers/admin.ts';
import type { WsTarget } from '../drivers/ws.ts';
import { type Operation, runLoad } from '../load.ts';
import { cpuTimeMs, processIo, untilAtRest } from '../process-io.ts';
import type { OwnCluster } from '../suite.ts';
import { storageUse } from '../timeline/storage-use.ts';
import type { SqlClient } from '../ways/way.ts';
import { wsWay } from '../ways/ws.ts';
import { anyId } from '../workloads/rows.ts';
import { DIGEST } from './statements.ts';

/** This changes nearly every byte, so the commit sends whole pages. */
export const REWRITE = 'UPDATE event SET code = upper(note), note = code';
/** A short history window lets garbage collection begin soon after each statement. */
export const WINDOW_MS = 10_000;
/** Garbage collection and compression each begin within two of their intervals. */
const QUIET_MS = WINDOW_MS + 10_000;
const COMMITS = { warmUpMs: 2_000, durationMs: 5_000 };
const CACHED_ROWS = 1_000;

export interface Source {
  readonly path: string;
  readonly sizeBytes: number;
  readonly rows: number;
  /** Plain SQLite's DIGEST after the REWRITE. */
  readonly digest: string;
}

export interface Turn {
  readonly importMbPerSecond: number;
  readonly rewriteMbPerSecond: number;
  /** The bytes that a node writes for the rewrite, its collection and its compression, relative to the data. */
  readonly writtenShare: number;
  /** A node's disk space once it is idle after the rewrite, relative to the data. */
  readonly diskShare: number;
  /** The time of a cold scan during the collection after a VACUUM, relative to one on idle nodes. */
  readonly scanSlowdown: number;
  readonly cachedCommitsPerSecond: number;
  readonly coldCommitsPerSecond: number;
}

export async function takeTurn(own: OwnCluster, target: WsTarget, source: Source): Promise<Turn> {
  const mbPerSecond = (ms: number): number => source.sizeBytes / ms / 1_000;
  const perNodeAndByte = (bytes: number): number => bytes / own.nodes.length / source.sizeBytes;
  const written = (): number =>
    own.storagePids.reduce((sum, pid) => sum + (processIo(pid)?.diskBytes ?? Number.NaN), 0);
  const run = (sql: string): Promise<unknown> =>
    connected(target, async (client) => (await client.query(sql, []))[0]?.[0]);
  const coldScanMs = async (): Promise<number> => {
    await own.restartCompute();
    await run('SELECT count(*) FROM sqlite_schema');
    return timeOf(() => run('SELECT count(*) FROM event'));
  };

  const admin = new AdminDriver(target);
  const importMs = await timeOf(() => admin.importFile(target.volume, source.path)).finally(() =>
    admin.close(),
  );
  await untilQuiet(own);
  const writtenBefore = written();
  const rewriteMs = await timeOf(() => run(REWRITE));
  await untilQuiet(own);
  const writtenShare = perNodeAndByte(written() - writtenBefore);
  const diskShare = perNodeAndByte(storageUse(own).reduce((sum, { storeBytes }) => sum + storeBytes, 0));
  const digest = await run(DIGEST);
  if (digest !== source.digest)
    throw new Error(`the volume has ${digest}, and plain SQLite ${source.digest}`);

  await run('VACUUM');
  await sleep(WINDOW_MS);
  const collectingMs = await coldScanMs();
  await untilQuiet(own);
  const scanSlowdown = collectingMs / (await coldScanMs());

  await own.restartCompute();
  return {
    importMbPerSecond: mbPerSecond(importMs),
    rewriteMbPerSecond: mbPerSecond(rewriteMs),
    writtenShare,
    diskShare,
    scanSlowdown,
    cachedCommitsPerSecond: await commitRate(target, CACHED_ROWS),
    coldCommitsPerSecond: await commitRate(target, source.rows),
  };
}

function commitRate(target: WsTarget, rows: number): Promise<number> {
  return connected(target, async (client) => {
    const update: Operation = async () => {
      await client.run('UPDATE event SET amount = amount + 1 WHERE id = ?', [anyId(rows)]);
    };
    return (await runLoad({ operations: [update], ...COMMITS })).perSecond;
  });
}

async function connected<T>(target: WsTarget, work: (client: SqlClient) => Promise<T>): Promise<T> {
  const client = await wsWay(target).connect();
  try {
    return await work(client);
  } finally {
    await client.close();
  }
}

async function timeOf(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
}

/** Waits until the storage nodes have used less than a twentieth of a core each for QUIET_MS. */
async function untilQuiet({ storagePids }: OwnCluster): Promise<void> {
  for (;;) {
    const beforeMs = cpuTimeMs(storagePids) ?? 0;
    await sleep(QUIET_MS);
    if ((cpuTimeMs(storagePids) ?? 0) - beforeMs <= (storagePids.length * QUIET_MS) / 20) break;
  }
  await untilAtRest(storagePids);
}

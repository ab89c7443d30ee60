/**
 * Measures how continuous backup to a directory and encryption at rest affect commits, how far the backup
 * lags, and how fast it is restored.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { BackupStatus } from '../../compute-node/features/backup/status.ts';
import { newKeyText } from '../../src/adapters/encryption/master-keys.ts';
import { PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import { measure, median } from '../contest.ts';
import { AdminDriver } from '../drivers/admin.ts';
import { ownCluster } from '../own-cluster.ts';
import { comparePairs, type Pair } from '../pairs.ts';
import { metric } from '../report.ts';
import type { Suite, SuiteContext, SuiteOutcome } from '../suite.ts';
import type { SqlWay } from '../ways/way.ts';
import { wsWay } from '../ways/ws.ts';
import { writeDatabaseFile } from '../workloads/database-file.ts';
import { updates } from '../workloads/update.ts';
import { workloadContender } from '../workloads/workload.ts';

const MB = 1e6;
const FULL = { warmUpPairs: 8, pairs: 25, lagMs: 20_000, restoredBytes: 1_000 * MB };
const QUICK = { warmUpPairs: 3, pairs: 7, lagMs: 8_000, restoredBytes: 250 * MB };
/** A phase's last commits are uploaded during the next warm-up, so each measured phase has only its own. */
const TURN = { warmUpMs: 500, durationMs: 500 };
const FULL_LOAD = 64;
const SAMPLE_PAUSE_MS = 70;
const UPDATES = updates('bench_backup', 10_000);

export const backup: Suite = {
  name: 'backup',
  run: async (context) => {
    const size = context.isQuick ? QUICK : FULL;
    const start = async (env: Readonly<Record<string, string>>) =>
      (
        await ownCluster(context, 'this suite cannot configure backups on a cluster at --url', {
          isApart: true,
          storageProcesses: 3,
          env,
        })
      ).target;
    const target = await start({
      TIDEMARK_BACKUP: join(context.scratch, 'store'),
      TIDEMARK_BACKUP_VOLUMES: 'saved,large',
    });
    const encrypted = await start({ TIDEMARK_ENCRYPTION_KEY: newKeyText() });
    const admin = new AdminDriver(target);
    context.closeLater(() => admin.close());
    // This runs first, while both clusters are equally warm.
    context.found(
      await cost(context, 'encryption at rest', { off: wsWay(target), on: wsWay(encrypted) }, size),
    );
    for (const name of ['saved', 'unsaved']) await admin.json('POST', '/-/volumes', { name });
    const saved = wsWay({ ...target, volume: 'saved' });
    context.found(
      await cost(context, 'a backup', { off: wsWay({ ...target, volume: 'unsaved' }), on: saved }, size),
    );
    context.found(await lag(admin, saved, size.lagMs));
    return restore(context, admin, size.restoredBytes);
  },
};

async function cost(
  context: SuiteContext,
  what: string,
  ways: Pair<SqlWay>,
  size: typeof FULL,
): Promise<SuiteOutcome> {
  const found = [];
  for (const clients of [FULL_LOAD, 1]) {
    context.say(`Measuring with and without ${what}, concurrency ${clients}…`);
    found.push({ clients, ...(await comparePairs(UPDATES, ways, { ...size, clients, turn: TURN })) });
  }
  return {
    tables: [
      {
        title: `Commits per second with ${what}`,
        head: ['clients', 'without', 'with', 'kept'],
        rows: found.map(({ clients, off, on, share }) => [
          String(clients),
          metric(off),
          metric(on),
          `${(100 * share).toFixed(1)} %`,
        ]),
        note: 'One-row updates over WebSocket, with one storage process per zone. Values are medians of paired phases.',
      },
    ],
    targets: found.map(({ clients, share }) => ({
      name: `commits with ${what}, relative to without, at concurrency ${clients}`,
      wanted: 0.95,
      is: 'at-least',
      unit: '×',
      found: share,
    })),
    results: { [what]: found },
  };
}

/** Under full load commits are continuous, so the age of the newest restorable commit is the lag. */
async function lag(admin: AdminDriver, way: SqlWay, durationMs: number): Promise<SuiteOutcome> {
  const agesMs: number[] = [];
  const sample = async (): Promise<void> => {
    const untilMs = performance.now() + durationMs;
    await sleep(1_000);
    while (performance.now() < untilMs) {
      const { volumes } = await admin.json<BackupStatus>('GET', '/-/backup');
      const newest = volumes.find(({ name }) => name === 'saved')?.backup?.restorable.at(-1)?.to;
      agesMs.push(Date.now() - (newest?.micros ?? 0) / 1_000);
      await sleep(SAMPLE_PAUSE_MS);
    }
  };
  await Promise.all([
    measure(workloadContender(UPDATES, way), FULL_LOAD, { warmUpMs: 0, durationMs }),
    sample(),
  ]);
  const title = 'Age of the newest restorable commit under full load';
  const mostMs = Math.max(...agesMs);
  return {
    tables: [{ title, head: ['median ms', 'max ms'], rows: [[metric(median(agesMs)), metric(mostMs)]] }],
    targets: [{ name: title.toLowerCase(), wanted: 1_000, is: 'at-most', unit: 'ms', found: mostMs }],
    results: { agesMs },
  };
}

async function restore(context: SuiteContext, admin: AdminDriver, bytes: number): Promise<SuiteOutcome> {
  const path = join(context.scratch, 'large.sqlite');
  context.say(`Importing ${metric(bytes / MB)} MB…`);
  const { sizeBytes } = await writeDatabaseFile(path, 'bench_large', Math.ceil(bytes / PAGE_SIZE_BYTES));
  await admin.importFile('large', path);
  await rm(path);
  const rateOf = async (what: string, act: () => Promise<void>): Promise<number> => {
    context.say(what);
    const startedMs = performance.now();
    await act();
    return sizeBytes / MB / ((performance.now() - startedMs) / 1_000);
  };
  const copied = await rateOf('Backing up…', () => admin.backUp('large'));
  const restored = await rateOf('Restoring…', async () => {
    if ((await admin.restore('large', 'restored')).sizeBytes !== sizeBytes)
      throw new Error('the restored volume has another size');
  });
  return {
    tables: [
      {
        title: `A database of ${metric(sizeBytes / MB)} MB`,
        head: ['', 'MB/s'],
        rows: [
          ['first copy into a directory', metric(copied)],
          ['restored as a new volume', metric(restored)],
        ],
        note: "The restore includes SQLite's integrity check; the store and all six copies are on one disk.",
      },
    ],
    targets: [
      { name: 'restore from a directory', wanted: 20, is: 'at-least', unit: 'MB/s', found: restored },
    ],
    results: { sizeBytes, copied, restored },
  };
}

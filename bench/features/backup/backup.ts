/**
 * Measures a backup to a directory: its first copy, a restore, and how far it lags under full load. The suite
 * `writes` has its cost to commits.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { BackupStatus } from '../../../compute-node/features/backup/status.ts';
import { measure, spreadText } from '../../contest.ts';
import type { AdminDriver } from '../../drivers/admin.ts';
import { importTable, MB, TABLE } from '../../imported-table.ts';
import { request } from '../../many-volumes.ts';
import { LIKE_UP, ownCluster } from '../../own-cluster.ts';
import { metric } from '../../report.ts';
import type { Suite } from '../../suite.ts';
import { atLeast, atMost } from '../../target.ts';
import { Timings } from '../../timings.ts';
import { wsWay } from '../../ways/ws.ts';
import { updates } from '../../workloads/update.ts';
import { workloadContender } from '../../workloads/workload.ts';
import type { RebuiltState } from '../../../compute-node/features/backup/restore/messages.ts';
import { TidemarkError } from '../../../src/base/errors.ts';

const VOLUME = 'saved';
const MEGABYTES = { quick: 250, full: 1_000 };
const CLIENTS = 64;
/** The load updates only this many rows, which the cache holds. */
const HOT_ROWS = 10_000;
const SAMPLE_PAUSE_MS = 70;

export const backup: Suite = {
  name: 'backup',
  about: "a backup's first copy, a restore, and the backup's lag under load",
  takes: ['megabytes'],
  run: async (context) => {
    const env = { TIDEMARK_BACKUP: join(context.scratch, 'store'), TIDEMARK_BACKUP_VOLUMES: VOLUME };
    const why = 'this suite cannot configure backups on a cluster at --url';
    const { target: main, admin } = await ownCluster(context, why, { ...LIKE_UP, env });
    const target = { ...main, volume: VOLUME };
    const megabytes = context.megabytes ?? MEGABYTES[context.isQuick ? 'quick' : 'full'];
    const { rows, sizeBytes } = await importTable(context, target, megabytes);
    context.say('Backing up and restoring…');
    const timings = new Timings();
    await timings.time('first copy', () => backUp(admin, VOLUME));
    const restored = await timings.time('restore', () => restore(admin, VOLUME, 'restored'));
    if (restored.sizeBytes !== sizeBytes) throw new Error('the restored volume has another size');
    const rate = sizeBytes / MB / (timings.medianMs('restore') / 1_000);
    const title = `${megabytes} MB, with the backup and all six copies on one disk`;
    context.found(timings.outcome(title, [atLeast('restore with its integrity check', 20, 'MB/s', rate)]));

    context.say('Measuring the lag…');
    await admin.settled();
    const durationMs = context.load.rounds * context.load.durationMs;
    const writers = workloadContender(updates(TABLE, Math.min(rows, HOT_ROWS)), wsWay(target));
    await request(target, `UPDATE ${TABLE} SET v = '' WHERE id = 1`);
    const [agesMs] = await Promise.all([
      sampleAges(admin, performance.now() + durationMs),
      measure(writers, CLIENTS, { warmUpMs: 0, durationMs }),
    ]);
    const lag = `Age of the newest restorable commit while ${CLIENTS} clients write`;
    return {
      tables: [{ title: lag, head: ['median (range), ms'], rows: [[spreadText(agesMs, metric)]] }],
      targets: [atMost("the backup's longest lag", 1_000, 'ms', Math.max(...agesMs))],
      results: { agesMs },
    };
  },
};

/**
 * Under full load commits are continuous, so the age of the newest restorable commit is the lag. Call it right after
 * the first of them: the idle time before that is no lag.
 */
async function sampleAges(admin: AdminDriver, untilMs: number): Promise<number[]> {
  const agesMs: number[] = [];
  const firstCommitAtMs = Date.now();
  for (; performance.now() < untilMs; await sleep(SAMPLE_PAUSE_MS)) {
    const { volumes } = await admin.json<BackupStatus>('GET', '/-/backup');
    const newest = volumes.find(({ name }) => name === VOLUME)?.backup?.restorable.at(-1)?.to;
    agesMs.push(Date.now() - Math.max(firstCommitAtMs, (newest?.micros ?? 0) / 1_000));
  }
  return agesMs;
}

/** Resolves when the backup has the volume's newest commit. */
async function backUp(admin: AdminDriver, volume: string): Promise<void> {
  const path = `/-/volumes/${encodeURIComponent(volume)}/backup`;
  while (!(await admin.json<{ isCurrent: boolean }>('POST', path, {})).isCurrent) {
    const { volumes } = await admin.json<BackupStatus>('GET', '/-/backup');
    const error = volumes.find(({ error }) => error)?.error;
    if (error) throw new TidemarkError('UNAVAILABLE', `the backup failed: ${error.message}`);
  }
}

/** Restores a volume's backup as the new volume `name`. */
async function restore(admin: AdminDriver, volume: string, name: string): Promise<RebuiltState> {
  const { restored } = await admin.last<{ restored?: RebuiltState }>('/-/restores', { volume, name });
  if (restored === undefined) throw new TidemarkError('UNAVAILABLE', `the restore of ${volume} ended early`);
  return restored;
}

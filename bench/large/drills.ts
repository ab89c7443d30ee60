/**
 * Rehearses what operators fear on a large volume: a migration under load, crashes during large commits, and a
 * restore. The volume is backed up throughout, so the restore also covers the first two.
 */
import { join } from 'node:path';
import { measureRebuild } from '../deploy/rebuild.ts';
import { MigratedVolume } from '../deploy/volume.ts';
import type { AdminDriver } from '../drivers/admin.ts';
import type { SuiteContext, SuiteOutcome } from '../suite.ts';
import { atMost } from '../target.ts';
import { measureKills } from './kills.ts';
import { forFailovers, MB, StoredVolume, VOLUME } from './stored-volume.ts';

const FULL = { megabytes: 1_000, kills: 20 };
const QUICK = { megabytes: 100, kills: 5 };
const RESTORED = 'restored';

export async function measureDrills(context: SuiteContext): Promise<SuiteOutcome> {
  const usual = context.isQuick ? QUICK : FULL;
  const [megabytes, kills] = [context.megabytes ?? usual.megabytes, usual.kills];
  const env = { TIDEMARK_BACKUP: join(context.scratch, 'store'), TIDEMARK_BACKUP_VOLUMES: VOLUME };
  return StoredVolume.with(context, forFailovers(megabytes * MB, env), async ({ own, target, admin }) => {
    const volume = await MigratedVolume.import(context, target, megabytes);
    context.found(await measureRebuild(context, own.computeUrls, { deployed: volume }));
    context.found(await measureKills(context, own, volume, kills));
    return compareWithRestore(context, admin);
  });
}

async function compareWithRestore(context: SuiteContext, admin: AdminDriver): Promise<SuiteOutcome> {
  context.say('Restoring the backup…');
  await admin.backUp(VOLUME);
  const startedMs = performance.now();
  const { sizeBytes } = await admin.restore(VOLUME, RESTORED);
  const restoreMs = performance.now() - startedMs;
  context.say('Comparing it with the volume…');
  const isEqual = (await admin.fileDigest(VOLUME)) === (await admin.fileDigest(RESTORED));
  return {
    tables: [
      {
        title: 'Restoring the backup as a new volume',
        head: ['MB', 'seconds', 'its exported file'],
        rows: [
          [(sizeBytes / MB).toFixed(0), (restoreMs / 1_000).toFixed(0), isEqual ? 'is identical' : 'differs'],
        ],
      },
    ],
    targets: [atMost('restores that differ from the volume', 0, '', isEqual ? 0 : 1)],
    results: { restore: { sizeBytes, restoreMs, isEqual } },
  };
}

/** Implements `import { migrate } from 'tidemark'`. */
import { fileURLToPath } from 'node:url';
import { badRequest } from '../../../src/base/errors.ts';
import { refuseUnknownOptions } from '../../../src/base/unknown-names.ts';
import { toClientError } from '../../convert-errors.ts';
import { LibsqlError } from '../../errors.ts';
import { migrateAll } from './all-volumes.ts';
import type { MigrateOptions, MigrateResult, RunOptions } from './api.ts';
import { readFolder } from './folder.ts';
import { migrateVolume, type VolumeJob } from './one-volume.ts';
import { selectVolumes } from '../../remote/select-volumes.ts';
import { DEFAULT_URL, parseTarget } from '../../remote/target.ts';
import { locate } from '../../remote/locate.ts';

/** Returns the job for one volume. That of `online` needs SQLite, so it is loaded only on demand. */
export async function jobFor(options: RunOptions): Promise<(job: VolumeJob) => Promise<void>> {
  if (options.online) return (await import('./online/job.ts')).migrateVolumeOnline;
  const { maps, mapsBack, own, renames, drops } = options;
  if ([maps, mapsBack, own, renames, drops].every((given = []) => Object.keys(given).length === 0))
    return migrateVolume;
  throw badRequest('--map, --map-back, --own, --rename and --drop need --online', {
    nextStep: 'Add --online. Without it, the migration runs on the volume itself, and needs none of them.',
  });
}

const KNOWN_OPTIONS: Readonly<Record<keyof MigrateOptions, true>> = {
  ...{ folder: true, format: true, journal: true, url: true, authToken: true, volumes: true },
  ...{
    to: true,
    baseline: true,
    allowChanged: true,
    allowOutOfOrder: true,
    allowUnclear: true,
    encoding: true,
    ignore: true,
    resolve: true,
    foreignKeys: true,
  },
  ...{ jobs: true, keepGoing: true, dryRun: true, status: true, onProgress: true },
  ...{ online: true, maps: true, mapsBack: true, own: true, renames: true, drops: true },
};

function checkOptions(options: MigrateOptions): void {
  refuseUnknownOptions('migrate()', options, KNOWN_OPTIONS);
  const choices = { resolve: ['applied', 'rolled-back'], foreignKeys: ['check', 'on', 'off'] };
  for (const key of ['resolve', 'foreignKeys'] as const) {
    const value = options[key];
    if (value === undefined || choices[key].includes(value)) continue;
    throw badRequest(`${key} cannot be '${value}'`, { nextStep: `Use one of ${choices[key].join(', ')}.` });
  }
}

export async function migrateVolumes(options: MigrateOptions): Promise<MigrateResult> {
  let result: MigrateResult;
  try {
    checkOptions(options);
    const target = await locate(parseTarget(options.url ?? DEFAULT_URL, options.authToken ?? null));
    const path = options.folder instanceof URL ? fileURLToPath(options.folder) : options.folder;
    const folder = await readFolder(path, options);
    const wanted = [options.volumes ?? target.volume].flat();
    result = await migrateAll(
      target,
      folder,
      { wanted, volumes: await selectVolumes(target, wanted) },
      options,
      await jobFor(options),
    );
  } catch (error) {
    throw toClientError(error);
  }
  for (const { volume, error } of result.volumes) {
    if (error === undefined) continue;
    const message = `volume ${volume}: ${error.message}${error.nextStep === null ? '' : `; ${error.nextStep}`}`;
    throw Object.assign(new LibsqlError(message, error.code), { result });
  }
  return result;
}

/** Migrates each of the volumes, and collects the results. */
import { isTidemarkError } from '../../../src/base/errors.ts';
import { forEachVolume, type JobEnd, type Turn } from '../../remote/each-volume.ts';
import { type Target, withVolume } from '../../remote/target.ts';
import type { MigrateResult, MigrationFailure, RunOptions, VolumeResult } from './api.ts';
import { FileError } from './formats/errors.ts';
import { type MigrationFolder, noticesOf } from './folder.ts';
import { checkNames } from './journal.ts';
import { migrateVolume, type VolumeJob } from './one-volume.ts';
import { isPattern, matchingVolumes } from '../../remote/select-volumes.ts';

export interface Selection {
  /** The names and patterns that the user gave, and the volumes that `selectVolumes` found for them. */
  readonly wanted: readonly string[];
  readonly volumes: readonly string[];
}

/** Resolves even if volumes fail. */
export async function migrateAll(
  target: Target,
  folder: MigrationFolder,
  { wanted, volumes }: Selection,
  options: RunOptions,
  work: (job: VolumeJob) => Promise<void> = migrateVolume,
): Promise<MigrateResult> {
  checkNames(folder, options);
  const results = volumes.map(emptyResult);
  const notices = noticesOf(folder);
  const patterns = wanted.filter(isPattern);
  const contact = { isMade: patterns.length > 0 };
  let done = 0;

  const runOne = async (result: VolumeResult, turn: Turn): Promise<JobEnd> => {
    try {
      await work({ target: withVolume(target, result.volume), folder, options, result, turn, contact });
    } catch (error) {
      const isGone = isTidemarkError(error, 'VOLUME_NOT_FOUND') || isTidemarkError(error, 'VOLUME_DROPPED');
      if (isGone && !wanted.includes(result.volume) && !options.dryRun) {
        result.state = 'skipped';
        result.notices.push(`Volume ${result.volume} was dropped meanwhile.`);
      } else Object.assign(result, { state: 'failed', error: failureOf(error) });
    }
    done += 1;
    options.onProgress?.({ kind: 'volume', result, done, total: results.length });
    if (result.state === 'failed') return options.keepGoing || options.status ? 'go-on' : 'stop';
    return result.state === 'migrated' || result.rehearsal !== undefined ? 'succeeded' : 'go-on';
  };
  // Tenants may have been created meanwhile, by an application that still has the older folder.
  const newTenants = async (): Promise<readonly VolumeResult[]> => {
    if (options.status || options.dryRun) return [];
    const known = new Set(results.map(({ volume }) => volume));
    const added = (await matchingVolumes(target, patterns))
      .filter((name) => !known.has(name))
      .map(emptyResult);
    results.push(...added);
    return added;
  };

  await forEachVolume([...results], options, runOne, newTenants);
  return { format: folder.format.name, journal: folder.journal, notices, volumes: results };
}

function emptyResult(volume: string): VolumeResult {
  return { volume, state: 'skipped', applied: [], assumed: [], pending: [], undo: null, notices: [] };
}

function failureOf(error: unknown): MigrationFailure {
  const place = error instanceof FileError ? error.place : { file: null, line: null };
  return isTidemarkError(error)
    ? { code: error.code, message: error.message, nextStep: error.nextStep ?? null, ...place }
    : { code: 'INTERNAL', message: String(error), nextStep: null, ...place };
}

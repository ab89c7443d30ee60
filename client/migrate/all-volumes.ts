/**
 * Runs a job for each volume. The volumes are changed one at a time and in order until one has succeeded, so that a
 * faulty migration meets only one. The others read their journals meanwhile.
 */
import pLimit from 'p-limit';
import { isTidemarkError } from '../../src/base/errors.ts';
import { type Target, withVolume } from '../remote/target.ts';
import type { MigrateResult, MigrationFailure, RunOptions, VolumeResult } from './api.ts';
import { badRequest, FileError } from './formats/errors.ts';
import { type MigrationFolder, noticesOf } from './folder.ts';
import { checkNames } from './journal.ts';
import { migrateVolume, type VolumeJob } from './one-volume.ts';
import { isPattern, matchingVolumes } from '../remote/select-volumes.ts';

/** Each migration's transaction keeps a SQL thread, so more volumes at once make a compute node start more threads. */
export const DEFAULT_JOBS = 4;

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
  const { jobs = DEFAULT_JOBS } = options;
  if (!Number.isSafeInteger(jobs) || jobs < 1)
    throw badRequest('--jobs must be a whole number, at least 1', `The default is ${DEFAULT_JOBS}.`);
  checkNames(folder, options);
  const results = volumes.map(emptyResult);
  const notices = noticesOf(folder);
  const patterns = wanted.filter(isPattern);
  const contact = { isMade: patterns.length > 0 };
  let prove = (): void => {};
  const proven = new Promise<void>((resolve) => {
    prove = resolve;
  });
  let earlier: Promise<unknown> = Promise.resolve();
  let [next, done, isStopped] = [0, 0, false];

  const runOne = async (result: VolumeResult, predecessors: Promise<unknown>): Promise<void> => {
    const turn = (): Promise<boolean> => Promise.race([proven, predecessors]).then(() => !isStopped);
    try {
      await work({ target: withVolume(target, result.volume), folder, options, result, turn, contact });
      if (result.state === 'migrated' || result.rehearsal !== undefined) prove();
    } catch (error) {
      const isGone = isTidemarkError(error, 'VOLUME_NOT_FOUND') || isTidemarkError(error, 'VOLUME_DROPPED');
      if (isGone && !wanted.includes(result.volume) && !options.dryRun) {
        result.state = 'skipped';
        result.notices.push(`Volume ${result.volume} was dropped meanwhile.`);
      } else {
        Object.assign(result, { state: 'failed', error: failureOf(error) });
        isStopped ||= !options.keepGoing && !options.status;
      }
    }
    done += 1;
    options.onProgress?.({ kind: 'volume', result, done, total: results.length });
  };
  const start = async (result: VolumeResult): Promise<void> => {
    if (isStopped) return;
    const running = runOne(result, earlier);
    earlier = Promise.allSettled([earlier, running]).then(() => {});
    await running;
  };

  while (next < results.length) {
    await pLimit(jobs).map(results.slice(next), start);
    next = results.length;
    if (isStopped || patterns.length === 0 || options.status || options.dryRun) break;
    // Tenants may have been created meanwhile, by an application that still has the older folder.
    const known = new Set(results.map(({ volume }) => volume));
    for (const name of await matchingVolumes(target, patterns))
      if (!known.has(name)) results.push(emptyResult(name));
  }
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

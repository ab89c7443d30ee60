import { within } from '../../../src/adapters/within.ts';
import { DAY_MS } from '../../../src/backup/limits.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { Timers } from '../../../src/env/env.ts';
import type { RecordedBackup } from '../../../src/register/protections.ts';
import { isStoragePlain } from '../../cluster/io/status/storage-encryption.ts';
import { hasBackups } from '../backup/awaited-store.ts';
import type { BackupDestination } from '../backup/destination.ts';
import type { ProtectionsOptions, StoreOptions } from './own-settings.ts';
import { type Decision, noMasterKey } from './rules.ts';

/** A store that does not respond delays a start by this long. */
const LOOK_TIMEOUT_MS = 5_000;

/** Returns null if the node makes no backups. Rejects with WRONG_KEY or IN_USE. */
export async function destinationOf(
  { backup }: Decision,
  options: ProtectionsOptions,
): Promise<BackupDestination | null> {
  if (backup === null) return null;
  if (!backup.isEncrypted && !(await isStoragePlain(options.clients))) throw noMasterKey();
  const destination = await openRecordedStore(backup, options);
  if (!options.overridden?.includes('backup'))
    await refuseToLockOthersOut(destination, options.directory.cluster.clusterId, options.timers);
  return destination;
}

/**
 * Rejects with WRONG_KEY if the store has another master key. A store that is unusable or not mounted is only logged:
 * the node serves SQL, and its backup fails until the store is back (awaited-store.ts).
 */
async function openRecordedStore(
  { url, keepMs, volumes, isUsed }: RecordedBackup,
  { backup: own, tempDirectory, timers, logger }: StoreOptions,
): Promise<BackupDestination> {
  const { BackupDestination } = await import('../backup/destination.ts');
  const config = { keySource: null, ...own, url, days: keepMs / DAY_MS, volumes, isUsed };
  const destination = await BackupDestination.open(config, tempDirectory, logger);
  if (!isUsed) return destination;
  const found = await within(timers, LOOK_TIMEOUT_MS, lookInto(destination), silence());
  if (typeof found === 'string') return destination;
  if (found.code === 'WRONG_KEY') {
    destination.close();
    throw found;
  }
  logger.log('warn', `the backup fails until ${url} is back: ${found.message}`, { nextStep: found.nextStep });
  return destination;
}

/** Closes the destination and rejects with IN_USE if its master key would stop another cluster's uploads. */
async function refuseToLockOthersOut(
  destination: BackupDestination,
  clusterId: string,
  timers: Timers,
): Promise<void> {
  const checking = destination.spareOtherClusters(clusterId).then(
    () => null,
    (error: unknown) => error,
  );
  const error = await within(timers, LOOK_TIMEOUT_MS, checking, null);
  // A store that is away is checked before the first upload.
  if (error === null || (isTidemarkError(error) && error.code !== 'IN_USE')) return;
  destination.close();
  throw error;
}

export async function lookInto(
  destination: BackupDestination,
): Promise<'objects' | 'nothing' | TidemarkError> {
  try {
    return (await hasBackups(destination.archive.store)) ? 'objects' : 'nothing';
  } catch (error) {
    if (!isTidemarkError(error)) throw error;
    return error;
  }
}

function silence(): TidemarkError {
  return new TidemarkError('TIMEOUT', `it has not responded for ${LOOK_TIMEOUT_MS / 1_000} s`);
}

/** Opens the store that the cluster has recorded, unless this process has the wrong key for it. */
import type { Logger } from '../../../src/adapters/logger.ts';
import { within } from '../../../src/adapters/within.ts';
import { DAY_MS } from '../../../src/backup/limits.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { Timers } from '../../../src/env/env.ts';
import type { RecordedBackup } from '../../../src/register/protections.ts';
import { hasBackups } from '../backup/awaited-store.ts';
import type { BackupSettings } from '../backup/config.ts';
import type { BackupDestination } from '../backup/destination.ts';

/** A store that does not respond delays a start by this long. */
const LOOK_TIMEOUT_MS = 5_000;

export interface StoreOptions {
  readonly backup?: BackupSettings | undefined;
  readonly tempDirectory: string;
  readonly timers: Timers;
  readonly logger: Logger;
}

/**
 * Rejects with WRONG_KEY if the store has another master key. A store that is unusable or not mounted is only logged:
 * the node serves SQL, and its backup fails until the store is back (awaited-store.ts).
 */
export async function openRecordedStore(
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
export async function refuseToLockOthersOut(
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

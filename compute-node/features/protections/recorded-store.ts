/** Opens the store that the cluster has recorded, unless this process cannot use it. */
import type { Logger } from '../../../src/adapters/logger.ts';
import { parseLocation } from '../../../src/adapters/object-store/location.ts';
import { within } from '../../../src/adapters/within.ts';
import { DAY_MS } from '../../../src/backup/limits.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { Timers } from '../../../src/env/env.ts';
import type { RecordedBackup } from '../../../src/register/protections.ts';
import type { BackupSettings } from '../backup/config.ts';
import type { BackupDestination } from '../backup/destination.ts';
import { TO_END_BACKUP } from './rules.ts';

/** A store that does not respond delays a start by this long. */
const LOOK_TIMEOUT_MS = 5_000;

export interface StoreOptions {
  readonly backup?: BackupSettings | undefined;
  readonly tempDirectory: string;
  readonly timers: Timers;
  readonly logger: Logger;
}

/**
 * Rejects with IO_ERROR if a store that was used is empty, and with WRONG_KEY if it has another master key. One that does
 * not respond is accepted only if the node's own settings name it, because the node may otherwise lack its credentials.
 */
export async function openRecordedStore(
  { url, keepMs, volumes, isUsed }: RecordedBackup,
  { backup: own, tempDirectory, timers, logger }: StoreOptions,
): Promise<BackupDestination> {
  const { BackupDestination } = await import('../backup/destination.ts');
  const config = { keySource: null, ...own, url, days: keepMs / DAY_MS, volumes };
  const destination = await BackupDestination.open(config, tempDirectory, logger);
  const isNamed = own?.url !== undefined && parseLocation(own.url).url === url;
  if (isNamed && !isUsed) return destination;
  const found = await within(timers, LOOK_TIMEOUT_MS, lookInto(destination, isUsed), silence());
  if (found === 'objects' || (found === 'nothing' ? !isUsed : isNamed && found.code !== 'WRONG_KEY'))
    return destination;
  destination.close();
  if (found === 'nothing') {
    throw new TidemarkError('IO_ERROR', `the cluster's backup store ${url} is empty, but it had a backup`, {
      nextStep: `Mount it, at this path on every compute node. If it is lost, begin a new backup: start once with --override-protection backup and a --backup. To end the backup, ${TO_END_BACKUP}.`,
    });
  }
  if (found.code === 'WRONG_KEY') throw found;
  throw new TidemarkError('IO_ERROR', `the cluster backs up to ${url}, but ${found.message}`, {
    cause: found,
    nextStep: `Give this process access to the store. To start while the store is away, set --backup ${url}. To end the backup, ${TO_END_BACKUP}.`,
  });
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
  checksKey = false,
): Promise<'objects' | 'nothing' | TidemarkError> {
  try {
    if (checksKey) await destination.refuseOtherMasters();
    return (await destination.archive.store.list('v1')).folders.length > 0 ? 'objects' : 'nothing';
  } catch (error) {
    if (!isTidemarkError(error)) throw error;
    return error;
  }
}

function silence(): TidemarkError {
  return new TidemarkError('TIMEOUT', `it has not responded for ${LOOK_TIMEOUT_MS / 1_000} s`);
}

/** The errors of a writer that cannot accept an MTR or whose epoch has ended. */
import { Deposed } from '../../../src/base/deposed.ts';
import { RETRY_ONLY_IF_HARMLESS, TidemarkError } from '../../../src/base/errors.ts';
import { type Epoch, formatEpoch } from '../../../src/log/epoch.ts';

export function deposedError(epoch: Epoch, by: Epoch): TidemarkError {
  return new Deposed(
    'newer-epoch',
    `this writer's epoch ${formatEpoch(epoch)} ended: a storage node promised epoch ${formatEpoch(by)}`,
    { nextStep: 'Reopen the volume, or send the request to its new primary.' },
  );
}

export function volumeDropped(volume: string): TidemarkError {
  return new TidemarkError('VOLUME_DROPPED', `volume ${volume} was dropped`, {
    nextStep: 'List the volumes with `tidemark volumes`; a dropped volume cannot be reopened.',
  });
}

export function tooManyRecords(count: number, most: number): TidemarkError {
  return new TidemarkError('TOO_LARGE', `the transaction changes ${count} pages; the limit is ${most}`, {
    nextStep: 'Split the transaction into smaller ones.',
  });
}

export function overloaded(waitingRecords: number): TidemarkError {
  return new TidemarkError('OVERLOADED', `${waitingRecords} records are waiting for a write quorum`, {
    nextStep: 'Wait until the storage nodes have caught up, then retry.',
  });
}

export function spanInProgress(): TidemarkError {
  return new TidemarkError('OVERLOADED', 'a large commit is being sent to the storage nodes', {
    nextStep: 'Retry when it has ended; `tidemark status` shows its progress.',
  });
}

export function volumeClosed(name: string): TidemarkError {
  return new TidemarkError('UNAVAILABLE', `volume ${name} is closed on this compute node`, {
    nextStep: 'Reopen it, or retry once the compute node is back.',
  });
}

export function unknownAtClose(name: string): TidemarkError {
  return new TidemarkError(
    'OUTCOME_UNKNOWN',
    `volume ${name} was closed before a write quorum confirmed this commit`,
    {
      nextStep: RETRY_ONLY_IF_HARMLESS,
    },
  );
}

/**
 * Returns true if the epoch was ended from outside, so the engine's state may be ahead of the durable log.
 */
export function isEndOfEpoch({ code }: TidemarkError): boolean {
  return code === 'DEPOSED' || code === 'VOLUME_DROPPED';
}

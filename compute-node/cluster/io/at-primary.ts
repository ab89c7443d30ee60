/** Runs an operation at a volume's primary, whichever compute node that is. */
import { MOVED } from '../../../src/base/retry-codes.ts';
import type { Clock, Timers } from '../../../src/env/env.ts';
import { VolumeHeld, type VolumePrimary } from './primary-survey.ts';
import { retryWhileMoving } from './retry-while-moving.ts';

/**
 * Runs `here`, which opens the volume on this node. If another node turns out to be the primary, it runs
 * `there` instead. It starts again if either meets the volume in the middle of a failover or a close.
 */
export function atPrimary<T>(
  environment: { readonly clock: Clock; readonly timers: Timers },
  here: () => Promise<T>,
  there: (primary: VolumePrimary) => T | Promise<T>,
): Promise<T> {
  return retryWhileMoving(environment, MOVED, () =>
    here().catch((error: unknown) => {
      if (error instanceof VolumeHeld) return there(error.primary);
      throw error;
    }),
  );
}

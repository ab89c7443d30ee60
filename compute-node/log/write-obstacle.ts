/** The reason why a volume accepts no writes, as reported to clients. */
import { TidemarkError } from '../../src/base/errors.ts';

export interface WriteObstacle {
  readonly code: 'DISK_FULL' | 'NO_QUORUM';
  /** The affected storage nodes, and the problem with each. */
  readonly why: string;
  readonly nextStep: string;
  /** True if the condition will not clear by itself, so waiting is pointless. */
  readonly isPersistent: boolean;
}

export function obstacleError({ code, why, nextStep }: WriteObstacle): TidemarkError {
  return new TidemarkError(code, `writes are blocked: ${why}; reads still work`, { nextStep });
}

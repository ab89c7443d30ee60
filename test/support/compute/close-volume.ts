import type { OpenVolumes } from '../../../compute-node/volumes/open.ts';
import { TidemarkError } from '../../../src/base/errors.ts';

/** Closes whichever volume is open under the name. */
export function closeVolume(
  volumes: OpenVolumes,
  name: string,
  reason = new TidemarkError('UNAVAILABLE', 'the test has closed the volume'),
): Promise<void> {
  return volumes.transition(name, 'close', (guard) => guard.close(reason));
}

/** Keeps a change of a volume's settings from being lost in a deployment's switch (deploy/settings.ts). */
import { ignoring, isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';
import { retryUntilDeadline } from '../cluster/io/retry.ts';
import type { ComputeContext } from './context.ts';
import { isLosingName } from './name-history.ts';
import { lookUpAgain } from './same-tenant.ts';

const POLICY = {
  /** A switch that stalls is given up well before. */
  timeoutMs: 15_000,
  pauseMs: 100,
  shouldRetry: (error: unknown): boolean => isTidemarkError(error, 'OUTCOME_UNKNOWN'),
};
/** A switch that outlasts this many attempts may have lost its compute node. */
const PATIENT_ATTEMPTS = 20;

/**
 * Repeats `change` until the volume that it has changed still had the name, and was not frozen, afterwards. `target` is a
 * name, or the result of an earlier lookup. Only that tenant's volumes are changed.
 */
export function despiteSwitch<T>(
  context: ComputeContext,
  target: string | NamedVolume,
  change: (named: NamedVolume) => Promise<T>,
): Promise<T> {
  const { directory, volumes, readMode } = context;
  let known = target;
  let attempts = 0;
  return retryUntilDeadline(context, POLICY, async () => {
    const named = await (typeof known === 'string' ? volumes.lookup(known) : lookUpAgain(directory, known));
    known = named;
    const { name } = named;
    const result = await change(named);
    if (!isLosingName(await readMode?.(named.volume), name)) return result;
    attempts += 1;
    if (attempts > PATIENT_ATTEMPTS) {
      // Opening the volume completes the switch or gives it up.
      await volumes.get(name).catch(ignoring());
    }
    throw new TidemarkError(
      'OUTCOME_UNKNOWN',
      `volume '${name}' is being switched, and may lose the change`,
      {
        nextStep: 'Retry the request.',
      },
    );
  });
}

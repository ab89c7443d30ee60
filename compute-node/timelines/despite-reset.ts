/**
 * Orders requests with a reset (compute-node/features/previews), which gives their volume's name to another volume.
 *
 * Invariant: a reset keeps every acknowledged change of the snapshots or the expiry. It announces itself in the mode
 * and then checks the retention register, whereas a change writes that register and then reads the mode. So either
 * the reset sees the change, or the change sees the announcement and stops the reset, or is repeated after it.
 */
import { isTidemarkError } from '../../src/base/errors.ts';
import { deploymentOf } from '../../src/register/deployment.ts';
import type { VolumeMode } from '../../src/register/mode.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';
import type { ComputeContext } from './context.ts';
import { droppedMeanwhile } from './pins/pins.ts';

const MAX_ATTEMPTS = 5;

/** Stops the reset that `mode` announces, if any. Returns false if the volume has already lost its name. */
export async function keepName(
  { directory }: ComputeContext,
  { name, volume }: Pick<NamedVolume, 'name' | 'volume'>,
  mode: VolumeMode | undefined,
): Promise<boolean> {
  const generation = mode?.features.resetGeneration;
  // A deployment has made a later claim of its own.
  if (typeof generation !== 'number' || deploymentOf(mode) !== null) return true;
  return directory.names.claim(name, volume, generation + 1);
}

/** Call this after a change of the retention register. It rejects with VOLUME_DROPPED if a reset may have missed it. */
export async function confirmChange(context: ComputeContext, named: NamedVolume): Promise<void> {
  const mode = await context.readMode?.(named.volume);
  if (!(await keepName(context, named, mode))) throw droppedMeanwhile(named);
}

/** Repeats `work` if its volume was dropped under it, and the name leads to a successor. */
export async function despiteReset<T>(
  { directory }: ComputeContext,
  name: string,
  work: () => Promise<T>,
): Promise<T> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await work();
    } catch (error) {
      if (!isTidemarkError(error, 'VOLUME_DROPPED') || attempt === MAX_ATTEMPTS) throw error;
      if ((await directory.lookup(name))?.move === undefined) throw error;
    }
  }
}

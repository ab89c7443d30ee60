/** Limits the number of global volumes. They stay open, and one compute node may become the primary of them all. */
import { TidemarkError } from '../../../src/base/errors.ts';
import type { GlobalContext } from './link/context.ts';
import { globalStateOf } from './link/mode.ts';

/** Returns the names of all global volumes of the cluster. */
export function globalNames({ directory }: GlobalContext): Promise<readonly string[]> {
  return directory.listing.namesByMode((mode) => globalStateOf(mode) !== null);
}

/** Rejects with OVERLOADED if one more global volume would leave no room to open any other volume. */
export async function requireRoom(context: GlobalContext, name: string): Promise<void> {
  const { maxOpenVolumes } = context.volumes;
  const count = new Set([...(await globalNames(context)), name]).size;
  if (count < maxOpenVolumes) return;
  throw new TidemarkError(
    'OVERLOADED',
    `region '${context.regions.own}' has no room for another global volume: global volumes stay open, and ${count} of them would fill --max-open-volumes (${maxOpenVolumes})`,
    { nextStep: 'Raise --max-open-volumes on every compute node of that region, or detach another volume.' },
  );
}

/**
 * Frees the name of a volume that was never written to. Every cluster creates `main` by itself, and the copy
 * from another region needs that name.
 *
 * The volume is frozen first, so no write can slip in. Whether it is dropped or made writable again then
 * depends only on its final state and its protection, and every node that opens it comes to the same result.
 */
import { orElse } from '../../../src/base/errors.ts';
import type { VolumeMode } from '../../../src/register/mode.ts';
import { modeOf } from '../../volumes/modes.ts';
import type { OpenedVolume } from '../../volumes/registry.ts';
import { namedOf, readRetention } from '../../cluster/io/volume-registers.ts';
import type { GlobalContext } from './link/context.ts';
import { requireUnprotected } from '../../../src/register/tenant.ts';

const MANAGER = { role: 'is being replaced by a copy from another region', nextStep: 'Retry the request.' };

export function isBeingReplaced(mode: VolumeMode | undefined): boolean {
  return mode?.features.replaced === true;
}

/** Returns true if the name is free afterwards. */
export async function dropIfUnused(context: GlobalContext, opened: OpenedVolume): Promise<boolean> {
  if (isBeingReplaced(opened.mode)) return settleReplaced(context, opened);
  const { manager, features } = modeOf(opened);
  if (manager !== null || hasRecords(opened)) return false;
  if ((await readRetention(context.directory.registers, namedOf(opened.log))).pins.length > 0) return false;
  requireUnprotected(await context.volumes.lookup(opened.name));
  await context.blocks?.require(opened.name, 'write');
  const frozen = { kind: 'frozen', manager: MANAGER, features: { ...features, replaced: true } } as const;
  return settleReplaced(context, await context.modes.change(opened, frozen));
}

export async function settleReplaced(context: GlobalContext, frozen: OpenedVolume): Promise<boolean> {
  const { name, log } = frozen;
  if (hasRecords(frozen) || !(await releaseName(context, frozen))) {
    const { replaced: _, ...features } = modeOf(frozen).features;
    await context.modes.change(frozen, { kind: 'writable', manager: null, features });
    return false;
  }
  await context.clearAway(namedOf(log));
  await context.backups?.discardEmpty?.(name, log.volume);
  return true;
}

/** Returns false if the volume was protected after it was frozen. */
async function releaseName({ directory }: GlobalContext, { name, log }: OpenedVolume): Promise<boolean> {
  return directory.names.release(name, log.volume).then(() => true, orElse(false, 'VOLUME_PROTECTED'));
}

function hasRecords({ log }: OpenedVolume): boolean {
  const { runs } = log.past.manifest;
  return (
    runs[0]?.parent !== null || runs.some(({ firstLsn, lastLsn }) => (lastLsn ?? log.headLsn) >= firstLsn)
  );
}

/** Backtracks a volume that is not writable, to repeat a backtrack or to rejoin. */
import { Deposed } from '../../../../src/base/deposed.ts';
import { orElse } from '../../../../src/base/errors.ts';
import type { Lsn } from '../../../../src/log/lsn.ts';
import { headRun } from '../../../../src/timeline/visibility.ts';
import { backtrackPin, changeRetention, pinPoint, unpin } from '../../../timelines/pins/pins.ts';
import { pointOf } from '../../../timelines/retained-state.ts';
import { namedOf } from '../../../cluster/io/volume-registers.ts';
import type { RegionLink } from '../link/link.ts';
import { lastPosition, lsnsWithDataOf } from '../link/global-lsns.ts';
import { isSameData } from '../link/history.ts';

const PIN_PREFIX = backtrackPin('global-');
const pinName = (lsn: Lsn): string => PIN_PREFIX + lsn;

/** Keeps the state at `lsn` until `showPosition` has reached it. Rejects with GONE. */
async function pinTarget({ context, log }: RegionLink, lsn: Lsn): Promise<void> {
  if (isSameData(log.past.manifest, lsn, log.vdl)) return;
  const pin = { name: pinName(lsn), point: pointOf(log, lsn) };
  await pinPoint(context.directory.registers, namedOf(log), log.past.manifest, pin);
}

/** Pins a state with the data of `lsn` as a target. Returns its LSN, or null if no such state is retained. */
export async function pinSameData(link: RegionLink, lsn: Lsn): Promise<Lsn | null> {
  for (const candidate of lsnsWithDataOf(link, lsn)) {
    if (await pinTarget(link, candidate).then(() => true, orElse(false, 'GONE'))) return candidate;
  }
  return null;
}

/**
 * Resolves if the volume's data matches the position that its anchors give. Otherwise it backtracks the volume to
 * that position, which ends the link, and rejects with DEPOSED.
 */
export async function showPosition(link: RegionLink): Promise<void> {
  const { context, log, name } = link;
  const { manifest } = log.past;
  const { own } = lastPosition(link);
  if (isSameData(manifest, own, log.vdl)) {
    await unpin(context.directory.registers, namedOf(log), pinName(own));
    return;
  }
  await pinTarget(link, own);
  const reason = new Deposed('region', `volume '${name}' was backtracked to follow the primary region`, {
    nextStep: 'Retry the request.',
  });
  // If this process stalls, it must not undo what later primaries have written.
  const target = { ...pointOf(log, own), ifHeadIs: headRun(manifest.runs).id };
  await context.volumes.transition(name, 'backtrack', async (guard) => {
    link.requireOpen();
    await guard.reopen(reason, { find: () => namedOf(log), rewindTo: target });
  });
  throw reason;
}

/** Removes the pins of backtracks that were still pending when the volume was detached. */
export async function unpinTargets({ context, log }: RegionLink): Promise<void> {
  await changeRetention(context.directory.registers, namedOf(log), (current) => {
    const pins = current.pins.filter(({ name }) => !name.startsWith(PIN_PREFIX));
    return pins.length === current.pins.length ? null : { ...current, pins };
  });
}

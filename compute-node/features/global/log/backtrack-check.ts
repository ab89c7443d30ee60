/**
 * A backtrack to a state that the copy does not have makes the copy stale, so the primary region checks with each
 * region first. With `--max-lag`, a stale copy also stops the primary region's writes, so such a region must respond.
 */
import { isTidemarkError } from '../../../../src/base/errors.ts';
import type { Lsn } from '../../../../src/log/lsn.ts';
import { isRetained } from '../../../../src/timeline/retained.ts';
import { pointOf } from '../../../timelines/retained-state.ts';
import { namedOf, readRetention } from '../../../cluster/io/volume-registers.ts';
import type { Contact } from '../link/contact.ts';
import { dataAt, lsnShowing, lsnsWithDataOf } from '../link/global-lsns.ts';
import { notReady } from '../link/context.ts';
import { dataLsnOf, isSameData } from '../link/history.ts';
import type { RegionLink } from '../link/link.ts';
import { type BacktrackTarget, FILLERS } from '../link/messages.ts';
import { maxLagOf } from '../link/roster.ts';
import { detachCommand } from '../link/state.ts';

const NOT_FOLLOWING = 'it is not following';

/** Describes the state at `lsn` as a backtrack target for the secondary regions. */
export function targetOf(link: RegionLink, lsn: Lsn): BacktrackTarget {
  return { ...FILLERS.target, lsn: dataLsnOf(link.log.past.manifest, lsn), data: dataAt(link, lsn) };
}

/** Rejects with GLOBAL_NOT_READY if a backtrack to `lsn` would end a region's replication. */
export async function requireRepeatable(link: RegionLink, lsn: Lsn): Promise<void> {
  await Promise.all(link.contacts.map((contact) => requireRepeatableIn(link, contact, lsn)));
}

async function requireRepeatableIn(link: RegionLink, contact: Contact, lsn: Lsn): Promise<void> {
  const { name, state } = link;
  const isLimited = maxLagOf(state.roster, contact.copy) !== null;
  // Without a limit, a region that is absent or has stopped following delays nothing.
  if (!isLimited && (contact.isSilent(link.nowMs) || contact.view?.stale != null)) return;
  const reason = await link.callCopy(contact, { kind: 'backtrack', target: targetOf(link, lsn) }).then(
    ({ gone }) => gone,
    (error: unknown) => {
      link.requireOpen();
      if (!isTidemarkError(error)) throw error;
      return isLimited ? `it has not confirmed that it has that point in time (${error.message})` : null;
    },
  );
  if (reason === null || (!isLimited && reason === NOT_FOLLOWING)) return;
  const outcome = isLimited
    ? `with --max-lag, volume '${name}' would then accept no writes until it is detached`
    : 'its replication would then end';
  throw notReady(
    `region '${contact.region}' may be unable to repeat this backtrack, because ${reason}; ${outcome}`,
    `Nothing was changed. Run \`${detachCommand(name, state, contact.copy)}\` first, or confirm with \`tidemark backtrack ${name} --to lsn:${lsn} --force\`.`,
  );
}

/** Returns the reason why this secondary region could not repeat a backtrack to `target`, or null. */
export async function whyNotRepeatable(link: RegionLink, target: BacktrackTarget): Promise<string | null> {
  const { context, log } = link;
  const retention = await readRetention(context.directory.registers, namedOf(log));
  const { position, state } = link;
  if (position === null) return state.stale ?? NOT_FOLLOWING;
  // The copy has not passed the target yet, and will reach it before it repeats the backtrack.
  if (target.lsn >= position.other) return null;
  const own = lsnShowing(link, target.data);
  if (own === null) return 'its copy begins after that point in time';
  const { manifest } = log.past;
  const isKept =
    isSameData(manifest, own, log.vdl) ||
    [...lsnsWithDataOf(link, own)].some((lsn) => isRetained(manifest.runs, retention, pointOf(log, lsn)));
  return isKept ? null : 'that point in time has left its history window';
}

/**
 * A backtrack to a state that the copy does not have makes the copy stale. With `--max-lag`, a stale copy stops the
 * primary region's writes, so the primary region checks with the other region before it backtracks.
 */
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { Lsn } from '../../../src/log/lsn.ts';
import { isRetained } from '../../../src/timeline/retained.ts';
import { pointOf } from '../../timelines/retained-state.ts';
import { namedOf, readRetention } from '../../cluster/io/volume-registers.ts';
import { translate } from '../link/anchors.ts';
import { notReady } from '../link/context.ts';
import { dataLsnOf, isSameData } from '../link/history.ts';
import type { RegionLink } from '../link/link.ts';
import type { BacktrackTarget } from '../link/messages.ts';

/** Describes the state at `lsn` as a backtrack target for the secondary region. */
export function targetOf({ log, state }: RegionLink, lsn: Lsn): BacktrackTarget {
  const dataLsn = dataLsnOf(log.past.manifest, lsn);
  return { lsn: dataLsn, yours: translate(state.anchors, 'own', dataLsn) };
}

/** Rejects with GLOBAL_NOT_READY if a backtrack to `lsn` would stop this primary region. */
export async function requireRepeatable(link: RegionLink, lsn: Lsn): Promise<void> {
  const { name, state } = link;
  if (state.maxLagMs === null) return;
  const reason = await link.callCopy({ kind: 'backtrack', target: targetOf(link, lsn) }).then(
    ({ gone }) => gone,
    (error: unknown) => {
      link.requireOpen();
      if (!isTidemarkError(error)) throw error;
      return `it has not confirmed that it has that point in time (${error.message})`;
    },
  );
  if (reason === null) return;
  throw notReady(
    `region '${state.otherRegion}' may be unable to repeat this backtrack, because ${reason}; with --max-lag, volume '${name}' would then accept no writes until it is detached`,
    `Nothing was changed. Run \`tidemark global detach ${name}\` first, or confirm with \`tidemark backtrack ${name} --to lsn:${lsn} --force\`.`,
  );
}

/** Returns the reason why this secondary region could not repeat a backtrack to `target`, or null. */
export async function whyNotRepeatable(link: RegionLink, target: BacktrackTarget): Promise<string | null> {
  const { context, log } = link;
  const retention = await readRetention(context.directory.registers, namedOf(log));
  const { position, state } = link;
  if (position === null) return state.stale ?? 'it is not following';
  // The copy has not passed the target yet, and will reach it before it repeats the backtrack.
  if (target.lsn >= position.other) return null;
  const own = translate(state.anchors, 'other', target.lsn) ?? target.yours;
  if (own === null) return 'its copy begins after that point in time';
  const { manifest } = log.past;
  const isKept =
    isSameData(manifest, own, log.vdl) || isRetained(manifest.runs, retention, pointOf(log, own));
  return isKept ? null : 'that point in time has left its history window';
}

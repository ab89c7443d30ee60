/**
 * Makes this region the secondary region after the other was promoted.
 *
 * Invariants
 * 1. The fork is compared with the volume's end only while the volume is frozen. It is compared even if this region
 *    offered a switchover, because the other region may have been promoted without receiving the offer.
 * 2. Commits after the fork are pinned by a snapshot before the volume is backtracked. If the fork is no longer in
 *    the volume's history, the volume stays frozen and unchanged.
 */
import { isTidemarkError } from '../../src/base/errors.ts';
import type { Lsn } from '../../src/log/lsn.ts';
import { SNAPSHOT_PIN_PREFIX } from '../../src/timeline/resolve-point-in-time.ts';
import { removeExpiry } from '../timelines/clone-expiry.ts';
import { pinPoint } from '../timelines/pins.ts';
import { pointOf } from '../timelines/retained-state.ts';
import { namedOf, readRetention } from '../cluster/io/volume-registers.ts';
import type { RegionLink } from './link/link.ts';
import { withAnchor } from './link/anchors.ts';
import { hasShown, isSameData } from './link/history.ts';
import { pinTarget } from './log/rewind.ts';
import type { View } from './link/messages.ts';
import type { GlobalState, Promotion, Tail } from './link/state.ts';

export async function demote(link: RegionLink, { number, promotion }: View): Promise<void> {
  await removeExpiry(link.context, namedOf(link.log));
  await link.change((state) => {
    const demoted = { ...state, phase: 'demoted', number, promotion, isArmed: false, keyGap: 0 } as const;
    // A completed switchover leaves no tail. Skipping the phase `demoted` saves clients one reopening.
    return state.phase === 'offering' && endsAt(link, promotion) ? following(demoted) : demoted;
  });
  link.context.logger.log('info', 'the other region is now the primary region', { name: link.name });
}

export async function rejoin(link: RegionLink): Promise<void> {
  const { log, state } = link;
  link.prepareEngine();
  if (!endsAt(link, state.promotion)) {
    const fork = state.promotion?.fork;
    const isKept =
      fork !== undefined && hasShown(log.past.manifest, log.vdl, fork) && (await keepTail(link, fork.lsn));
    if (!isKept) {
      const stale = 'the other region was promoted from a point in time that this region no longer has';
      return link.update(() => ({ stale }));
    }
  }
  await link.change(following);
}

function endsAt({ log }: RegionLink, promotion: Promotion | null): boolean {
  const { manifest } = log.past;
  return (
    promotion !== null &&
    hasShown(manifest, log.vdl, promotion.fork) &&
    isSameData(manifest, promotion.fork.lsn, log.vdl)
  );
}

/** The applier backtracks the volume to the new anchor if necessary. */
function following(state: GlobalState): GlobalState {
  const { fork, start } = state.promotion as Promotion;
  const anchors = withAnchor(state.anchors, {
    own: fork.lsn,
    other: start.lsn,
    micros: start.micros,
    length: 0,
  });
  return { ...state, phase: 'secondary', anchors };
}

/** Creates the snapshots of the fork and the end. Returns false if the fork has left the history window. */
async function keepTail(link: RegionLink, forkLsn: Lsn): Promise<boolean> {
  const { context, name } = link;
  try {
    await pinTarget(link, forkLsn);
    for (;;) {
      const { tail, number } = link.state;
      const isChosen = tail?.number === number;
      if (isChosen && (await pin(link, tail.base, forkLsn)) && (await pin(link, tail.snapshot, tail.lsn)))
        break;
      // The names are recorded first, so that a retry creates no second pair of snapshots.
      const next = await freeNames(link);
      await link.update(() => ({ tail: next }));
    }
  } catch (error) {
    if (isTidemarkError(error, 'GONE')) return false;
    throw error;
  }
  context.backups?.onChanged(name);
  context.logger.log('warn', 'kept commits that the promoted region lacks', {
    name,
    snapshot: link.state.tail?.snapshot,
  });
  return true;
}

/** Creates a snapshot at `lsn`. Returns false if another snapshot has taken the name meanwhile. */
async function pin({ context, log }: RegionLink, snapshot: string, lsn: Lsn): Promise<boolean> {
  const wanted = { name: SNAPSHOT_PIN_PREFIX + snapshot, point: pointOf(log, lsn) };
  const { pins } = await pinPoint(context.directory.registers, namedOf(log), log.past.manifest, wanted);
  return pins.some(({ name, point }) => name === wanted.name && point.lsn === lsn);
}

async function freeNames({ context, log, state }: RegionLink): Promise<Tail> {
  const { pins } = await readRetention(context.directory.registers, namedOf(log));
  const isFree = (snapshot: string): boolean =>
    pins.every(({ name }) => name !== SNAPSHOT_PIN_PREFIX + snapshot);
  let count = 1;
  while (!isFree(`tail-${count}`) || !isFree(`fork-${count}`)) count += 1;
  return { number: state.number, snapshot: `tail-${count}`, base: `fork-${count}`, lsn: log.vdl };
}

/**
 * Makes this region follow a higher tenure.
 *
 * Invariants
 * 1. The fork is compared with the volume's end only while nothing is written or applied. It is compared even if this
 *    region offered a switchover, because another region may have been promoted without receiving the offer.
 * 2. Commits after the fork are pinned by a snapshot before the volume is backtracked. If the fork is no longer in
 *    the volume's history, the volume stays frozen and unchanged.
 */
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { Lsn } from '../../../src/log/lsn.ts';
import { SNAPSHOT_PIN_PREFIX } from '../../../src/timeline/resolve-point-in-time.ts';
import { removeExpiry } from '../../timelines/clone-expiry.ts';
import { pinPoint } from '../../timelines/pins/pins.ts';
import { pointOf } from '../../timelines/retained-state.ts';
import { namedOf, readRetention } from '../../cluster/io/volume-registers.ts';
import type { RegionLink } from './link/link.ts';
import { anchoredAt, lastReceived, lsnOfState } from './link/global-lsns.ts';
import { isSameData } from './link/history.ts';
import { pinSameData, showPosition } from './log/rewind.ts';
import type { View } from './link/messages.ts';
import { regionOf } from './link/roster.ts';
import { type GlobalState, type Tail, withRoster } from './link/state.ts';
import {
  endOf,
  type GlobalLsn,
  indexOf,
  lastCommonState,
  type Succession,
  startAfter,
  successionOf,
} from './link/tenures.ts';
import { abandonForwarded } from './sql/forwarding-engine.ts';

/** Keeps the mode small. The snapshots of older tails stay, but the status no longer lists them. */
const MAX_TAILS = 50;

/** The last state that this region shares with the new primary region. */
interface Fork {
  readonly own: Lsn;
  /** The state from which this region then pulls the log. */
  readonly next: GlobalLsn;
}

/** Accepts the tenure of `successor`. In a secondary region, the applier must be at rest. */
export async function follow(link: RegionLink, successor: View & Succession): Promise<void> {
  const { context, name, state } = link;
  const demoted = (current: GlobalState): GlobalState => {
    const informed = link.informed(current, successor);
    return {
      ...withRoster({ ...informed, armed: successor.armed }, informed.roster),
      ...successionOf(successor),
      phase: 'demoted',
      former: current.former ?? successionOf(current),
      offeredTo: null,
      keyGap: 0,
      stale: null,
    };
  };
  const fork = findFork(link, demoted(state));
  // Without a tail, the phase `demoted` is skipped. That saves clients a reopening, or both in a secondary region.
  const hasNoTail = fork !== null && endsAt(link, fork.own);
  if (state.phase === 'secondary' && hasNoTail) {
    await link.update((current) => following(link, demoted(current), fork));
  } else {
    abandonForwarded(link);
    await removeExpiry(context, namedOf(link.log));
    await link.change((current) =>
      state.phase === 'offering' && hasNoTail ? following(link, demoted(current), fork) : demoted(current),
    );
  }
  context.logger.log('info', 'another region is now the primary region', {
    name,
    region: regionOf(successor.primary),
  });
}

/** Ends the phase `demoted`. */
export async function rejoin(link: RegionLink): Promise<void> {
  link.prepareEngine();
  if (link.state.former?.primary !== link.state.copy) await showPosition(link);
  const fork = findFork(link, link.state);
  if (fork !== null) {
    const own = await pinSameData(link, fork.own);
    if (own !== null && (endsAt(link, own) || (await keepTail(link, own))))
      return link.change((state) => following(link, state, { ...fork, own }));
  }
  const stale = `region '${link.primary.region}' was promoted from a point in time that region '${regionOf(link.state.copy)}' does not have`;
  await link.update(() => ({ stale }));
}

/** Returns null if this region does not have the fork. */
function findFork(link: RegionLink, demoted: GlobalState): Fork | null {
  const former = demoted.former as Succession;
  const common = lastCommonState(
    former,
    former.primary === demoted.copy ? null : lastReceived(link),
    demoted,
  );
  const own = common && lsnOfState(link, common);
  if (common === null || own === null) return null;
  const index = indexOf(demoted, common);
  const next = common.lsn === endOf(demoted, index)?.lsn ? startAfter(demoted, index) : common;
  return { own, next };
}

function endsAt({ log }: RegionLink, lsn: Lsn): boolean {
  return isSameData(log.past.manifest, lsn, log.vdl);
}

/** The applier backtracks the volume to the new anchor if necessary. */
function following(link: RegionLink, state: GlobalState, { own, next }: Fork): GlobalState {
  return { ...state, phase: 'secondary', former: null, anchors: anchoredAt(link, own, next) };
}

/** Creates the snapshots of the fork and the end. Returns false if the fork has left the history window. */
async function keepTail(link: RegionLink, forkLsn: Lsn): Promise<boolean> {
  const { context, name } = link;
  try {
    for (;;) {
      const { tails, number } = link.state;
      const tail = tails.at(-1);
      // Two tenures can have the same number, and each can leave a tail here.
      const isChosen = tail?.number === number && endsAt(link, tail.lsn);
      if (isChosen && (await pin(link, tail.base, forkLsn)) && (await pin(link, tail.snapshot, tail.lsn)))
        break;
      // The names are recorded first, so that a retry creates no second pair of snapshots.
      const next = await freeNames(link);
      await link.update(() => ({
        tails: [...tails.filter(({ snapshot }) => snapshot !== next.snapshot), next].slice(-MAX_TAILS),
      }));
    }
  } catch (error) {
    if (isTidemarkError(error, 'GONE')) return false;
    throw error;
  }
  for (const listener of context.listeners) listener.onChanged?.(name);
  context.logger.log('warn', 'kept commits that the promoted region lacks', {
    name,
    snapshot: link.tail?.snapshot,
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

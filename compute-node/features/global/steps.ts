/**
 * The steps that a region takes by itself, from its own state and the other regions' views. Each ends with one
 * compare-and-set on the mode, so whichever compute node opens the volume next continues from there.
 *
 * Invariants
 * 1. Only the region that a switchover names accepts it, and only once the frozen region's last commit is durable
 *    there. It enforces the armed limits of the other regions from its first commit on.
 * 2. A frozen region becomes writable again only after that region has durably refused its offer, or was detached.
 * 3. A promotion takes a number above every one that the region has seen.
 * 4. A region accepts a higher tenure no later than the roster that came with it. It could otherwise stop waiting for
 *    a detached region, and write, although that region had passed the primary role on.
 */
import { deadlinesOf } from '../../../src/base/deadlines.ts';
import { CLOCK_RATE_ERROR } from '../../../src/base/limits.ts';
import type { Engine } from '../../engine/api.ts';
import { modeChanged } from '../../volumes/modes.ts';
import type { PrimaryGate } from './gate.ts';
import type { RegionLink } from './link/link.ts';
import type { Contact } from './link/contact.ts';
import { wallMsOf } from './link/context.ts';
import { closedAnchors, lastReceived } from './link/global-lsns.ts';
import { headState } from './link/history.ts';
import { showPosition } from './log/rewind.ts';
import type { View } from './link/messages.ts';
import { follow, rejoin } from './rejoin.ts';
import { advanceKeys } from './sql/advance-keys.ts';
import { type CopyId, isAttached, maxLagOf } from './link/roster.ts';
import { type GlobalState, isSource, otherCopies } from './link/state.ts';
import { isSameTenure, tenuresThrough } from './link/tenures.ts';

/** A promotion skips at least this many numbers, so that it outranks the switchovers that its region has missed. */
const PROMOTION_STEP = 1_000;

type Step = () => Promise<void>;

export interface StepParts {
  readonly link: RegionLink;
  /** Null unless the volume is writable. */
  readonly gate: PrimaryGate | null;
  /** The volume's own engine, which bypasses the gate. */
  readonly engine: Engine;
  /** Returns true while `global add` is sending the first copy from this node. */
  readonly isCopying: () => boolean;
}

/** Returns the step that is due, or null if there is none. */
export function nextStep(parts: StepParts): Step | null {
  const { link, isCopying } = parts;
  const { state, successor } = link;
  if (state.phase === 'promoting') return () => finishPromotion(link);
  // A secondary region changes its tenure between two pulls (supervisor.ts).
  if (successor !== null) return state.phase === 'secondary' ? null : () => follow(link, successor);
  const news = link.views.find((view) => link.informed(state, view) !== state);
  if (news !== undefined) return () => link.update((current) => link.informed(current, news));
  switch (state.phase) {
    case 'adding':
      return isCopying() ? null : () => finishAdding(link);
    case 'primary':
      return primaryStep(parts);
    case 'offering':
      return isOfferVoid(link) ? () => withdrawOffer(link) : null;
    case 'demoted':
      return state.stale === null ? () => rejoin(link) : null;
    case 'secondary':
      return secondaryStep(link);
  }
}

function primaryStep({ link, gate, engine }: StepParts): Step | null {
  const { state } = link;
  if (state.keyGap > 0)
    return () => advanceKeys(engine, state).then(() => link.update(() => ({ keyGap: 0 })));
  return armingStep(link, (copy) => gate?.isWithinLimit(copy) === true);
}

function secondaryStep(link: RegionLink): Step | null {
  const { state, settings, offer } = link;
  const view = link.agreedView(link.primary);
  if (view === null || !isSource(view.phase)) return null;
  if (!settings.areEqualTo(view.settings)) return () => settings.store(view.settings);
  if (!link.tenant.has(view.tenant)) return () => link.tenant.store(view.tenant);
  const arming = armingStep(link, (copy) => view.armed.includes(copy));
  return arming ?? (offer?.offeredTo === state.copy ? () => respondToOffer(link, offer) : null);
}

function armingStep(link: RegionLink, isEnforced: (copy: CopyId) => boolean): Step | null {
  const { state } = link;
  const copy = [state.copy, ...otherCopies(state)].find(
    (one) => !state.armed.includes(one) && isEnforced(one),
  );
  if (copy === undefined) return null;
  return () =>
    link.update((current) =>
      isSameTenure(current, state) && isAttached(current.roster, copy)
        ? { armed: [...current.armed, copy] }
        : {},
    );
}

function isOfferVoid(link: RegionLink): boolean {
  const { roster, offeredTo, lastOffer } = link.state;
  const target = link.contact(offeredTo as CopyId);
  const view = link.agreedView(target);
  return !isAttached(roster, target.copy) || (view?.phase === 'secondary' && view.lastOffer >= lastOffer);
}

/** A region that was detached may have accepted the offer, and revoked tokens since. */
function withdrawOffer(link: RegionLink): Promise<void> {
  const thaw = (): Promise<void> =>
    link.change((frozen) => ({ ...frozen, phase: 'primary', offeredTo: null }));
  const isRefused = isAttached(link.state.roster, link.state.offeredTo as CopyId);
  return isRefused ? thaw() : link.tenant.withNewIdentity(thaw);
}

/**
 * Ends the phase `adding` once the first copy has finished, failed or crashed. Only the other region knows whether
 * the copy arrived.
 */
async function finishAdding(link: RegionLink): Promise<void> {
  const { view } = await link.call(link.contacts[0] as Contact, { kind: 'exchange' });
  if (view === null) await link.change(() => null);
  else await link.update(() => ({ phase: 'primary' }));
}

async function respondToOffer(link: RegionLink, offer: View): Promise<void> {
  const { lastOffer } = offer;
  link.prepareEngine();
  const { catchUpMs } = deadlinesOf(link.context.timers);
  await link.until(() => link.hasApplied(offer) || link.state.stale !== null, catchUpMs);
  if (!link.hasApplied(offer)) return link.update(() => ({ lastOffer }));
  await link.change((state) => {
    if (!isSameTenure(state, offer)) throw modeChanged(link.name);
    return { ...promoted(link, state, lastOffer), armed: state.armed.filter((copy) => copy !== state.copy) };
  });
  link.context.logger.log('info', 'became the primary region by a switchover', { name: link.name });
}

async function finishPromotion(link: RegionLink): Promise<void> {
  link.prepareEngine();
  await showPosition(link);
  // The volume was frozen and reopened after this region's last response as a secondary region. The primary
  // region's gate closes at most `maxLagMs` after that response.
  const safeAtMs =
    link.openedAtMs + (maxLagOf(link.state.roster, link.state.copy) ?? 0) * (1 + 2 * CLOCK_RATE_ERROR);
  while (link.nowMs < safeAtMs && !link.hasEnded) await link.pause(safeAtMs - link.nowMs);
  await link.tenant.withNewIdentity(() =>
    link.change((state) => promoted(link, state, promotionNumber(link))),
  );
  link.context.logger.log('warn', 'became the primary region by a promotion', { name: link.name });
}

/** The clock makes the later of two promotions without contact win. A wrong clock only changes which one wins. */
function promotionNumber({ state, views, context }: RegionLink): number {
  const seen = [state, ...views].flatMap(({ number, lastOffer }) => [number, lastOffer]);
  return Math.max(Math.max(...seen) + PROMOTION_STEP, wallMsOf(context));
}

function promoted(link: RegionLink, state: GlobalState, number: number): GlobalState {
  const { past, vdl } = link.log;
  const end = lastReceived(link);
  return {
    ...state,
    phase: 'primary',
    number,
    primary: state.copy,
    promotion: {
      fork: { lsn: end.lsn, micros: end.micros },
      start: headState(past.manifest, vdl),
      data: end.data,
    },
    earlier: tenuresThrough(state, end),
    anchors: closedAnchors(link),
    armed: [],
    stale: null,
  };
}

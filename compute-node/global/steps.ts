/**
 * The steps that a region takes by itself, from its own state and the other region's view. Each ends with one
 * compare-and-set on the mode, so whichever compute node opens the volume next continues from there.
 *
 * Invariants
 * 1. A switchover is accepted only once the frozen region's last commit is durable here.
 * 2. A frozen region becomes writable again only after the other has durably refused its offer.
 * 3. A promotion takes a number above every one that the region has seen.
 */
import { deadlinesOf } from '../../src/base/deadlines.ts';
import { CLOCK_RATE_ERROR } from '../../src/base/limits.ts';
import type { Engine } from '../engine/api.ts';
import type { PrimaryGate } from './gate.ts';
import type { RegionLink } from './link/link.ts';
import { closedAt, positionOf } from './link/anchors.ts';
import { headState } from './link/history.ts';
import { showPosition } from './log/rewind.ts';
import type { View } from './link/messages.ts';
import { demote, rejoin } from './rejoin.ts';
import { advanceKeys } from './sql/advance-keys.ts';
import { type GlobalState, isSource } from './link/state.ts';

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
export function nextStep({ link, gate, engine, isCopying }: StepParts): (() => Promise<void>) | null {
  const { state, partner } = link;
  if (isSource(state.phase) && link.isOutranked) return () => demote(link, link.other as View);
  switch (state.phase) {
    case 'adding':
      return isCopying() ? null : () => finishAdding(link);
    case 'primary':
      if (state.keyGap > 0)
        return () => advanceKeys(engine, state.keyGap).then(() => link.update(() => ({ keyGap: 0 })));
      return !state.isArmed && gate?.isWithinLimit === true
        ? () => link.update(() => ({ isArmed: true }))
        : null;
    case 'offering': {
      const isRefused = partner?.phase === 'secondary' && partner.lastOffer >= state.lastOffer;
      return isRefused ? () => link.change((frozen) => ({ ...frozen, phase: 'primary' })) : null;
    }
    case 'demoted':
      return state.stale === null ? () => rejoin(link) : null;
    case 'secondary':
      if (partner === null || !isSource(partner.phase)) return null;
      if (!link.hasSettings(partner.settings)) return () => link.storeSettings(partner.settings);
      if (partner.isArmed && !state.isArmed) return () => link.update(() => ({ isArmed: true }));
      return link.hasOffer ? () => respondToOffer(link, partner) : null;
    case 'promoting':
      return () => finishPromotion(link);
  }
}

/**
 * Ends the phase `adding` once the first copy has finished, failed or crashed. Only the other region knows whether
 * the copy arrived.
 */
async function finishAdding(link: RegionLink): Promise<void> {
  const { view } = await link.call({ kind: 'exchange' });
  if (view === null) await link.change(() => null);
  else await link.update(() => ({ phase: 'primary' }));
}

async function respondToOffer(link: RegionLink, { lsn, lastOffer }: View): Promise<void> {
  link.prepareEngine();
  const { catchUpMs } = deadlinesOf(link.context.timers);
  await link.until(() => link.hasApplied(lsn) || link.state.stale !== null, catchUpMs);
  if (!link.hasApplied(lsn)) return link.update(() => ({ lastOffer }));
  await link.change((state) => (state.phase === 'secondary' ? promoted(link, state, lastOffer) : state));
  link.context.logger.log('info', 'became the primary region by a switchover', { name: link.name });
}

async function finishPromotion(link: RegionLink): Promise<void> {
  link.prepareEngine();
  await showPosition(link);
  // The volume was frozen and reopened after this region's last response as a secondary region. The other region's
  // gate closes at most `maxLagMs` after that response.
  const safeAtMs = link.openedAtMs + (link.state.maxLagMs ?? 0) * (1 + 2 * CLOCK_RATE_ERROR);
  while (link.nowMs < safeAtMs && !link.hasEnded) await link.pause(safeAtMs - link.nowMs);
  await link.change((state) => promoted(link, state, Math.max(state.number, state.lastOffer) + 1));
  link.context.logger.log('warn', 'became the primary region by a promotion', { name: link.name });
}

function promoted({ log }: RegionLink, state: GlobalState, number: number): GlobalState {
  const { manifest } = log.past;
  const end = positionOf(state.anchors, manifest.runs, log.vdl);
  const promotion = { fork: { lsn: end.other, micros: end.micros }, start: headState(manifest, log.vdl) };
  const anchors = closedAt(state.anchors, end);
  return { ...state, phase: 'primary', number, promotion, anchors, isArmed: false, stale: null };
}

/** Describes a global volume from what its compute node already knows, without any request. */
import type { GlobalStatus } from './api.ts';
import type { RegionLink } from './link/link.ts';
import { ROLLED_BACK } from './link/messages.ts';
import { isSource, type Phase } from './link/state.ts';

/** A region counts as disconnected after this much silence. The regions exchange views at least every second. */
const SILENT_MS = 3_000;

const TRANSITIONS: Partial<Record<Phase, GlobalStatus['state']>> = {
  adding: 'copying',
  offering: 'switching',
  demoted: 'rejoining',
  promoting: 'promoting',
};

export function statusOf(link: RegionLink): GlobalStatus {
  const { name, state, partner, heardAtMs, openedAtMs, nowMs } = link;
  const { region, otherRegion, phase, maxLagMs, isArmed, tail } = state;
  const isPrimary = isSource(phase);
  const stale = state.stale ?? (isPrimary ? (partner?.stale ?? null) : null);
  const silentMs = nowMs - (heardAtMs ?? openedAtMs);
  const hasContact = partner !== null && silentMs < SILENT_MS;
  // Requests can fail in only one direction, for example if only one region's token is refused.
  const stalled = isPrimary ? (hasContact ? (partner.stalled ?? null) : null) : link.stalled;
  const atRest = stalled === null ? 'replicating' : 'disconnected';
  const problem =
    isPrimary && stalled !== null
      ? `region '${otherRegion}' cannot follow: ${stalled}`
      : (stalled ?? [...link.problems.values()][0]?.message);
  const isDemoted = (isPrimary ? partner?.phase : phase) === 'demoted';
  const knownLagMs = nowMs - Math.max(openedAtMs, link.lag.oldestMs ?? nowMs);
  const otherState = partner === null ? undefined : TRANSITIONS[partner.phase];
  return {
    name,
    region,
    role: isPrimary ? 'primary' : 'secondary',
    otherRegion,
    state:
      stale !== null
        ? 'stale'
        : (TRANSITIONS[phase] ?? (hasContact ? (otherState ?? atRest) : 'disconnected')),
    // A secondary region without contact cannot know what it lacks.
    lagMs: Math.round(isPrimary || hasContact ? knownLagMs : Math.max(knownLagMs, silentMs)),
    lastContactMs: heardAtMs === null ? null : Math.round(silentMs),
    maxLagMs,
    isMaxLagEnforced: isArmed,
    isBlocked: isArmed && link.opened.gate?.isOpen === false,
    problem: stale ?? problem ?? null,
    isDiverged: stale !== null && (isDemoted || stale === ROLLED_BACK),
    tail: tail === null ? null : { snapshot: tail.snapshot, base: link.isForkDropped ? null : tail.base },
  };
}

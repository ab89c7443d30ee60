/** Describes a global volume from what its compute node already knows, without any request. */
import type { GlobalStatus } from './api.ts';
import type { RegionLink } from './link/link.ts';
import { isSource, type Phase } from './link/state.ts';

/** The regions exchange views every second. */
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
  const isFollowed = partner !== null && silentMs < SILENT_MS;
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
        : (TRANSITIONS[phase] ?? (isFollowed ? (otherState ?? 'replicating') : 'disconnected')),
    // A secondary region without contact cannot know what it lacks.
    lagMs: Math.round(isPrimary || isFollowed ? knownLagMs : Math.max(knownLagMs, silentMs)),
    lastContactMs: heardAtMs === null ? null : Math.round(silentMs),
    maxLagMs,
    isMaxLagEnforced: isArmed,
    isBlocked: isArmed && link.opened.gate?.isOpen === false,
    problem: stale ?? [...link.problems.values()][0] ?? null,
    tail: tail === null ? null : { snapshot: tail.snapshot, base: tail.base },
  };
}

/** Describes a global volume from what its compute node already knows, without any request. */
import type { GlobalStatus, SecondaryStatus } from './api.ts';
import { PrimaryGate } from './gate.ts';
import type { RegionLink } from './link/link.ts';
import { ROLLED_BACK } from './link/messages.ts';
import { attached, type CopyId, idOf, maxLagOf, regionOf } from './link/roster.ts';
import { isSource, type Phase } from './link/state.ts';
import { isInTenure } from './link/tenures.ts';

const TRANSITIONS: Partial<Record<Phase, GlobalStatus['state']>> = {
  adding: 'copying',
  offering: 'switching',
  demoted: 'rejoining',
  promoting: 'promoting',
};

/** In the primary region, `about` chooses the secondary region that the summary describes. */
export function statusOf(link: RegionLink, about?: string): GlobalStatus {
  const { name, state, tail, tails } = link;
  const region = regionOf(state.copy);
  const isPrimary = isSource(state.phase);
  const secondaries = attached(state.roster)
    .map(idOf)
    .filter((copy) => copy !== state.primary)
    .map((copy) => secondaryStatusOf(link, copy));
  const summary =
    secondaries.find((one) => one.region === (isPrimary ? about : region)) ?? secondaries.reduce(worseOf);
  const otherRegion = isPrimary ? summary.region : link.primary.region;
  return {
    name,
    ...summary,
    region,
    role: isPrimary ? 'primary' : 'secondary',
    otherRegion,
    tail,
    tails,
    secondaries,
  };
}

function worseOf(one: SecondaryStatus, other: SecondaryStatus): SecondaryStatus {
  const urgencyOf = ({ isBlocked, state }: SecondaryStatus): number =>
    [state !== 'replicating', state === 'stale', isBlocked].lastIndexOf(true);
  return (urgencyOf(other) - urgencyOf(one) || other.lagMs - one.lagMs) > 0 ? other : one;
}

function secondaryStatusOf(link: RegionLink, copy: CopyId): SecondaryStatus {
  const { state, nowMs } = link;
  const { gate } = link.opened;
  const isHere = copy === state.copy;
  const isPrimary = isSource(state.phase);
  const contact = isHere ? link.primary : link.contact(copy);
  const view = link.agreedView(contact);
  const hasContact = view !== null && !contact.isSilent(nowMs);
  // What the secondary region says about itself.
  const report = isHere ? { ...state, stalled: link.stalled, end: link.newest, tail: link.tail } : view;
  const stale = report?.stale ?? null;
  // Requests can fail in only one direction, for example if only one region's token is refused.
  const stalled = isHere || hasContact ? (report?.stalled ?? null) : null;
  const isInvolved = isHere || isPrimary;
  const stateOf = (): SecondaryStatus['state'] => {
    if (stale !== null) return 'stale';
    const transition = (isInvolved && TRANSITIONS[state.phase]) || (hasContact && TRANSITIONS[view.phase]);
    if (transition) return transition;
    if (!hasContact || stalled !== null) return 'disconnected';
    return report?.end == null || isInTenure(state, report.end) ? 'replicating' : 'rejoining';
  };
  const isRelevant = (task: string): boolean =>
    task === contact.task || (isInvolved && link.contacts.every((other) => other.task !== task));
  const failure = [...link.problems].find(([task]) => isRelevant(task))?.[1].message ?? null;
  const reportedLagMs = isHere ? link.lagMs : (view?.lagMs ?? 0) + (hasContact ? 0 : contact.silentMs(nowMs));
  const isArmed = state.armed.includes(copy);
  return {
    region: regionOf(copy),
    state: stateOf(),
    lagMs: Math.round(isPrimary ? contact.lagMs(nowMs) : reportedLagMs),
    lastContactMs: contact.heardAtMs === null ? null : Math.round(contact.silentMs(nowMs)),
    maxLagMs: maxLagOf(state.roster, copy),
    isMaxLagEnforced: isArmed,
    isBlocked: isArmed && gate instanceof PrimaryGate && !gate.isWithinLimit(copy),
    problem:
      stale ??
      (stalled === null || isHere ? stalled : `region '${contact.region}' cannot follow: ${stalled}`) ??
      failure,
    isDiverged: stale !== null && (report?.phase === 'demoted' || stale === ROLLED_BACK),
    tail: report?.tail ?? null,
  };
}

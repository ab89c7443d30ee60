/** `global switchover` and `global promote`, in the region that receives the command. steps.ts completes both. */
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { modeChanged } from '../../volumes/modes.ts';
import type { PromoteRequest } from './api.ts';
import type { Contact } from './link/contact.ts';
import { notReady } from './link/context.ts';
import { lastReceived } from './link/global-lsns.ts';
import type { RegionLink } from './link/link.ts';
import type { View } from './link/messages.ts';
import { type CopyId, maxLagOf, regionOf } from './link/roster.ts';
import { detachCommand, type GlobalState, hasTwoRegions, isSource, requireCopyIn } from './link/state.ts';
import { hasReached, isSameLsn, isSameTenure, lastCommonState, outranks } from './link/tenures.ts';
import { abandonForwarded } from './sql/forwarding-engine.ts';
import type { GlobalSupervisor } from './supervisor.ts';
import { alreadyChanging, responseTimeoutMs, switchOver } from './switchover.ts';

/** With a view this young, a switchover saves one round trip. */
const RECENT_VIEW_MS = 200;

export async function switchTo(supervisor: GlobalSupervisor, name: string, region: string): Promise<void> {
  await untilRolesAreKnown(supervisor, name, region);
  const link = await supervisor.linkOf(name);
  const { copy, primary, phase } = link.state;
  const to = requireCopyIn(name, link.state, region);
  if (phase === 'promoting' || (phase === 'offering' && to === copy)) throw alreadyChanging(name);
  if (isSource(phase))
    return to === copy ? confirmPrimary(supervisor, name) : switchOver(supervisor, link, link.contact(to));
  if (to === primary) return;
  const { state } = link;
  const { view } = await link
    .callCopy(link.primary, { kind: 'switchover', copy: to }, 2 * responseTimeoutMs(link))
    .catch((error: unknown) => Promise.reject(withDataLossHint(error, region)));
  if (outranks(view, state) && view.primary !== to) throw alreadyChanging(name);
  await untilPrimary(supervisor, name, to, 0);
}

/** Promotes this region without the primary region. Returns a warning for each region that may be writing too. */
export async function promote(
  supervisor: GlobalSupervisor,
  name: string,
  request: PromoteRequest,
): Promise<readonly string[]> {
  const link = await supervisor.linkOf(name);
  const { state } = link;
  const { phase, copy, roster } = state;
  if (phase === 'demoted' || phase === 'offering') {
    const other = state.offeredTo ?? state.primary;
    throw notReady(
      `volume '${name}' is frozen here, because region '${regionOf(other)}' may have become its primary region`,
      `If that region is lost, ${hasTwoRegions(state) ? '' : 'promote another, or '}run \`${detachCommand(name, state, state.offeredTo ?? copy)} --force\`.`,
    );
  }
  if (isSource(phase)) await confirmPrimary(supervisor, name);
  const silent = phase === 'secondary' ? await beginPromotion(link, request) : [];
  const maxLagMs = maxLagOf(roster, copy);
  await untilPrimary(supervisor, name, copy, 2 * (maxLagMs ?? 0));
  const warnings = silent.map(
    ({ region }) =>
      `Region '${region}' did not respond. It may have more commits, or have been promoted too.`,
  );
  if (isSource(phase) || state.armed.includes(copy)) return warnings;
  return [
    `Region '${regionOf(copy)}' has no ${maxLagMs === null ? '' : 'enforced '}--max-lag, so region '${regionOf(state.primary)}' may accept writes until it hears of this promotion. They will go into its tail.`,
    ...warnings,
  ];
}

/** Commits the phase `promoting`, and returns the secondary regions that did not respond. */
async function beginPromotion(
  link: RegionLink,
  { force, keyGap }: PromoteRequest,
): Promise<readonly Contact[]> {
  const { name, state, primary, contacts } = link;
  const hasLimit = maxLagOf(state.roster, state.copy) !== null;
  const isArmed = state.armed.includes(state.copy);
  if (hasLimit && !isArmed && !force)
    throw notReady(
      `region '${primary.region}' may not enforce --max-lag yet, so both regions could write`,
      'Make sure that it is down, and add --force.',
    );
  // With two regions, --allow-data-loss has already accepted that the only other one has more.
  const [views] = await Promise.all([
    link.survey(hasTwoRegions(state) ? [] : contacts),
    link.context.volumes.whenReady(),
  ]);
  link.requireOpen();
  if (!force) for (const view of views) requireNotAhead(link, state, view);
  abandonForwarded(link);
  await link.change((current) => {
    if (!force && !isSameTenure(current, state)) throw alreadyChanging(name);
    return { ...current, phase: 'promoting', keyGap };
  });
  return contacts.filter(
    (contact) => contact !== primary && views.every(({ copy }) => copy !== contact.copy),
  );
}

/** Throws GLOBAL_NOT_READY if promoting this region would move commits of the other region into a tail. */
function requireNotAhead(link: RegionLink, state: GlobalState, view: View): void {
  const { name } = link;
  const region = regionOf(view.copy);
  if (view.phase === 'promoting' || outranks(view, state))
    throw notReady(
      view.phase === 'promoting'
        ? `region '${region}' is being promoted`
        : `region '${regionOf(view.primary)}' has become the primary region of volume '${name}'`,
      `Nothing was changed. See \`tidemark global status ${name}\`, or add --force to promote this region instead.`,
    );
  const ours = lastReceived(link);
  const theirs =
    view.end && lastCommonState({ ...view, earlier: view.earlier ?? state.earlier }, view.end, state);
  if (theirs === null || hasReached(state, ours, theirs) || isSameLsn(ours.data, theirs.data)) return;
  const better = view.copy === state.primary ? 'Switch over instead' : 'Promote that region instead';
  throw notReady(
    `region '${region}' has commits of volume '${name}' that this region lacks`,
    `Nothing was changed. ${better}, or add --force: it then keeps those commits in a tail.`,
  );
}

/**
 * Confirms that no other region has been promoted, before a command reports that this region is already the primary
 * region. Rejects if one has been promoted, or does not respond: this region then cannot know which promotion number it
 * would have to exceed.
 */
async function confirmPrimary(supervisor: GlobalSupervisor, name: string): Promise<void> {
  const parts = await supervisor.partsOf(name);
  if (parts === null) throw modeChanged(name);
  const { link, gate } = parts;
  // If the command is repeated after a promotion here, it skips the regions from which no message has come since.
  const asked = link.contacts.filter(({ view }) => gate?.isJustPromoted !== true || view !== null);
  await Promise.all(asked.map((contact) => confirmWith(link, contact)));
}

async function confirmWith(link: RegionLink, contact: Contact): Promise<void> {
  const { name, state } = link;
  const region = regionOf(state.copy);
  const { view } = await link.callCopy(contact, { kind: 'exchange' }).catch((error: unknown) => {
    link.requireOpen();
    if (!isTidemarkError(error)) throw error;
    throw notReady(
      `region '${region}' already acts as the primary region of volume '${name}', but cannot confirm that region '${contact.region}' has not been promoted since: ${error.message}`,
      `Nothing was changed. If it has, commits here will move to a tail when it returns. To keep them in the volume, run \`${detachCommand(name, state, contact.copy)} --force\`.`,
    );
  });
  if (!outranks(view, state) && view.phase !== 'promoting') return;
  throw notReady(
    `region '${regionOf(view.phase === 'promoting' ? view.copy : view.primary)}' has been promoted, so this region becomes a secondary region of volume '${name}'`,
    `When it has rejoined, run \`tidemark global switchover ${name} --to ${region}\`.`,
  );
}

/** Waits until this region knows its role. After an outage, it may have missed a promotion, or still be rejoining. */
async function untilRolesAreKnown(supervisor: GlobalSupervisor, name: string, to: string): Promise<void> {
  const link = await supervisor.linkOf(name);
  const { state, contacts } = link;
  const needed = contacts.filter(({ copy, region }) => region === to || copy === state.primary);
  // The only secondary region cannot have missed a promotion. An offer asks its region again in any case.
  const isKnown = isSource(state.phase)
    ? needed.some((contact) => contact.view !== null && contact.silentMs(link.nowMs) < RECENT_VIEW_MS)
    : hasTwoRegions(state);
  if (!isKnown) await link.survey(needed.length > 0 ? needed : contacts);
  await supervisor.until(name, (current) => {
    if (current === null) return true;
    const { phase, stale } = current.state;
    if (current.successor !== null) return false;
    return stale !== null || (phase === 'secondary' ? current.isAnchored : phase !== 'demoted');
  });
}

async function untilPrimary(
  supervisor: GlobalSupervisor,
  name: string,
  copy: CopyId,
  extraMs: number,
): Promise<void> {
  const isPrimary = (link: RegionLink | null): boolean =>
    link?.state.primary === copy && link.state.keyGap === 0;
  if (await supervisor.until(name, isPrimary, extraMs)) return;
  throw new TidemarkError(
    'OUTCOME_UNKNOWN',
    `region '${regionOf(copy)}' has not become the primary region of volume '${name}' yet`,
    {
      nextStep: `See \`tidemark global status ${name}\`.`,
    },
  );
}

function withDataLossHint(error: unknown, region: string): unknown {
  if (!isTidemarkError(error, 'UNAVAILABLE')) return error;
  return new TidemarkError('UNAVAILABLE', error.message, {
    cause: error,
    nextStep: `If the primary region is lost, run \`tidemark global promote --allow-data-loss\` in region '${region}'. Its unreplicated commits can be merged when it returns.`,
  });
}

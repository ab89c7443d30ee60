/** The primary region's part of a switchover. steps.ts has the secondary region's response and the later steps. */
import { deadlinesOf } from '../../../src/base/deadlines.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { notReady } from './link/context.ts';
import type { RegionLink } from './link/link.ts';
import type { Contact } from './link/contact.ts';
import { detachCommand } from './link/state.ts';
import { isSameTenure } from './link/tenures.ts';
import type { GlobalSupervisor } from './supervisor.ts';

/** The time that the secondary region gets to take over, once it has the last commit. */
const RESPONSE_MARGIN_MS = 7_000;

/** Returns how long to wait for the response to an offer. The secondary region refuses one after `catchUpMs`. */
export function responseTimeoutMs({ context }: RegionLink): number {
  return deadlinesOf(context.timers).catchUpMs + RESPONSE_MARGIN_MS;
}

export function alreadyChanging(name: string): TidemarkError {
  return notReady(
    `the regions of volume '${name}' are already changing their roles`,
    'Retry when that has ended.',
  );
}

/** Freezes the volume, and resolves once the region `to` has become the primary region. */
export async function switchOver(supervisor: GlobalSupervisor, link: RegionLink, to: Contact): Promise<void> {
  const { name, state } = link;
  if (state.phase === 'offering' && state.offeredTo !== to.copy) throw alreadyChanging(name);
  if (state.phase === 'primary') await offer(link, to);
  else if (state.phase === 'adding')
    throw notReady(`volume '${name}' is still being copied`, 'Retry when `tidemark global add` has ended.');
  const untilMs = link.nowMs + responseTimeoutMs(link);
  while (link.nowMs < untilMs) {
    const current = (await supervisor.partsOf(name))?.link;
    if (current === undefined) break;
    if (current.state.primary === to.copy) return;
    if (!isSameTenure(current.state, state)) throw alreadyChanging(name);
    if (current.state.phase === 'primary')
      throw notReady(
        `region '${to.region}' did not apply the last commits in time, so it refused the switchover`,
        'Nothing was changed. Retry when there are fewer writes.',
      );
    await current.pause(untilMs - link.nowMs);
  }
  throw new TidemarkError(
    'OUTCOME_UNKNOWN',
    `region '${to.region}' has not answered the switchover, so volume '${name}' stays frozen here`,
    {
      nextStep: `The switchover ends by itself once the regions have contact. If '${to.region}' is lost, run \`${detachCommand(name, state, to.copy)} --force\`.`,
    },
  );
}

async function offer(link: RegionLink, to: Contact): Promise<void> {
  const { name, log } = link;
  const { vdl } = log;
  const ready = link.context.volumes.whenReady();
  await link.callCopy(to, { kind: 'exchange' });
  const hasCaughtUp = (): boolean =>
    link.state.keyGap === 0 && (link.agreedView(to)?.position?.other ?? -1) >= vdl;
  // The volume is not frozen yet, so clients continue during this wait.
  const { catchUpMs } = deadlinesOf(link.context.timers);
  await link.until(() => hasCaughtUp() || link.agreedView(to)?.stale != null, catchUpMs);
  if (!hasCaughtUp()) {
    link.requireOpen();
    const why = link.agreedView(to)?.stale ?? `it is more than ${catchUpMs} ms behind`;
    throw notReady(
      `region '${to.region}' cannot take over, because ${why}`,
      `Nothing was changed. See \`tidemark global status ${name}\`.`,
    );
  }
  await ready;
  await link.change((current) => {
    const lastOffer = Math.max(current.number, current.lastOffer, link.agreedView(to)?.lastOffer ?? 0) + 1;
    return { ...current, phase: 'offering', lastOffer, offeredTo: to.copy };
  });
}

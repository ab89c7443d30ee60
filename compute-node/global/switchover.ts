/** The primary region's part of a switchover. steps.ts has the secondary region's response and the later steps. */
import { TidemarkError } from '../../src/base/errors.ts';
import { notReady } from './link/context.ts';
import type { RegionLink } from './link/link.ts';
import { isSource } from './link/state.ts';
import type { GlobalSupervisor } from './supervisor.ts';

/** How long the secondary region may take to catch up before the volume is frozen. Clients continue meanwhile. */
const CATCH_UP_MS = 3_000;
/** How long to wait for the response to an offer. It exceeds the time after which the secondary region refuses. */
export const RESPONSE_TIMEOUT_MS = 10_000;

/** Freezes the volume, and resolves once the other region is the primary region. */
export async function switchOver(supervisor: GlobalSupervisor, link: RegionLink): Promise<void> {
  const { name } = link;
  const { number, otherRegion } = link.state;
  if (link.state.phase === 'primary') await offer(link);
  else if (link.state.phase === 'adding')
    throw notReady(`volume '${name}' is still being copied`, 'Retry when `tidemark global add` has ended.');
  const untilMs = link.nowMs + RESPONSE_TIMEOUT_MS;
  while (link.nowMs < untilMs) {
    const current = (await supervisor.partsOf(name))?.link;
    if (current === undefined) break;
    if (current.state.number > number || !isSource(current.state.phase)) return;
    if (current.state.phase === 'primary')
      throw notReady(
        `region '${otherRegion}' did not apply the last commits in time, so it refused the switchover`,
        'Nothing was changed. Retry when there are fewer writes.',
      );
    await current.pause(untilMs - link.nowMs);
  }
  throw new TidemarkError(
    'OUTCOME_UNKNOWN',
    `region '${otherRegion}' has not answered the switchover, so volume '${name}' stays frozen here`,
    {
      nextStep: `The switchover ends by itself once the regions have contact. If '${otherRegion}' is lost, run \`tidemark global detach ${name} --force\`.`,
    },
  );
}

async function offer(link: RegionLink): Promise<void> {
  const { name, log, state } = link;
  const { vdl } = log;
  const ready = link.context.volumes.whenReady();
  await link.callCopy({ kind: 'exchange' });
  const hasCaughtUp = (): boolean => (link.partner?.position?.other ?? -1) >= vdl;
  await link.until(() => hasCaughtUp() || link.partner?.stale != null, CATCH_UP_MS);
  if (!hasCaughtUp()) {
    link.requireOpen();
    const why = link.partner?.stale ?? `it is more than ${CATCH_UP_MS} ms behind`;
    throw notReady(
      `region '${state.otherRegion}' cannot take over, because ${why}`,
      `Nothing was changed. See \`tidemark global status ${name}\`.`,
    );
  }
  await ready;
  await link.change((current) => {
    const lastOffer = Math.max(current.number, current.lastOffer, link.partner?.lastOffer ?? 0) + 1;
    return { ...current, phase: 'offering', lastOffer };
  });
}

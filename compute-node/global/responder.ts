/** Handles the other region's requests, at the volume's primary. */
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import { requireRoom } from './capacity.ts';
import { type GlobalContext, notReady, requireAddressee, unknownRegion } from './link/context.ts';
import type { RegionLink } from './link/link.ts';
import {
  EMPTY_REPLY,
  type Question,
  type RegionReply,
  type RegionRequest,
  type View,
} from './link/messages.ts';
import { whyNotRepeatable } from './log/backtrack-check.ts';
import { unpinTargets } from './log/rewind.ts';
import { dropIfUnused } from './replace-unused.ts';
import { globalStateOf, isSource } from './link/state.ts';
import type { GlobalSupervisor, VolumeParts } from './supervisor.ts';
import { switchOver } from './switchover.ts';
import { digestsAt } from './verify.ts';

/** How long a request for the log waits for a commit. */
const PULL_WAIT_MS = 1_000;
/** The shorter wait if the sender has not yet confirmed the previous records. Its next request confirms them. */
const CONFIRM_WAIT_MS = 50;

export async function respond(
  context: GlobalContext,
  supervisor: GlobalSupervisor,
  name: string,
  { to, view, question }: RegionRequest,
): Promise<RegionReply> {
  requireAddressee(context.regions, to);
  try {
    if (question.kind === 'prepare') return await prepare(context, supervisor, name, question.from);
    for (;;) {
      const parts = await supervisor.partsOf(name);
      if (parts === null || view?.pair !== parts.link.state.pair) return EMPTY_REPLY;
      parts.link.hear(view);
      try {
        return await handle(supervisor, parts, view, question);
      } catch (error) {
        // If the volume was reopened on this node, retry on the new link at once. That shortens a switchover's
        // pause.
        if (!parts.link.hasEnded || question.kind === 'switchover' || context.volumes.peek(name) === null)
          throw error;
      }
    }
  } catch (error) {
    if (isTidemarkError(error, 'VOLUME_NOT_FOUND')) return { ...EMPTY_REPLY, hasVolume: false };
    throw error;
  }
}

async function prepare(
  context: GlobalContext,
  supervisor: GlobalSupervisor,
  name: string,
  from: string,
): Promise<RegionReply> {
  if (!context.regions.peers.includes(from)) throw unknownRegion(from, 'BAD_REQUEST');
  context.directory.settings.requireModes();
  await requireRoom(context, name);
  const own = context.regions.own as string;
  const freeName = async (): Promise<RegionReply> => {
    const opened = await supervisor.open(name);
    if (globalStateOf(opened.mode)?.phase === 'adding')
      throw new TidemarkError('IN_USE', `region '${own}' is already copying its own volume '${name}'`, {
        nextStep: `See \`tidemark global status ${name}\` there.`,
      });
    return { ...EMPTY_REPLY, hasVolume: !(await dropIfUnused(context, opened)) };
  };
  // If both regions add the volume at once, each would drop its unused volume for the other's copy. The region
  // whose name sorts first therefore finishes the first steps of its own `add` before it responds.
  return own < from ? supervisor.adding.take('', freeName) : freeName();
}

async function handle(
  supervisor: GlobalSupervisor,
  { link, source }: VolumeParts,
  sender: View,
  question: Question,
): Promise<RegionReply> {
  const isPartner = (): boolean => sender.number === link.state.number;
  let reply = EMPTY_REPLY;
  if (question.kind === 'pull' && isPartner() && isSource(link.state.phase)) {
    const { after } = question;
    await source.waitBeyond(after.lsn, sender.position?.other === after.lsn ? PULL_WAIT_MS : CONFIRM_WAIT_MS);
    link.requireOpen();
    reply = { ...reply, ...(await source.read(after)) };
  } else if (question.kind === 'backtrack') {
    reply = { ...reply, gone: await whyNotRepeatable(link, question.target) };
  } else if (question.kind === 'digest') {
    reply = { ...reply, bytes: await digestsAt(link, question.lsn, question.pages) };
  } else if (question.kind === 'switchover' && isPartner() && isSource(link.state.phase)) {
    await switchOver(supervisor, link);
    return { ...reply, view: (await (await supervisor.partsOf(link.name))?.link.view()) ?? null };
  } else if (question.kind === 'detach') {
    const view = await link.view({ isLast: true });
    await detachHere(link, sender.number, sender);
    return { ...reply, view };
  }
  return { ...reply, view: await link.view() };
}

/**
 * Makes the volume an ordinary one, unless the regions are changing roles and clients could lose writes. A secondary
 * region first takes the settings from `lastView`, the other region's.
 */
export async function detachHere(
  link: RegionLink,
  agreedNumber: number | null,
  lastView: View | null,
): Promise<void> {
  const { phase, number } = link.state;
  if (phase === 'secondary' && lastView?.number === number && isSource(lastView.phase))
    await link.storeSettings(lastView.settings);
  await link.change(() => {
    if (agreedNumber !== null) requireAtRest(link, agreedNumber);
    return null;
  });
  await unpinTargets(link);
}

export function requireAtRest({ name, state }: RegionLink, agreedNumber: number): void {
  const isAtRest = state.stale !== null || ['adding', 'primary', 'secondary'].includes(state.phase);
  if (isAtRest && state.number === agreedNumber) return;
  throw notReady(
    `the regions of volume '${name}' are changing their roles`,
    'Retry shortly, or add --force.',
  );
}

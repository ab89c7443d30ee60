/**
 * `global add`. The first secondary region makes the volume global, in the phase `adding`. A later one changes nothing
 * here until its copy exists: the copy's own views then bring it into every roster, so a failed attempt leaves no trace.
 */
import { badRequest, TidemarkError } from '../../../src/base/errors.ts';
import { modeRefusal } from '../../../src/register/mode.ts';
import { volumeDropped } from '../../log/write/writer-errors.ts';
import { modeOf } from '../../volumes/modes.ts';
import type { OpenedVolume } from '../../volumes/registry.ts';
import type { AddRequest, PageObserver } from './api.ts';
import { requireRoom } from './capacity.ts';
import { nameTaken, sendCopy } from './first-copy.ts';
import {
  type GlobalContext,
  notReady,
  requireSameSqlite,
  requireUpgraded,
  unknownRegion,
  wallMsOf,
} from './link/context.ts';
import { MAX_REGIONS, STEP_TIMEOUT_MS } from './link/limits.ts';
import type { RegionLink } from './link/link.ts';
import { globalStateOf, modeWith } from './link/mode.ts';
import { attached, type Copy, copyIn, firstIdOf, firstRoster, maxLagOf, newCopy } from './link/roster.ts';
import { detachCommand, firstState } from './link/state.ts';
import type { GlobalSupervisor } from './supervisor.ts';

const PAIR_ID_CHARS = 24;

/** Resolves when the copy serves clients. */
export async function addRegion(
  context: GlobalContext,
  supervisor: GlobalSupervisor,
  name: string,
  request: AddRequest,
  { onProgress, signal }: PageObserver,
): Promise<void> {
  const { copying, adding } = supervisor;
  requirePeer(context, request.to);
  // An earlier attempt may still have to find out whether its copy arrived.
  if (!copying.has(name)) await supervisor.until(name, (link) => link?.state.phase !== 'adding');
  if (copying.has(name)) throw new TidemarkError('IN_USE', `volume '${name}' is already being copied`);
  copying.add(name);
  let link: RegionLink | null = null;
  try {
    const copy = await adding.take('', async () => {
      const opened = await supervisor.open(name);
      if (globalStateOf(opened.mode)?.phase !== 'primary') return makeGlobal(context, opened, request);
      return admit(await supervisor.linkOf(name), request);
    });
    link = await supervisor.linkOf(name);
    if (link.state.primary !== link.state.copy)
      throw modeRefusal(name, modeOf(link.opened), 'get a secondary region');
    if (copy !== null)
      await sendCopy(link, copy, (progress) => onProgress({ kind: 'progress', ...progress }), signal);
  } finally {
    copying.delete(name);
    link?.notify();
  }
  if (await supervisor.until(name, (current) => current !== null && isServing(current, request))) return;
  throw notReady(
    `region '${request.to}' has the copy of volume '${name}', but has not caught up yet`,
    `Watch it with \`tidemark global status ${name}\` there.`,
  );
}

function requirePeer({ regions }: GlobalContext, to: string): void {
  if (regions.peers.includes(to)) return;
  if (regions.peers.length === 0) throw unknownRegion(to, 'BAD_REQUEST');
  const what = to === regions.own ? "is this cluster's own region" : 'is not a known region';
  throw badRequest(`'${to}' ${what}`, {
    nextStep: `Choose one that --peer-region names: ${regions.peers.join(', ')}.`,
  });
}

/** Commits the phase `adding`, and returns the copy to make. */
async function makeGlobal(
  context: GlobalContext,
  opened: OpenedVolume,
  { to, maxLagMs }: AddRequest,
): Promise<Copy> {
  const { regions, modes, random, directory, volumes } = context;
  const { name } = opened;
  const region = regions.own as string;
  const mode = modeOf(opened);
  if (mode.kind !== 'writable' || mode.manager !== null)
    throw modeRefusal(name, mode, 'get a secondary region');
  await requireRoom(context, name);
  await prepare(context, name, to, []);
  const state = firstState({
    pair: random.id(PAIR_ID_CHARS),
    copy: firstIdOf(region),
    primary: firstIdOf(region),
    roster: firstRoster([region, to], maxLagMs),
    phase: 'adding',
    anchors: [],
  });
  await modes.change(opened, modeWith(name, mode, state), { mustDrain: true });
  // A drop that read the mode before this change would leave the copy without its source.
  const generation = ((await volumes.lookup(name)).move?.generation ?? 0) + 1;
  if (!(await directory.names.claim(name, opened.log.volume, generation))) throw volumeDropped(name);
  return state.roster.find((copy) => copy.region === to) as Copy;
}

/** Checks that a global volume can get another region. Returns the copy to make, or null if the request is repeated. */
async function admit(link: RegionLink, { to, maxLagMs }: AddRequest): Promise<Copy | null> {
  const { context, name, state, contacts } = link;
  const known = copyIn(state.roster, to);
  if (known !== null) {
    const isSame = maxLagOf(state.roster, known) === maxLagMs;
    if (isSame && (await link.callCopy(link.contact(known), { kind: 'exchange' })).view.stale === null)
      return null;
    const what = isSame ? 'a stale copy' : 'a copy with another --max-lag';
    throw new TidemarkError(
      'WRONG_MODE',
      `volume '${name}' is replicated to region '${to}' already, as ${what}`,
      {
        nextStep: `Run \`${detachCommand(name, state, known)}\`, drop the volume there, and add the region again.`,
      },
    );
  }
  if (attached(state.roster).length >= MAX_REGIONS)
    throw badRequest(`a volume can have at most ${MAX_REGIONS - 1} secondary regions`, {
      nextStep: `Remove one with \`${detachCommand(name, state, null)}\`.`,
    });
  await link.survey(contacts, { kind: 'introduce', region: to });
  await prepare(
    context,
    name,
    to,
    contacts.map(({ region }) => region),
  );
  return newCopy(link.state.roster, to, maxLagMs, wallMsOf(context));
}

/** Frees the volume's name in the region `to`. */
async function prepare(
  { regions, incarnation, directory }: GlobalContext,
  name: string,
  to: string,
  others: readonly string[],
): Promise<void> {
  const question = { kind: 'prepare', from: regions.own as string, others } as const;
  const request = { to, view: null, question, sender: incarnation };
  const { hasVolume, level } = await regions.call(name, request, STEP_TIMEOUT_MS);
  requireUpgraded(to, level);
  requireSameSqlite(to, level, directory.level.inForce);
  if (hasVolume) throw nameTaken(name, to);
}

function isServing(link: RegionLink, { to, maxLagMs }: AddRequest): boolean {
  const copy = copyIn(link.state.roster, to);
  const view = copy && link.agreedView(link.contact(copy));
  if (link.state.phase === 'adding' || view?.position == null) return false;
  // A command in any region should find the new one, but a region that is absent delays nothing.
  const isKnown = link.contacts.every(
    (contact) => contact.isSilent(link.nowMs) || copyIn(contact.view?.roster ?? [], to) === copy,
  );
  return isKnown && (maxLagMs === null || view.armed.includes(view.copy));
}

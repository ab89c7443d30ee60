/**
 * Moves the name from the live volume to the standby. A rollback is the same procedure.
 *
 * Invariants
 * 1. The switch is decided only after the standby has applied the frozen volume's final state, and its foreign keys
 *    and indexes are valid in that state (check/soundness.ts). No input of an unproven statement has changed
 *    between the replay and that state (check/inputs.ts), and the standby misses no row of a virtual table
 *    (direct-writes.ts).
 * 2. One compare-and-set on the frozen volume's mode decides between switching and giving up. Whichever node opens
 *    that volume afterwards completes the switch, and every later step can be repeated.
 * 3. The successor has no name when it becomes writable, so a client of its old name never writes to it.
 * 4. The successor's new run opens above every LSN that clients have seen under the name, so session tokens stay
 *    valid.
 */
import { openingOf } from '../../../src/backup/states.ts';
import { Deposed } from '../../../src/base/deposed.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import {
  type CarriedSettings,
  deploymentOf,
  type LiveMember,
  type NameSwitch,
  namingOf,
  otherSide,
  type VolumeState,
} from '../../../src/register/deployment.ts';
import type { VolumeMode } from '../../../src/register/mode.ts';
import type { ManifestValue } from '../../../src/register/values.ts';
import { headRun } from '../../../src/timeline/visibility.ts';
import type { Engine } from '../../engine/api.ts';
import { readEarlier } from '../../timelines/history-expiry/earlier-volumes.ts';
import { modeChanged, modeOf, type NextMode } from '../../volumes/modes.ts';
import type { OpenedVolume } from '../../volumes/registry.ts';
import { dropCursor } from './apply/applier.ts';
import type { DeployContext } from './context.ts';
import { directWriteProblems } from './direct-writes.ts';
import type { FollowLoop } from './follow-loop.ts';
import {
  holdStandby,
  liveOf,
  NO_NAMING,
  recordOf,
  standbyNameOf,
  updateLive,
  withMember,
} from './members.ts';
import { carrySettings } from './settings.ts';
import { deadlinesOf } from '../../../src/base/deadlines.ts';
import { requireSound } from './status.ts';

/** A name's history keeps this many switches, and older ones from the first whose volume still exists. */
const MAX_SWITCHES = 64;

/** A standby that is not live yet: its mode, and the settings that it will get. */
interface Following {
  readonly mode: VolumeMode;
  readonly settings: CarriedSettings;
  readonly switches: readonly NameSwitch[];
}

/**
 * Freezes the live volume and decides the switch. Without a follow loop, the standby does not catch up first. If
 * this rejects, the volume may still be frozen, and `giveUp` makes it writable again.
 */
export async function decide(
  context: DeployContext,
  live: OpenedVolume,
  loop: FollowLoop | null,
): Promise<OpenedVolume> {
  const member = liveOf(live) as LiveMember;
  const switching = withMember(modeOf(live), 'frozen', { ...member, phase: 'switching' });
  const frozen = await context.modes.change(live, switching, { mustDrain: true });
  if (loop !== null) {
    loop.follow(frozen);
    await inTime(context, async (signal) => {
      await loop.catchUp(signal);
      requireSound(member, await loop.recheckIndexes());
      await loop.checkInputs();
      requireSound(member, await directWriteProblems(context, loop));
    });
  }
  await updateLive(context, frozen, { phase: 'decided', keepsStandby: loop === null });
  return frozen;
}

/** Makes a volume writable again whose switch was not decided. */
export async function giveUp({ modes, logger }: DeployContext, frozen: OpenedVolume): Promise<void> {
  const member = liveOf(frozen) as LiveMember;
  await modes.change(frozen, withMember(modeOf(frozen), 'writable', { ...member, phase: 'following' }));
  logger.log('warn', 'gave up the switch of a deployment', { name: member.name });
}

/** Completes a decided switch up to the point where clients continue. No follow loop may be running. */
export async function completeSwitch(context: DeployContext, frozen: OpenedVolume): Promise<void> {
  const { directory, volumes, modes } = context;
  const member = liveOf(frozen) as LiveMember;
  const { name } = member;
  const generation = member.generation + 1;
  const ownName = standbyNameOf(member);
  const [successor, stored] = await Promise.all([
    recordOf(context, member.standby, name),
    directory.settings.readMode(member.standby),
  ]);
  let following: Following | null = null;
  if ((deploymentOf(stored)?.generation ?? generation) < generation) {
    const standby = await holdStandby(context, frozen);
    const [settings] = await Promise.all([
      carrySettings(context, frozen, successor),
      dropCursor(standby.unrestricted as Engine),
    ]);
    following = { mode: modeOf(standby), settings, switches: await switchesToKeep(context, frozen) };
  }
  const dropOwnName = async (): Promise<void> => {
    await volumes.end({ ...successor, name: ownName }, renamed(ownName, name));
    await directory.names.unbind(ownName, successor.volume, generation);
  };
  // Otherwise another node could take the successor over between its two names.
  await ((await volumes.current(ownName))?.log.whileReopening(dropOwnName) ?? dropOwnName());
  await volumes.adopt(successor, modeChanged(name), {
    openAboveLsn: frozen.log.vdl,
    beforeOpening: async ({ manifest }) => {
      if (following !== null) {
        const { windowMs: _, ...settings } = following.settings;
        await modes.swap(
          successor,
          following.mode,
          promoted(frozen, following, headOpening(manifest)),
          settings,
        );
      }
      if (!(await directory.names.bind(successor, frozen.log.volume, generation))) throw modeChanged(name);
    },
  });
  context.logger.log('info', 'switched a deployment', { name, live: otherSide(member.side) });
}

/** Returns the mode in which the standby becomes live at its state `start`. */
function promoted(
  frozen: OpenedVolume,
  { mode, settings, switches }: Following,
  start: VolumeState,
): NextMode {
  const member = liveOf(frozen) as LiveMember;
  const { volume, past } = frozen.log;
  const move = { from: volume, end: headOpening(past.manifest), to: member.standby, start };
  const naming = {
    name: member.name,
    periods: [...(namingOf(mode) ?? NO_NAMING).periods, { from: start, to: null }].slice(-MAX_SWITCHES),
    switches: [...switches, move],
  };
  const next: LiveMember = {
    ...member,
    side: otherSide(member.side),
    generation: member.generation + 1,
    standby: volume,
    phase: member.keepsStandby ? 'finishing' : 'following',
    start,
    startSettings: settings,
    hasSwitched: true,
  };
  return withMember(mode, 'writable', next, naming);
}

async function switchesToKeep(
  context: DeployContext,
  { name, mode }: OpenedVolume,
): Promise<readonly NameSwitch[]> {
  const switches = [...(namingOf(mode) ?? NO_NAMING).switches];
  while (switches.length >= MAX_SWITCHES && (await readEarlier(context, name, switches[0]!.from)) === null)
    switches.shift();
  return switches;
}

function headOpening({ runs }: ManifestValue): VolumeState {
  return openingOf(headRun(runs));
}

function renamed(from: string, to: string): TidemarkError {
  return new Deposed('renamed', `volume '${from}' has become '${to}' in a deployment's switch`, {
    nextStep: `Connect to '${to}'.`,
  });
}

function inTime({ timers }: DeployContext, work: (signal: AbortSignal) => Promise<void>): Promise<void> {
  const { catchUpMs } = deadlinesOf(timers);
  const aborter = new AbortController();
  return new Promise((resolve, reject) => {
    const timer = timers.after(catchUpMs, () => {
      aborter.abort();
      const message = `the standby did not apply the last changes within ${catchUpMs} ms, so the switch was given up`;
      reject(
        new TidemarkError('DEPLOYMENT_NOT_READY', message, {
          nextStep: 'Nothing was changed. Retry when there are fewer writes.',
        }),
      );
    });
    work(aborter.signal)
      .finally(() => timer.cancel())
      .then(resolve, reject);
  });
}

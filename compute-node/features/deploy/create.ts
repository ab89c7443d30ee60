/**
 * Begins a deployment by cloning the live volume as green.
 *
 * Invariants
 * 1. The live volume's mode has green's id before green exists. After a crash or a failure, the volume's primary
 *    finds the phase `creating` and drops green (finish.ts).
 * 2. The phase `creating` ends only after the name was claimed, so a concurrent drop cannot remove the name of a
 *    volume that has a deployment.
 */
import type { VolumeId } from '../../../src/log/lsn.ts';
import { deploymentOf, type LiveMember, namingOf, standbyName } from '../../../src/register/deployment.ts';
import { DEFAULT_MODE, modeRefusal } from '../../../src/register/mode.ts';
import { cursorAt } from '../changes/start-position.ts';
import { volumeDropped } from '../../log/write/writer-errors.ts';
import { readRetention } from '../../cluster/io/volume-registers.ts';
import { newVolumeId } from '../../timelines/clone.ts';
import { LIFETIME_MS } from '../../timelines/clone-expiry.ts';
import type { ResolvedPoint } from '../../timelines/point-in-time-resolver.ts';
import { modeOf } from '../../volumes/modes.ts';
import type { OpenedVolume } from '../../volumes/registry.ts';
import type { CreateRequest } from './api.ts';
import type { DeployContext } from './context.ts';
import { dropStandby } from './finish.ts';
import { NO_NAMING, withMember } from './members.ts';
import { readSettings } from './settings.ts';
import { chooseNames } from './standby-names.ts';
import { notReady } from './status.ts';

export async function create(
  context: DeployContext,
  live: OpenedVolume,
  { label, spareNames: allowsSpareNames = false, migration }: CreateRequest,
): Promise<LiveMember> {
  const { directory, volumes, modes, timelines, random } = context;
  const { name, log } = live;
  const mode = modeOf(live);
  if (mode.manager !== null || mode.kind !== 'writable') throw modeRefusal(name, mode, 'begin a deployment');
  if (deploymentOf(mode) !== null)
    throw notReady(`volume '${name}' is the green side of a deployment`, 'Finish that deployment first.');
  const names = await chooseNames(context, name, allowsSpareNames);
  const green = standbyName({ name, ...names }, 'green');
  const named = await volumes.lookup(name);
  const generation = (named.move?.generation ?? 0) + 1;
  const creating: LiveMember = {
    role: 'live',
    name,
    side: 'blue',
    generation,
    standby: newVolumeId(random),
    phase: 'creating',
    start: { lsn: log.vdl, micros: 0 },
    startSettings: await readSettings(context, named),
    rules: null,
    verification: null,
    hasSwitched: false,
    keepsStandby: false,
    ...names,
    ...(label !== undefined && { label }),
    ...(migration !== undefined && { migration }),
  };
  await modes.update(live, withMember(mode, 'writable', creating));
  if (!(await directory.names.claim(name, log.volume, generation))) throw volumeDropped(name);
  await context.sql.startRecording(live);

  const draft = {
    role: 'draft',
    name,
    side: 'green',
    generation,
    ...(migration === undefined && { writes: [] }),
  } as const;
  // No volume gains an expiry later. The switch moves this one to the time that the live volume has by then.
  const expires = (await readRetention(directory.registers, named)).expiresAtMicros !== undefined;
  const clone = await timelines.clone({ name, pointInTime: null }, green, {
    ...(expires && { expiresInMs: LIFETIME_MS.max }),
    volume: creating.standby,
    mode: modes.withId(withMember(DEFAULT_MODE, 'writable', draft, { ...NO_NAMING, name: green })),
  });
  const { lsn, micros } = cursorAt(clone.from as ResolvedPoint, false);
  const member: LiveMember = { ...creating, phase: 'migrating', start: { lsn, micros } };
  const known = namingOf(mode);
  const naming = known?.periods.length ? known : { ...NO_NAMING, name, periods: [{ from: null, to: null }] };
  try {
    await modes.update(live, withMember(mode, 'writable', member, naming));
  } catch (error) {
    if (await isAbandoned(context, live, clone.volume)) await dropStandby(context, creating);
    throw error;
  }
  return member;
}

/** Returns true if another primary gave the deployment up, perhaps before the clone existed. */
async function isAbandoned(
  { directory }: DeployContext,
  live: OpenedVolume,
  green: VolumeId,
): Promise<boolean> {
  const stored = deploymentOf(await directory.settings.readMode(live.log.volume));
  if (stored?.role === 'live' && stored.standby === green) return false;
  // If this process stalled, the deployment may instead have gone on and made green live.
  return deploymentOf(await directory.settings.readMode(green))?.role === 'draft';
}

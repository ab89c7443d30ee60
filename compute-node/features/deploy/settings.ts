/**
 * Carries a volume's settings across a switch. Each setting that has changed since the deployment began, or since
 * the last switch, is copied to the successor. The successor keeps its own value of the others, so a migration can
 * change a setting too. The successor always gets the expiry, or loses its own (timelines/clone-expiry.ts).
 *
 * Invariant: no acknowledged change of a setting is lost. The settings are read after the freeze, and a change that
 * finds its volume frozen afterwards is repeated on the successor (timelines/despite-switch.ts).
 */
import { type CarriedSettings, deploymentOf, type LiveMember } from '../../../src/register/deployment.ts';
import { mapSettings, sqlSettingsOf } from '../../../src/register/settings.ts';
import type { NamedVolume } from '../../cluster/io/directory.ts';
import type { OpenedVolume } from '../../volumes/registry.ts';
import { removeExpiry } from '../../timelines/clone-expiry.ts';
import { changeRetention } from '../../timelines/pins/pins.ts';
import { namedOf, readRetention } from '../../cluster/io/volume-registers.ts';
import type { DeployContext } from './context.ts';
import { liveOf } from './members.ts';

export async function readSettings(
  { directory }: DeployContext,
  named: NamedVolume,
): Promise<CarriedSettings> {
  const [stored, { windowMs }] = await Promise.all([
    directory.settings.read(named.volume),
    readRetention(directory.registers, named),
  ]);
  return { ...sqlSettingsOf(stored), windowMs };
}

/**
 * Sets the successor's history window and expiry. Returns all settings with which it becomes live. The
 * caller commits the other settings together with the successor's mode.
 */
export async function carrySettings(
  context: DeployContext,
  frozen: OpenedVolume,
  successor: NamedVolume,
): Promise<CarriedSettings> {
  const { startSettings } = liveOf(frozen) as LiveMember;
  // A stored deployment may lack some settings, which then had their defaults.
  const atStart = { ...startSettings, ...sqlSettingsOf(startSettings) };
  const [now, own] = await Promise.all([
    readSettings(context, namedOf(frozen.log)),
    readSettings(context, successor),
    carryExpiry(context, frozen, successor),
  ]);
  const carried = <Key extends keyof CarriedSettings>(key: Key): CarriedSettings[Key] =>
    now[key] === atStart[key] ? own[key] : now[key];
  const windowMs = carried('windowMs');
  if (windowMs !== own.windowMs) {
    // A process that has stalled must not undo a later change.
    await changeRetention(context.directory.registers, successor, (current) =>
      current.windowMs === own.windowMs ? { ...current, windowMs } : null,
    );
  }
  return { ...mapSettings(carried), windowMs };
}

async function carryExpiry(
  context: DeployContext,
  frozen: OpenedVolume,
  successor: NamedVolume,
): Promise<void> {
  const { registers, settings } = context.directory;
  const [{ expiresAtMicros }, own] = await Promise.all([
    readRetention(registers, namedOf(frozen.log)),
    readRetention(registers, successor),
  ]);
  if (own.expiresAtMicros === undefined) return;
  if (expiresAtMicros === undefined) return removeExpiry(context, successor);
  // A process that has stalled may have read an expiry that a client set after the switch, and must not undo that.
  const stored = deploymentOf(await settings.readMode(successor.volume));
  if (stored === null || stored.generation > (liveOf(frozen) as LiveMember).generation) return;
  await changeRetention(registers, successor, (current) =>
    current.expiresAtMicros === own.expiresAtMicros ? { ...current, expiresAtMicros } : null,
  );
}

/** Describes a client of the server to the part of a stream that follows its PRAGMA settings. */
import { roleAt } from '../../../src/access/roles.ts';
import { NO_SETTINGS, type Settings } from '../../session/pragma-settings.ts';
import { RebuildGuard } from '../../session/rebuild-guard.ts';
import { type SettingsClient, StreamSettings } from '../../session/stream-settings.ts';
import type { AccessClient } from '../access/caller.ts';
import type { ServerContext } from './server-context.ts';
import type { VolumeCall } from './volume-call.ts';

/** A client that uses one stream for its whole 'session' loses no setting, and counts on none of another stream. */
export function settingsFor(
  { sessions }: ServerContext,
  { volume, settings: ofUrl = NO_SETTINGS }: Pick<VolumeCall, 'volume' | 'settings'>,
  { subject, grants }: Pick<AccessClient, 'subject' | 'grants'>,
  kind: SettingsClient['kind'] | 'session' = 'streams',
  kept?: Settings,
): StreamSettings {
  if (kind === 'session')
    return new StreamSettings({ kind: 'streams', volume, ofUrl, guard: null, logger: null });
  const isSafe =
    ofUrl.get('foreign_keys') === false || volume.includes('@') || roleAt(grants, volume) === 'read';
  const key = `${volume} ${kind} ${subject}`;
  const guard = isSafe ? null : new RebuildGuard(sessions.lostSettings, key);
  return new StreamSettings({ kind, volume, ofUrl, guard, logger: sessions.warnings }, kept);
}

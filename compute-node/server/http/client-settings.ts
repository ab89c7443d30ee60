/** Describes a client of the server to the part of a stream that follows its state. */
import { roleAt } from '../../../src/access/roles.ts';
import { NO_SETTINGS, type Settings } from '../../session/pragma-settings.ts';
import { type SettingsClient, StreamSettings } from '../../session/stream-settings.ts';
import type { AccessClient } from '../access/caller.ts';
import type { VolumeCall } from './volume-call.ts';

export function settingsFor(
  { volume, settings: ofUrl = NO_SETTINGS }: Pick<VolumeCall, 'volume' | 'settings'>,
  { grants }: Pick<AccessClient, 'grants'>,
  kind: SettingsClient['kind'] = 'streams',
  kept?: Settings,
): StreamSettings {
  const mayWrite = !volume.includes('@') && roleAt(grants, volume) !== 'read';
  return new StreamSettings({ kind, ofUrl, mayWrite }, kept);
}

/** Describes a client of the server to the part of a stream that follows its PRAGMA settings. */
import { roleAt } from '../../../src/access/roles.ts';
import type { Settings } from '../../session/pragma-settings.ts';
import { type SettingsClient, StreamSettings } from '../../session/stream-settings.ts';
import type { AccessClient } from '../access/caller.ts';
import type { ServerContext } from './server-context.ts';

export function settingsFor(
  { sessions }: ServerContext,
  volume: string,
  { subject, grants }: Pick<AccessClient, 'subject' | 'grants'>,
  lifetime: SettingsClient['lifetime'] = 'stream',
  kept?: Settings,
): StreamSettings {
  const key = `${volume} ${lifetime === 'stream'} ${subject}`;
  const mayWrite = !volume.includes('@') && roleAt(grants, volume) !== 'read';
  return new StreamSettings({ lost: sessions.lostSettings, key, mayWrite, lifetime }, kept);
}

/** Connects the end of an HTTP stream with its state. */
import { outcomeUnknown } from '../../engine/outcome.ts';
import { isSetting, NO_SETTINGS, type Settings, withSettings } from '../../session/pragma-settings.ts';
import type { SessionStream } from '../../session/session-stream.ts';
import type { StreamEnd } from '../../session/stream-settings.ts';
import type { RequestText } from '../../session/transaction-effect.ts';
import { type NativeClient, ORIGIN_ADVICE } from './native-client.ts';

const always = (): boolean => true;

/** Call it if the stream closes after these requests. */
export function noteLastRequests({ settings }: SessionStream, requests: readonly RequestText[]): void {
  if (settings !== null) settings.end = { requests, loses: always };
}

/** Returns what the end of a pipeline means for a client whose library closes streams unseen. */
export function nativeEndOf(
  { isGo, origin }: NativeClient,
  lastRequests: readonly RequestText[] | null,
  enforcesByDefault: () => Promise<boolean>,
): StreamEnd | null {
  // Go's pool closes a stream between two calls, but not within a transaction or on a reserved connection.
  if (isGo) {
    const loses: StreamEnd['loses'] = ({ kind, flag }) =>
      kind === 'hiding' || (kind === 'setting' && (origin === null || !isSetting(flag)));
    return { requests: null, loses, enforcesByDefault };
  }
  if (lastRequests === null || origin !== null) return null;
  return { requests: lastRequests, loses: always, enforcesByDefault, advice: ORIGIN_ADVICE };
}

/** Returns the settings for the native client's next stream. SQLite reports them, because a script may have failed midway. */
export async function settingsToKeep(
  stream: SessionStream,
  scripts: readonly string[],
  enforcesByDefault: () => Promise<boolean>,
): Promise<Settings> {
  const { settings } = stream;
  if (!settings?.named.length || !(await stream.isAutocommit())) return settings?.kept ?? NO_SETTINGS;
  try {
    const kept = new Map(settings.kept);
    for (const name of settings.named) {
      const isOn = await stream.setting(name);
      const byDefault = name === 'foreign_keys' ? await enforcesByDefault() : settings.ofUrl.get(name);
      if (isOn === (byDefault ?? false)) kept.delete(name);
      else kept.set(name, isOn);
    }
    settings.keep(kept);
    return kept;
  } catch (error) {
    throw [...withSettings(scripts)].every(({ sets }) => sets !== null) ? error : outcomeUnknown(error);
  }
}

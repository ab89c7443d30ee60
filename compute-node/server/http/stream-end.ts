/** Connects the end of an HTTP stream with its state. */
import { outcomeUnknown } from '../../engine/outcome.ts';
import { verbOf } from '../../engine/sql/words.ts';
import { isSetting, NO_SETTINGS, type Settings } from '../../session/pragma-settings.ts';
import type { SessionStream } from '../../session/session-stream.ts';
import type { StreamEnd } from '../../session/stream-settings.ts';
import { type RequestText, statementsOf } from '../../session/transaction-effect.ts';
import { type NativeClient, ORIGIN_ADVICE } from './native-client.ts';

const PREPARE_ADVICE = "with JavaScript's libsql package, pragma() makes it last";
const always = (): boolean => true;

/** Call it if the stream closes after these requests. */
export function noteLastRequests({ settings }: SessionStream, requests: readonly RequestText[]): void {
  if (settings !== null) settings.end = { requests, loses: always };
}

/** Call it before each request of a client whose library closes streams unseen. `lastRequests` is null unless it closes this one. */
export function noteNativeRequests(
  { settings }: SessionStream,
  { isGo, mayKeep, isDirect, origin }: NativeClient,
  lastRequests: readonly RequestText[] | null,
  enforcesByDefault: () => Promise<boolean>,
): void {
  if (settings === null) return;
  // Behind a proxy, only a prepared PRAGMA counts as that of a package. Rust's `execute()` prepares nothing.
  const isKept = mayKeep && (isDirect || settings.kept.size > 0 || settings.named.length > 0);
  if (isGo) {
    // Go's pool closes a stream between two calls, but not within a transaction or on a reserved connection.
    const loses: StreamEnd['loses'] = ({ kind, flag }) =>
      kind === 'hiding' || (kind === 'setting' && (origin === null || !isSetting(flag)));
    settings.end = { requests: null, loses, enforcesByDefault };
  } else if (lastRequests !== null && origin === null) {
    settings.end = {
      requests: lastRequests,
      loses: always,
      enforcesByDefault,
      ...(isKept && { advice: ORIGIN_ADVICE }),
    };
  } else {
    const loses: StreamEnd['loses'] = ({ kind }) => kind === 'setting';
    settings.end = isKept
      ? null
      : { requests: null, loses, enforcesByDefault, ...(mayKeep && { advice: PREPARE_ADVICE }) };
  }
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
    throw scripts.flatMap(statementsOf).every((sql) => verbOf(sql) === 'PRAGMA')
      ? error
      : outcomeUnknown(error);
  }
}

/** Connects the end of an HTTP stream with its settings. */
import { outcomeUnknown } from '../../engine/outcome.ts';
import {
  NO_SETTINGS,
  onlyDisablesForeignKeys,
  type Settings,
  withSettings,
} from '../../session/pragma-settings.ts';
import type { SessionStream } from '../../session/session-stream.ts';

/** Call it if the scripts are all that a new stream will run. */
export function noteWholeCall({ settings }: SessionStream, scripts: readonly string[]): void {
  if (settings !== null && onlyDisablesForeignKeys(scripts)) settings.endsWithCall = async () => true;
}

/** Returns the settings for the native client's next stream. SQLite reports them, because a script may have failed midway. */
export async function settingsToKeep(
  stream: SessionStream,
  scripts: readonly string[],
  enforcesByDefault: () => Promise<boolean>,
): Promise<Settings> {
  const { settings } = stream;
  if (settings?.isChanged !== true || !(await stream.isAutocommit())) return settings?.kept ?? NO_SETTINGS;
  try {
    const isOn = await stream.enforcesForeignKeys();
    settings.keep(isOn === (await enforcesByDefault()) ? NO_SETTINGS : new Map([['foreign_keys', isOn]]));
    return settings.kept;
  } catch (error) {
    throw [...withSettings(scripts)].every(({ sets }) => sets !== null) ? error : outcomeUnknown(error);
  }
}

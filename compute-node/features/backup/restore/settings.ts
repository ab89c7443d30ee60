/** Restores the volume settings that loading a database does not carry. */
import { isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import { type SettingsChange, type SqlSettings, sqlSettingsOf } from '../../../../src/register/settings.ts';

/** The load itself sets `foreignKeys`. */
type LaterSetting = Exclude<keyof SqlSettings, 'foreignKeys'>;

const LOSSES: Readonly<Record<LaterSetting, string>> = {
  concurrentTransactions: 'concurrent transactions were on in the original, but could not be turned on',
  maxBytes: 'the original had a maximum size, which could not be set',
};

/** Applies those of the original's settings that differ from the defaults. */
export async function restoreSettings(
  rebuilt: SettingsChange,
  change: (settings: SettingsChange) => Promise<SettingsChange>,
): Promise<void> {
  const [original, defaults] = [sqlSettingsOf(rebuilt), sqlSettingsOf({})];
  for (const [name, loss] of Object.entries(LOSSES) as [LaterSetting, string][]) {
    if (original[name] === defaults[name]) continue;
    try {
      // A limit that the target already has was set for it on purpose.
      if (name === 'maxBytes' && (await change({})).maxBytes != null) continue;
      await change({ [name]: original[name] });
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      throw new TidemarkError(error.code, `only the rows are restored: ${loss} (${error.message})`, {
        cause: error,
        nextStep: 'Drop the volume, and restore it again.',
      });
    }
  }
}

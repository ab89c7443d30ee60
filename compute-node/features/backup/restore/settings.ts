/** Restores the volume settings that loading a database does not carry. */
import { isTidemarkError } from '../../../../src/base/errors.ts';
import { type SettingsChange, type SqlSettings, sqlSettingsOf } from '../../../../src/register/settings.ts';
import type { RebuiltState } from './messages.ts';

/** The load itself sets `foreignKeys`. */
type LaterSetting = Exclude<keyof SqlSettings, 'foreignKeys'>;

const LOSSES: Readonly<Record<LaterSetting, string>> = {
  concurrentTransactions: 'concurrent transactions were on in the original, but could not be turned on',
  maxBytes: 'the original had a maximum size, which could not be set',
};

/**
 * Applies those of the original's settings that differ from the defaults. The data is complete by now, so a
 * refusal becomes a note.
 */
export async function restoreSettings<Restored extends SettingsChange & Pick<RebuiltState, 'notes'>>(
  rebuilt: Restored,
  change: (settings: SettingsChange) => Promise<SettingsChange>,
): Promise<Restored> {
  const [original, defaults] = [sqlSettingsOf(rebuilt), sqlSettingsOf({})];
  const notes = [...rebuilt.notes];
  for (const [name, loss] of Object.entries(LOSSES) as [LaterSetting, string][]) {
    if (original[name] === defaults[name]) continue;
    try {
      // A limit that the target already has was set for it on purpose.
      if (name === 'maxBytes' && (await change({})).maxBytes != null) continue;
      await change({ [name]: original[name] });
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      notes.push(`${loss} (${error.message}); use \`tidemark volumes set\``);
    }
  }
  return { ...rebuilt, notes };
}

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
 * refusal, as by a cluster at a lower level, becomes a note. An older release ignores a field in `change`.
 */
export async function restoreSettings<Restored extends SettingsChange & Pick<RebuiltState, 'notes'>>(
  rebuilt: Restored,
  change: (settings: SettingsChange) => Promise<SettingsChange>,
): Promise<Restored> {
  const [original, defaults] = [sqlSettingsOf(rebuilt), sqlSettingsOf({})];
  const notes = [...rebuilt.notes];
  for (const [name, loss] of Object.entries(LOSSES) as [LaterSetting, string][]) {
    if (original[name] === defaults[name]) continue;
    let why = 'this compute node has no such setting';
    try {
      // A limit that the target already has was set for it on purpose.
      if (name === 'maxBytes' && (await change({})).maxBytes != null) continue;
      if ((await change({ [name]: original[name] }))[name] === original[name]) continue;
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      why = error.message;
    }
    notes.push(`${loss} (${why}); use \`tidemark volumes set\``);
  }
  return { ...rebuilt, notes };
}

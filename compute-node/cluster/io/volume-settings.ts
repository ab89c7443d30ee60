/**
 * Stores the settings that apply to every client of a volume, in a register next to its record
 * (volume-records.ts). Settings other than the mode and the purpose carry over to clones. They become unreachable when
 * the volume is dropped.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import { KIB } from '../../../src/base/limits.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import { decodeSettings, encodeSettings } from '../../../src/register/codec.ts';
import { DEFAULT_MODE, modeIdOf, STORED_DEFAULT_MODE, type VolumeMode } from '../../../src/register/mode.ts';
import type { SettingsChange } from '../../../src/register/settings.ts';
import { REGISTER_FORMAT, type SettingsValue } from '../../../src/register/values.ts';
import { settingsWithoutRegister } from '../old-formats.ts';
import type { CombinedPeeks } from './combined-peeks.ts';
import { CachedRegisters } from './listing/cached-registers.ts';
import type { VolumeRecordsOptions } from './volume-records.ts';

export const SETTINGS_PREFIX = 'retention/settings-';
/** Settings are read at every takeover, and scanned for the list of volumes. */
const MAX_FEATURES_CHARS = 256 * KIB;

export class VolumeSettingsRegisters {
  readonly cached: CachedRegisters<SettingsValue>;
  readonly #options: VolumeRecordsOptions;
  readonly #peeks: CombinedPeeks | undefined;

  constructor(options: VolumeRecordsOptions, peeks?: CombinedPeeks) {
    this.#peeks = peeks;
    this.#options = options;
    this.cached = new CachedRegisters(options, SETTINGS_PREFIX, (bytes) => decodeSettings(bytes));
  }

  /** Writes the first settings of a volume whose id the caller has just generated. */
  async create(volume: VolumeId, settings: Omit<SettingsValue, 'format' | 'volume'>): Promise<void> {
    const { registers, members } = this.#options;
    const purpose = settings.purpose ?? 'user';
    const value = encodeSettings({ ...settings, purpose, format: REGISTER_FORMAT, volume });
    await registers.create(SETTINGS_PREFIX + volume, members, value);
  }

  async read(volume: VolumeId): Promise<SettingsValue> {
    const { registers, members } = this.#options;
    const { value } =
      (await this.#peeks?.register(SETTINGS_PREFIX + volume)) ??
      (await registers.read(SETTINGS_PREFIX + volume, members));
    return value === null ? settingsWithoutRegister(volume) : decodeSettings(value);
  }

  async change(volume: VolumeId, change: SettingsChange): Promise<SettingsValue> {
    const { registers, members } = this.#options;
    const { content } = await registers.change(SETTINGS_PREFIX + volume, members, (bytes) => {
      const current = bytes === null ? settingsWithoutRegister(volume) : decodeSettings(bytes);
      return encodeSettings({ ...current, ...change });
    });
    return content.value === null ? settingsWithoutRegister(volume) : decodeSettings(content.value);
  }

  /** Reads the stored mode. Only a primary can know that it is in effect (volumes/modes.ts). */
  async readMode(volume: VolumeId): Promise<VolumeMode> {
    return (await this.read(volume)).mode ?? DEFAULT_MODE;
  }

  /**
   * Replaces the mode, and applies `change`, if the mode is still `expected`. Returns true if `next` is the stored
   * mode afterwards.
   */
  async swapMode(
    volume: VolumeId,
    expected: VolumeMode,
    next: VolumeMode,
    change: SettingsChange = {},
  ): Promise<boolean> {
    if (JSON.stringify(next.features).length > MAX_FEATURES_CHARS)
      throw new TidemarkError('TOO_LARGE', `a volume's mode is limited to ${MAX_FEATURES_CHARS} characters`);
    const { registers, members } = this.#options;
    const { content } = await registers.change(SETTINGS_PREFIX + volume, members, (bytes) => {
      const current = bytes === null ? settingsWithoutRegister(volume) : decodeSettings(bytes);
      if (modeIdOf(current.mode) !== modeIdOf(expected)) return null;
      return encodeSettings({ ...current, ...change, mode: next });
    });
    return content.value !== null && decodeSettings(content.value).mode?.id === next.id;
  }

  /**
   * Adds fields to the mode's features. The mode keeps its id, so that the primary is not disturbed. A primary that has not
   * read the fields drops them when it changes the mode, so nothing that protects data may rely on them.
   */
  async annotate(volume: VolumeId, notesFor: (features: VolumeMode['features']) => object): Promise<void> {
    const { registers, members } = this.#options;
    await registers.change(SETTINGS_PREFIX + volume, members, (bytes) => {
      const current = bytes === null ? settingsWithoutRegister(volume) : decodeSettings(bytes);
      const mode = current.mode ?? STORED_DEFAULT_MODE;
      return encodeSettings({
        ...current,
        mode: { ...mode, features: { ...mode.features, ...notesFor(mode.features) } },
      });
    });
  }

  /** Returns the settings as of the cache's last refresh. */
  listed(volume: VolumeId): SettingsValue {
    return this.cached.get(volume) ?? settingsWithoutRegister(volume);
  }
}

/**
 * Stores the settings that apply to every client of a volume, in a register next to its record
 * (volume-records.ts). Settings carry over through clones and backtracks, and become unreachable when the
 * volume is dropped. Volumes created by the first release have no such register.
 *
 * The keys have a form that storage nodes of the first release accept. With any other form, such a node would
 * get no response when it compares its registers with its peers' after damage, and would never vote again.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import { LEVELS } from '../../../src/level/levels.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import { decodeSettings, encodeSettings } from '../../../src/register/codec.ts';
import { REGISTER_FORMAT, type SettingsValue } from '../../../src/register/values.ts';
import { scanRegisters } from './register-scan.ts';
import type { VolumeRecordsOptions } from './volume-records.ts';

const PREFIX = 'retention/settings-';

/** The settings that a user can change. */
export type SettingsChange = Partial<Pick<SettingsValue, 'foreignKeys' | 'concurrentTransactions'>>;

export class VolumeSettingsRegisters {
  readonly #options: VolumeRecordsOptions;
  readonly #level: { readonly inForce: number };

  constructor(options: VolumeRecordsOptions, level: { readonly inForce: number }) {
    this.#options = options;
    this.#level = level;
  }

  /** Writes the first settings of a volume whose id the caller has just generated. */
  async create(volume: VolumeId, settings: Omit<SettingsValue, 'format' | 'volume'>): Promise<void> {
    const { registers, members } = this.#options;
    const value = encodeSettings({ ...settings, format: REGISTER_FORMAT, volume });
    await registers.create(PREFIX + volume, members, value);
  }

  async read(volume: VolumeId): Promise<SettingsValue> {
    const { registers, members } = this.#options;
    const { value } = await registers.read(PREFIX + volume, members);
    return value === null ? ofFirstRelease(volume) : decodeSettings(value);
  }

  async change(volume: VolumeId, change: SettingsChange): Promise<SettingsValue> {
    this.refuseUnsupported(change);
    const { registers, members } = this.#options;
    const { content } = await registers.change(PREFIX + volume, members, (bytes) => {
      const current = bytes === null ? ofFirstRelease(volume) : decodeSettings(bytes);
      return encodeSettings({ ...current, ...change });
    });
    return content.value === null ? ofFirstRelease(volume) : decodeSettings(content.value);
  }

  /** Throws if a compute node of an older release may still have to read these settings. */
  refuseUnsupported({ concurrentTransactions }: SettingsChange): void {
    const { inForce } = this.#level;
    if (concurrentTransactions !== true || inForce >= LEVELS.concurrentSetting) return;
    throw new TidemarkError(
      'UNSUPPORTED',
      `the setting for concurrent transactions needs level ${LEVELS.concurrentSetting}, and the cluster is at level ${inForce}`,
      { nextStep: 'Update all nodes, then run `tidemark upgrade`.' },
    );
  }

  /** Returns the settings of all given volumes, using one scan. */
  async readAll(volumes: readonly VolumeId[]): Promise<ReadonlyMap<VolumeId, SettingsValue>> {
    const found = await scanRegisters(this.#options, PREFIX);
    return new Map(
      volumes.map((volume) => {
        const value = found.get(PREFIX + volume);
        return [volume, value === undefined ? ofFirstRelease(volume) : decodeSettings(value)];
      }),
    );
  }
}

/**
 * Returns the settings of a first-release volume. It enforced no foreign keys, and its rows may rely on that.
 */
function ofFirstRelease(volume: VolumeId): SettingsValue {
  return { format: REGISTER_FORMAT, volume, foreignKeys: false };
}

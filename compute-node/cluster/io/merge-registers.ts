/**
 * Stores the merges into each volume (src/register/merges.ts), in a register next to its settings.
 */
import type { VolumeId } from '../../../src/log/lsn.ts';
import {
  decodeMerges,
  encodeMerges,
  type MergeRecord,
  type MergesValue,
  NO_MERGES,
  withMerge,
} from '../../../src/register/merges.ts';
import type { VolumeRecordsOptions } from './volume-records.ts';

const PREFIX = 'retention/merges-';

export class MergeRegisters {
  readonly #options: VolumeRecordsOptions;

  constructor(options: VolumeRecordsOptions) {
    this.#options = options;
  }

  async read(volume: VolumeId): Promise<MergesValue> {
    const { registers, members } = this.#options;
    const { value } = await registers.read(PREFIX + volume, members);
    return value === null ? NO_MERGES : decodeMerges(value);
  }

  /** Replaces the records of one merge. */
  async write(volume: VolumeId, mergeId: string, records: readonly MergeRecord[]): Promise<void> {
    const { registers, members } = this.#options;
    await registers.change(PREFIX + volume, members, (bytes) =>
      encodeMerges(withMerge(bytes === null ? NO_MERGES : decodeMerges(bytes), mergeId, records)),
    );
  }
}

/**
 * Stores the periods in which a wrong clock stamped a volume's commits (src/timeline/clock-skew.ts), in a
 * register next to its settings. Most volumes have none.
 */
import type { VolumeId } from '../../../src/log/lsn.ts';
import { decodeSkewedPeriods, encodeSkewedPeriods } from '../../../src/register/codec.ts';
import type { SkewedPeriod } from '../../../src/register/values.ts';
import { CachedRegisters } from './listing/cached-registers.ts';
import type { VolumeRecordsOptions } from './volume-records.ts';

const PREFIX = 'retention/clock-';
/** Beyond this number, the two oldest periods are merged. */
const MAX_PERIODS = 64;

export class SkewedPeriodRegisters {
  readonly cached: CachedRegisters<readonly SkewedPeriod[]>;
  readonly #options: VolumeRecordsOptions;

  constructor(options: VolumeRecordsOptions) {
    this.#options = options;
    this.cached = new CachedRegisters(options, PREFIX, (bytes) => decodeSkewedPeriods(bytes));
  }

  async read(volume: VolumeId): Promise<readonly SkewedPeriod[]> {
    const { registers, members } = this.#options;
    const { value } = await registers.read(PREFIX + volume, members);
    return value === null ? [] : decodeSkewedPeriods(value);
  }

  /** Adds a period, and merges any periods that overlap. */
  async add(volume: VolumeId, period: SkewedPeriod): Promise<void> {
    const { registers, members } = this.#options;
    await registers.change(PREFIX + volume, members, (bytes) => {
      const all = [...(bytes === null ? [] : decodeSkewedPeriods(bytes)), period];
      const merged: SkewedPeriod[] = [];
      for (const [index, next] of all.sort((a, b) => a.afterMicros - b.afterMicros).entries()) {
        const last = merged.at(-1);
        const isTooMany = index === 1 && all.length > MAX_PERIODS;
        if (last === undefined || (last.beforeMicros <= next.afterMicros && !isTooMany)) merged.push(next);
        else merged.splice(-1, 1, { ...last, beforeMicros: Math.max(last.beforeMicros, next.beforeMicros) });
      }
      return encodeSkewedPeriods(merged);
    });
  }
}

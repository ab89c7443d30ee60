/** Follows how much of its space for pins each volume uses, and warns before a volume runs out of it. */
import type { Logger } from '../../../src/adapters/logger.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import type { VolumeDirectory } from '../../cluster/io/directory.ts';
import { PIN_SPACE_ADVICE, PIN_SPACE_BYTES, pinSpaceOf } from './pins.ts';

/** Volumes below this share have no metric, so that there are few series. */
const REPORTED_RATIO = 0.1;
const WARNING_RATIO = 0.75;

interface Context {
  readonly directory: VolumeDirectory;
  readonly logger: Logger;
}

export interface PinSpaceUse {
  readonly name: string;
  readonly ratio: number;
}

export class PinSpace {
  readonly #context: Context;
  readonly #changed: Set<VolumeId>;
  readonly #reported = new Map<VolumeId, PinSpaceUse>();

  constructor(context: Context) {
    this.#context = context;
    this.#changed = context.directory.listing.watch();
  }

  get uses(): readonly PinSpaceUse[] {
    return [...this.#reported.values()];
  }

  /** Takes in the changes that the cached listing has found. */
  update(): void {
    const { directory, logger } = this.#context;
    for (const volume of this.#changed) {
      const before = this.#reported.get(volume)?.ratio ?? 0;
      this.#reported.delete(volume);
      const name = directory.listing.named(volume)?.name;
      const retention = directory.listing.retention(volume);
      if (name === undefined || retention === null || retention.pins.length === 0) continue;
      const ratio = pinSpaceOf(retention) / PIN_SPACE_BYTES;
      if (ratio >= REPORTED_RATIO) this.#reported.set(volume, { name, ratio });
      if (ratio < WARNING_RATIO || before >= WARNING_RATIO) continue;
      logger.log('warn', 'a volume is nearing its limit of pins for snapshots and clones', {
        name,
        pins: retention.pins.length,
        usedPercent: Math.round(ratio * 100),
        nextStep: PIN_SPACE_ADVICE,
      });
    }
    this.#changed.clear();
  }
}

/**
 * Writes a bulk chunk to an extent before the core sees it. The journal then needs only a pointer, and its order never
 * makes another volume's commit wait for the extent's sync. If the core refuses the chunk, the extent is garbage.
 *
 * Invariant: records are only delayed, as a slow network would delay them. Those of one volume keep their order.
 */
import { countRecords } from '../../src/log/codec.ts';
import type { PgIndex, VolumeId } from '../../src/log/lsn.ts';
import type { ExtentStore } from '../adapters/extents/extent-store.ts';
import type { DurableOp } from '../core/api/effects.ts';
import type { CoreLimits } from '../core/api/limits.ts';
import { isBulk } from '../core/pages/round-rows.ts';

interface ExtentIntakeOptions {
  readonly extents: ExtentStore;
  readonly limits: Pick<CoreLimits, 'bulkRecords'>;
  /** Returns whether the node may write an extent for this segment now. */
  readonly mayWrite: (volume: VolumeId, pg: PgIndex) => boolean;
  readonly onFatal: (error: Error) => void;
}

export class ExtentIntake {
  /** The size of the chunks that wait. */
  queuedBytes = 0;
  readonly #options: ExtentIntakeOptions;
  /** Each volume's newest delivery that waits. */
  readonly #waiting = new Map<VolumeId, Promise<void>>();

  constructor(options: ExtentIntakeOptions) {
    this.#options = options;
  }

  /** Calls `deliver` now, or once these boxcars and the volume's earlier ones are written. */
  offer(volume: VolumeId, pg: PgIndex, boxcars: readonly Uint8Array[], deliver: () => void): void {
    const { extents, mayWrite, onFatal } = this.#options;
    const bulk = boxcars.filter((boxcar) => this.#isBulk(boxcar) && mayWrite(volume, pg));
    const before = this.#waiting.get(volume);
    if (bulk.length === 0 && before === undefined) {
      deliver();
      return;
    }
    const sizeBytes = boxcars.reduce((sum, { length }) => sum + length, 0);
    this.queuedBytes += sizeBytes;
    const delivered: Promise<void> = Promise.all([
      before,
      ...bulk.map((boxcar) => extents.write(volume, pg, boxcar)),
    ])
      .then(() => {
        if (this.#waiting.get(volume) === delivered) this.#waiting.delete(volume);
        this.queuedBytes -= sizeBytes;
        deliver();
      })
      .catch(onFatal);
    this.#waiting.set(volume, delivered);
  }

  withPointers(ops: readonly DurableOp[]): readonly DurableOp[] {
    return this.#options.extents.withPointers(ops);
  }

  #isBulk(boxcar: Uint8Array): boolean {
    const { extents, limits } = this.#options;
    const counts = boxcar.length < extents.parts.limits.extentBytes ? null : countRecords(boxcar);
    return counts !== null && isBulk(counts, limits);
  }
}

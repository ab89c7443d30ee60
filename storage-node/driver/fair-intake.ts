/**
 * Keeps one volume's flood of records from stalling the whole node. The journal and the store write in order, so
 * once either is full, every heartbeat and every other volume's commit waits for LevelDB's compactions, which can
 * take seconds. Shortly before that point the node is *congested*. Each volume may then deliver a small allowance
 * of records, and its further records wait here until the congestion ends.
 *
 * Invariants
 * 1. Records are only delayed, as a slow network would delay them. Those of one volume keep their order.
 * 2. At most `maxWaitingBytes` wait. Beyond that they are delivered, and the driver's backpressure applies.
 */
import { KIB } from '../../src/base/limits.ts';
import type { VolumeId } from '../../src/log/lsn.ts';
import { DEFAULT_CORE_LIMITS } from '../core/api/limits.ts';

/** This covers thousands of small commits, and leaves room in the smallest journal. */
const ALLOWANCE_BYTES = 512 * KIB;

interface Delivery {
  readonly sizeBytes: number;
  readonly deliver: () => void;
}

export class FairIntake {
  readonly #isCongested: () => boolean;
  readonly #maxWaitingBytes: number;
  /** The bytes that each volume has delivered since the congestion began. */
  readonly #delivered = new Map<VolumeId, number>();
  /** The volumes with waiting records, in the order of their turns. */
  readonly #waiting = new Map<VolumeId, Delivery[]>();
  #waitingBytes = 0;

  constructor(isCongested: () => boolean, maxWaitingBytes = DEFAULT_CORE_LIMITS.delayedBytes) {
    this.#maxWaitingBytes = maxWaitingBytes;
    this.#isCongested = isCongested;
  }

  get isHolding(): boolean {
    return this.#waiting.size > 0;
  }

  /** Calls `deliver` now, or later if the volume must wait. */
  offer(volume: VolumeId, sizeBytes: number, deliver: () => void): void {
    const queue = this.#waiting.get(volume);
    if (queue === undefined && this.#admits(volume, sizeBytes)) {
      deliver();
      return;
    }
    if (queue === undefined) this.#waiting.set(volume, [{ sizeBytes, deliver }]);
    else queue.push({ sizeBytes, deliver });
    this.#waitingBytes += sizeBytes;
    this.release();
  }

  /** Delivers waiting records while there is room for them. The volumes take turns. */
  release(): void {
    for (const [volume, queue] of this.#waiting) {
      if (this.#waitingBytes <= this.#maxWaitingBytes && this.#isCongested()) return;
      const { sizeBytes, deliver } = queue.shift() as Delivery;
      this.#waitingBytes -= sizeBytes;
      this.#waiting.delete(volume);
      if (queue.length > 0) this.#waiting.set(volume, queue);
      // The volumes that did not have to wait get a new allowance.
      this.#delivered.clear();
      deliver();
    }
  }

  #admits(volume: VolumeId, sizeBytes: number): boolean {
    if (!this.#isCongested()) {
      if (this.#delivered.size > 0) this.#delivered.clear();
      return true;
    }
    const deliveredBytes = (this.#delivered.get(volume) ?? 0) + sizeBytes;
    this.#delivered.set(volume, deliveredBytes);
    return deliveredBytes <= ALLOWANCE_BYTES;
  }
}

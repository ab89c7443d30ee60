/**
 * Remembers the clones that this node has just created. A clone is usually opened right away, before any
 * other node has used it, so its first opening skips the name lookup and the search for a primary. If another
 * node was faster after all, the higher epoch wins as usual.
 */
import { isTidemarkError } from '../../src/base/errors.ts';
import type { Epoch } from '../../src/log/epoch.ts';
import type { TakenOver } from '../log/take-over/taken-over.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';

/** After this time, another node may well have opened the clone. */
const RECENT_MS = 1_000;

export interface RecentClone {
  readonly named: NamedVolume;
  /** The epoch of the clone's origin manifest. */
  readonly epoch: Epoch;
}

export class RecentClones {
  readonly #clones = new Map<string, RecentClone & { readonly madeAtMs: number }>();

  add(clone: RecentClone, nowMs: number): void {
    for (const [name, { madeAtMs }] of this.#clones)
      if (nowMs - madeAtMs > RECENT_MS) this.#clones.delete(name);
    this.#clones.set(clone.named.name, { ...clone, madeAtMs: nowMs });
  }

  /** Takes over the named volume. It calls `find` unless the volume is a recent clone. */
  async takeOver(
    name: string,
    nowMs: number,
    find: () => Promise<NamedVolume>,
    takeOver: (named: NamedVolume, ownLastEpoch: Epoch | null) => Promise<TakenOver>,
  ): Promise<TakenOver> {
    const clone = this.#take(name, nowMs);
    if (clone !== null) {
      try {
        return await takeOver(clone.named, clone.epoch);
      } catch (error) {
        // The clone was dropped, and the name may have been reused elsewhere, so look it up.
        if (!isTidemarkError(error, 'VOLUME_DROPPED')) throw error;
      }
    }
    return takeOver(await find(), null);
  }

  /** Returns each clone only once, because another node may hold it before it is opened again. */
  #take(name: string, nowMs: number): RecentClone | null {
    const clone = this.#clones.get(name);
    this.#clones.delete(name);
    return clone === undefined || nowMs - clone.madeAtMs > RECENT_MS ? null : clone;
  }
}

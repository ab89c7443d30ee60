/**
 * Remembers the clones that this node has just created. A clone is usually opened right away, before any
 * other node has used it, so its first opening skips the name lookup and the search for a primary. If another
 * node was faster after all, the higher epoch wins as usual.
 *
 * An empty volume skips only the lookup, because several nodes often create and open one at the same time.
 */
import { isTidemarkError } from '../../src/base/errors.ts';
import type { Clock } from '../../src/env/env.ts';
import type { Epoch } from '../../src/log/epoch.ts';
import { type ClockReading, readClocks } from '../cluster/clock-readings.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';
import type { TakenOver } from '../log/take-over/taken-over.ts';
import { elapsedMs } from '../log/write/lease.ts';

/** After this time, another node may well have opened the clone. */
const RECENT_MS = 1_000;

export interface RecentClone {
  readonly named: NamedVolume;
  /** The epoch of the clone's origin manifest, or null to search for a primary. */
  readonly epoch: Epoch | null;
}

export class RecentClones {
  readonly #clock: Clock;
  readonly #clones = new Map<string, RecentClone & { readonly madeAt: ClockReading }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add(clone: RecentClone): void {
    const now = readClocks(this.#clock);
    // The map is ordered by age.
    this.#clones.delete(clone.named.name);
    for (const [name, { madeAt }] of this.#clones) {
      if (isRecent(madeAt, now)) break;
      this.#clones.delete(name);
    }
    this.#clones.set(clone.named.name, { ...clone, madeAt: now });
  }

  /** Takes over the named volume. It calls `find` unless the volume is a recent clone. */
  async takeOver(
    name: string,
    find: () => Promise<NamedVolume>,
    takeOver: (named: NamedVolume, ownLastEpoch: Epoch | null) => Promise<TakenOver>,
  ): Promise<TakenOver> {
    const clone = this.#take(name);
    if (clone !== null) {
      try {
        return await takeOver(clone.named, clone.epoch);
      } catch (error) {
        // The clone was dropped, and the name may have been reused elsewhere, so look it up.
        if (!isTidemarkError(error, 'VOLUME_DROPPED')) throw error;
      }
    }
    for (let named = await find(); ; ) {
      try {
        return await takeOver(named, null);
      } catch (error) {
        if (!isTidemarkError(error, 'VOLUME_DROPPED')) throw error;
        // A reset may have given the name to another volume since the lookup.
        const dropped = named;
        named = await find().catch(() => dropped);
        if (named.volume === dropped.volume) throw error;
      }
    }
  }

  /** Returns each clone only once, because another node may hold it before it is opened again. */
  #take(name: string): RecentClone | null {
    const clone = this.#clones.get(name);
    this.#clones.delete(name);
    return clone !== undefined && isRecent(clone.madeAt, readClocks(this.#clock)) ? clone : null;
  }
}

/** The monotonic clock alone would not count the time for which the machine was suspended. */
function isRecent(madeAt: ClockReading, now: ClockReading): boolean {
  const sinceMs = elapsedMs(madeAt, now);
  return sinceMs !== null && sinceMs <= RECENT_MS;
}

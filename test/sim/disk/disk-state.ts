/** The current behaviour of a machine's disk. Faults change it. */
import { HUNG_AFTER_MS } from '../../../storage-node/driver/disk-watch.ts';
import type { Chance } from '../world/random.ts';
import type { World } from '../world/world.ts';

export class DiskState {
  readonly #world: World;
  /** True if every write and sync fails with EIO. */
  failsWrites = false;
  /** True if the gauges report little free space. */
  isNearlyFull = false;
  /** The factor by which the disk is slower than usual. */
  slowness = 1;
  /** No operation completes before this time. */
  stalledUntilMs = 0;
  /** When a stall began that the node reports as a hung disk. */
  hungSinceMs = Number.POSITIVE_INFINITY;

  constructor(world: World) {
    this.#world = world;
  }

  get hungMs(): number {
    const { nowMs } = this.#world;
    const waitedMs = Math.floor(nowMs - this.hungSinceMs);
    return nowMs < this.stalledUntilMs && waitedMs >= HUNG_AFTER_MS ? waitedMs : 0;
  }

  delayMs(chance: Chance, typicalMs: number): number {
    const stallMs = Math.max(0, this.stalledUntilMs - this.#world.nowMs);
    return stallMs + chance.heavyTailed(typicalMs, typicalMs * 30) * this.slowness;
  }
}

/** The current behaviour of a machine's disk. Faults change it. */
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

  constructor(world: World) {
    this.#world = world;
  }

  delayMs(chance: Chance, typicalMs: number): number {
    const stallMs = Math.max(0, this.stalledUntilMs - this.#world.nowMs);
    return stallMs + chance.heavyTailed(typicalMs, typicalMs * 30) * this.slowness;
  }
}

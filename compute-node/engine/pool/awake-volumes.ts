/** Limits the number of volumes that are awake, and puts idle ones to sleep. */
import { hasSpareMemory } from '../../../src/adapters/process-memory.ts';
import { processCacheBudget } from '../cache/cache-budget.ts';
import type { PoolLimits } from './limits.ts';

/** A small cache is filled again with one request, and a large one with many. */
const LARGE_IDLE_FACTOR = 5;
/** To make room, this many of the least recently used volumes are considered. */
const CANDIDATES = 16;

export interface Sleeper {
  readonly hasSmallCache: boolean;
  /** True if the volume has no work, and all its commits are durable. */
  readonly isIdle: boolean;
  /** Called periodically from each use on, until a call finds the volume idle. */
  tick(): void;
  /** Returns false if the volume is in use. */
  trySleep(): boolean;
}

export class AwakeVolumes {
  wakes = 0;
  readonly #limits: PoolLimits;
  /** Each volume with the time of the last tick before its latest use, least recently used first. */
  readonly #volumes = new Map<Sleeper, number>();
  readonly #ticking = new Set<Sleeper>();
  #newest: Sleeper | null = null;
  #tickedAtMs = performance.now();

  constructor(limits: PoolLimits) {
    this.#limits = limits;
  }

  get size(): number {
    return this.#volumes.size;
  }

  /** Returns false if there is no room, because the other volumes are in use. */
  admit(volume: Sleeper): boolean {
    if (this.#volumes.size >= this.#limits.maxAwakeVolumes && !this.#makeRoom(true)) return false;
    this.#trimSmallCaches();
    if (processCacheBudget.hasTooManyCaches) this.#makeRoom(false);
    this.wakes += 1;
    this.#volumes.set(volume, this.#tickedAtMs);
    this.#ticking.add(volume);
    this.#newest = volume;
    return true;
  }

  /** Returns true if this use has restarted the volume's ticks. */
  noteUse(volume: Sleeper): boolean {
    if (volume === this.#newest || !this.#moveToEnd(volume)) return false;
    const hadTicks = this.hasTicks(volume);
    this.#ticking.add(volume);
    this.#newest = volume;
    return !hadTicks;
  }

  hasTicks(volume: Sleeper): boolean {
    return this.#ticking.has(volume);
  }

  remove(volume: Sleeper): void {
    this.#volumes.delete(volume);
    this.#ticking.delete(volume);
  }

  tick(nowMs: number): void {
    this.#tickedAtMs = nowMs;
    this.#newest = null;
    const { idleSleepMs, keepsLargeCaches } = this.#limits;
    const largeIdleMs = keepsLargeCaches ? Number.POSITIVE_INFINITY : LARGE_IDLE_FACTOR * idleSleepMs;
    for (const volume of this.#ticking) {
      if (volume.isIdle) this.#ticking.delete(volume);
      volume.tick();
    }
    this.#trimSmallCaches();
    for (const [volume, usedAtMs] of this.#volumes) {
      if (nowMs - usedAtMs < idleSleepMs) break;
      if (volume.hasSmallCache || nowMs - usedAtMs >= largeIdleMs) volume.trySleep();
    }
    // A few caches may borrow their least size.
    if (processCacheBudget.hasTooManyCaches && (this.#volumes.size > CANDIDATES || !hasSpareMemory()))
      this.#makeRoom(false);
  }

  #moveToEnd(volume: Sleeper): boolean {
    if (!this.#volumes.delete(volume)) return false;
    this.#volumes.set(volume, this.#tickedAtMs);
    return true;
  }

  #trimSmallCaches(): void {
    while (processCacheBudget.hasTooManySmallCaches && this.#volumes.size > CANDIDATES)
      if (!this.#makeRoom(true)) return;
  }

  #makeRoom(prefersSmall: boolean): boolean {
    const oldest: Sleeper[] = [];
    for (const volume of this.#volumes.keys()) {
      if (volume.hasSmallCache === prefersSmall && volume.trySleep()) return true;
      if (oldest.push(volume) === CANDIDATES) break;
    }
    if (oldest.some((volume) => volume.trySleep())) return true;
    // They are all in use, so the next attempt considers others.
    for (const volume of oldest) this.#moveToEnd(volume);
    return false;
  }
}

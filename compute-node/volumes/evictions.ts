/** Takes scratch space and SQL threads back from their largest holder, by closing the engines that keep them. */
import type { Logger } from '../../src/adapters/logger.ts';
import { holderOf, Shares } from '../../src/base/fair-shares.ts';
import { scratchHolderOf } from '../engine/wasm/scratch-shares.ts';
import { heldTheMost, type OpenedPast, type VolumeRegistry } from './registry.ts';

/** An overdraft that ends within two seconds costs the largest holder nothing. */
const OVERDRAFT_TICKS = 4;

export class Evictions {
  readonly #registry: VolumeRegistry;
  readonly #logger: Logger;
  #overdraftTicks = 0;

  constructor(registry: VolumeRegistry, logger: Logger) {
    this.#registry = registry;
    this.#logger = logger;
  }

  /** Call it twice a second, with the largest holder while the quota is overdrawn. */
  reclaimScratch(scratchDebtor: string | null): void {
    const registry = this.#registry;
    this.#overdraftTicks = scratchDebtor === null ? 0 : this.#overdraftTicks + 1;
    if (this.#overdraftTicks > OVERDRAFT_TICKS) {
      this.#overdraftTicks = 0;
      const busy = [...registry.opened(), ...registry.openPointsInTime()].filter(isBusy);
      this.#evict(
        busy.filter(({ name }) => scratchHolderOf(name) === scratchDebtor),
        'scratch space (--temp-bytes)',
      );
    }
  }

  /** `starved` has the volumes and points in time for which no SQL thread is left. */
  reclaimThreads(starved: readonly string[], maxSqlThreads: number): void {
    if (starved.length === 0) return;
    // A volume has one writer thread, so it holds many only through its points in time.
    const shares = Shares.of(this.#registry.openPointsInTime().filter(isBusy), ({ name }) => holderOf(name));
    const smallest = starved.map(holderOf).reduce((a, b) => (shares.heldBy(b) < shares.heldBy(a) ? b : a));
    const victims = shares.victimsFor(smallest);
    if (victims.length >= maxSqlThreads / 2) this.#evict(victims, 'SQL threads (--max-sql-threads)');
  }

  #evict(victims: readonly OpenedPast[], resource: string): void {
    const [first] = victims.filter((victim) => this.#registry.evict(victim, heldTheMost(resource)));
    if (first !== undefined)
      this.#logger.log('warn', `evicted the largest holder of ${resource}`, { volume: holderOf(first.name) });
  }
}

function isBusy({ engine }: OpenedPast): boolean {
  return !engine.isAtRest;
}

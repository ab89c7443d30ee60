/**
 * Drops the copies that Tidemark made of a volume, once that volume has been dropped: the clones of dry runs, replays
 * and coding agents, and keepers. They would otherwise keep all its rows until they expire.
 *
 * Invariants
 * 1. A copy is known by its stored purpose or its mode, never by its name.
 * 2. It goes as if it had expired. So it stays if a user has adopted, protected or cloned it, or given it a snapshot.
 * 3. A reset or a deployment also drops a volume. Its copies stay while a successor has the name.
 */
import type { VolumeId } from '../../src/log/lsn.ts';
import { DEFAULT_MODE } from '../../src/register/mode.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';
import type { ComputeContext } from './context.ts';
import type { Drops } from './drops.ts';
import { releaseIfAbandoned } from './keepers.ts';
import { originOf, readNameLineage } from './origin.ts';
import { type Lifetime, lifetimeOf } from './lifetime.ts';

const END_OF_TIME_MICROS = Number.MAX_SAFE_INTEGER;

export class LeftoverCopies {
  readonly #context: ComputeContext;
  readonly #drops: Pick<Drops, 'expire'>;
  readonly #changed: Set<VolumeId>;
  readonly #copies = new Set<VolumeId>();
  /** True if the last search found nothing to drop. Only a change in the listing calls for another then. */
  #isSettled = true;

  constructor(context: ComputeContext, drops: Pick<Drops, 'expire'>) {
    this.#context = context;
    this.#drops = drops;
    this.#changed = context.directory.listing.watch();
  }

  /** Refreshes as much of the listing as `drop` needs. */
  async refresh(): Promise<void> {
    const { listing, settings } = this.#context.directory;
    await settings.cached.refresh();
    if (this.#copies.size > 0 || [...this.#changed].some((volume) => this.#lifetimeOf(volume).beganAsCopy))
      await listing.refresh();
  }

  /** Drops the leftover copies in the listing. `attempt` keeps the failure of one from stopping the others. */
  async drop(attempt: (step: () => Promise<void>) => Promise<void>): Promise<void> {
    if (this.#isSettled && this.#changed.size === 0) return;
    const { listing } = this.#context.directory;
    for (const volume of this.#changed) {
      if (listing.named(volume) !== null && this.#lifetimeOf(volume).beganAsCopy) this.#copies.add(volume);
      else this.#copies.delete(volume);
    }
    this.#changed.clear();
    const leftovers = await this.#find();
    this.#isSettled = leftovers.length === 0;
    for (const named of leftovers) {
      await attempt(async () => {
        await releaseIfAbandoned(this.#context, named);
        await this.#drops.expire(named, END_OF_TIME_MICROS);
      });
    }
  }

  /** Returns each copy of a copy before its parent, which it would otherwise keep. */
  async #find(): Promise<readonly NamedVolume[]> {
    const { listing, settings } = this.#context.directory;
    const found: { readonly named: NamedVolume; readonly depth: number }[] = [];
    let succeeded: ReadonlySet<VolumeId> | undefined;
    for (const volume of this.#copies) {
      const named = listing.named(volume);
      if (named === null || !this.#lifetimeOf(volume).isCopy) continue;
      const { keeps } = originOf(settings.listed(volume).mode);
      if (keeps !== undefined && listing.named(keeps.successor) !== null) continue;
      let source = this.#parentOf(volume);
      let depth = 0;
      for (; source !== null && this.#copies.has(source) && this.#lifetimeOf(source).isCopy; depth += 1)
        source = this.#parentOf(source);
      if (source === null || listing.retention(source)?.dropped !== true) continue;
      succeeded ??= await this.#succeededVolumes();
      if (!(await this.#lineageOf(source)).some((one) => succeeded?.has(one))) found.push({ named, depth });
    }
    return found.sort((a, b) => b.depth - a.depth).map(({ named }) => named);
  }

  /** Returns the volumes that have a living successor. The names are read again, because a name moves before the drop. */
  async #succeededVolumes(): Promise<ReadonlySet<VolumeId>> {
    const { listing, settings } = this.#context.directory;
    this.#isSettled = false;
    const moved = (await listing.names.list()).filter(({ move }) => move !== undefined);
    await settings.cached.refresh();
    return new Set((await Promise.all(moved.map(({ volume }) => this.#lineageOf(volume)))).flat());
  }

  async #lineageOf(volume: VolumeId): Promise<readonly VolumeId[]> {
    const { settings } = this.#context.directory;
    const readMode: ComputeContext['readMode'] = async (id) => settings.listed(id).mode ?? DEFAULT_MODE;
    return [...(await readNameLineage({ ...this.#context, readMode }, volume)).volumes];
  }

  #lifetimeOf(volume: VolumeId): Lifetime {
    const { listing, settings } = this.#context.directory;
    return lifetimeOf({ settings: settings.listed(volume), retention: listing.retention(volume) });
  }

  /** All versions of a manifest name the same parent, so an uncommitted one will do. */
  #parentOf(volume: VolumeId): VolumeId | null {
    const parent = this.#context.directory.listing.manifest(volume)?.runs[0]?.parent?.volume ?? volume;
    return parent === volume ? null : parent;
  }
}

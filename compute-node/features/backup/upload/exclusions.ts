/**
 * Leaves temporary copies (timelines/lifetime.ts) out of the backup, where they would outlive the customer under another
 * name. A keeper is left out only while the backup of the volume that it was made from has its snapshot. That backup is
 * missing if the reset came before backups were turned on, or before they moved to this store.
 *
 * A user's throwaway clone is left out until it is first kept. Its backup then continues for good, because one that had
 * stopped would restore old rows.
 */
import { isTidemarkError } from '../../../../src/base/errors.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import type { SettingsValue } from '../../../../src/register/values.ts';
import { firstNotesOf } from '../../../../src/register/mode.ts';
import type { NamedVolume, VolumeDirectory } from '../../../cluster/io/directory.ts';
import { Agenda } from '../../../cluster/io/listing/agenda.ts';
import { readManifest, readRetention } from '../../../cluster/io/volume-registers.ts';
import { type Lifetime, lifetimeOf } from '../../../timelines/lifetime.ts';
import { originOf, type VolumeOrigin } from '../../../timelines/origin.ts';
import { isSnapshotPin } from '../../../timelines/pins/pins.ts';
import { summaryOf } from '../archive/summary.ts';
import type { BackupContext } from './context.ts';

export class Exclusions {
  readonly #context: BackupContext;
  /** The keepers that are left out, each with the name whose backup it relies on. */
  readonly #relying = new Map<VolumeId, string>();
  readonly #checks = new Agenda<VolumeId>();
  /** The keepers that need a backup of their own. */
  readonly #needed = new Set<VolumeId>();

  constructor(context: BackupContext) {
    this.#context = context;
  }

  /** Returns true if the volume gets no backup. For a keeper, this reads the store. */
  async has(named: NamedVolume): Promise<boolean> {
    const { directory } = this.#context;
    const settings = await directory.settings.read(named.volume);
    if (!(await readIsLeftOut(directory, named, settings))) {
      if (firstNotesOf(settings.mode).wantsBackup === false)
        await directory.settings.annotate(named.volume, () => ({ wantsBackup: undefined }));
      return false;
    }
    const { keeps } = originOf(settings.mode);
    if (keeps !== undefined && !this.#needed.has(named.volume) && (await this.#lacksSnapshot(named, keeps))) {
      this.#needed.add(named.volume);
      this.#checks.set(named.volume, 0);
    }
    return !this.#needed.has(named.volume);
  }

  /** Works like `has` as of the listing's last refresh and the last `check`. */
  hasListed({ name, volume }: Pick<NamedVolume, 'name' | 'volume'>): boolean {
    const { listing, settings } = this.#context.directory;
    const isProtected = listing.names.get(name)?.tenant?.deleteProtection;
    const facts = {
      name,
      settings: settings.listed(volume),
      retention: listing.retention(volume),
      isProtected,
    };
    return isLeftOut(lifetimeOf(facts)) && !this.#needed.has(volume);
  }

  /** Call it for each change in the listing. */
  follow(volume: VolumeId): void {
    const { listing, settings } = this.#context.directory;
    const { keeps } = originOf(settings.listed(volume).mode);
    if (listing.named(volume) === null) {
      for (const known of [this.#relying, this.#checks, this.#needed]) known.delete(volume);
    } else if (keeps !== undefined && !this.#relying.has(volume)) {
      this.#relying.set(volume, keeps.name);
      this.#checks.set(volume, 0);
    }
  }

  /** Call it if the store has lost something of this name. */
  doubt(name: string): void {
    for (const [volume, other] of this.#relying) if (other === name) this.#checks.set(volume, 0);
  }

  /** Checks the keepers that are due, and yields those that need a backup. */
  async *check(isOver: () => boolean): AsyncGenerator<VolumeId> {
    const { clock, directory, limits } = this.#context;
    const nowMs = clock.now().monotonicMs;
    for (const volume of this.#checks.takeDue(nowMs)) {
      const named = directory.listing.named(volume);
      this.#checks.set(volume, nowMs + limits.restMs);
      try {
        if (named !== null && !(await this.has(named))) yield volume;
      } catch (error) {
        if (!isTidemarkError(error)) throw error;
        this.#checks.set(volume, nowMs + limits.sweepMs);
      }
      if (isOver()) return;
    }
  }

  async #lacksSnapshot(
    keeper: NamedVolume,
    { name, snapshot }: NonNullable<VolumeOrigin['keeps']>,
  ): Promise<boolean> {
    const { clock, directory, limits, lineage } = this.#context;
    if (!(await readRetention(directory.registers, keeper)).pins.some(isSnapshotPin)) return false;
    const parent = (await readManifest(directory.registers, keeper)).runs[0]?.parent?.volume;
    const living = await directory.lookup(name);
    // A reset that is under way has yet to upload the snapshot, and the keeper of a dropped name is about to go.
    if (living === null || living.volume === parent) {
      this.#checks.set(keeper.volume, clock.now().monotonicMs + limits.sweepMs);
      return false;
    }
    const backup = (await lineage.backupsNamed(name)).find(({ place }) => place.volume === parent);
    return backup === undefined || !summaryOf(await backup.survey()).snapshots.includes(snapshot);
  }
}

/**
 * Reads the other facts for `lifetimeOf` from the registers. Cached `settings` will not do, because a preview gets its mode
 * long after its first settings. A volume stays left out when it is dropped.
 */
export async function readIsLeftOut(
  directory: VolumeDirectory,
  named: NamedVolume,
  settings: SettingsValue,
): Promise<boolean> {
  const { name } = named;
  if (!lifetimeOf({ name, settings }).beganAsCopy && firstNotesOf(settings.mode).wantsBackup !== false)
    return false;
  const retention = await readRetention(directory.registers, named);
  const isProtected = directory.listing.names.get(name)?.tenant?.deleteProtection;
  return retention.dropped || isLeftOut(lifetimeOf({ name, settings, retention, isProtected }));
}

function isLeftOut({ isTemporary, isThrowaway }: Lifetime): boolean {
  return isTemporary || isThrowaway;
}

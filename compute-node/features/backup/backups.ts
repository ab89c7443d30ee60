/**
 * Manages a compute node's backups. The node backs up the volumes for which it is the primary. It also
 * temporarily opens volumes that have no primary and an incomplete backup: those that were just imported or
 * cloned, whose primary died, or that were closed while the store was unavailable.
 */
import { within } from '../../../src/adapters/within.ts';
import { ignoring, isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { mayBeStandby } from '../../../src/register/deployment.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import type { NamedVolume } from '../../cluster/io/directory.ts';
import { atPrimary } from '../../cluster/io/at-primary.ts';
import { pause } from '../../cluster/io/pause.ts';
import type { AdministeredLog } from '../../log/volume-log.ts';
import type { VolumeWatcher } from '../../volumes/opener.ts';
import type { OpenedVolume } from '../../volumes/registry.ts';
import type { BackupHooks } from '../../timelines/context.ts';
import type { PrimaryAccess } from '../../timelines/primary-access.ts';
import type { Verification } from './archive/label.ts';
import { newestOf, type Seen, seenIn } from './archive/seen.ts';
import { maintainDropped } from './closed/dropped.ts';
import { hasAll } from './closed/completeness.ts';
import { BackupSweep, type SweepOptions } from './closed/sweep.ts';
import { withEarlierRanges } from './earlier-ranges.ts';
import { OwnLineage } from './lineage/own-lineage.ts';
import { RetentionClock } from './retention-clock.ts';
import { statusOfClosed, type VolumeBackupStatus } from './status.ts';
import { BackgroundTask } from './upload/background-task.ts';
import type { BackupContext } from './upload/context.ts';
import { VolumeBackup } from './upload/volume-backup.ts';
import { backupNameOf } from './upload/volume-facts.ts';
import { TenantRecords } from './upload/tenant-records.ts';

export interface BackupsOptions extends Omit<SweepOptions, 'retention' | 'lineage'> {
  readonly primaries: PrimaryAccess;
}

/** A drop waits this many times `timeoutMs` for a backup that is not failing, such as a new clone's first copy. */
const MAX_DROP_WAITS = 6;

export class Backups implements VolumeWatcher, BackupHooks {
  readonly lineage: OwnLineage;
  readonly #options: BackupsOptions & BackupContext;
  readonly #held = new Map<string, VolumeBackup>();
  /** All running backups, including those that are still uploading after their epoch ended. */
  readonly #unfinished = new Set<VolumeBackup>();
  readonly #sweep: BackupSweep;
  readonly #records: TenantRecords;
  readonly #sweeping: BackgroundTask;
  readonly #clock: RetentionClock;
  readonly #showingLife: BackgroundTask;

  constructor(options: BackupsOptions) {
    this.lineage = new OwnLineage(options, {
      onChanged: () => this.#beginAgain(),
      onUpload: () => this.#showingLife.within(options.limits.lifeMs),
    });
    const own = { ...options, archive: this.lineage.archive, lineage: this.lineage };
    this.#clock = new RetentionClock(own);
    this.#options = { ...own, retention: this.#clock };
    this.#sweep = new BackupSweep(this.#options, this.#held);
    this.#records = new TenantRecords(this.#options, options.isIncluded);
    this.#sweeping = new BackgroundTask(options, 'checking the backups of closed volumes', async () =>
      this.#sweeping.within((await this.#sweep.run()) ? options.limits.sweepMs : 0),
    );
    this.#sweeping.within(options.limits.retryMs);
    this.#showingLife = new BackgroundTask(
      options,
      'noting in the backup that the cluster runs',
      async () => {
        await this.lineage.look();
        await this.#clock.showLife();
        this.#showingLife.within(this.#clock.hasCompany ? options.limits.lifeMs : this.lineage.pauseMs);
      },
    );
    this.#showingLife.within(options.limits.lifeMs);
    options.volumes.watch(this);
  }

  /** The backups of the volumes that are open on this node. */
  get held(): readonly VolumeBackup[] {
    return [...this.#held.values()].filter((backup) => !backup.isTemporary);
  }

  /** Those of them that may be behind. The others rest. */
  get lagging(): readonly VolumeBackup[] {
    return [...this.#sweep.active].filter((backup) => this.of(backup.log.name) === backup);
  }

  of(name: string): VolumeBackup | null {
    const held = this.#held.get(name);
    return held === undefined || held.isTemporary ? null : held;
  }

  /** The number of volumes known to this node whose backup is failing or failed its last trial restore. */
  get failingCount(): number {
    return this.#sweep.failingCount;
  }

  /** Returns the cached status without contacting the store. */
  statusOfClosed({ name, volume }: { readonly name: string; readonly volume: string }): VolumeBackupStatus {
    this.#sweep.onReportedClosed(volume as VolumeId);
    const state = this.#sweep.stateOf(volume as VolumeId);
    if (state === null) {
      const { isIncluded } = this.#options;
      const isCopy =
        this.#held.get(name)?.isTemporary ??
        this.#sweep.exclusions.hasListed({ name, volume: volume as VolumeId });
      return statusOfClosed(name, isIncluded(name) && !isCopy ? 'waiting' : 'excluded');
    }
    const { seen, isComplete, error } = state;
    if (error !== null) return statusOfClosed(name, 'failing', seen?.summary, error);
    return statusOfClosed(name, isComplete ? 'complete' : 'waiting', seen?.summary);
  }

  withEarlierRanges(volumes: readonly VolumeBackupStatus[]): Promise<readonly VolumeBackupStatus[]> {
    return withEarlierRanges(this.#options, volumes);
  }

  onOpened(log: AdministeredLog): void {
    if (!mayBeStandby(log.name)) this.#begin(log, log.name);
  }

  /** Only the mode shows under which name a standby is backed up. */
  onReady({ name, log, mode }: OpenedVolume): void {
    if (mayBeStandby(name)) this.#begin(log, backupNameOf(name, mode));
  }

  #begin(log: AdministeredLog, backupName: string): void {
    if (!this.#options.isIncluded(backupName)) return;
    const backup = new VolumeBackup(this.#options, log, backupName, this.#sweep);
    this.#held.set(log.name, backup);
    this.#unfinished.add(backup);
    void backup.finished.then((complete) => {
      this.#unfinished.delete(backup);
      if (this.#held.get(log.name) === backup) this.#held.delete(log.name);
      this.#sweep.onFinished(backup, complete);
    });
  }

  needs(name: string): boolean {
    return this.#held.get(name)?.isBusy === true;
  }

  onChanged(name: string): void {
    const held = this.#held.get(name);
    if (held === undefined) {
      this.#sweep.onChangedHere(name);
      this.#sweeping.within(this.#options.limits.retryMs);
    } else {
      held.wake();
      void held.flush(0);
    }
  }

  isLeftOut(named: NamedVolume): Promise<boolean> {
    return this.#sweep.exclusions.has(named);
  }

  async beforeDrop(name: string): Promise<void> {
    const failure = (): TidemarkError | null => {
      const held = this.#held.get(name);
      return held === undefined ? this.#sweep.storeError : held.error;
    };
    for (let wait = 0; wait < MAX_DROP_WAITS; wait += 1) {
      if (await this.catchUpAnywhere(name)) return;
      if (failure() !== null) break;
    }
    if (await this.#hadAllCommits(name)) return;
    const why = failure()?.message ?? 'the upload has not finished';
    throw new TidemarkError('BACKUP_BEHIND', `the backup of '${name}' lacks its latest commits: ${why}`, {
      nextStep:
        'Nothing was dropped. Retry when `tidemark backup status` shows it as up to date. To give those commits up, run `tidemark drop` with --skip-backup.',
    });
  }

  afterDrop(name: string, backupName = name): Promise<void> {
    const marking = this.#markDropped(name, backupName).catch((error: unknown) => {
      if (!isTidemarkError(error)) throw error;
      this.#sweep.onUnmarked(backupName);
    });
    return this.#within(this.#options.limits.retryMs, marking, undefined);
  }

  /** Such a backup would make every restore of its name ambiguous. If this fails, it expires as usual. */
  discardEmpty(name: string, volume: VolumeId): Promise<void> {
    const discard = async (): Promise<void> => {
      await this.#markDropped(name, name);
      for (const backup of await this.lineage.backupsNamed(name))
        if (backup.place.volume === volume) await backup.deleteAll();
    };
    const discarding = discard().catch(ignoring());
    return this.#within(this.#options.limits.retryMs, discarding, undefined);
  }

  /**
   * Waits until all durable commits are restorable, and returns false on timeout. Rejects with VOLUME_HELD or
   * VOLUME_NOT_FOUND.
   */
  catchUp(name: string): Promise<boolean> {
    const { volumes, limits, isIncluded } = this.#options;
    const work = async (): Promise<boolean> => {
      if (!isIncluded(mayBeStandby(name) ? await this.#backupNameOf(await volumes.lookup(name)) : name))
        return true;
      if (!this.#held.has(name)) {
        const named = await volumes.lookup(name);
        if (await this.#sweep.exclusions.has(named)) return true;
        const seen = await this.#see(named);
        const hasOpenings = (seen.run?.opening.lsn ?? 0) <= (newestOf(seen)?.lsn ?? 0);
        if (hasOpenings && (await hasAll(this.#options.directory, named, seen))) return true;
      }
      return (await this.#open(name)).catchUp(limits.timeoutMs);
    };
    return this.#within(limits.timeoutMs, work(), false);
  }

  /** Runs `catchUp` on the volume's primary, whichever node that is. Returns true for a missing volume. */
  catchUpAnywhere(name: string): Promise<boolean> {
    const { primaries, limits } = this.#options;
    const work = atPrimary(
      this.#options,
      () => this.catchUp(name),
      (primary) => primaries.flushBackup(primary, name),
    ).catch((error: unknown) => {
      if (!isTidemarkError(error)) throw error;
      return error.code === 'VOLUME_NOT_FOUND';
    });
    return this.#within(limits.timeoutMs, work, false);
  }

  /** Works like `catchUpAnywhere`, but returns false for a volume that is not backed up, whose old backup stays behind. */
  async catchUpToRestore(name: string): Promise<boolean> {
    const { directory, isIncluded } = this.#options;
    const named = await directory.lookup(name);
    if (named === null) return true;
    const backupName = mayBeStandby(name) ? await this.#backupNameOf(named) : name;
    if (!isIncluded(backupName) || (await this.#sweep.exclusions.has(named))) return false;
    return this.catchUpAnywhere(name);
  }

  /** Works like `catchUpAnywhere`, but waits for as long as this node uploads the volume without an error. */
  async catchUpPatiently(name: string, signal: AbortSignal): Promise<boolean> {
    while (!(await this.catchUpAnywhere(name))) {
      if (signal.aborted || this.#held.get(name)?.error !== null) return false;
      await pause(this.#options.timers, this.#options.limits.retryMs);
    }
    return true;
  }

  /** Runs a trial restore. Rejects with VOLUME_HELD, NO_BACKUP or the error that prevented the trial. */
  async verify(name: string): Promise<Verification> {
    if (await this.#sweep.exclusions.has(await this.#options.volumes.lookup(name))) {
      throw new TidemarkError('NO_BACKUP', `volume '${name}' was made to expire, and is not backed up`, {
        nextStep: 'Remove its expiry to keep it and back it up.',
      });
    }
    return (await this.#open(name)).verify();
  }

  /** Stops opening volumes and lets the backups catch up. Must be called before the volumes are closed. */
  async stop(timeoutMs: number): Promise<void> {
    this.#sweep.stop();
    this.#sweeping.stop();
    this.#showingLife.stop();
    await Promise.all(
      this.lagging.filter(({ error }) => error === null).map((held) => held.flush(timeoutMs)),
    );
  }

  /** Waits for the last uploads. Must be called after the volumes are closed. */
  async finish(timeoutMs: number): Promise<void> {
    await this.#within(timeoutMs, Promise.all([...this.#unfinished].map(({ finished }) => finished)), []);
    await this.#within<unknown>(
      timeoutMs,
      Promise.all([
        this.#sweep.index.close(),
        this.#records.close(),
        Promise.allSettled([
          this.#clock.showLife(),
          this.#within(this.#options.limits.retryMs, this.lineage.close(), undefined),
        ]),
      ]),
      null,
    );
  }

  /** The cluster has a new lineage, in which no volume has a backup yet. */
  #beginAgain(): void {
    for (const held of this.#held.values()) held.beginAgain();
    this.#sweep.beginAgain();
    this.#sweeping.within(0);
  }

  /** Judges by what the store has confirmed earlier, because it may not respond now. */
  async #hadAllCommits(name: string): Promise<boolean> {
    const { directory, volumes } = this.#options;
    const held = this.#held.get(name);
    if (held !== undefined) return held.hasAllCommits();
    const named = await volumes.lookup(name);
    const seen = this.#sweep.index.get(named.volume);
    return seen !== null && hasAll(directory, named, seen);
  }

  async #markDropped(name: string, backupName: string): Promise<void> {
    await this.#held.get(name)?.finished;
    await maintainDropped({ ...this.#options, index: this.#sweep.index }, backupName);
    await this.#records.flush();
  }

  async #open(name: string): Promise<VolumeBackup> {
    await this.#options.volumes.get(name);
    const held = this.#held.get(name);
    if (held !== undefined) return held;
    throw new TidemarkError('NO_BACKUP', `volume '${name}' is not backed up`, {
      nextStep: 'Add it to --backup-volumes on the compute nodes.',
    });
  }

  async #backupNameOf({ name, volume }: NamedVolume): Promise<string> {
    return backupNameOf(name, await this.#options.directory.settings.readMode(volume));
  }

  async #see(named: NamedVolume): Promise<Seen> {
    const { volume } = named;
    const name = mayBeStandby(named.name) ? await this.#backupNameOf(named) : named.name;
    const newest = (await this.lineage.backupsNamed(name)).find(({ place }) => place.volume === volume);
    return seenIn((await newest?.survey()) ?? null, this.#sweep.index.get(volume));
  }

  /** Returns `otherwise` on timeout. The work is not cancelled. */
  #within<T>(timeoutMs: number, work: Promise<T>, otherwise: T): Promise<T> {
    return within(this.#options.timers, timeoutMs, work, otherwise);
  }
}

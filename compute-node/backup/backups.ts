/**
 * Manages a compute node's backups. The node backs up the volumes for which it is the primary. It also
 * temporarily opens volumes that have no primary and an incomplete backup: those that were just imported or
 * cloned, whose primary died, or that were closed while the store was unavailable.
 */
import { isDeepStrictEqual } from 'node:util';
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import { mayBeStandby } from '../../src/register/deployment.ts';
import type { VolumeId } from '../../src/log/lsn.ts';
import { sqlSettingsOf } from '../../src/register/settings.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';
import { atPrimary } from '../cluster/io/at-primary.ts';
import { pause } from '../cluster/io/pause.ts';
import type { AdministeredLog } from '../log/volume-log.ts';
import type { OpenVolumes } from '../volumes/open.ts';
import type { VolumeWatcher } from '../volumes/opener.ts';
import type { OpenedVolume } from '../volumes/registry.ts';
import type { BackupHooks } from '../timelines/context.ts';
import type { PrimaryAccess } from '../timelines/primary-access.ts';
import { readManifest } from '../cluster/io/volume-registers.ts';
import { type BackupLabel, isVerificationDue, type Verification } from './archive/label.ts';
import { type BackupSummary, summaryOf } from './archive/summary.ts';
import type { ArchiveSurvey } from './archive/volume-archive.ts';
import { maintainDropped } from './dropped.ts';
import { RetentionClock } from './retention-clock.ts';
import { statusOfClosed, type VolumeBackupStatus } from './status.ts';
import { BackgroundTask } from './upload/background-task.ts';
import type { BackupContext } from './upload/context.ts';
import { VolumeBackup } from './upload/volume-backup.ts';
import { backupNameOf, readFacts } from './upload/volume-facts.ts';

export interface BackupsOptions extends Omit<BackupContext, 'retention'> {
  readonly volumes: OpenVolumes;
  readonly primaries: PrimaryAccess;
  readonly isIncluded: (name: string) => boolean;
}

/** The last known backup state of a volume that is not open on this node. */
interface Seen {
  readonly label: BackupLabel | null;
  readonly summary: BackupSummary | null;
  readonly isComplete: boolean;
  readonly error: TidemarkError | null;
}

const UNSEEN: Seen = { label: null, summary: null, isComplete: false, error: null };

export class Backups implements VolumeWatcher, BackupHooks {
  readonly #options: BackupsOptions & BackupContext;
  readonly #held = new Map<string, VolumeBackup>();
  /** All running backups, including those that are still uploading after their epoch ended. */
  readonly #unfinished = new Set<VolumeBackup>();
  readonly #seen = new Map<string, Seen>();
  readonly #sweeping: BackgroundTask;
  #surveyedAtMs = Number.NEGATIVE_INFINITY;
  #isStopped = false;

  constructor(options: BackupsOptions) {
    this.#options = { ...options, retention: new RetentionClock(options) };
    this.#sweeping = new BackgroundTask(options, 'checking the backups of closed volumes', () =>
      this.#sweep(),
    );
    this.#sweeping.within(options.limits.retryMs);
    options.volumes.watch(this);
  }

  /** The backups of the volumes that are open on this node. */
  get held(): readonly VolumeBackup[] {
    return [...this.#held.values()];
  }

  /** The number of volumes known to this node whose backup is failing or failed its last trial restore. */
  get failingCount(): number {
    const known = new Map<string, Pick<Seen, 'error' | 'label'>>(this.#seen);
    for (const { log, error, survey } of this.held)
      known.set(log.volume, { error, label: survey?.label ?? null });
    return [...known.values()].filter(
      ({ error, label }) => error !== null || label?.verified?.problem != null,
    ).length;
  }

  /** Returns the cached status without contacting the store. */
  statusOfClosed({ name, volume }: { readonly name: string; readonly volume: string }): VolumeBackupStatus {
    if (!this.#options.isIncluded(name) && !this.#seen.has(volume)) return statusOfClosed(name, 'excluded');
    const { summary, isComplete, error } = this.#seen.get(volume) ?? UNSEEN;
    if (error !== null) return statusOfClosed(name, 'failing', summary, error);
    return statusOfClosed(name, isComplete ? 'complete' : 'waiting', summary);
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
    const backup = new VolumeBackup(this.#options, log, backupName);
    this.#held.set(log.name, backup);
    this.#unfinished.add(backup);
    void backup.finished.then(() => {
      this.#unfinished.delete(backup);
      if (this.#held.get(log.name) !== backup) return;
      this.#held.delete(log.name);
      const isComplete = backup.survey?.label?.isFinished === true;
      this.#seen.set(log.volume, {
        ...seenIn(backup.survey),
        isComplete,
        error: isComplete ? null : backup.error,
      });
    });
  }

  needs(name: string): boolean {
    return this.#held.get(name)?.isBusy === true;
  }

  onChanged(name: string): void {
    const held = this.#held.get(name);
    if (held === undefined) this.#sweeping.within(this.#options.limits.retryMs);
    else void held.catchUp(0);
  }

  async beforeDrop(name: string): Promise<void> {
    if (await this.catchUpAnywhere(name)) return;
    this.#options.logger.log('warn', 'dropping a volume whose backup is missing the latest commits', {
      name,
    });
  }

  afterDrop(name: string, backupName = name): Promise<void> {
    const mark = async (): Promise<void> => {
      await this.#held.get(name)?.finished;
      await maintainDropped(this.#options, backupName);
    };
    const marking = mark().catch((error: unknown) => {
      if (!isTidemarkError(error)) throw error;
      this.#surveyedAtMs = Number.NEGATIVE_INFINITY;
    });
    return this.#within(this.#options.limits.retryMs, marking, undefined);
  }

  /** Such a backup would make every restore of its name ambiguous. If this fails, it expires as usual. */
  discardEmpty(name: string, volume: VolumeId): Promise<void> {
    const discard = async (): Promise<void> => {
      await this.#held.get(name)?.finished;
      for (const backup of await this.#options.archive.named(name))
        if (backup.place.volume === volume) await backup.deleteAll();
    };
    const discarding = discard().catch((error: unknown) => {
      if (!isTidemarkError(error)) throw error;
    });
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
        if (await this.#hasAll(named, await this.#see(named))) return true;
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

  /** Runs a trial restore. Rejects with VOLUME_HELD, NO_BACKUP or the error that prevented the trial. */
  async verify(name: string): Promise<Verification> {
    return (await this.#open(name)).verify();
  }

  /** Stops opening volumes and lets the backups catch up. Must be called before the volumes are closed. */
  async stop(timeoutMs: number): Promise<void> {
    this.#isStopped = true;
    this.#sweeping.stop();
    await Promise.all(this.held.filter(({ error }) => error === null).map((held) => held.catchUp(timeoutMs)));
  }

  /** Waits for the last uploads. Must be called after the volumes are closed. */
  async finish(timeoutMs: number): Promise<void> {
    await this.#within(timeoutMs, Promise.all([...this.#unfinished].map(({ finished }) => finished)), []);
  }

  async #open(name: string): Promise<VolumeBackup> {
    await this.#options.volumes.get(name);
    const held = this.#held.get(name);
    if (held !== undefined) return held;
    throw new TidemarkError('NO_BACKUP', `volume '${name}' is not backed up`, {
      nextStep: 'Add it to --backup-volumes on the compute nodes.',
    });
  }

  async #sweep(): Promise<void> {
    const { archive, directory, limits, clock, isIncluded } = this.#options;
    const nowMs = clock.now().monotonicMs;
    const isSurveyDue = nowMs - this.#surveyedAtMs >= limits.surveyMs;
    // This one request detects a store that was emptied, replaced or is unavailable.
    const stored = new Set(await archive.names().catch(() => []));
    const backupNames = new Map<NamedVolume, string>();
    for (const named of await directory.list())
      backupNames.set(named, mayBeStandby(named.name) ? await this.#backupNameOf(named) : named.name);
    const all = [...backupNames].flatMap(([named, name]) => (isIncluded(name) ? [named] : []));
    const living = new Set<string>(all.map(({ volume }) => volume));
    for (const volume of this.#seen.keys()) if (!living.has(volume)) this.#seen.delete(volume);
    for (const named of all) {
      if (this.#isStopped) return;
      await this.#lookAfter(named, !isSurveyDue && stored.has(backupNames.get(named) ?? '')).catch(
        (error: unknown) => {
          if (!isTidemarkError(error)) throw error;
          if (error.code === 'VOLUME_HELD') return;
          this.#seen.set(named.volume, { ...(this.#seen.get(named.volume) ?? UNSEEN), error });
        },
      );
    }
    if (isSurveyDue) {
      await maintainDropped(this.#options, null);
      // Take a clock reading, so that time counts towards expiry even while no volume is open.
      await this.#options.retention.horizon();
      this.#surveyedAtMs = nowMs;
    }
    this.#sweeping.within(limits.sweepMs);
  }

  /** Opens the volume if its backup needs work. `isCached` means that the cached state is valid. */
  async #lookAfter(named: NamedVolume, isCached: boolean): Promise<void> {
    const { volumes } = this.#options;
    const { name, volume } = named;
    if (this.#held.has(name)) return;
    if (isCached && (await this.#isSettled(named, this.#seen.get(volume) ?? UNSEEN))) return;
    if ((await volumes.primaryElsewhere(named)) !== null) {
      this.#seen.delete(volume);
      return;
    }
    if (await this.#isSettled(named, await this.#see(named))) return;
    if (this.#isStopped || volumes.peek(name) !== null) return;
    await volumes.visit(name, async () => this.#held.get(name)?.settle());
  }

  async #backupNameOf({ name, volume }: NamedVolume): Promise<string> {
    return backupNameOf(name, await this.#options.directory.settings.readMode(volume));
  }

  async #see(named: NamedVolume): Promise<Seen> {
    const { volume } = named;
    const name = mayBeStandby(named.name) ? await this.#backupNameOf(named) : named.name;
    const newest = (await this.#options.archive.named(name)).find(({ place }) => place.volume === volume);
    return seenIn((await newest?.survey()) ?? null);
  }

  /** Caches `seen`. Returns true if the backup is complete and no trial restore is due. */
  async #isSettled(named: NamedVolume, seen: Seen): Promise<boolean> {
    const { clock, limits } = this.#options;
    const { label } = seen;
    const isComplete = await this.#hasAll(named, seen);
    this.#seen.set(named.volume, { ...seen, isComplete, error: null });
    return isComplete && label !== null && !isVerificationDue(label, clock.now().wallMicros, limits.verifyMs);
  }

  /**
   * Returns true if the backup was finished, and the volume was neither opened nor its metadata changed
   * since.
   */
  async #hasAll(named: NamedVolume, { label, summary }: Seen): Promise<boolean> {
    if (label === null || !label.isFinished || label.droppedAtMicros !== null) return false;
    if (summary?.restorable.at(-1)?.to.lsn !== label.checkedLsn) return false;
    const { directory } = this.#options;
    const [{ epoch }, facts] = await Promise.all([
      readManifest(directory.registers, named),
      readFacts(directory, named),
    ]);
    const stored = { ...label, ...sqlSettingsOf(label) };
    return label.epoch === epoch.number && isDeepStrictEqual({ ...stored, ...facts }, stored);
  }

  /** Returns `otherwise` on timeout. The work is not cancelled. */
  #within<T>(timeoutMs: number, work: Promise<T>, otherwise: T): Promise<T> {
    return Promise.race([work, pause(this.#options.timers, timeoutMs).then(() => otherwise)]);
  }
}

function seenIn(survey: ArchiveSurvey | null): Seen {
  return survey === null ? UNSEEN : { ...UNSEEN, label: survey.label, summary: summaryOf(survey) };
}

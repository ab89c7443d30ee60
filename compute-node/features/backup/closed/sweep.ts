/**
 * Finds the backups that need work, by following the listing's changes. Its own requests to the store and the
 * storage nodes do not grow with the number of volumes.
 */
import { isTidemarkError, type TidemarkError } from '../../../../src/base/errors.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import { mayBeStandby } from '../../../../src/register/deployment.ts';
import type { ComputeNodes } from '../../../cluster/io/compute-nodes.ts';
import { Agenda } from '../../../cluster/io/listing/agenda.ts';
import { drain } from '../../../cluster/io/listing/refreshing.ts';
import { namedOf } from '../../../cluster/io/volume-registers.ts';
import type { OpenVolumes } from '../../../volumes/open.ts';
import { isLater, newestOf, type Seen, seenIn } from '../archive/seen.ts';
import type { BackupContext } from '../upload/context.ts';
import type { BackupInventory } from '../upload/inventory.ts';
import { backupPermits } from '../upload/permits.ts';
import type { BackupSupervisor, VolumeBackup } from '../upload/volume-backup.ts';
import { backupNameOf } from '../upload/volume-facts.ts';
import { BackupIndex } from './backup-index.ts';
import { type Need, type Outlook, RestingBackup } from './resting-backup.ts';
import { DroppedBackups } from './dropped-backups.ts';
import { OtherPrimaries } from './other-primaries.ts';
import { Exclusions } from '../upload/exclusions.ts';

/** The pause between listings of the store's names is one sweep for each this many, and at most `surveyMs`. */
const NAMES_PER_SWEEP = 100;
/** A visit mostly waits for the store. More visits would take open volumes and takeovers from clients. */
export const MAX_VISITS = 8;

export interface SweepOptions extends BackupContext {
  readonly volumes: OpenVolumes;
  readonly computeNodes: Pick<ComputeNodes, 'position'>;
  readonly isIncluded: (name: string) => boolean;
}

export class BackupSweep implements BackupSupervisor {
  readonly permits = backupPermits();
  readonly index: BackupIndex;
  readonly exclusions: Exclusions;
  /** The backups of open volumes, except those that rest without a failed trial restore. */
  readonly active = new Set<VolumeBackup>();
  readonly #options: SweepOptions;
  readonly #held: ReadonlyMap<string, VolumeBackup>;
  readonly #changed: Set<VolumeId>;
  readonly #backups = new Map<VolumeId, RestingBackup>();
  readonly #failing = new Set<VolumeId>();
  /** The names of the closed volumes that this node has changed. It does not leave those to other nodes. */
  readonly #changedHere = new Set<string>();
  readonly #agenda = new Agenda<VolumeId>();
  readonly #elsewhere = new OtherPrimaries();
  readonly #dropped: DroppedBackups;
  #outlook: Outlook;
  /** Why the store's names could not be listed. */
  #storeError: TidemarkError | null = null;
  #listAtMs = Number.NEGATIVE_INFINITY;
  #outlookAtMs = Number.NEGATIVE_INFINITY;
  #refreshedAtMs = Number.NEGATIVE_INFINITY;
  /** True if an opening has relied on the index since the last sweep. Another node may have stored a later entry. */
  #hasRecalled = false;
  #isStopped = false;

  /** `held` has the backups of the volumes that are open on this node, by name. */
  constructor(options: SweepOptions, held: ReadonlyMap<string, VolumeBackup>) {
    this.#options = options;
    this.#held = held;
    this.exclusions = new Exclusions(options);
    this.#changed = options.directory.listing.watch();
    this.index = new BackupIndex(options, (volume) => this.#agenda.advance(volume, this.#nowMs()));
    this.#dropped = new DroppedBackups({ ...options, index: this.index });
    this.#outlook = {
      position: { rank: 0, count: 1 },
      horizonMicros: Number.NEGATIVE_INFINITY,
      backupsNamed: (name) => this.#dropped.list(name),
    };
  }

  get storeError(): TidemarkError | null {
    return this.#storeError;
  }

  get failingCount(): number {
    if (this.#storeError !== null) return Math.max(this.#backups.size, this.#held.size);
    const failing = new Set(this.#failing);
    for (const { log, isFailing } of this.active) {
      if (isFailing) failing.add(log.volume);
      else failing.delete(log.volume);
    }
    return failing.size;
  }

  stateOf(volume: VolumeId): Pick<RestingBackup, 'seen' | 'isComplete' | 'error'> | null {
    const backup = this.#backups.get(volume);
    if (backup === undefined) return null;
    return { seen: backup.seen, isComplete: backup.isComplete, error: this.#storeError ?? backup.error };
  }

  recall(held: VolumeBackup): Promise<Seen | null> {
    // The listing may still show the volume under an earlier name.
    return new RestingBackup(this.#options, this.index, namedOf(held.log), held.backupName).recall(held);
  }

  async beforeRelabel({ log }: VolumeBackup, { newest, nextLabel }: BackupInventory): Promise<void> {
    const known = this.index.get(log.volume);
    const knownLsn = Math.max((known && newestOf(known))?.lsn ?? -1, nextLabel.checkedLsn ?? -1);
    // After the store was emptied, only other nodes may remember the backup of an earlier run.
    const hasEarlierRun = log.past.manifest.runs.slice(0, -1).some((run) => run.openedAtMicros > 0);
    const hasLoss = (newest?.lsn ?? -1) < knownLsn || (newest === null && hasEarlierRun);
    if (!hasLoss) return;
    this.exclusions.doubt(log.name);
    await this.index.withdraw(log.volume, nextLabel);
  }

  onActive(held: VolumeBackup): void {
    this.active.add(held);
  }

  onTemporary(held: VolumeBackup): void {
    this.active.delete(held);
  }

  onResting(held: VolumeBackup, seen: Seen): void {
    const { volume } = held.log;
    if (seen.label?.verified?.problem == null) this.active.delete(held);
    this.#failing.delete(volume);
    this.#hasRecalled ||= held.survey === null;
    if (!this.#isOutdated(held, seen)) this.index.set(volume, seen);
    this.#elsewhere.delete(volume);
    this.#changed.add(volume);
  }

  /** Takes over from a backup whose epoch on this node has ended. */
  onFinished(held: VolumeBackup, complete: Seen | null): void {
    const { log, survey, error } = held;
    const { volume } = log;
    this.active.delete(held);
    if (held.isTemporary) return;
    const backup = this.#restingOf(held);
    if (this.#heldOf(backup) !== null) return;
    // The label of an incomplete backup may not have been stored.
    const seen = complete ?? (survey && { ...seenIn(survey), label: null });
    if (seen !== null && !this.#isOutdated(held, seen)) this.index.set(volume, seen);
    backup.isComplete = complete !== null && backup.seen === complete;
    this.#noteOutcome(backup, backup.isComplete ? null : error);
    this.#elsewhere.delete(volume);
    this.#changed.add(volume);
  }

  onChangedHere(name: string): void {
    this.#changedHere.add(name);
  }

  /** Call it if no compute node has reported the volume as open. */
  onReportedClosed(volume: VolumeId): void {
    this.#elsewhere.doubt(volume);
  }

  /** Call it if the backup of a dropped volume could not be marked. */
  onUnmarked(backupName: string): void {
    this.#dropped.checkSoon(backupName);
  }

  /** Call it when the cluster has begun a new lineage. */
  beginAgain(): void {
    for (const [volume, backup] of this.#backups) {
      backup.forget();
      this.#agenda.advance(volume, 0);
    }
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Returns false if it ran out of time. A long backlog thus does not keep new changes waiting. */
  async run(): Promise<boolean> {
    const { limits, timers } = this.#options;
    const errors: unknown[] = [];
    const changedHere = [...this.#changedHere];
    await this.#refreshListing().catch((error: unknown) => errors.push(error));
    // Later changes go ahead of the first look at all volumes.
    const dueMs = this.#backups.size === 0 ? this.#nowMs() : 0;
    await drain(timers, this.#changed, async (volume) => this.#follow(volume, dueMs));
    this.index.outdate();
    if (this.#hasRecalled || this.#nowMs() >= this.#outlookAtMs) {
      this.#hasRecalled = false;
      await this.index.load();
    }
    if (this.#nowMs() >= this.#listAtMs) await this.#listStore();
    if (this.#storeError !== null) throw this.#storeError;
    if (this.#nowMs() >= this.#outlookAtMs)
      await this.#renewOutlook().catch((error: unknown) => errors.push(error));
    for (const volume of await this.#elsewhere.takeReleased((one) => this.#otherPrimaryOf(one)))
      this.#agenda.set(volume, 0);
    const nowMs = this.#nowMs();
    const isOver = (): boolean => this.#isStopped || this.#nowMs() >= nowMs + limits.sweepMs;
    for await (const keeper of this.exclusions.check(isOver)) this.#follow(keeper, 0);
    await this.#lookAfterDue(nowMs, isOver);
    if (!isOver()) for (const name of changedHere) this.#changedHere.delete(name);
    if (!this.#isStopped) await this.#dropped.run(this.#outlook.horizonMicros, isOver);
    if (errors.length > 0) throw errors[0];
    return !isOver();
  }

  async #lookAfterDue(nowMs: number, isOver: () => boolean): Promise<void> {
    const work = async (): Promise<void> => {
      for (const volume of this.#agenda.takeDue(nowMs)) {
        await this.#lookAfter(volume);
        if (isOver()) break;
      }
    };
    for (const result of await Promise.allSettled(Array.from({ length: MAX_VISITS }, work)))
      if (result.status === 'rejected') throw result.reason;
  }

  async #refreshListing(): Promise<void> {
    await this.#options.directory.listing.refresh();
    this.#refreshedAtMs = this.#nowMs();
  }

  /** Returns true if the primary has only recalled `seen`, and a later entry has arrived since. */
  #isOutdated({ log, survey }: VolumeBackup, seen: Seen | null): boolean {
    const known = this.index.get(log.volume);
    return survey === null && known !== null && seen !== null && isLater(known, seen);
  }

  #restingOf({ log, backupName }: VolumeBackup): RestingBackup {
    const backup =
      this.#backups.get(log.volume) ?? new RestingBackup(this.#options, this.index, namedOf(log), backupName);
    this.#backups.set(log.volume, backup);
    return backup;
  }

  #heldOf({ named }: RestingBackup): VolumeBackup | null {
    const held = this.#held.get(named.name);
    return held?.log.volume === named.volume ? held : null;
  }

  #follow(volume: VolumeId, dueMs: number): void {
    const { directory, isIncluded } = this.#options;
    this.exclusions.follow(volume);
    const listed = directory.listing.named(volume);
    const named = listed === null || this.exclusions.hasListed(listed) ? null : listed;
    const name =
      named &&
      (mayBeStandby(named.name)
        ? backupNameOf(named.name, directory.settings.listed(volume).mode)
        : named.name);
    const before = this.#backups.get(volume);
    if (before !== undefined && before.backupName !== name) {
      this.#dropped.checkSoon(before.backupName);
      for (const known of [this.#backups, this.#failing, this.#agenda, this.#elsewhere]) known.delete(volume);
    }
    if (named === null) this.index.delete(volume);
    if (named === null || name === null || !isIncluded(name)) return;
    const backup = this.#backups.get(volume) ?? new RestingBackup(this.#options, this.index, named, name);
    backup.named = named;
    this.#backups.set(volume, backup);
    this.#agenda.advance(volume, dueMs);
  }

  /** Detects a store that was emptied, replaced or is unavailable. */
  async #listStore(): Promise<void> {
    const { archive, directory, limits } = this.#options;
    try {
      const stored = new Set(await archive.names());
      this.#storeError = null;
      this.#listAtMs =
        this.#nowMs() + Math.min(limits.surveyMs, Math.floor(stored.size / NAMES_PER_SWEEP) * limits.sweepMs);
      this.#dropped.noteStored(stored, (name) => {
        const living = directory.listing.names.get(name);
        return living !== null && this.index.get(living.volume)?.summary?.name === name;
      });
      for (const [volume, backup] of this.#backups) {
        if (stored.has(backup.backupName)) continue;
        this.#held.get(backup.named.name)?.wake();
        backup.forget();
        this.#agenda.advance(volume, 0);
      }
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      this.#storeError = error;
    }
  }

  async #renewOutlook(): Promise<void> {
    const { archive, computeNodes, limits, retention } = this.#options;
    // This stores the data key again if the store has lost it.
    if (this.#held.size > 0) await archive.codec.prepare();
    // The clock reading also makes time count towards expiry while no volume is open.
    const horizonMicros = await retention.horizon();
    this.#outlook = { ...this.#outlook, horizonMicros, position: await computeNodes.position() };
    if (!Number.isFinite(this.#outlookAtMs)) {
      for (const backup of this.#backups.values())
        if (backup.resumeAfter(retention.downtimeMs)) this.#dropped.listOnce(backup.backupName);
    }
    this.#outlookAtMs = this.#nowMs() + limits.surveyMs;
  }

  async #lookAfter(volume: VolumeId): Promise<void> {
    const backup = this.#backups.get(volume);
    if (backup === undefined || this.#elsewhere.has(volume)) return;
    const held = this.#heldOf(backup);
    if (held !== null && (!held.isResting || held.backupName !== backup.backupName)) return;
    if (held !== null && this.#isOutdated(held, held.seen)) return held.recallAgain();
    // Unless the backup comes to rest, the next sweep looks again.
    this.#agenda.set(volume, this.#nowMs() + this.#options.limits.retryMs);
    try {
      if (held === null && !backup.isSettled) {
        if (await this.#isElsewhere(backup)) return;
        await this.index.load();
      }
      const need = await backup.assess(this.#outlook, held);
      this.#noteOutcome(backup, null);
      if (need === 'nothing') this.#agenda.set(volume, this.#nowMs() + Math.max(1, backup.restsForMs));
      else if (this.#heldOf(backup) !== null) this.#assign(backup, need);
      else if (!(await this.#yields(backup))) await this.#visit(backup, need);
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      if (error.code !== 'VOLUME_HELD') this.#noteOutcome(backup, error);
      // An open volume's backup retries by itself, and shows the error in its status.
      held?.wake();
    }
  }

  /** Only this node knows what its own inspection has found in a backup that seems settled. */
  async #yields(backup: RestingBackup): Promise<boolean> {
    if (backup.isSettled || this.#changedHere.has(backup.named.name)) return false;
    return backup.yieldsTo(await this.#options.computeNodes.position());
  }

  async #visit(backup: RestingBackup, need: Need): Promise<void> {
    const { limits, volumes } = this.#options;
    const { name, volume } = backup.named;
    // Another node may have visited the volume since this sweep read the index. The next sweep then looks again.
    if (this.#nowMs() >= this.#refreshedAtMs + limits.retryMs) await this.#refreshListing();
    if (this.#changed.has(volume) && !backup.isSettled) return;
    if ((await this.#isElsewhere(backup)) || this.#isStopped || !volumes.isVacant(name)) return;
    await volumes.visit(name, async () => {
      this.#assign(backup, need);
      await this.#heldOf(backup)?.visit();
    });
  }

  #assign(backup: RestingBackup, need: Need): void {
    const held = this.#heldOf(backup);
    if (need === 'maintenance') held?.wake();
    if (need === 'repair') held?.suspect();
    if (need !== 'inspection') return;
    held?.inspect();
    this.#dropped.listOnce(backup.backupName);
  }

  /** Returns true if another node is the primary, and leaves the backup to it. */
  async #isElsewhere(backup: RestingBackup): Promise<boolean> {
    const { volume } = backup.named;
    const primary = await this.#otherPrimaryOf(volume);
    if (primary === undefined) return false;
    this.#elsewhere.add(volume, primary);
    this.#failing.delete(volume);
    backup.leave();
    return true;
  }

  async #otherPrimaryOf(volume: VolumeId): Promise<string | undefined> {
    const backup = this.#backups.get(volume);
    return backup && (await this.#options.volumes.primaryElsewhere(backup.named))?.computeId;
  }

  #noteOutcome(backup: RestingBackup, error: TidemarkError | null): void {
    backup.error = error;
    if (error !== null || backup.seen?.label?.verified?.problem != null)
      this.#failing.add(backup.named.volume);
    else this.#failing.delete(backup.named.volume);
  }

  #nowMs(): number {
    return this.#options.clock.now().monotonicMs;
  }
}

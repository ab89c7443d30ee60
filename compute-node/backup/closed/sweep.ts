/**
 * Finds the backups that need work, by following the listing's changes. Its own requests to the store and the
 * storage nodes do not grow with the number of volumes.
 */
import { isTidemarkError, type TidemarkError } from '../../../src/base/errors.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import { mayBeStandby } from '../../../src/register/deployment.ts';
import type { ComputeNodes } from '../../cluster/io/compute-nodes.ts';
import { Agenda } from '../../cluster/io/listing/agenda.ts';
import { drain } from '../../cluster/io/listing/refreshing.ts';
import { namedOf } from '../../cluster/io/volume-registers.ts';
import type { OpenVolumes } from '../../volumes/open.ts';
import type { BackupContext } from '../upload/context.ts';
import type { VolumeBackup } from '../upload/volume-backup.ts';
import { backupNameOf } from '../upload/volume-facts.ts';
import { ClosedBackup, type Outlook } from './closed-backup.ts';
import { DroppedBackups } from './dropped-backups.ts';
import { OtherPrimaries } from './other-primaries.ts';
import { seenIn } from './seen.ts';

/** The pause between listings of the store's names is one sweep for each this many, and at most `surveyMs`. */
const NAMES_PER_SWEEP = 100;

export interface SweepOptions extends BackupContext {
  readonly volumes: OpenVolumes;
  readonly computeNodes: Pick<ComputeNodes, 'position'>;
  readonly isIncluded: (name: string) => boolean;
}

export class BackupSweep {
  readonly #options: SweepOptions;
  readonly #held: ReadonlyMap<string, VolumeBackup>;
  readonly #changed: Set<VolumeId>;
  readonly #backups = new Map<VolumeId, ClosedBackup>();
  readonly #failing = new Set<VolumeId>();
  readonly #agenda = new Agenda<VolumeId>();
  readonly #elsewhere = new OtherPrimaries();
  readonly #dropped: DroppedBackups;
  #outlook: Outlook;
  /** Why the store's names could not be listed. */
  #storeError: TidemarkError | null = null;
  #listAtMs = Number.NEGATIVE_INFINITY;
  #outlookAtMs = Number.NEGATIVE_INFINITY;
  #isStopped = false;

  /** `held` has the backups of the volumes that are open on this node, by name. */
  constructor(options: SweepOptions, held: ReadonlyMap<string, VolumeBackup>) {
    this.#options = options;
    this.#held = held;
    this.#changed = options.directory.listing.watch();
    this.#dropped = new DroppedBackups(options);
    this.#outlook = {
      position: { rank: 0, count: 1 },
      horizonMicros: Number.NEGATIVE_INFINITY,
      backupsNamed: (name) => this.#dropped.list(name),
    };
  }

  /** Counts only the volumes that are not open on this node. */
  get failingCount(): number {
    const failing = this.#storeError === null ? this.#failing : this.#backups;
    return failing.size - [...this.#held.values()].filter(({ log }) => failing.has(log.volume)).length;
  }

  stateOf(volume: VolumeId): Pick<ClosedBackup, 'seen' | 'isComplete' | 'error'> | null {
    const backup = this.#backups.get(volume);
    if (backup === undefined) return null;
    return { seen: backup.seen, isComplete: backup.isComplete, error: this.#storeError ?? backup.error };
  }

  /** Takes over from a backup whose epoch on this node has ended. */
  onFinished({ log, survey, error, backupName }: VolumeBackup): void {
    const { volume } = log;
    const backup = this.#backups.get(volume) ?? new ClosedBackup(this.#options, namedOf(log), backupName);
    this.#backups.set(volume, backup);
    backup.seen = backup.backupName === backupName ? seenIn(survey) : null;
    backup.isComplete = backup.seen?.label?.isFinished === true;
    this.#noteOutcome(backup, backup.isComplete ? null : error);
    this.#elsewhere.delete(volume);
    this.#changed.add(volume);
  }

  /** Call it if no compute node has reported the volume as open. */
  onReportedClosed(volume: VolumeId): void {
    this.#elsewhere.doubt(volume);
  }

  /** Call it if the backup of a dropped volume could not be marked. */
  onUnmarked(backupName: string): void {
    this.#dropped.checkSoon(backupName);
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Returns false if it ran out of time. A long backlog thus does not keep new changes waiting. */
  async run(): Promise<boolean> {
    const { directory, limits, timers } = this.#options;
    const errors: unknown[] = [];
    await directory.listing.refresh().catch((error: unknown) => errors.push(error));
    // Later changes go ahead of the first look at all volumes.
    const dueMs = this.#backups.size === 0 ? this.#nowMs() : 0;
    await drain(timers, this.#changed, async (volume) => this.#follow(volume, dueMs));
    if (this.#nowMs() >= this.#listAtMs) await this.#listStore();
    for (const held of this.#held.values()) if (this.#storeError !== null || held.hasOldFacts) held.wake();
    if (this.#storeError !== null) throw this.#storeError;
    if (this.#nowMs() >= this.#outlookAtMs)
      await this.#renewOutlook().catch((error: unknown) => errors.push(error));
    for (const volume of await this.#elsewhere.takeReleased((one) => this.#otherPrimaryOf(one)))
      this.#agenda.set(volume, 0);
    const nowMs = this.#nowMs();
    const isOver = (): boolean => this.#isStopped || this.#nowMs() >= nowMs + limits.sweepMs;
    for (const volume of this.#agenda.takeDue(nowMs)) {
      await this.#lookAfter(volume);
      if (isOver()) break;
    }
    if (!this.#isStopped) await this.#dropped.run(this.#outlook.horizonMicros, isOver);
    if (errors.length > 0) throw errors[0];
    return !isOver();
  }

  #follow(volume: VolumeId, dueMs: number): void {
    const { directory, isIncluded } = this.#options;
    const named = directory.listing.named(volume);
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
    if (named === null || name === null || !isIncluded(name)) return;
    const backup = this.#backups.get(volume) ?? new ClosedBackup(this.#options, named, name);
    backup.named = named;
    this.#backups.set(volume, backup);
    this.#agenda.advance(volume, dueMs);
  }

  /** Detects a store that was emptied, replaced or is unavailable. */
  async #listStore(): Promise<void> {
    const { archive, limits } = this.#options;
    try {
      const stored = new Set(await archive.names());
      this.#storeError = null;
      this.#listAtMs =
        this.#nowMs() + Math.min(limits.surveyMs, Math.floor(stored.size / NAMES_PER_SWEEP) * limits.sweepMs);
      this.#dropped.noteStored(stored);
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
    this.#outlookAtMs = this.#nowMs() + limits.surveyMs;
  }

  async #lookAfter(volume: VolumeId): Promise<void> {
    const backup = this.#backups.get(volume);
    if (backup === undefined || this.#elsewhere.has(volume)) return;
    if (this.#held.get(backup.named.name)?.log.volume === volume) return;
    // Unless the backup comes to rest, the next sweep looks again.
    this.#agenda.set(volume, this.#nowMs() + this.#options.limits.retryMs);
    try {
      const need = await backup.assess(this.#outlook);
      this.#noteOutcome(backup, null);
      if (need === 'nothing') this.#agenda.set(volume, this.#nowMs() + Math.max(1, backup.restsForMs));
      else await this.#visit(backup, need === 'repair');
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      if (error.code !== 'VOLUME_HELD') this.#noteOutcome(backup, error);
    }
  }

  async #visit(backup: ClosedBackup, isDamaged: boolean): Promise<void> {
    const { volumes } = this.#options;
    const { name, volume } = backup.named;
    const primary = await this.#otherPrimaryOf(volume);
    if (primary !== undefined) {
      this.#elsewhere.add(volume, primary);
      this.#failing.delete(volume);
      backup.forget();
    } else if (!this.#isStopped && volumes.isVacant(name)) {
      await volumes.visit(name, async () => {
        if (isDamaged) await this.#held.get(name)?.verify();
        await this.#held.get(name)?.settle();
      });
    }
  }

  async #otherPrimaryOf(volume: VolumeId): Promise<string | undefined> {
    const backup = this.#backups.get(volume);
    return backup && (await this.#options.volumes.primaryElsewhere(backup.named))?.computeId;
  }

  #noteOutcome(backup: ClosedBackup, error: TidemarkError | null): void {
    backup.error = error;
    if (error !== null || backup.seen?.label?.verified?.problem != null)
      this.#failing.add(backup.named.volume);
    else this.#failing.delete(backup.named.volume);
  }

  #nowMs(): number {
    return this.#options.clock.now().monotonicMs;
  }
}

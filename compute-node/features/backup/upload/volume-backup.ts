/**
 * Runs one volume's backup during one epoch of its primary. Two tasks run concurrently, so that a long copy
 * does not delay the log: one uploads commits as they become durable, and the other does all maintenance.
 * With nothing left to do the backup rests, without a timer, until a commit, a request or the sweep wakes it. If
 * the volume has not changed since an earlier epoch, it rests without having contacted the store.
 */
import type { State } from '../../../../src/backup/piece.ts';
import { openingOf } from '../../../../src/backup/states.ts';
import { undoing } from '../../../../src/base/cleanup.ts';
import { isTidemarkError, type TidemarkError } from '../../../../src/base/errors.ts';
import type { Lsn } from '../../../../src/log/lsn.ts';
import { headRun } from '../../../../src/timeline/visibility.ts';
import { pause } from '../../../cluster/io/pause.ts';
import type { AdministeredLog } from '../../../log/volume-log.ts';
import { type Verification, verificationDueMicros } from '../archive/label.ts';
import { type Seen, seenIn } from '../archive/seen.ts';
import { type BackupSummary, summaryOf } from '../archive/summary.ts';
import { passesSpotCheck } from '../archive/spot-check.ts';
import type { ArchiveSurvey } from '../archive/volume-archive.ts';
import { Backlog } from './backlog.ts';
import { BackgroundTask } from './background-task.ts';
import type { BackupPermits } from './permits.ts';
import type { BackupContext } from './context.ts';
import { BackupInventory } from './inventory.ts';
import { type BackupTenure, hasHole, lacksOnlyOpenings, repair, withOpenings } from './repair.ts';
import { type CopyProgress, PageCopies } from './page-copies.ts';
import {
  copyBaseIfDue,
  copySnapshots,
  deleteExpired,
  isUnchanged,
  mergeLogs,
  missingSnapshots,
  relist,
  verify,
} from './maintenance.ts';
import { namedOf } from '../../../cluster/io/volume-registers.ts';
import { originsIn, readAncestry } from '../../../timelines/origin.ts';
import type { Exclusions } from './exclusions.ts';
import { readFacts } from './volume-facts.ts';

const LOOK_MS = 20;

/** Looks after the backups of a compute node while they rest. */
export interface BackupSupervisor {
  readonly permits: BackupPermits;
  readonly exclusions: Exclusions;
  /** Why the store could not be reached at the last attempt. */
  readonly storeError: TidemarkError | null;
  /** Returns what is known of the backup, if that proves that the volume's opening leaves nothing to do. */
  recall(backup: VolumeBackup): Promise<Seen | null>;
  /** Tells the other nodes of a loss, so that they finish its repair if this primary cannot. */
  beforeRelabel(backup: VolumeBackup, inventory: BackupInventory): Promise<void>;
  onActive(backup: VolumeBackup): void;
  onTemporary(backup: VolumeBackup): void;
  onResting(backup: VolumeBackup, seen: Seen): void;
}

export class VolumeBackup {
  readonly log: AdministeredLog;
  /** Resolves after the epoch's end and the last upload: with the complete backup, or else with null. */
  readonly finished: Promise<Seen | null>;
  readonly #supervisor: BackupSupervisor;
  readonly #context: BackupContext;
  readonly backupName: string;
  readonly #backlog: Backlog;
  readonly #shipping: BackgroundTask;
  readonly #maintaining: BackgroundTask;
  #opening: Promise<BackupTenure> | null = null;
  #epoch: BackupTenure | null = null;
  #ended: TidemarkError | null = null;
  /** The numbers of the last maintenance round that started and of the last one that left nothing missing. */
  #round = 0;
  #completeRound = 0;
  #surveyedAtMs = Number.NEGATIVE_INFINITY;
  #isVerificationWanted = false;
  #wantsOpenings = false;
  /** True if something was committed or requested since the last round began. */
  #isWoken = false;
  #isInspectionDue = false;
  #isResting = false;
  /** Null until it is known. A temporary volume's backup rests and discards its commits, until a user adopts it. */
  #isTemporary: boolean | null = null;
  /** True if the next trial restore needs no permit, because a caller is waiting for it. */
  #isAwaited = false;
  /** The backup's contents when it last came to rest, and the supervisor's error from before that. */
  #seen: Seen | null = null;
  #pastStoreError: TidemarkError | null = null;
  readonly #onTrialGranted = (): void => this.#resume();
  /** The time since which the oldest commit that is not yet restorable has waited. */
  #behindSinceMs: number | null;

  /** Must be called before any commit is submitted to `log`. */
  constructor(
    context: BackupContext,
    log: AdministeredLog,
    backupName: string,
    supervisor: BackupSupervisor,
  ) {
    const { uploads, rounds } = supervisor.permits;
    this.#supervisor = supervisor;
    this.backupName = backupName;
    this.#context = context;
    this.log = log;
    this.#behindSinceMs = this.#nowMs();
    this.#backlog = new Backlog(openingOf(headRun(log.past.manifest.runs)), context.limits);
    this.#shipping = new BackgroundTask(
      context,
      `uploading the log of '${log.name}'`,
      () => this.#ship(),
      uploads,
    );
    this.#maintaining = new BackgroundTask(
      context,
      `the backup of '${log.name}'`,
      () => this.#maintain(),
      rounds,
    );
    log.onSubmitted(({ changes }, { cpl, commitTimeMicros }) =>
      this.#backlog.onSubmitted({ lsn: cpl, micros: commitTimeMicros, changes }),
    );
    log.onSpanSubmitted(({ cpl, commitTimeMicros }) =>
      this.#backlog.onSubmitted({ lsn: cpl, micros: commitTimeMicros }),
    );
    log.onVdl((vdl) => {
      this.#backlog.onVdl(vdl);
      this.#chargeBacklog();
      if (this.#isResting && !this.isTemporary) this.wake(context.limits.roundMs);
      this.#behindSinceMs ??= this.#nowMs();
      const { usedBytes, limitBytes } = context.links.budgets.backlog;
      const isDue = this.#backlog.hasBatch || usedBytes > limitBytes / 2;
      this.#shipping.within(isDue ? 0 : context.limits.intervalMs);
    });
    this.finished = new Promise((resolve) => log.onEnded((reason) => resolve(this.#finish(reason))));
    this.#resume();
  }

  /** The backup's known contents, or null until the store has responded. */
  get survey(): ArchiveSurvey | null {
    return this.#epoch?.inventory ?? null;
  }

  get summary(): BackupSummary | null {
    return this.survey === null || this.#isResting ? (this.#seen?.summary ?? null) : summaryOf(this.survey);
  }

  get seen(): Seen | null {
    return this.#seen;
  }

  get isResting(): boolean {
    return this.#isResting;
  }

  get isTemporary(): boolean {
    return this.#isTemporary === true;
  }

  get isFailing(): boolean {
    return this.error !== null || (this.survey ?? this.#seen)?.label?.verified?.problem != null;
  }

  /** The newest restorable state, or null until the store has responded. */
  get newest(): State | null {
    return this.#epoch?.inventory.newest ?? null;
  }

  get lagMs(): number {
    return this.#behindSinceMs === null ? 0 : this.#nowMs() - this.#behindSinceMs;
  }

  get copying(): CopyProgress | null {
    return this.#epoch?.copies.progress ?? null;
  }

  get error(): TidemarkError | null {
    const { storeError } = this.#supervisor;
    if (this.#isResting) return storeError === this.#pastStoreError ? null : storeError;
    return this.#shipping.error ?? this.#maintaining.error;
  }

  /** True if closing the volume now would discard work in progress. */
  get isBusy(): boolean {
    const { isRunning, isQueued } = this.#maintaining;
    return this.copying !== null || ((isRunning || isQueued) && this.error === null);
  }

  /** Returns true if every durable commit has been uploaded, and no other primary has made any. */
  async hasAllCommits(): Promise<boolean> {
    await this.log.confirmReadable();
    return this.#behindSinceMs === null;
  }

  /** Starts a round of maintenance within `delayMs`. */
  wake(delayMs = 0): void {
    this.#isWoken = true;
    this.#resume(delayMs);
  }

  /** Call it if the backup rests on an entry of the index that has been replaced. */
  recallAgain(): void {
    this.#seen = null;
    this.#resume();
  }

  /** Call it when the cluster has begun a new lineage. */
  beginAgain(): void {
    this.#opening = null;
    this.#epoch = null;
    this.#seen = null;
    this.#behindSinceMs ??= this.#nowMs();
    this.wake();
  }

  /** Looks for lost, damaged and expired objects, which takes fewer requests than a full round. */
  inspect(): void {
    this.#isInspectionDue = true;
    this.#resume();
  }

  /** Starts a trial restore that reads all pieces and repairs the damage. */
  suspect(): void {
    this.#isVerificationWanted = true;
    this.wake();
  }

  /**
   * Returns true once everything durable now is restorable, including snapshots. Returns false if the timeout
   * or the end of the epoch comes first.
   */
  catchUp(timeoutMs: number): Promise<boolean> {
    this.#wantsOpenings = true;
    this.wake();
    this.#maintaining.urge();
    return this.flush(timeoutMs);
  }

  /** Works like `catchUp`, but leaves a resting backup alone, and uploads no openings. */
  async flush(timeoutMs: number): Promise<boolean> {
    if (this.#isResting) return true;
    const { lsn } = this.#backlog.durable;
    const round = this.#round;
    if (!this.#backlog.isEmpty) this.#shipping.within(0);
    if (this.#epoch === null) this.#resume();
    else this.wake();
    const isDone = (): boolean => this.#isResting || (this.#completeRound > round && this.#has(lsn));
    await this.#until(() => isDone() || this.#ended !== null, timeoutMs);
    return isDone();
  }

  /** Resolves when the backup is idle or failing. */
  async settle(): Promise<void> {
    await this.flush(this.#context.limits.timeoutMs);
    await this.#until(() => !this.isBusy);
  }

  /** Works like `settle` without waiting for permits. The sweep limits its visits itself. */
  async visit(): Promise<void> {
    this.#isAwaited = true;
    if (!this.#isResting) this.#maintaining.urge();
    await this.settle();
    this.#isAwaited = false;
  }

  /** Runs a trial restore now. Rejects with the error that prevented it from running. */
  async verify(): Promise<Verification> {
    await this.catchUp(this.#context.limits.timeoutMs);
    const before = this.#maintaining.error;
    const obstacle = () =>
      this.#ended ?? (this.#maintaining.error === before ? null : this.#maintaining.error);
    this.suspect();
    this.#isAwaited = true;
    this.#maintaining.urge();
    await this.#until(() => !this.#isVerificationWanted || obstacle() !== null);
    const verified = this.#isVerificationWanted ? null : this.survey?.label?.verified;
    this.#isVerificationWanted = false;
    this.#isAwaited = false;
    if (verified == null) throw obstacle();
    return verified;
  }

  #resume(delayMs = 0): void {
    this.#endRest();
    this.#maintaining.within(delayMs);
  }

  #endRest(): void {
    this.#isResting = false;
    if (this.#ended === null) this.#supervisor.onActive(this);
  }

  #has(lsn: Lsn): boolean {
    const epoch = this.#epoch;
    if (epoch === null) return false;
    return (this.newest?.lsn ?? -1) >= lsn || (!epoch.wantsOpenings() && lacksOnlyOpenings(epoch, lsn));
  }

  #open(): Promise<BackupTenure> {
    const { log } = this;
    const context = this.#context;
    if (this.#opening !== null) return this.#opening;
    const opening: Promise<BackupTenure> = BackupInventory.open(context, log, this.backupName).then(
      (inventory) => {
        // The cluster has begun a new lineage meanwhile.
        if (this.#opening !== opening) return this.#open();
        const copies = new PageCopies(context, log, inventory.archive);
        const wantsOpenings = (): boolean => this.#wantsOpenings;
        this.#epoch = { context, log, backlog: this.#backlog, inventory, copies, wantsOpenings };
        return this.#epoch;
      },
      (error: unknown) => {
        if (this.#opening === opening) this.#opening = null;
        throw error;
      },
    );
    this.#opening = opening;
    return opening;
  }

  async #checkTemporary(): Promise<boolean> {
    const found = await this.#supervisor.exclusions.has(namedOf(this.log));
    // A later read may have seen the adoption first.
    this.#isTemporary = found && this.#isTemporary !== false;
    return this.#isTemporary;
  }

  #chargeBacklog(): void {
    this.#context.links.budgets.backlog.set(this.#backlog, this.log.volume, this.#backlog.memoryBytes);
  }

  #discardBacklog(): void {
    this.#backlog.uploading = null;
    this.#backlog.shed();
    this.#chargeBacklog();
  }

  async #ship(): Promise<void> {
    if (this.#isTemporary ?? (await this.#checkTemporary())) return this.#discardBacklog();
    const epoch = await this.#open();
    const takenAtMs = this.#nowMs();
    const { lsn } = this.#backlog.durable;
    const next = () => (this.#backlog.start.lsn < lsn ? this.#backlog.oldest() : null);
    for (let batch = next(); batch !== null; batch = next()) {
      const { from, to, steps } = withOpenings(epoch, batch);
      this.#backlog.uploading = batch;
      try {
        epoch.inventory.append(await epoch.inventory.archive.putLog({ from, to, level: 0 }, steps));
      } finally {
        this.#backlog.uploading = null;
      }
      this.#backlog.done(batch);
      this.#chargeBacklog();
      this.wake(this.#context.limits.roundMs);
    }
    if (!hasHole(epoch)) {
      this.#behindSinceMs = this.#backlog.isEmpty ? null : takenAtMs;
      return;
    }
    this.wake();
    // Having nothing left to upload is no sign that the store has returned.
    if (this.#backlog.isShed && this.#shipping.error !== null) throw this.#shipping.error;
  }

  async #maintain(): Promise<void> {
    if (this.#isTemporary !== false && (await this.#checkTemporary())) {
      this.#isResting = true;
      return this.#supervisor.onTemporary(this);
    }
    if (this.#isUntouched) {
      const seen = this.#seen ?? (await this.#supervisor.recall(this));
      if (seen !== null && this.#isUntouched) return this.#rest(seen);
    }
    this.#endRest();
    await this.#runRound().catch(
      undoing(() => this.#supervisor.permits.trials.release(this.#onTrialGranted)),
    );
  }

  get #isUntouched(): boolean {
    return this.#round === 0 && !this.#isWoken && this.log.headLsn === this.#runOpening.lsn;
  }

  get #runOpening(): State {
    return openingOf(headRun(this.log.past.manifest.runs));
  }

  async #runRound(): Promise<void> {
    const isUpdateDue = this.#isWoken || this.#round === 0 || this.error !== null;
    const isInspectionDue = this.#isInspectionDue;
    this.#isWoken = false;
    this.#isInspectionDue = false;
    this.#round += 1;
    const epoch = await this.#open();
    if (isUpdateDue || (isInspectionDue && !(await this.#passesInspection(epoch))))
      await this.#updateBackup(epoch);
    await copyBaseIfDue(epoch);
    const isTrialWaiting = !(await this.#runTrialIfDue(epoch));
    const { label, newest } = epoch.inventory;
    if (hasHole(epoch)) this.wake();
    else if (missingSnapshots(epoch).length > 0 || label.checkedLsn !== (newest?.lsn ?? null))
      this.wake(this.#context.limits.roundMs);
    else if (!this.#isWoken && !isTrialWaiting && this.#backlog.isEmpty) this.#rest(seenIn(epoch.inventory));
  }

  /** Returns false if the trial must wait for its permit, which then starts another round. */
  async #runTrialIfDue(epoch: BackupTenure): Promise<boolean> {
    const { trials } = this.#supervisor.permits;
    if (this.#ended === null && (this.#isVerificationWanted || this.#untilTrialMs(epoch) <= 0)) {
      if (!trials.request(this.#onTrialGranted) && !this.#isAwaited) return false;
      await verify(epoch, this.#isVerificationWanted);
      this.#isVerificationWanted = false;
    }
    trials.release(this.#onTrialGranted);
    return true;
  }

  #rest(seen: Seen): void {
    this.#isResting = true;
    this.#behindSinceMs = null;
    this.#seen = { ...seen, run: { opening: this.#runOpening, isFinished: false } };
    if (this.#epoch !== null) this.#pastStoreError = this.#supervisor.storeError;
    this.#supervisor.onResting(this, this.#seen);
  }

  async #passesInspection(epoch: BackupTenure): Promise<boolean> {
    const { clock, limits } = this.#context;
    const { inventory } = epoch;
    const turn = Math.floor(clock.now().wallMicros / 1_000 / limits.restMs);
    if ((await isUnchanged(epoch)) && !(await inventory.archive.hasLostLabel())) {
      if (limits.verifyMs === 0 || (await passesSpotCheck(inventory, turn))) return true;
      this.#isVerificationWanted = true;
    }
    this.#surveyedAtMs = Number.NEGATIVE_INFINITY;
    return false;
  }

  async #updateBackup(epoch: BackupTenure): Promise<void> {
    const { directory, limits, archive } = this.#context;
    const { inventory } = epoch;
    // A store may have lost objects during a failure, so an error also triggers a listing.
    const isSurveyDue =
      this.#nowMs() - this.#surveyedAtMs >= limits.surveyMs ||
      this.#isVerificationWanted ||
      this.error !== null ||
      (await inventory.archive.hasLostLabel());
    // The first round needs no listing, because opening the backup has just made one.
    const isListingDue = isSurveyDue && this.#round > 1;
    if (isListingDue) await archive.codec.prepare();
    const damaged = isListingDue ? await relist(epoch) : [];
    const facts = await readFacts(directory, namedOf(this.log));
    // A full store accepts nothing until something is deleted. The later call reports any error from this.
    if (this.error !== null) await deleteExpired(epoch, facts, damaged).catch(() => undefined);
    await this.#supervisor.beforeRelabel(this, inventory);
    const lacksAncestry = inventory.label.ancestry === undefined;
    const ancestry = lacksAncestry && { ancestry: await readAncestry(originsIn(directory), this.log.volume) };
    await inventory.relabel({ ...facts, ...ancestry });
    if (hasHole(epoch)) this.#behindSinceMs ??= this.#nowMs();
    await repair(epoch);
    if (this.#backlog.isEmpty) this.#behindSinceMs = null;
    await copySnapshots(epoch);
    this.#completeRound = this.#round;
    if (isSurveyDue) {
      await deleteExpired(epoch, facts, damaged);
      this.#surveyedAtMs = this.#nowMs();
    }
    await mergeLogs(epoch);
  }

  #untilTrialMs({ inventory }: BackupTenure): number {
    const { clock, limits } = this.#context;
    return (
      (verificationDueMicros(inventory.label, inventory.newest, limits) - clock.now().wallMicros) / 1_000
    );
  }

  async #finish(reason: TidemarkError): Promise<Seen | null> {
    this.#ended = reason;
    this.#maintaining.stop();
    this.#supervisor.permits.trials.release(this.#onTrialGranted);
    if (!this.#backlog.isEmpty) this.#shipping.within(0);
    const isAtRest = (): boolean => this.#backlog.isEmpty && !this.#maintaining.isRunning;
    await this.#until(isAtRest, this.#context.limits.timeoutMs);
    this.#shipping.stop();
    const wasAtRest = isAtRest();
    this.#discardBacklog();
    const epoch = this.#epoch;
    const { headLsn } = this.log;
    const run = { opening: this.#runOpening, isFinished: true };
    // The next primary may still recover commits that were submitted but never acknowledged.
    if (headLsn !== this.#backlog.durable.lsn) return null;
    if (this.#isResting && this.#seen !== null) return { ...this.#seen, run };
    if (epoch === null || !wasAtRest || this.#completeRound === 0) return null;
    if (!this.#has(headLsn) || missingSnapshots(epoch).length > 0) return null;
    try {
      // A finished label promises a piece for the epoch's opening.
      await epoch.inventory.relabel({ isFinished: this.newest?.lsn === headLsn });
      return { ...seenIn(epoch.inventory), run };
    } catch (error) {
      // A later sweep opens the volume again.
      if (!isTidemarkError(error)) throw error;
      return null;
    }
  }

  async #until(isDone: () => boolean, timeoutMs = Number.POSITIVE_INFINITY): Promise<void> {
    const untilMs = this.#nowMs() + timeoutMs;
    while (!isDone() && this.#nowMs() < untilMs) await pause(this.#context.timers, LOOK_MS);
  }

  #nowMs(): number {
    return this.#context.clock.now().monotonicMs;
  }
}

/**
 * Runs one volume's backup during one epoch of its primary. Two tasks run concurrently, so that a long copy
 * does not delay the log: one uploads commits as they become durable, and the other does all maintenance.
 * Without commits, maintenance rests between inspections, until the sweep or a request wakes it.
 */
import type { State } from '../../../src/backup/piece.ts';
import { openingOf } from '../../../src/backup/states.ts';
import { isTidemarkError, type TidemarkError } from '../../../src/base/errors.ts';
import { headRun } from '../../../src/timeline/visibility.ts';
import { pause } from '../../cluster/io/pause.ts';
import type { AdministeredLog } from '../../log/volume-log.ts';
import { type Verification, verificationDueMicros } from '../archive/label.ts';
import { passesSpotCheck } from '../archive/spot-check.ts';
import type { ArchiveSurvey } from '../archive/volume-archive.ts';
import { Backlog } from './backlog.ts';
import { BackgroundTask } from './background-task.ts';
import type { BackupContext } from './context.ts';
import { BackupInventory } from './inventory.ts';
import { type BackupTenure, hasHole, repair } from './repair.ts';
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
import { namedOf } from '../../cluster/io/volume-registers.ts';
import { hasFacts, listedFacts, readFacts } from './volume-facts.ts';

const LOOK_MS = 20;

export class VolumeBackup {
  readonly log: AdministeredLog;
  /** Resolves when the epoch has ended and the backlog has been uploaded or abandoned. */
  readonly finished: Promise<void>;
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
  /** True if nothing was uploaded or requested since the last round began. */
  #isResting = false;
  /** The time since which the oldest commit that is not yet restorable has waited. */
  #behindSinceMs: number | null;

  /** Must be called before any commit is submitted to `log`. */
  constructor(context: BackupContext, log: AdministeredLog, backupName = log.name) {
    this.backupName = backupName;
    this.#context = context;
    this.log = log;
    this.#behindSinceMs = this.#nowMs();
    this.#backlog = new Backlog(openingOf(headRun(log.past.manifest.runs)), context.limits);
    this.#shipping = new BackgroundTask(context, `uploading the log of '${log.name}'`, () => this.#ship());
    this.#maintaining = new BackgroundTask(context, `the backup of '${log.name}'`, () => this.#maintain());
    log.onSubmitted(({ changes }, { cpl, commitTimeMicros }) =>
      this.#backlog.onSubmitted({ lsn: cpl, micros: commitTimeMicros, changes }),
    );
    log.onSpanSubmitted(({ cpl, commitTimeMicros }) =>
      this.#backlog.onSubmitted({ lsn: cpl, micros: commitTimeMicros }),
    );
    log.onVdl((vdl) => {
      this.#backlog.onVdl(vdl);
      this.#behindSinceMs ??= this.#nowMs();
      this.#shipping.within(this.#backlog.hasBatch ? 0 : context.limits.intervalMs);
    });
    this.finished = new Promise((resolve) => log.onEnded((reason) => resolve(this.#finish(reason))));
    this.#maintaining.within(0);
  }

  /** The backup's known contents, or null until the store has responded. */
  get survey(): ArchiveSurvey | null {
    return this.#epoch?.inventory ?? null;
  }

  /** The newest restorable state. */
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
    return this.#shipping.error ?? this.#maintaining.error;
  }

  /** True if the listing shows metadata that the label lacks, because another compute node has changed it. */
  get hasOldFacts(): boolean {
    const facts = listedFacts(this.#context.directory, this.log.volume);
    return this.#epoch !== null && facts !== null && !hasFacts(this.#epoch.inventory.label, facts);
  }

  /** True if closing the volume now would discard work in progress. */
  get isBusy(): boolean {
    return this.copying !== null || (this.#maintaining.isRunning && this.error === null);
  }

  /** Starts a round of maintenance within `delayMs`. */
  wake(delayMs = 0): void {
    this.#isResting = false;
    this.#maintaining.within(delayMs);
  }

  /**
   * Returns true once everything durable now is restorable, including snapshots. Returns false if the timeout
   * or the end of the epoch comes first.
   */
  catchUp(timeoutMs: number): Promise<boolean> {
    const { lsn } = this.#backlog.durable;
    const round = this.#round;
    this.#shipping.within(0);
    this.wake();
    const isDone = (): boolean => this.#completeRound > round && (this.newest?.lsn ?? -1) >= lsn;
    return this.#until(() => isDone() || this.#ended !== null, timeoutMs).then(isDone);
  }

  /** Resolves when the backup is idle or failing. */
  async settle(): Promise<void> {
    await this.catchUp(this.#context.limits.timeoutMs);
    await this.#until(() => !this.isBusy);
  }

  /** Runs a trial restore now. Rejects with the error that prevented it from running. */
  async verify(): Promise<Verification> {
    await this.catchUp(this.#context.limits.timeoutMs);
    const before = this.#maintaining.error;
    const obstacle = () =>
      this.#ended ?? (this.#maintaining.error === before ? null : this.#maintaining.error);
    this.#isVerificationWanted = true;
    this.wake();
    await this.#until(() => !this.#isVerificationWanted || obstacle() !== null);
    const verified = this.#isVerificationWanted ? null : this.survey?.label?.verified;
    this.#isVerificationWanted = false;
    if (verified == null) throw obstacle();
    return verified;
  }

  #open(): Promise<BackupTenure> {
    const { log } = this;
    const context = this.#context;
    this.#opening ??= BackupInventory.open(context, log, this.backupName).then(
      (inventory) => {
        const copies = new PageCopies(context, log, inventory.archive);
        this.#epoch = { context, log, backlog: this.#backlog, inventory, copies };
        return this.#epoch;
      },
      (error: unknown) => {
        this.#opening = null;
        throw error;
      },
    );
    return this.#opening;
  }

  async #ship(): Promise<void> {
    const epoch = await this.#open();
    const takenAtMs = this.#nowMs();
    const { lsn } = this.#backlog.durable;
    const next = () => (this.#backlog.start.lsn < lsn ? this.#backlog.oldest() : null);
    for (let batch = next(); batch !== null; batch = next()) {
      const { from, to, steps } = batch;
      epoch.inventory.append(await epoch.inventory.archive.putLog({ from, to, level: 0 }, steps));
      this.#backlog.done(batch);
      this.wake(this.#context.limits.roundMs);
    }
    if (hasHole(epoch)) this.wake();
    else this.#behindSinceMs = this.#backlog.isEmpty ? null : takenAtMs;
  }

  async #maintain(): Promise<void> {
    const { limits } = this.#context;
    const wasResting = this.#isResting && this.error === null;
    this.#isResting = true;
    this.#round += 1;
    const epoch = await this.#open();
    if (!wasResting || !(await this.#passesInspection(epoch))) await this.#updateBackup(epoch);
    await copyBaseIfDue(epoch);
    if (this.#isVerificationWanted || this.#untilTrialMs(epoch) <= 0) {
      await verify(epoch, this.#isVerificationWanted);
      this.#isVerificationWanted = false;
    }
    const { label, newest } = epoch.inventory;
    if (hasHole(epoch)) this.wake();
    else if (missingSnapshots(epoch).length > 0 || label.checkedLsn !== (newest?.lsn ?? null))
      this.wake(limits.roundMs);
    else
      this.#maintaining.within(Math.max(limits.roundMs, Math.min(limits.restMs, this.#untilTrialMs(epoch))));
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
    await inventory.relabel(facts);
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

  async #finish(reason: TidemarkError): Promise<void> {
    this.#ended = reason;
    this.#maintaining.stop();
    if (!this.#backlog.isEmpty) this.#shipping.within(0);
    const isAtRest = (): boolean => this.#backlog.isEmpty && !this.#maintaining.isRunning;
    await this.#until(isAtRest, this.#context.limits.timeoutMs);
    this.#shipping.stop();
    const epoch = this.#epoch;
    if (epoch === null || !isAtRest() || this.#completeRound === 0) return;
    // The next primary may still recover commits that were submitted but never acknowledged.
    if (this.newest?.lsn !== this.log.headLsn || missingSnapshots(epoch).length > 0) return;
    await epoch.inventory.relabel({ isFinished: true }).catch((error: unknown) => {
      // If this label is not written, a later sweep opens the volume again.
      if (!isTidemarkError(error)) throw error;
    });
  }

  async #until(isDone: () => boolean, timeoutMs = Number.POSITIVE_INFINITY): Promise<void> {
    const untilMs = this.#nowMs() + timeoutMs;
    while (!isDone() && this.#nowMs() < untilMs) await pause(this.#context.timers, LOOK_MS);
  }

  #nowMs(): number {
    return this.#context.clock.now().monotonicMs;
  }
}

/**
 * Runs one volume's backup during one epoch of its primary. Two tasks run concurrently, so that a long copy
 * does not delay the log: one uploads commits as they become durable, and the other does all maintenance.
 */
import type { State } from '../../../src/backup/piece.ts';
import { openingOf } from '../../../src/backup/states.ts';
import { isTidemarkError, type TidemarkError } from '../../../src/base/errors.ts';
import { headRun } from '../../../src/timeline/visibility.ts';
import { pause } from '../../cluster/io/pause.ts';
import type { AdministeredLog } from '../../log/volume-log.ts';
import { isVerificationDue, type Verification } from '../archive/label.ts';
import type { ArchiveSurvey } from '../archive/volume-archive.ts';
import { Backlog } from './backlog.ts';
import { Chore } from './background-task.ts';
import type { BackupContext } from './context.ts';
import { BackupHoldings } from './inventory.ts';
import { type BackupTerm, hasHole, mend } from './repair.ts';
import { type CopyProgress, PageCopies } from './page-copies.ts';
import {
  copyBaseIfDue,
  copySnapshots,
  deleteExpired,
  mergeLogs,
  missingSnapshots,
  relist,
  verify,
} from './maintenance.ts';
import { namedOf, readFacts } from './volume-facts.ts';

const LOOK_MS = 20;

export class VolumeBackup {
  readonly log: AdministeredLog;
  /** Resolves when the epoch has ended and the backlog has been uploaded or abandoned. */
  readonly finished: Promise<void>;
  readonly #context: BackupContext;
  readonly #backlog: Backlog;
  readonly #shipping: Chore;
  readonly #tending: Chore;
  #opening: Promise<BackupTerm> | null = null;
  #term: BackupTerm | null = null;
  #ended: TidemarkError | null = null;
  /** The numbers of the last maintenance round that started and of the last one that left nothing missing. */
  #round = 0;
  #completeRound = 0;
  #surveyedAtMs = Number.NEGATIVE_INFINITY;
  #isVerificationWanted = false;
  /** The time since which the oldest commit that is not yet restorable has waited. */
  #behindSinceMs: number | null;

  /** Must be called before any commit is submitted to `log`. */
  constructor(context: BackupContext, log: AdministeredLog) {
    this.#context = context;
    this.log = log;
    this.#behindSinceMs = this.#nowMs();
    this.#backlog = new Backlog(openingOf(headRun(log.past.manifest.runs)), context.limits);
    this.#shipping = new Chore(context, `uploading the log of '${log.name}'`, () => this.#ship());
    this.#tending = new Chore(context, `the backup of '${log.name}'`, () => this.#tend());
    log.onSubmitted(({ changes }, { cpl, commitTimeMicros }) =>
      this.#backlog.onSubmitted({ lsn: cpl, micros: commitTimeMicros, changes }),
    );
    log.onVdl((vdl) => {
      this.#backlog.onVdl(vdl);
      this.#behindSinceMs ??= this.#nowMs();
      this.#shipping.within(this.#backlog.hasBatch ? 0 : context.limits.intervalMs);
    });
    this.finished = new Promise((resolve) => log.onEnded((reason) => resolve(this.#finish(reason))));
    this.#tending.within(0);
  }

  /** The backup's known contents, or null until the store has responded. */
  get survey(): ArchiveSurvey | null {
    return this.#term?.holdings ?? null;
  }

  /** The newest restorable state. */
  get newest(): State | null {
    return this.#term?.holdings.newest ?? null;
  }

  get lagMs(): number {
    return this.#behindSinceMs === null ? 0 : this.#nowMs() - this.#behindSinceMs;
  }

  get copying(): CopyProgress | null {
    return this.#term?.copies.progress ?? null;
  }

  get error(): TidemarkError | null {
    return this.#shipping.error ?? this.#tending.error;
  }

  /** True if closing the volume now would discard work in progress. */
  get isBusy(): boolean {
    return this.copying !== null || (this.#tending.isRunning && this.error === null);
  }

  /**
   * Returns true once everything durable now is restorable, including snapshots. Returns false if the timeout
   * or the end of the epoch comes first.
   */
  catchUp(timeoutMs: number): Promise<boolean> {
    const { lsn } = this.#backlog.durable;
    const round = this.#round;
    this.#shipping.within(0);
    this.#tending.within(0);
    const isDone = (): boolean => this.#completeRound > round && (this.newest?.lsn ?? -1) >= lsn;
    return this.#until(() => isDone() || this.#ended !== null, timeoutMs).then(isDone);
  }

  /** Resolves when the backup is idle or failing. */
  async settle(): Promise<void> {
    await this.catchUp(this.#context.limits.patienceMs);
    await this.#until(() => !this.isBusy);
  }

  /** Runs a trial restore now. Rejects with the error that prevented it from running. */
  async verify(): Promise<Verification> {
    await this.catchUp(this.#context.limits.patienceMs);
    const before = this.#tending.error;
    const obstacle = () => this.#ended ?? (this.#tending.error === before ? null : this.#tending.error);
    this.#isVerificationWanted = true;
    this.#tending.within(0);
    await this.#until(() => !this.#isVerificationWanted || obstacle() !== null);
    const verified = this.#isVerificationWanted ? null : this.survey?.label?.verified;
    this.#isVerificationWanted = false;
    if (verified == null) throw obstacle();
    return verified;
  }

  #open(): Promise<BackupTerm> {
    const { log } = this;
    const context = this.#context;
    this.#opening ??= BackupHoldings.open(context, log).then(
      (holdings) => {
        const copies = new PageCopies(context, log, holdings.archive);
        this.#term = { context, log, backlog: this.#backlog, holdings, copies };
        return this.#term;
      },
      (error: unknown) => {
        this.#opening = null;
        throw error;
      },
    );
    return this.#opening;
  }

  async #ship(): Promise<void> {
    const term = await this.#open();
    const takenAtMs = this.#nowMs();
    const { lsn } = this.#backlog.durable;
    const next = () => (this.#backlog.start.lsn < lsn ? this.#backlog.oldest() : null);
    for (let batch = next(); batch !== null; batch = next()) {
      const { from, to, steps } = batch;
      term.holdings.append(await term.holdings.archive.putLog({ from, to, level: 0 }, steps));
      this.#backlog.done(batch);
    }
    if (hasHole(term)) this.#tending.within(0);
    else this.#behindSinceMs = this.#backlog.isEmpty ? null : takenAtMs;
  }

  async #tend(): Promise<void> {
    const { directory, limits, clock, archive } = this.#context;
    this.#round += 1;
    const term = await this.#open();
    const { holdings } = term;
    // A store may have lost objects during a failure, so an error also triggers a listing.
    const isSurveyDue =
      this.#nowMs() - this.#surveyedAtMs >= limits.surveyMs ||
      this.#isVerificationWanted ||
      this.error !== null ||
      (await holdings.archive.hasLostLabel());
    // The first round needs no listing, because opening the backup has just made one.
    const isListingDue = isSurveyDue && this.#round > 1;
    if (isListingDue) await archive.codec.prepare();
    const damaged = isListingDue ? await relist(term) : [];
    const facts = await readFacts(directory, namedOf(this.log));
    // A full store accepts nothing until something is deleted. The later call reports any error from this.
    if (this.error !== null) await deleteExpired(term, facts, damaged).catch(() => undefined);
    await holdings.relabel(facts);
    if (hasHole(term)) this.#behindSinceMs ??= this.#nowMs();
    await mend(term);
    if (this.#backlog.isEmpty) this.#behindSinceMs = null;
    await copySnapshots(term);
    this.#completeRound = this.#round;
    if (isSurveyDue) {
      await deleteExpired(term, facts, damaged);
      this.#surveyedAtMs = this.#nowMs();
    }
    await mergeLogs(term);
    await copyBaseIfDue(term);
    if (
      this.#isVerificationWanted ||
      isVerificationDue(holdings.label, clock.now().wallMicros, limits.verifyMs)
    ) {
      await verify(term, this.#isVerificationWanted);
      this.#isVerificationWanted = false;
    }
    this.#tending.within(hasHole(term) ? 0 : limits.roundMs);
  }

  async #finish(reason: TidemarkError): Promise<void> {
    this.#ended = reason;
    this.#tending.stop();
    if (!this.#backlog.isEmpty) this.#shipping.within(0);
    const isAtRest = (): boolean => this.#backlog.isEmpty && !this.#tending.isRunning;
    await this.#until(isAtRest, this.#context.limits.patienceMs);
    this.#shipping.stop();
    const term = this.#term;
    if (term === null || !isAtRest() || this.#completeRound === 0) return;
    // The next primary may still recover commits that were submitted but never acknowledged.
    if (this.newest?.lsn !== this.log.headLsn || missingSnapshots(term).length > 0) return;
    await term.holdings.relabel({ isFinished: true }).catch((error: unknown) => {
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

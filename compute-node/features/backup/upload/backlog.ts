/**
 * Buffers one epoch's commits between the writer and the store. Copying the records once into this buffer is
 * the only backup work on the commit path.
 *
 * Invariants
 * 1. Only commits at or below VDL are released for upload.
 * 2. No commit waits for the backlog. Above its size limit it drops the oldest commits, which leaves a hole
 *    (repair.ts). So does a large commit, whose records it never gets, and so does the node's budget
 *    for all backlogs, which takes all commits of the largest ones.
 */
import type { StateRange } from '../../../../src/backup/catalogue.ts';
import type { BackupLimits } from '../../../../src/backup/limits.ts';
import type { State } from '../../../../src/backup/piece.ts';
import { type Step, StepWriter } from '../../../../src/backup/steps.ts';
import type { Lsn } from '../../../../src/log/lsn.ts';
import type { KeptLog } from '../../../cluster/log-budgets.ts';

export interface LogBatch extends StateRange {
  readonly steps: Uint8Array;
}

export class Backlog implements KeptLog {
  readonly #limits: Pick<BackupLimits, 'pieceBytes' | 'backlogBytes'>;
  readonly #hardening: (Step | State)[] = [];
  readonly #batches: LogBatch[] = [];
  #open = new StepWriter();
  #openFrom: State;
  #durable: State;
  /** The batch that is being uploaded. Dropping it would free nothing. */
  uploading: LogBatch | null = null;
  /** True if commits were given up, and none has been uploaded since. */
  isShed = false;

  constructor(opening: State, limits: Pick<BackupLimits, 'pieceBytes' | 'backlogBytes'>) {
    this.#limits = limits;
    this.#openFrom = opening;
    this.#durable = opening;
  }

  /** The volume's newest durable state. */
  get durable(): State {
    return this.#durable;
  }

  /** The state at which the backlog begins. Earlier commits were uploaded or are not available from it. */
  get start(): State {
    return this.#batches[0]?.from ?? this.#openFrom;
  }

  get isEmpty(): boolean {
    return this.start.lsn === this.#durable.lsn;
  }

  /** True if a batch is closed, so that waiting for more commits would gain nothing. */
  get hasBatch(): boolean {
    return this.#batches.length > 0;
  }

  /** True if a large commit lies between the commits that wait. */
  get hasHole(): boolean {
    return this.#batches.some(({ to }, i) => to.lsn !== (this.#batches[i + 1]?.from ?? this.#openFrom).lsn);
  }

  /** The memory of the durable commits that wait. */
  get memoryBytes(): number {
    return this.#batches.reduce((sum, { steps }) => sum + steps.buffer.byteLength, this.#open.capacityBytes);
  }

  shed(): number {
    this.isShed = true;
    this.#batches.length = this.#batches[0] === this.uploading ? 1 : 0;
    this.#open = new StepWriter();
    this.#openFrom = this.#durable;
    return this.memoryBytes;
  }

  /** A large commit is given as a state without changes. */
  onSubmitted(step: Step | State): void {
    this.#hardening.push(step);
  }

  onVdl(vdl: Lsn): void {
    let count = 0;
    for (const step of this.#hardening) {
      if (step.lsn > vdl) break;
      count += 1;
      const isLarge = !('changes' in step);
      if (isLarge && this.#openFrom.lsn < this.#durable.lsn) this.#closeBatch();
      this.#durable = { lsn: step.lsn, micros: step.micros };
      if (isLarge) this.#openFrom = this.#durable;
      else if (this.#open.add(step).sizeBytes >= this.#limits.pieceBytes) this.#closeBatch();
    }
    this.#hardening.splice(0, count);
  }

  /** Returns the oldest batch, which stays in the backlog until it is passed to `done`. */
  oldest(): LogBatch | null {
    if (!this.hasBatch && !this.isEmpty) this.#closeBatch();
    return this.#batches[0] ?? null;
  }

  done(batch: LogBatch): void {
    this.isShed = false;
    if (this.#batches[0] === batch) this.#batches.shift();
  }

  #closeBatch(): void {
    this.#batches.push({ from: this.#openFrom, to: this.#durable, steps: this.#open.bytes });
    this.#open = new StepWriter();
    this.#openFrom = this.#durable;
    while (this.#countedBytes() > this.#limits.backlogBytes) this.#batches.shift();
  }

  /** Excludes the largest batch: one transaction can exceed the limit even if the store keeps up. */
  #countedBytes(): number {
    const sizes = this.#batches.map(({ steps }) => steps.length);
    return sizes.reduce((sum, size) => sum + size, 0) - Math.max(0, ...sizes);
  }
}

/**
 * The single writer in front of the store. It writes batches in order, one at a time, and combines queued
 * ones.
 *
 * A write that nothing waits for stays queued until a batch is worth its cost, or the driver calls `writeQueued`. The journal
 * already makes it durable, and each batch wakes a thread that would compete for CPU with the journal's just before an
 * acknowledgement. A crash meanwhile leaves no more to replay than a crash just before the write.
 *
 * Invariants
 * 1. The store sees all operations in the order of `put`, whether they come from persists or background work.
 * 2. A `whenWritten` callback runs after everything queued before it is in the store, so a query issued from
 *    it sees all that the core has written.
 * 3. Less than URGENT_BYTES wait without a caller.
 * 4. After a failure, nothing more is written and no callback runs.
 */
import { KIB, MIB } from '../../src/base/limits.ts';
import type { StoreOp } from '../core/api/rows.ts';

/** The size limit of one store batch. Larger ones would delay the writes behind them. */
const MAX_BATCH_BYTES = 1 * MIB;
/** A queue of this size is written at once. */
const URGENT_BYTES = 256 * KIB;

export interface WrittenStore {
  batch(ops: readonly StoreOp[], options: { readonly sync: boolean }): Promise<void>;
}

interface Waiting {
  readonly ops: readonly StoreOp[];
  readonly sizeBytes: number;
  readonly whenWritten: (() => void) | null;
  /** A task to run in place of `ops`. */
  readonly work: (() => Promise<void>) | null;
}

export class StoreWriter {
  readonly #store: WrittenStore;
  readonly #onFatal: (error: Error) => void;
  #queue: Waiting[] = [];
  #queuedBytes = 0;
  #isWriting = false;
  /** True while `whileIdle` holds back writes. */
  #isHeld = false;
  /** True if a caller waits for the queue or the queue is long. It is then drained without delay. */
  #isUrgent = false;
  #hasFailed = false;

  constructor(store: WrittenStore, onFatal: (error: Error) => void) {
    this.#store = store;
    this.#onFatal = onFatal;
  }

  get queuedBytes(): number {
    return this.#queuedBytes;
  }

  put(ops: readonly StoreOp[], whenWritten: (() => void) | null = null): void {
    if (ops.length > 0 || whenWritten !== null)
      this.#add({ ops, sizeBytes: sizeOf(ops), whenWritten, work: null });
  }

  /** Runs `work` after all earlier writes and before all later ones. Its failure counts as a write's. */
  between(work: () => Promise<void>): void {
    this.#add({ ops: [], sizeBytes: 0, whenWritten: () => undefined, work });
  }

  /** Calls back when everything queued so far is in the store, or immediately if nothing is pending. */
  whenWritten(callback: () => void): void {
    if (this.#hasFailed) return;
    if (this.#queue.length === 0 && !this.#isWriting) callback();
    else this.put([], callback);
  }

  /** Starts to write what is queued, although nothing waits for it. */
  writeQueued(): void {
    this.#isUrgent ||= this.#queue.length > 0;
    this.#schedule();
  }

  /** The promise form of `whenWritten`. It never resolves after a failure. */
  written(): Promise<void> {
    return new Promise((resolve) => this.whenWritten(resolve));
  }

  /** Runs `work` if no write is pending, and holds back new writes until it ends. Returns whether it ran. */
  async whileIdle(work: () => Promise<void>): Promise<boolean> {
    if (this.#isHeld || this.#isWriting || this.#queue.length > 0 || this.#hasFailed) return false;
    this.#isHeld = true;
    try {
      await work();
    } finally {
      this.#isHeld = false;
    }
    this.#schedule();
    return true;
  }

  #add(waiting: Waiting): void {
    if (this.#hasFailed) return;
    this.#queue.push(waiting);
    this.#queuedBytes += waiting.sizeBytes;
    if (waiting.whenWritten !== null || this.#queuedBytes >= URGENT_BYTES) this.#isUrgent = true;
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isHeld || this.#isWriting || this.#queue.length === 0 || this.#hasFailed) return;
    if (this.#isUrgent) void this.#drain();
  }

  async #drain(): Promise<void> {
    this.#isWriting = true;
    try {
      do {
        await this.#writeBatch(this.#takeBatch());
      } while (this.#isUrgent && this.#queue.length > 0 && !this.#hasFailed);
    } catch (error) {
      this.#hasFailed = true;
      this.#queue = [];
      this.#onFatal(error as Error);
    }
    this.#isWriting = false;
    if (this.#queue.length === 0) this.#isUrgent = false;
    this.#schedule();
  }

  async #writeBatch(batch: readonly Waiting[]): Promise<void> {
    await batch[0]?.work?.();
    const ops = batch.flatMap(({ ops: own }) => own);
    if (ops.length > 0) await this.#store.batch(ops, { sync: false });
    for (const { sizeBytes, whenWritten } of batch) {
      this.#queuedBytes -= sizeBytes;
      whenWritten?.();
    }
  }

  #takeBatch(): readonly Waiting[] {
    let count = 0;
    let sizeBytes = 0;
    for (const { sizeBytes: next, work } of this.#queue) {
      if (count > 0 && (work !== null || sizeBytes + next > MAX_BATCH_BYTES)) break;
      sizeBytes += next;
      count += 1;
    }
    return this.#queue.splice(0, count);
  }
}

/** Leaves out the bodies of rows, which go to files and not to LevelDB. */
export function sizeOf(ops: readonly StoreOp[]): number {
  let sizeBytes = 0;
  for (const op of ops) {
    sizeBytes += op.key.length;
    if (op.type !== 'del') sizeBytes += op.type === 'put' ? op.value.length : op.rows.table.length;
  }
  return sizeBytes;
}

/**
 * Limits the process's total bytes of one kind of buffer. A server has one budget for the requests in progress, and
 * one for the buffered results that clients have not received yet.
 */
import { hasMemoryFor } from '../../../src/adapters/process-memory.ts';

/** Smaller messages are not counted, because the accounting would cost more than they do. */
const COUNTED_FROM_BYTES = 64 * 1024;
/** A request is joined, decoded to a text of up to two bytes a character, parsed, and sent to a thread. */
export const REQUEST_COPIES_TO_COME = 6;

export class BufferBudget {
  readonly limitBytes: number;
  /** How many more copies of a message the process will make, for which it must have memory. */
  readonly copiesToCome: number;
  #usedBytes = 0;

  constructor(limitBytes: number, copiesToCome = 1) {
    this.limitBytes = limitBytes;
    this.copiesToCome = copiesToCome;
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  account(): BufferAccount {
    return new BufferAccount(this);
  }

  /** Adds `bytes`, or returns false if they exceed the limit. Only `BufferAccount` calls it. */
  charge(bytes: number): boolean {
    if (bytes > 0 && this.#usedBytes + bytes > this.limitBytes) return false;
    this.#usedBytes += bytes;
    return true;
  }
}

/** The share of one request or response. */
export class BufferAccount {
  readonly #budget: BufferBudget;
  #chargedBytes = 0;
  /** The size of the completed parts, such as the earlier results of a pipeline. */
  #keptBytes = 0;

  constructor(budget: BufferBudget) {
    this.#budget = budget;
  }

  /** Reports the new size of the current part. Returns false if the budget or the memory is exhausted. */
  grow(partBytes: number): boolean {
    const bytes = this.#keptBytes + partBytes;
    if (bytes < COUNTED_FROM_BYTES) return true;
    // Charge in increments, so that the shared budget is updated rarely.
    if (bytes <= this.#chargedBytes) return true;
    const target = bytes + COUNTED_FROM_BYTES;
    if (!hasMemoryFor(bytes * this.#budget.copiesToCome)) return false;
    if (!this.#budget.charge(target - this.#chargedBytes)) return false;
    this.#chargedBytes = target;
    return true;
  }

  /** Records a completed part. The message continues with the next one. */
  keep(partBytes: number): void {
    this.#keptBytes += partBytes;
  }

  get isCharged(): boolean {
    return this.#chargedBytes > 0;
  }

  release(): void {
    this.#budget.charge(-this.#chargedBytes);
    this.#chargedBytes = 0;
  }
}

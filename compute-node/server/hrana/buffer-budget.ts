/**
 * Limits the process's total bytes of one kind of buffer. A server has one budget for the requests in progress, and
 * one for the buffered results that clients have not received yet. When a budget is spent, the volume that holds
 * the most loses its largest messages, together with their connections.
 */
import { hasMemoryFor } from '../../../src/adapters/process-memory.ts';
import { holderOf, Shares } from '../../../src/base/fair-shares.ts';

/** Smaller messages are not counted, because the accounting would cost more than they do. */
const COUNTED_FROM_BYTES = 64 * 1024;
/** A request is joined, decoded to a text of up to two bytes a character, parsed, and sent to a thread. */
export const REQUEST_COPIES_TO_COME = 6;

/** The response or socket that keeps a message in memory. */
interface Carrier {
  destroy(): unknown;
}

/** A function is for a message that may begin to arrive before its client is authenticated. */
type AccountVolume = string | (() => string);

export class BufferBudget {
  readonly limitBytes: number;
  /** How many more copies of a message the process will make, for which it must have memory. */
  readonly copiesToCome: number;
  readonly #shares = new Shares<BufferAccount>();

  constructor(limitBytes: number, copiesToCome = 1) {
    this.limitBytes = limitBytes;
    this.copiesToCome = copiesToCome;
  }

  get usedBytes(): number {
    return this.#shares.total;
  }

  account(volume: AccountVolume = '', carrier: Carrier | null = null): BufferAccount {
    return new BufferAccount(this, volume, carrier);
  }

  /** Raises an account to `bytes`, or returns false if there is no room. Only `BufferAccount` calls it. */
  charge(account: BufferAccount, holder: string, bytes: number): boolean {
    const addedBytes = bytes - account.chargedBytes;
    while (this.usedBytes + addedBytes > this.limitBytes) {
      const [victim] = this.#shares
        .victimsFor(holder, addedBytes)
        .sort((a, b) => b.chargedBytes - a.chargedBytes);
      if (victim === undefined || victim === account) return false;
      victim.evict();
    }
    this.#shares.set(account, holder, bytes);
    return true;
  }

  discharge(account: BufferAccount): void {
    this.#shares.delete(account);
  }
}

/** The share of one request or response. */
export class BufferAccount {
  readonly #budget: BufferBudget;
  readonly #volume: AccountVolume;
  readonly #carrier: Carrier | null;
  #isEvicted = false;
  #chargedBytes = 0;
  /** The size of the completed parts, such as the earlier results of a pipeline. */
  #keptBytes = 0;

  constructor(budget: BufferBudget, volume: AccountVolume, carrier: Carrier | null) {
    this.#budget = budget;
    this.#volume = volume;
    this.#carrier = carrier;
  }

  /** Reports the new size of the current part. Returns false if the budget or the memory is exhausted. */
  grow(partBytes: number): boolean {
    const bytes = this.#keptBytes + partBytes;
    if (bytes < COUNTED_FROM_BYTES) return true;
    // Charge in increments, so that the shared budget is updated rarely.
    if (bytes <= this.#chargedBytes) return true;
    const target = bytes + COUNTED_FROM_BYTES;
    if (this.#isEvicted || !hasMemoryFor(bytes * this.#budget.copiesToCome)) return false;
    const volume = typeof this.#volume === 'string' ? this.#volume : this.#volume();
    if (!this.#budget.charge(this, holderOf(volume), target)) return false;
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

  get chargedBytes(): number {
    return this.#chargedBytes;
  }

  evict(): void {
    this.#isEvicted = true;
    this.release();
    this.#carrier?.destroy();
  }

  release(): void {
    if (this.isCharged) this.#budget.discharge(this);
    this.#chargedBytes = 0;
  }
}

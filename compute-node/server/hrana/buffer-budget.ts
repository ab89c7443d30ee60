/**
 * Limits the process's total bytes of one kind of buffer. A server has one budget for the requests in progress, and
 * one for the results that clients have not received yet.
 *
 * A large message has an account. When the budget is spent, the volume that holds the most loses its largest
 * messages, together with their connections. Small messages and cursors have a hold, which the budget never revokes. Its owner
 * slows down while the budget is crowded, and is refused only when the process has no memory to lend either.
 */
import { hasMemoryFor, hasSpareMemory } from '../../../src/adapters/process-memory.ts';
import { holderOf, Shares } from '../../../src/base/fair-shares.ts';
import { KIB, MIB } from '../../../src/base/limits.ts';

/** Smaller messages have no account. */
export const COUNTED_FROM_BYTES = 64 * KIB;
/** A hold is charged in these steps. Less is part of its connection's own memory, so a small request costs nothing here. */
export const HOLD_STEP_BYTES = 4 * KIB;
/** Holds are mostly on V8's heap, whose limit does not grow with a large machine. */
const MAX_CROWD_BYTES = 256 * MIB;
/** A request is joined, decoded to a text of up to two bytes a character, parsed, and sent to a thread. */
export const REQUEST_COPIES_TO_COME = 6;
/** A request that has arrived is refused as late as possible. */
export const REQUESTS_LENT_SHARE = 1;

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
  /** The part of the process's ceiling up to which holds may borrow, if it is not the usual one. */
  readonly lentShare: number | undefined;
  readonly #shares = new Shares<BufferAccount>();
  readonly #holds = new Shares<BufferHold>();
  /** Owners slow down at half of the budget, which leaves room for what is already on its way. */
  readonly #crowdBytes: number;
  readonly #untilRoom = new Set<() => void>();
  #refusals = 0;

  constructor(limitBytes: number, copiesToCome = 1, lentShare?: number) {
    this.lentShare = lentShare;
    this.limitBytes = limitBytes;
    this.copiesToCome = copiesToCome;
    this.#crowdBytes = Math.min(limitBytes / 2, MAX_CROWD_BYTES);
  }

  /** It exceeds the limit while holds borrow memory. */
  get usedBytes(): number {
    return this.#shares.total + this.#holds.total;
  }

  /** How many messages, cursors and connections have been refused or ended for lack of room. */
  get refusals(): number {
    return this.#refusals;
  }

  hold(volume: string): BufferHold {
    return new BufferHold(this, holderOf(volume));
  }

  account(volume: AccountVolume = '', carrier: Carrier | null = null): BufferAccount {
    return new BufferAccount(this, volume, carrier);
  }

  /** Raises an account to `bytes`, or returns false if there is no room. Only `BufferAccount` calls it. */
  charge(account: BufferAccount, holder: string, bytes: number): boolean {
    const addedBytes = bytes - account.chargedBytes;
    while (this.#shares.total + addedBytes > this.limitBytes) {
      const [victim] = this.#shares
        .victimsFor(holder, addedBytes)
        .sort((a, b) => b.chargedBytes - a.chargedBytes);
      if (victim === undefined || victim === account) return false;
      victim.evict();
      this.noteRefusal();
    }
    this.#shares.set(account, holder, bytes);
    return true;
  }

  discharge(account: BufferAccount): void {
    this.#shares.delete(account);
    this.#wakeIfRoom();
  }

  noteRefusal(): void {
    this.#refusals += 1;
  }

  // Only `BufferHold` calls the following methods.

  setHold(hold: BufferHold, holder: string, bytes: number): void {
    if (bytes === 0) this.#holds.delete(hold);
    else this.#holds.set(hold, holder, bytes);
    this.#wakeIfRoom();
  }

  /** Returns true if more than `crowds` times the crowd is in use, and the holder has more than an equal share of that. */
  isBeyond(crowds: number, holder: string): boolean {
    const bytes = crowds * this.#crowdBytes;
    if (this.usedBytes <= bytes) return false;
    return this.#holds.heldBy(holder) + this.#shares.heldBy(holder) > bytes / (this.#holds.holders + 1);
  }

  watchRoom(onRoom: () => void, isWatching: boolean): void {
    if (isWatching) this.#untilRoom.add(onRoom);
    else this.#untilRoom.delete(onRoom);
  }

  #wakeIfRoom(): void {
    if (this.#untilRoom.size === 0 || this.usedBytes > this.#crowdBytes) return;
    const waiting = [...this.#untilRoom];
    this.#untilRoom.clear();
    for (const onRoom of waiting) onRoom();
  }
}

/** What one connection or cursor keeps in memory without an account. */
export class BufferHold {
  readonly #budget: BufferBudget;
  readonly #holder: string;
  #chargedBytes = 0;
  #onRoom: (() => void) | null = null;

  constructor(budget: BufferBudget, holder: string) {
    this.#budget = budget;
    this.#holder = holder;
  }

  set(bytes: number): void {
    const chargedBytes = bytes - (bytes % HOLD_STEP_BYTES);
    if (chargedBytes === this.#chargedBytes) return;
    this.#chargedBytes = chargedBytes;
    this.#budget.setHold(this, this.#holder, chargedBytes);
  }

  /** True if the owner should take no more for now. */
  get isCrowded(): boolean {
    return this.#budget.isBeyond(1, this.#holder);
  }

  /** True if the budget is spent, and the process has no memory to lend. */
  get isExhausted(): boolean {
    return this.#budget.isBeyond(2, this.#holder) && !hasSpareMemory(this.#budget.lentShare);
  }

  /** Like `isExhausted`, for an owner that then refuses or ends its work. */
  refuses(): boolean {
    if (!this.isExhausted) return false;
    this.#budget.noteRefusal();
    return true;
  }

  /** Calls `onRoom` once the budget is no longer crowded. Always pass the same function. */
  whenRoom(onRoom: () => void): void {
    this.#onRoom = onRoom;
    this.#budget.watchRoom(onRoom, true);
  }

  release(): void {
    if (this.#onRoom !== null) this.#budget.watchRoom(this.#onRoom, false);
    this.set(0);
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
    if (this.#isEvicted) return false;
    const volume = typeof this.#volume === 'string' ? this.#volume : this.#volume();
    const budget = this.#budget;
    if (!hasMemoryFor(bytes * budget.copiesToCome) || !budget.charge(this, holderOf(volume), target)) {
      budget.noteRefusal();
      return false;
    }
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

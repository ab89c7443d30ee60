/**
 * Chooses which write goes next during an overload (overload.ts). In order of arrival, each turn would go to a client
 * that is about to leave. So writes wait here, before they take a SQLite handle, and reach the writer lock one at a
 * time, newest first. Without an overload, nothing waits here.
 *
 * Invariants
 * 1. Only a batch that has not begun, outside a transaction, is refused. A transaction waits here at most once.
 * 2. A batch is refused only after newer ones have been served for a while, and not if it has waited behind a long
 *    statement.
 * 3. These batches are never refused, and get a share of the turns: those whose clients have waited longer than the
 *    departed ones did, and those whose clients have left in good order, and would not learn of a refusal.
 * 4. A batch that came before the overload is never refused.
 */
import { MIN_WAIT_MS, Overload } from './overload.ts';
import type { Wait, Wake } from './scheduler.ts';
import type { WriterLock } from './writer-lock.ts';

/** A wait of less than this part of the clients' patience is short. */
const SHORT_WAIT = 1 / 4;
/** A batch that no other passes within this part of the clients' patience is behind a long statement. */
const MOVING_WAIT = 1 / 3;
/** One turn in this many goes to the batches of invariant 3. */
const TURNS_PER_SHARE = 10;
/** One batch in this many is not refused, so that its client shows whether the overload goes on. */
const ARRIVALS_PER_SAMPLE = 10;
/** How long a transaction may be idle if its client has probably left just as it began. */
export const ABSENT_CLIENT_MS = 1_000;

/** What the admission knows about one batch. */
export class Ticket {
  readonly arrivalMs: number;
  /** True once the batch, or an earlier one of its transaction, has had its turn. */
  isAdmitted: boolean;
  /** True if the client has sent the batch in full, and no longer waits for the answer. */
  isUnattended = false;
  /** How long the batch has waited for its first turn, or null until it has had the lock. */
  waitedMs: number | null = null;
  /** When the batch ended, if that was after a wait and with the writer lock. */
  answeredAtMs: number | null = null;
  hasDeparted = false;
  /** When a newer batch first went ahead of this one. It stays null if the queue stood still until then. */
  passedAtMs: number | null = null;

  constructor(arrivalMs: number, isAdmitted: boolean) {
    this.arrivalMs = arrivalMs;
    this.isAdmitted = isAdmitted;
  }
}

interface Waiter {
  readonly ticket: Ticket;
  readonly isRefusable: boolean;
  readonly wake: () => void;
  isRefused: boolean;
}

export interface AdmissionEnvironment {
  readonly writerLock: Pick<WriterLock<unknown>, 'inLine' | 'sinceMs'>;
  /** A queue that has not moved for this long lets its batches go on to their ordinary timeouts. */
  readonly stallMs: number;
  nowMs(): number;
  isWritable(): boolean;
  /** Wakes the batches that wait for the lock, so that they come here. */
  onOverload(): void;
}

export interface TurnRequest {
  readonly ticket: Ticket;
  readonly isRefusable: boolean;
  wake(): void;
  /** Waits for `wake` or the deadline. Throws if the batch must stop. */
  wait(deadlineMs: number): Generator<Wait, Wake, Wake>;
}

export class Admission {
  readonly #env: AdmissionEnvironment;
  readonly #overload = new Overload();
  /** In order of arrival. */
  #queue: Waiter[] = [];
  /** The waiter that has been chosen, until it runs. */
  #chosen: Waiter | null = null;
  #arrivals = 0;
  #turns = 0;

  constructor(env: AdmissionEnvironment) {
    this.#env = env;
  }

  get isOverloaded(): boolean {
    return this.#overload.sinceMs !== null;
  }

  /** Returns true if a batch must call `awaitTurn` before it asks for the writer lock. */
  holdsBack(ticket: Ticket): boolean {
    return (this.isOverloaded || this.#queue.length > 0) && !ticket.isAdmitted;
  }

  /** Returns false if the batch is refused. */
  *awaitTurn({ ticket, isRefusable, wake, wait }: TurnRequest): Generator<Wait, boolean, Wake> {
    const isSample = isRefusable && ++this.#arrivals % ARRIVALS_PER_SAMPLE === 0;
    const waiter = { ticket, isRefusable: isRefusable && !isSample, wake, isRefused: false };
    const place = this.#queue.findLastIndex((other) => other.ticket.arrivalMs <= ticket.arrivalMs) + 1;
    this.#queue.splice(place, 0, waiter);
    try {
      for (let sinceMs = this.#env.nowMs(); !ticket.isAdmitted; ) {
        const woken = yield* wait(sinceMs + this.#env.stallMs);
        if (waiter.isRefused) return false;
        if (woken !== 'late') continue;
        if (this.#env.writerLock.sinceMs <= sinceMs) ticket.isAdmitted = true;
        sinceMs = this.#env.nowMs();
      }
      return true;
    } finally {
      if (this.#chosen === waiter) this.#chosen = null;
      else if (!waiter.isRefused) this.#remove(waiter);
    }
  }

  /** Lets the next batch go to the lock, if none is waiting there. Call it between time slices. */
  advance(nowMs: number): void {
    if (this.isOverloaded) this.#overload.expire(nowMs);
    if (this.#queue.length === 0 || this.#chosen !== null) return;
    if (this.#env.writerLock.inLine > 0 || !this.#env.isWritable()) return;
    const chosen = this.#choose(nowMs);
    this.#remove(chosen);
    this.#chosen = chosen;
    chosen.ticket.isAdmitted = true;
    chosen.wake();
    this.#passOver(chosen.ticket, nowMs);
  }

  /** Call it whenever a batch has got the writer lock. */
  noteLocked(ticket: Ticket): void {
    if (ticket.waitedMs !== null) return;
    ticket.isAdmitted = true;
    ticket.waitedMs = this.#env.writerLock.sinceMs - ticket.arrivalMs;
    this.#overload.noteServed();
  }

  /** Records that the client of a write has left before its answer. */
  noteDeparture(ticket: Ticket): void {
    const nowMs = this.#env.nowMs();
    const { arrivalMs, waitedMs } = ticket;
    if (ticket.hasDeparted || (waitedMs ?? nowMs - arrivalMs) < MIN_WAIT_MS) return;
    ticket.hasDeparted = true;
    const { sinceMs } = this.#overload;
    this.#overload.noteDeparture(arrivalMs, nowMs, ticket.passedAtMs !== null);
    if (this.#overload.sinceMs !== sinceMs) this.#env.onOverload();
  }

  /** Records the end of a transaction whose first write, that of `ticket`, had to wait. */
  noteTransaction(ticket: Ticket, isRolledBack: boolean): void {
    const { sinceMs } = this.#overload;
    this.#overload.noteTransaction(ticket.arrivalMs, this.#env.nowMs(), isRolledBack);
    if (this.#overload.sinceMs !== sinceMs) this.#env.onOverload();
  }

  /**
   * An HTTP client that gives up just as its BEGIN is answered cannot roll back, and its transaction would block all
   * writes until the ordinary idle timeout. Returns when to roll back the idle transaction of `ticket`, or null.
   */
  absentAtMs({ arrivalMs, answeredAtMs }: Ticket): number | null {
    if (answeredAtMs === null || !this.#overload.isProven) return null;
    return this.#overload.isNearDeparture(answeredAtMs - arrivalMs) ? answeredAtMs + ABSENT_CLIENT_MS : null;
  }

  #choose(nowMs: number): Waiter {
    const [queue, overload] = [this.#queue, this.#overload];
    const waitOf = ({ ticket }: Waiter): number => nowMs - ticket.arrivalMs;
    const isAttended = ({ ticket }: Waiter): boolean => !ticket.isUnattended;
    const isShort = (waiter: Waiter): boolean => waitOf(waiter) < overload.patienceMs * SHORT_WAIT;
    if (++this.#turns % TURNS_PER_SHARE === 0) {
      const owed = queue.find((waiter) => !isAttended(waiter) || overload.isPatient(waitOf(waiter)));
      if (owed !== undefined) return owed;
    }
    const oldest = queue.find(isAttended);
    if (oldest === undefined) return queue[0] as Waiter;
    if (overload.sinceMs === null || isShort(oldest)) return oldest;
    const newest = queue.findLast(isAttended) as Waiter;
    if (newest.ticket.arrivalMs >= overload.sinceMs && isShort(newest)) return newest;
    return queue.find((waiter) => isAttended(waiter) && !overload.isNearDeparture(waitOf(waiter))) ?? oldest;
  }

  /** Marks the batches that `chosen` has overtaken, and refuses those that have been overtaken for too long. */
  #passOver(chosen: Ticket, nowMs: number): void {
    const { sinceMs, patienceMs } = this.#overload;
    const refusesFromMs = sinceMs !== null && this.#overload.justifiesRefusals(nowMs) ? sinceMs : null;
    let hasRefused = false;
    for (const waiter of this.#queue) {
      const { ticket } = waiter;
      if (ticket.arrivalMs >= chosen.arrivalMs) break;
      if (nowMs - ticket.arrivalMs < patienceMs * MOVING_WAIT) ticket.passedAtMs ??= nowMs;
      if (ticket.passedAtMs === null || refusesFromMs === null || ticket.arrivalMs < refusesFromMs) continue;
      if (!waiter.isRefusable || ticket.isUnattended || nowMs - ticket.arrivalMs >= patienceMs) continue;
      if (nowMs - ticket.passedAtMs < patienceMs * SHORT_WAIT) continue;
      hasRefused = waiter.isRefused = true;
      waiter.wake();
    }
    if (hasRefused) this.#queue = this.#queue.filter(({ isRefused }) => !isRefused);
  }

  #remove(waiter: Waiter): void {
    this.#queue.splice(this.#queue.lastIndexOf(waiter), 1);
  }
}

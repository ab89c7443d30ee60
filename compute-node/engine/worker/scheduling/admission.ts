/**
 * Chooses which write goes next. In order of arrival, each turn of an overloaded volume would go to a client that is
 * about to leave. So its writes wait here, before they take a SQLite handle, and reach the writer lock one at a time.
 *
 * The rule (docs/operation/overload.md)
 * 1. A volume is overloaded once a write has waited for LATE_MS, and while writes arrive faster than they run. A burst,
 *    or a pool of clients that each await their answer, makes a long queue but no overload. Nothing then waits here.
 * 2. The newest write goes first. A share of the turns goes to the writes that have waited for OVERDUE_MS.
 * 3. A write is refused once it has been passed over until its deadline, or has waited for one holder of the lock for
 *    the busy timeout, unless its client would not learn of that.
 */
import type { Wait, Wake } from './scheduler.ts';
import type { WriterLock } from './writer-lock.ts';

export const LATE_MS = 250;
/** This lies between the usual timeouts of clients, so that a turn rarely goes to one that is just leaving. */
const OVERDUE_MS = 3_500;
const TURNS_PER_SHARE = 5;
const BUSY_TIMEOUTS_PER_DEADLINE = 6;
/** Arrivals and runs are counted over about this time. */
const WINDOW_MS = 2_000;
/** An overload needs this many arrivals for each run, and begins only at a surplus that is more than chance. */
const ARRIVALS_PER_RUN = 1.1;
const MIN_SURPLUS = 3;

/** What the admission knows about one batch. */
export class Ticket {
  readonly arrivalMs: number;
  /** True once the batch, or an earlier one of its transaction, has had its turn. */
  isAdmitted: boolean;
  /** True if the client has sent the batch in full, and no longer waits for the answer. */
  isUnattended = false;
  /** True if the batch has got the writer lock in order of arrival. */
  hasLocked = false;

  constructor(arrivalMs: number, isAdmitted: boolean) {
    this.arrivalMs = arrivalMs;
    this.isAdmitted = isAdmitted;
  }
}

interface Waiter {
  readonly ticket: Ticket;
  wake(): void;
  /** Waits for `wake` or the deadline. Throws if the batch must stop. */
  wait(deadlineMs: number): Generator<Wait, Wake, Wake>;
}

interface AdmissionEnvironment {
  readonly writerLock: Pick<WriterLock<unknown>, 'inLine' | 'sinceMs' | 'owner'>;
  readonly busyTimeoutMs: number;
  nowMs(): number;
  isWritable(): boolean;
  /** Returns true if a batch is ready to run, which may be a write on its way here. */
  hasReady(): boolean;
  /** Wakes the batches that wait for the lock, so that they come here. */
  onOverload(): void;
}

export class Admission {
  /** True if the last write had waited for LATE_MS, or an overload goes on. Only then are writes counted. */
  isCounting = false;
  readonly #env: AdmissionEnvironment;
  /** In order of arrival. */
  readonly #queue: Waiter[] = [];
  readonly #refused = new Set<Waiter>();
  /** The waiter that has been chosen, until it runs. */
  #chosen: Waiter | null = null;
  #overloadedSinceMs: number | null = null;
  /** The recent arrivals less the recent runs. It fades with time. */
  #surplus = 0;
  #countedAtMs = 0;
  #turns = 0;

  constructor(env: AdmissionEnvironment) {
    this.#env = env;
  }

  /** Returns true if a batch must call `awaitTurn` before it asks for the writer lock. */
  holdsBack(ticket: Ticket): boolean {
    return this.#overloadedSinceMs !== null && !ticket.isAdmitted;
  }

  /** Waits for the batch's turn or the end of the overload. */
  *awaitTurn(waiter: Waiter): Generator<Wait, 'go' | 'refused', Wake> {
    const { ticket } = waiter;
    const { writerLock, busyTimeoutMs } = this.#env;
    const place = this.#queue.findLastIndex((other) => other.ticket.arrivalMs <= ticket.arrivalMs) + 1;
    this.#queue.splice(place, 0, waiter);
    try {
      while (this.holdsBack(ticket) && !this.#refused.has(waiter)) {
        const deadlineMs = Math.max(ticket.arrivalMs, writerLock.sinceMs) + busyTimeoutMs;
        if (this.#env.nowMs() < deadlineMs) yield* waiter.wait(deadlineMs);
        else if (writerLock.owner !== null && this.#env.isWritable() && !ticket.isUnattended)
          return 'refused';
        // The batch goes on to its ordinary timeouts, whose errors name the cause.
        else ticket.isAdmitted = true;
      }
      return this.#refused.has(waiter) ? 'refused' : 'go';
    } finally {
      if (this.#chosen === waiter) this.#chosen = null;
      this.#refused.delete(waiter);
      this.#queue.splice(this.#queue.indexOf(waiter), 1);
    }
  }

  /** Lets the next batch go to the lock, if none is waiting there. Call it between time slices. */
  advance(nowMs: number): void {
    const sinceMs = this.#overloadedSinceMs;
    if (sinceMs === null || this.#chosen !== null) return;
    if (this.#surplus <= 0 || (this.#queue.length === 0 && !this.#env.hasReady())) {
      this.#overloadedSinceMs = null;
      for (const { wake } of this.#queue) wake();
    } else if (this.#queue.length > 0 && this.#env.writerLock.inLine === 0 && this.#env.isWritable()) {
      this.#chosen = this.#choose(nowMs);
      this.#chosen.ticket.isAdmitted = true;
      this.#chosen.wake();
      const dueMs = nowMs - BUSY_TIMEOUTS_PER_DEADLINE * this.#env.busyTimeoutMs;
      if (sinceMs <= dueMs) this.#refuseArrivedBy(dueMs);
    }
  }

  /** Counts a write that needs the writer lock. */
  noteArrival(): void {
    this.#count(1);
  }

  /** Counts a write that has been answered. */
  noteRun(): void {
    this.#count(-ARRIVALS_PER_RUN);
  }

  /** Call it whenever a batch has got the writer lock. */
  noteLocked(ticket: Ticket): void {
    if (ticket.isAdmitted) return;
    ticket.isAdmitted = ticket.hasLocked = true;
    if (this.#overloadedSinceMs !== null) return;
    const nowMs = this.#env.nowMs();
    this.isCounting = nowMs - ticket.arrivalMs >= LATE_MS;
    if (!this.isCounting) this.#surplus = 0;
    if (this.#surplus < MIN_SURPLUS) return;
    this.#overloadedSinceMs = nowMs;
    this.#env.onOverload();
  }

  #count(change: number): void {
    const nowMs = this.#env.nowMs();
    this.#surplus = this.#surplus * Math.exp((this.#countedAtMs - nowMs) / WINDOW_MS) + change;
    this.#countedAtMs = nowMs;
  }

  #choose(nowMs: number): Waiter {
    const newestBy = (arrivalMs: number): Waiter | undefined =>
      this.#queue.findLast(({ ticket }) => !ticket.isUnattended && ticket.arrivalMs <= arrivalMs);
    const overdue = ++this.#turns % TURNS_PER_SHARE === 0 ? newestBy(nowMs - OVERDUE_MS) : undefined;
    return overdue ?? newestBy(nowMs) ?? (this.#queue[0] as Waiter);
  }

  #refuseArrivedBy(dueMs: number): void {
    for (const waiter of this.#queue) {
      if (waiter.ticket.arrivalMs > dueMs) return;
      if (waiter.ticket.isAdmitted || waiter.ticket.isUnattended) continue;
      this.#refused.add(waiter);
      waiter.wake();
    }
  }
}

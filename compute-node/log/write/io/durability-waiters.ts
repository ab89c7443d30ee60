/**
 * Holds the responses that wait for the VDL. Waiters are kept in LSN order, which is nearly their arrival
 * order, so adding and releasing one usually costs O(1).
 *
 * The timeout detects a missing write quorum, not a slow one: no waiter gets OUTCOME_UNKNOWN while the log is
 * advancing. (A large import, or many commits on a busy machine, can take longer than the timeout.)
 */
import { RETRY_ONLY_IF_HARMLESS, TidemarkError } from '../../../../src/base/errors.ts';
import { type Lsn, NO_LSN } from '../../../../src/log/lsn.ts';
import type { WriteObstacle } from '../../write-obstacle.ts';

interface DurabilityWaiter {
  readonly lsn: Lsn;
  readonly deadlineMs: number;
  readonly resolve: () => void;
  readonly reject: (error: TidemarkError) => void;
}

const COMPACT_FROM = 1_024;

export class DurabilityWaiters {
  readonly #timeoutMs: number;
  #waiters: DurabilityWaiter[] = [];
  /** The index of the first waiter that is still pending. */
  #first = 0;
  #vcl: Lsn = NO_LSN;
  #progressedAtMs = Number.NEGATIVE_INFINITY;
  /** A lower bound on the deadlines of all waiters. */
  #nextDeadlineMs = Number.POSITIVE_INFINITY;

  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs;
  }

  get size(): number {
    return this.#waiters.length - this.#first;
  }

  wait(lsn: Lsn, nowMs: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const deadlineMs = nowMs + this.#timeoutMs;
      this.#nextDeadlineMs = Math.min(this.#nextDeadlineMs, deadlineMs);
      this.#insert({ lsn, deadlineMs, resolve, reject });
    });
  }

  advance(vdl: Lsn): void {
    while (this.#first < this.#waiters.length) {
      const waiter = this.#waiters[this.#first]!;
      if (waiter.lsn > vdl) break;
      this.#first += 1;
      waiter.resolve();
    }
    if (this.#first === this.#waiters.length) {
      this.#waiters = [];
      this.#first = 0;
    } else if (this.#first >= COMPACT_FROM) {
      this.#waiters.splice(0, this.#first);
      this.#first = 0;
    }
  }

  noteProgress(vcl: Lsn, nowMs: number): void {
    if (vcl <= this.#vcl) return;
    this.#vcl = vcl;
    this.#progressedAtMs = nowMs;
  }

  /**
   * Rejects overdue waiters unless `vcl` has advanced recently. `obstacle` explains the stall in the error.
   */
  expire(vcl: Lsn, nowMs: number, obstacle: WriteObstacle | null = null): void {
    this.noteProgress(vcl, nowMs);
    if (nowMs < Math.max(this.#nextDeadlineMs, this.#progressedAtMs + this.#timeoutMs)) return;
    const live = this.#waiters.slice(this.#first);
    this.#waiters = live.filter((waiter) => waiter.deadlineMs > nowMs);
    this.#first = 0;
    this.#nextDeadlineMs = this.#waiters.reduce(
      (least, waiter) => Math.min(least, waiter.deadlineMs),
      Number.POSITIVE_INFINITY,
    );
    const because = obstacle === null ? '' : ` (${obstacle.why})`;
    for (const waiter of live) {
      if (waiter.deadlineMs > nowMs) continue;
      waiter.reject(
        new TidemarkError(
          'OUTCOME_UNKNOWN',
          `no write quorum confirmed LSN ${waiter.lsn} within ${this.#timeoutMs} ms${because}; it may or may not become durable`,
          {
            nextStep: `${RETRY_ONLY_IF_HARMLESS} Run \`tidemark status\` to find storage nodes that are down.`,
          },
        ),
      );
    }
  }

  rejectAll(error: TidemarkError): void {
    const live = this.#waiters.slice(this.#first);
    this.#waiters = [];
    this.#first = 0;
    for (const waiter of live) waiter.reject(error);
  }

  #insert(waiter: DurabilityWaiter): void {
    const last = this.#waiters[this.#waiters.length - 1];
    if (last === undefined || last.lsn <= waiter.lsn) {
      this.#waiters.push(waiter);
      return;
    }
    let low = this.#first;
    let high = this.#waiters.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#waiters[middle]!.lsn <= waiter.lsn) low = middle + 1;
      else high = middle;
    }
    this.#waiters.splice(low, 0, waiter);
  }
}

/**
 * Decides whether a volume's writes are overloaded. A long queue alone does not show that, because its clients may
 * all be content to wait. The only evidence is *departures*: clients that leave after they have waited.
 *
 * 1. An overload begins when departures are frequent compared with the writes that get their turn.
 * 2. Refusals need further, recent departures of clients that came during the overload and were passed over. A program
 *    that dies with many requests pending therefore causes none.
 * 3. An overload ends when the departures stop.
 * 4. A client with a deadline for its whole transaction leaves just after it has got the lock, which looks like a
 *    rollback. If nearly all transactions that have waited end so, a *trial* begins: an overload that only changes the
 *    order. Such clients then depart while they wait. Otherwise the trial ends, and is not repeated for a while.
 */

/** A client that leaves sooner than this was not waiting for its answer. */
export const MIN_WAIT_MS = 100;
/** A longer wait counts as this one, so that an overload ends within about a minute. */
const MAX_PATIENCE_MS = 30_000;
/** An overload begins at this many departures, of which each served write cancels a part. */
const DEPARTURES_FOR_OVERLOAD = 5;
const DEPARTURES_PER_WRITE = 1 / 4;
/** Departures that are further apart than this do not add up. */
const MAX_GAP_MS = 5_000;
/** Refusals need two departures within this time. */
const RECENT_MS = 1_000;
/** The weight of the latest departure in the estimate of the clients' patience. */
const WEIGHT = 1 / 4;
/** A trial begins at this many rollbacks after a wait, of which each commit after a wait cancels several. */
const ROLLBACKS_FOR_TRIAL = 10;
const ROLLBACKS_PER_COMMIT = 4;
const TRIAL_INTERVAL_MS = 60_000;
const NEVER = Number.NEGATIVE_INFINITY;

export class Overload {
  /** When the overload began, or null if there is none. */
  sinceMs: number | null = null;
  /** How long the departed clients have waited. */
  patienceMs = 0;
  /** True from the start of a trial until the next departure. */
  #isTrial = false;
  #trialStartMs = NEVER;
  #rollbacks = 0;
  #departures = 0;
  #lastDepartureMs = NEVER;
  /** The last two departures that justify refusals, oldest first. */
  #passedOverMs: readonly [number, number] = [NEVER, NEVER];

  noteServed(): void {
    if (this.#departures > 0) this.#departures = Math.max(0, this.#departures - DEPARTURES_PER_WRITE);
  }

  /** `wasPassedOver` means that newer clients were served while this one waited. */
  noteDeparture(arrivalMs: number, nowMs: number, wasPassedOver: boolean): void {
    this.expire(nowMs);
    if (nowMs - this.#lastDepartureMs > MAX_GAP_MS) this.#departures = 0;
    this.#lastDepartureMs = nowMs;
    if (this.#isTrial && this.sinceMs !== null) this.#trialStartMs = NEVER;
    this.#isTrial = false;
    const weight = this.sinceMs === null && this.#departures === 0 ? 1 : WEIGHT;
    this.patienceMs += weight * (Math.min(nowMs - arrivalMs, MAX_PATIENCE_MS) - this.patienceMs);
    if (this.sinceMs !== null) {
      if (wasPassedOver && arrivalMs >= this.sinceMs) this.#passedOverMs = [this.#passedOverMs[1], nowMs];
    } else if (++this.#departures >= DEPARTURES_FOR_OVERLOAD) {
      this.sinceMs = nowMs;
      this.#departures = 0;
    }
  }

  /** Records the end of an interactive transaction that had to wait for the lock. */
  noteTransaction(arrivalMs: number, nowMs: number, isRolledBack: boolean): void {
    this.expire(nowMs);
    if (this.sinceMs !== null) return;
    this.#rollbacks = isRolledBack
      ? this.#rollbacks + 1
      : Math.max(0, this.#rollbacks - ROLLBACKS_PER_COMMIT);
    if (this.#rollbacks < ROLLBACKS_FOR_TRIAL) return;
    this.#rollbacks = 0;
    if (nowMs - this.#trialStartMs < TRIAL_INTERVAL_MS) return;
    this.#isTrial = true;
    this.sinceMs = this.#trialStartMs = this.#lastDepartureMs = nowMs;
    this.patienceMs = Math.min(nowMs - arrivalMs, MAX_PATIENCE_MS);
  }

  /** True during an overload that departures have shown. */
  get isProven(): boolean {
    return this.sinceMs !== null && !this.#isTrial;
  }

  expire(nowMs: number): void {
    if (nowMs - this.#lastDepartureMs > 2 * this.patienceMs + RECENT_MS) this.sinceMs = null;
  }

  justifiesRefusals(nowMs: number): boolean {
    return this.sinceMs !== null && nowMs - this.#passedOverMs[0] <= RECENT_MS;
  }

  /** Returns true if a client that has waited this long is probably about to leave, or has just left. */
  isNearDeparture(waitedMs: number): boolean {
    return waitedMs >= this.patienceMs * 0.6 && !this.isPatient(waitedMs);
  }

  /** Returns true if a client that has waited this long is not like those that leave. */
  isPatient(waitedMs: number): boolean {
    return waitedMs > this.patienceMs * 1.5;
  }
}

/**
 * Decides when waiting commits leave for storage (docs/adr/0010-group-commit-delay.md). A message costs seven processes nearly the
 * same CPU time whatever it holds, so a *crowd* of clients is served fastest by few, full ones.
 *
 * The measure of that cost is the *queueing delay*: how much longer recent messages took than the fastest one, as in TCP
 * Vegas (Brakmo and Peterson, 1995). For a few such delays, commits wait for the message in flight, and then for the rest of
 * their crowd.
 *
 * Invariants
 * 1. A single client never waits, and neither does a complete crowd.
 * 2. Every wait follows from measured times. Where the network dominates, nothing waits, and messages overlap.
 * 3. An outage hardly changes the estimates, because a sample counts as at most two usual round trips.
 */

/** The longest wait after a departure or an acknowledgement is this many queueing delays, less a share of the fastest round trip. */
const PATIENCE = { delays: 3, roundTrips: 1 / 2 };
/** Commits wait for their crowd until each has lost this many queueing delays, and longer the smaller their share of it is. */
const WORTH_DELAYS = 2;
/** A transaction that holds the writer lock this many times as long as usual is not waited for. */
const LATE_AFTER_LOCK_HOLDS = 2;
/** If transactions usually hold it this many times as long as the longest wait, messages are rare anyway. */
const RARE_FROM_PATIENCES = 4;
/** The weight of the newest sample in an average. */
const STEP = 1 / 8;
/** The fastest round trip is measured again after this many messages, because the network may have changed. */
const QUICKEST_OF = 4_096;

export class GroupCommit {
  #quickestMs = Number.POSITIVE_INFINITY;
  /** The minimum among the last `#samples` round trips. */
  #nextQuickestMs = Number.POSITIVE_INFINITY;
  #samples = 0;
  #queueingMs = 0;
  #lockHoldMs = 0;
  /** The commits that were under way at the last acknowledgement. */
  #crowd = 0;
  /** The transactions that were queued for the writer lock at the last commit. */
  #inLine = 0;
  #firstWaitingAtMs: number | null = null;
  #committedAtMs = 0;
  #sentAtMs = 0;
  #acknowledgedAtMs = 0;

  onCommit(nowMs: number, inLine = 0): void {
    if (this.#inLine > 0) this.#lockHoldMs += (nowMs - this.#committedAtMs - this.#lockHoldMs) * STEP;
    this.#inLine = inLine;
    this.#committedAtMs = nowMs;
    this.#firstWaitingAtMs ??= nowMs;
  }

  /** Called when all waiting commits have left. */
  onSent(nowMs: number): void {
    this.#firstWaitingAtMs = null;
    this.#sentAtMs = nowMs;
  }

  /** `underWay` counts the commits of the acknowledged message, those of later messages, and those that wait. */
  onAcknowledged(roundTripMs: number, underWay: number, nowMs: number): void {
    this.#noteQuickest(roundTripMs);
    const countedMs = Math.min(roundTripMs, 2 * (this.#quickestMs + this.#queueingMs));
    this.#queueingMs += (countedMs - this.#quickestMs - this.#queueingMs) * STEP;
    this.#crowd = underWay;
    this.#acknowledgedAtMs = nowMs;
  }

  /** Returns how much longer the `waiting` commits should wait, or 0 to send them now. `underWay` also counts those in flight. */
  leftMs(waiting: number, underWay: number, nowMs: number): number {
    if (this.#firstWaitingAtMs === null || waiting === 0) return 0;
    const patienceMs = PATIENCE.delays * this.#queueingMs - PATIENCE.roundTrips * this.#quickestMs;
    const inFlightUntilMs = underWay > waiting ? this.#sentAtMs + patienceMs : 0;
    // The clients that have just been acknowledged would only join the queue for the writer lock.
    const [crowd, expectedUntilMs] =
      this.#inLine > 0
        ? [waiting + this.#inLine, this.#nextOwnerByMs(patienceMs)]
        : [this.#crowd, this.#acknowledgedAtMs + patienceMs];
    const worthUntilMs = this.#firstWaitingAtMs + (WORTH_DELAYS * this.#queueingMs * crowd) / waiting;
    const crowdUntilMs = waiting < crowd ? Math.min(expectedUntilMs, worthUntilMs) : 0;
    return Math.max(0, inFlightUntilMs - nowMs, crowdUntilMs - nowMs);
  }

  #nextOwnerByMs(patienceMs: number): number {
    if (this.#lockHoldMs > RARE_FROM_PATIENCES * patienceMs) return 0;
    return this.#committedAtMs + LATE_AFTER_LOCK_HOLDS * this.#lockHoldMs;
  }

  #noteQuickest(roundTripMs: number): void {
    this.#quickestMs = Math.min(this.#quickestMs, roundTripMs);
    this.#nextQuickestMs = Math.min(this.#nextQuickestMs, roundTripMs);
    this.#samples += 1;
    if (this.#samples < QUICKEST_OF) return;
    this.#quickestMs = this.#nextQuickestMs;
    this.#nextQuickestMs = Number.POSITIVE_INFINITY;
    this.#samples = 0;
  }
}

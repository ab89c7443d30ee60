/**
 * Computes the group-commit delay for interactive transactions. These span several requests and hold the
 * writer lock until they commit, while others queue for it. Without a delay, each boxcar has one commit.
 *
 * A client that gets its response would only rejoin the end of the lock queue. So its commit may wait for the
 * next one while that saves more than it costs. Each waiting commit loses one lock hold time, whereas each
 * queued client loses the queueing delay of boxcars (send-window.ts). There is no wait without that delay
 * or for a single client, and the wait for a slow transaction is bounded by the usual lock time.
 */
/** Above this average lock time, the group-commit delay is skipped, because appends are already rare. */
const LONGEST_TURN_MS = 50;
/** The weight of the newest lock time in the average. */
const STEP = 1 / 8;
/** A commit waits at most this many average lock times for the next one. */
const LATE_AFTER_TURNS = 2;

export class LockTurns {
  #inLine = 0;
  #committedAtMs = 0;
  #turnMs = LONGEST_TURN_MS;

  /** True if transactions were queued at the last commit, so one of them holds the writer lock now. */
  get isTaken(): boolean {
    return this.#inLine > 0;
  }

  onCommit(inLine: number, nowMs: number): void {
    if (this.isTaken) {
      const turnMs = Math.min(nowMs - this.#committedAtMs, 2 * LONGEST_TURN_MS);
      this.#turnMs += (turnMs - this.#turnMs) * STEP;
    }
    this.#inLine = inLine;
    this.#committedAtMs = nowMs;
  }

  /** Returns how much longer `pending` commits should wait for the next one, or 0 to send them now. */
  leftMs(pending: number, delayMs: number, nowMs: number): number {
    if (pending === 0 || this.#turnMs >= LONGEST_TURN_MS) return 0;
    if (pending * this.#turnMs >= this.#inLine * delayMs) return 0;
    return Math.max(0, this.#committedAtMs + LATE_AFTER_TURNS * this.#turnMs - nowMs);
  }
}

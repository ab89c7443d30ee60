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
const LONGEST_LOCK_HOLD_MS = 50;
/** The weight of the newest lock time in the average. */
const STEP = 1 / 8;
/** A commit waits at most this many average lock times for the next one. */
const LATE_AFTER_LOCK_HOLDS = 2;

export class GroupCommitDelay {
  #inLine = 0;
  #committedAtMs = 0;
  #lockHoldMs = LONGEST_LOCK_HOLD_MS;

  /** True if transactions were queued at the last commit, so one of them holds the writer lock now. */
  get isTaken(): boolean {
    return this.#inLine > 0;
  }

  onCommit(inLine: number, nowMs: number): void {
    if (this.isTaken) {
      const lockHoldMs = Math.min(nowMs - this.#committedAtMs, 2 * LONGEST_LOCK_HOLD_MS);
      this.#lockHoldMs += (lockHoldMs - this.#lockHoldMs) * STEP;
    }
    this.#inLine = inLine;
    this.#committedAtMs = nowMs;
  }

  /** Returns how much longer `pending` commits should wait for the next one, or 0 to send them now. */
  leftMs(pending: number, delayMs: number, nowMs: number): number {
    if (pending === 0 || this.#lockHoldMs >= LONGEST_LOCK_HOLD_MS) return 0;
    if (pending * this.#lockHoldMs >= this.#inLine * delayMs) return 0;
    return Math.max(0, this.#committedAtMs + LATE_AFTER_LOCK_HOLDS * this.#lockHoldMs - nowMs);
  }
}

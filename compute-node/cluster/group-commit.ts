/**
 * Delays the next boxcar for a group commit. When a boxcar reaches a quorum, its clients get their responses
 * and most soon commit again. If the next boxcar left immediately with the commits already pending, the
 * returning clients would wait behind it. Two groups would then alternate, using two boxcars instead of one.
 *
 * So the next boxcar waits until it has as many commits as were acknowledged and pending together. It waits
 * no longer than the recent queueing delay of boxcars (send-window.ts), so there is no wait without
 * contention or for a single client. Clients may return to any PG, so the count covers the whole volume.
 * PostgreSQL's `commit_delay` and `commit_siblings` do the same with fixed numbers.
 */
export class GroupCommit {
  #expected = 0;
  #untilMs = 0;

  /** Starts a wait after `acknowledged` commits have reached a quorum while `pending` commits are queued. */
  begin(acknowledged: number, pending: number, timeoutMs: number, nowMs: number): void {
    this.#expected = acknowledged + pending;
    this.#untilMs = nowMs + timeoutMs;
  }

  /**
   * Returns how much longer `pending` commits should wait for others, or 0 to send them now. The remainder of
   * a partly sent MTR never waits.
   */
  leftMs(pending: number, nowMs: number): number {
    return pending === 0 || pending >= this.#expected ? 0 : Math.max(0, this.#untilMs - nowMs);
  }
}

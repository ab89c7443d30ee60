/** Rotates among equivalent peers and tracks when the next request is allowed. */
import type { NodeId } from '../../../src/log/lsn.ts';

/** After this many failures in a row, each peer has failed several times. The pause doubles with each further such series. */
const FAILURES_PER_SERIES = 25;
const MAX_PAUSE_MS = 10_000;

export class PeerRotation {
  #cursor = 0;
  #notBeforeMs = 0;
  #failures = 0;

  isDue(nowMs: number): boolean {
    return nowMs >= this.#notBeforeMs;
  }

  next(peers: readonly NodeId[]): NodeId | null {
    return peers[this.#cursor % Math.max(1, peers.length)] ?? null;
  }

  /** Moves on to the next peer after a failed attempt, and waits for at least `pauseMs`. Returns true at the end of a series. */
  fail(nowMs: number, pauseMs: number): boolean {
    this.#cursor += 1;
    this.#failures += 1;
    const series = Math.floor(this.#failures / FAILURES_PER_SERIES);
    this.#notBeforeMs = nowMs + Math.min(MAX_PAUSE_MS, pauseMs * 2 ** series);
    return this.#failures % FAILURES_PER_SERIES === 0;
  }

  succeed(): void {
    this.#failures = 0;
  }

  waitUntil(notBeforeMs: number): void {
    this.#notBeforeMs = notBeforeMs;
  }
}

/** Rotates among equivalent peers and tracks when the next request is allowed. */
import type { NodeId } from '../../../src/log/lsn.ts';

export class PeerRotation {
  #cursor = 0;
  #notBeforeMs = 0;

  isDue(nowMs: number): boolean {
    return nowMs >= this.#notBeforeMs;
  }

  next(peers: readonly NodeId[]): NodeId | null {
    return peers[this.#cursor % Math.max(1, peers.length)] ?? null;
  }

  /** Moves on to the next peer after a failed attempt, and waits until `notBeforeMs`. */
  pass(notBeforeMs: number): void {
    this.#cursor += 1;
    this.#notBeforeMs = notBeforeMs;
  }

  waitUntil(notBeforeMs: number): void {
    this.#notBeforeMs = notBeforeMs;
  }
}

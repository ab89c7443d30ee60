/**
 * Remembers the HTTP streams that a node has declared lost without reaching their owner. A native client keeps sending
 * its last baton, and an owner that has come back must not commit what the client was told is rolled back.
 */
import { BoundedMap } from '../../../src/base/bounded-map.ts';
import { DEFAULT_SESSION_LIMITS } from '../../../compute-node/session/limits.ts';

/** By then the owner has let the stream expire. */
const REMEMBER_MS = 2 * DEFAULT_SESSION_LIMITS.streamIdleMs;
/** Their ids fill less than half of the 16 KiB that a node accepts as a request's headers. */
const MAX_STREAMS = 500;

export class LostStreams {
  /** When each was declared lost, oldest first. */
  readonly #atMs = new BoundedMap<string, number>(MAX_STREAMS);

  add(id: string): void {
    this.#atMs.set(id, performance.now());
  }

  /** Returns the value of LOST_HEADER for a request, or null if it needs none. */
  header(): string | null {
    for (const [id, atMs] of this.#atMs) {
      if (performance.now() - atMs < REMEMBER_MS) return [...this.#atMs.keys()].join();
      this.#atMs.delete(id);
    }
    return null;
  }
}

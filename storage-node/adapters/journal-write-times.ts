/**
 * Decides whether the journal's next write may block the event loop. Handing a write to a thread costs two
 * wake-ups, which on a busy machine take longer than a fast disk does (docs/internals/performance.md). A slow
 * disk, however, must not keep page reads waiting.
 *
 * Only blocking writes are measured, because the others' times include the thread's overhead. The fastest of
 * the last few shows what the disk can do, regardless of other load. While the disk is slow, one write in
 * PROBE_EVERY probes it again.
 */
import { KIB } from '../../src/base/limits.ts';

const QUICK_MS = 1;
const CACHED = 16;
const PROBE_EVERY = 64;
/** A larger write is slow on any disk. */
const MAX_BYTES = 64 * KIB;

export class WriteTimes {
  readonly #recentMs: number[] = [];
  #sinceProbe = 0;

  mayHoldUp(sizeBytes: number): boolean {
    if (sizeBytes > MAX_BYTES) return false;
    if (this.#recentMs.length === 0 || Math.min(...this.#recentMs) <= QUICK_MS) return true;
    this.#sinceProbe += 1;
    if (this.#sinceProbe < PROBE_EVERY) return false;
    this.#sinceProbe = 0;
    return true;
  }

  /** Records the duration of a write that blocked the event loop. */
  note(elapsedMs: number): void {
    this.#recentMs.push(elapsedMs);
    if (this.#recentMs.length > CACHED) this.#recentMs.shift();
  }
}

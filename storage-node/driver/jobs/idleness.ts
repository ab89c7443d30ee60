/** Finds out whether the node writes so little that compaction and compression can begin. */
import { KIB } from '../../../src/base/limits.ts';

/** The node is idle if it wrote less than QUIET_BYTES within QUIET_MS, and has not done so since. */
const QUIET_BYTES = 256 * KIB;
const QUIET_MS = 2_000;

export class Idleness {
  #wasQuiet = false;
  #writtenBytes = 0;
  #countedSinceMs = 0;

  get isIdle(): boolean {
    return this.#wasQuiet && this.#writtenBytes < QUIET_BYTES;
  }

  noteWritten(sizeBytes: number): void {
    this.#writtenBytes += sizeBytes;
  }

  onTick(nowMs: number): void {
    if (nowMs - this.#countedSinceMs < QUIET_MS) return;
    this.#wasQuiet = this.#writtenBytes < QUIET_BYTES;
    this.#writtenBytes = 0;
    this.#countedSinceMs = nowMs;
  }
}

/**
 * Finds the LSN at the start of the history window from in-memory samples of the VDL, taken at most once a
 * second. A new writer has no samples from before it opened the volume, so it learns the window's start from
 * the storage nodes until its own samples cover the window.
 *
 * Invariant: the proposed GC horizon is ≤ every VDL within the window, and ≤ the lowest read point.
 */
import { assert } from '../../../src/base/assert.ts';
import type { Lsn } from '../../../src/log/lsn.ts';

const MIN_SPACING_MS = 1_000;
/** A long window is sampled less often, because thousands of volumes keep samples. The GC horizon lags by one interval. */
const MAX_SAMPLES = 256;

interface Sample {
  readonly atMs: number;
  readonly lsn: Lsn;
}

export class FloorWindow {
  #samples: Sample[];
  #newest: Sample;
  readonly #openedAtMs: number;

  /** `lsn` is the newest LSN that readers see at opening. */
  constructor(lsn: Lsn, nowMs: number) {
    this.#newest = { atMs: nowMs, lsn };
    this.#openedAtMs = nowMs;
    this.#samples = [this.#newest];
  }

  onDurable(vdl: Lsn, nowMs: number, windowMs: number): void {
    assert(vdl >= this.#newest.lsn, `VDL ${vdl} below the sample ${this.#newest.lsn}`);
    if (nowMs < this.sampleDueAtMs(vdl, windowMs)) return;
    this.#newest = { atMs: nowMs, lsn: vdl };
    this.#samples.push(this.#newest);
  }

  /** Returns the time from which `onDurable` samples this VDL, or infinity if it has done so. */
  sampleDueAtMs(vdl: Lsn, windowMs: number): number {
    if (vdl === this.#newest.lsn) return Number.POSITIVE_INFINITY;
    return this.#newest.atMs + Math.max(MIN_SPACING_MS, windowMs / MAX_SAMPLES);
  }

  /** Returns the time of the first sample above `lsn`, or infinity if there is none. */
  exceededAtMs(lsn: Lsn): number {
    return this.#samples.find((sample) => sample.lsn > lsn)?.atMs ?? Number.POSITIVE_INFINITY;
  }

  /** Returns true if the samples cover the time `atMs`. */
  covers(atMs: number): boolean {
    return atMs >= this.#openedAtMs;
  }

  /** Records the volume's LSN at a time before this writer opened it. */
  learn(lsn: Lsn, atMs: number): void {
    assert(!this.covers(atMs), 'the samples already cover this time');
    if (this.#samples.some((sample) => sample.atMs <= atMs && sample.lsn >= lsn)) return;
    const later = this.#samples.filter(
      (sample) => this.covers(sample.atMs) || (sample.atMs > atMs && sample.lsn > lsn),
    );
    this.#samples = [{ atMs, lsn }, ...later];
  }

  /**
   * Returns the highest GC horizon that the window and the readers allow. Returns null if no sample is old
   * enough, or if `lowestReadPoint` is null because the engine has not reported yet.
   */
  floorAt(nowMs: number, windowMs: number, lowestReadPoint: Lsn | null): Lsn | null {
    if (lowestReadPoint === null) return null;
    const startMs = nowMs - windowMs;
    let index = -1;
    while (index + 1 < this.#samples.length && this.#samples[index + 1]!.atMs <= startMs) index += 1;
    if (index < 0) return null;
    this.#samples = this.#samples.slice(index);
    return Math.min(this.#samples[0]!.lsn, lowestReadPoint) as Lsn;
  }
}

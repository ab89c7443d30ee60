/** Records how long the secondary region has lacked each LSN, in bounded memory. */
import type { Lsn } from '../../../../src/log/lsn.ts';

const RESOLUTION_MS = 10;
/** Beyond this, newer LSNs share the last sample's time, which can only overstate the lag. */
const MAX_SAMPLES = 2_000;

export class LagMeter {
  readonly #samples: { lsn: Lsn; readonly atMs: number }[] = [];
  #highestLsn = -1;

  /** The time of the oldest LSN that is not confirmed, or null if all are. */
  get oldestMs(): number | null {
    return this.#samples[0]?.atMs ?? null;
  }

  note(lsn: Lsn, atMs: number): void {
    if (lsn <= this.#highestLsn) return;
    this.#highestLsn = lsn;
    const last = this.#samples.at(-1);
    const isMerged =
      last !== undefined && (atMs - last.atMs < RESOLUTION_MS || this.#samples.length >= MAX_SAMPLES);
    if (isMerged) last.lsn = lsn;
    else this.#samples.push({ lsn, atMs });
  }

  confirm(lsn: Lsn): void {
    this.#highestLsn = Math.max(this.#highestLsn, lsn);
    const kept = this.#samples.findIndex((sample) => sample.lsn > lsn);
    this.#samples.splice(0, kept < 0 ? this.#samples.length : kept);
  }
}

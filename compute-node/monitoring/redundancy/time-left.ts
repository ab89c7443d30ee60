/** Estimates when the moves will be done, from the rate at which their number and their bytes have fallen lately. */

/** The rate is that of this period, or since the last count before it. */
const PERIOD_MS = 120_000;

interface Backlog {
  readonly atMs: number;
  readonly moves: number;
  readonly bytes: number;
}

export class TimeLeft {
  #seen: Backlog[] = [];

  /** Returns the estimate in milliseconds, or null if nothing has advanced. */
  observe(now: Backlog): number | null {
    // Further moves belong to another failure, and would hide the progress.
    if (now.moves === 0 || now.moves > (this.#seen.at(-1)?.moves ?? 0)) this.#seen = [];
    this.#seen.push(now);
    while (now.atMs - (this.#seen[1] ?? now).atMs >= PERIOD_MS) this.#seen.shift();
    const first = this.#seen[0] ?? now;
    // Small volumes take time by their number, and large ones by their size. The slower measure decides.
    const estimates = (['moves', 'bytes'] as const)
      .filter((measure) => first[measure] > now[measure])
      .map((measure) => (now[measure] * (now.atMs - first.atMs)) / (first[measure] - now[measure]));
    return estimates.length === 0 ? null : Math.round(Math.max(...estimates));
  }
}

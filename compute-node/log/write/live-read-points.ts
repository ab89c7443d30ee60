/**
 * Tracks the read points in use on one volume, for its writer. The engine reports its lowest read point
 * whenever that changes. Every other reader holds its read point until an expiry time.
 */
import type { Lsn } from '../../../src/log/lsn.ts';

export class LiveReadPoints {
  #ownLowest: Lsn | null = null;
  readonly #held = new Map<string, { readonly lsn: Lsn; readonly untilMs: number }>();

  /** The engine's lowest read point, or null if it has not reported yet. */
  get ownLowest(): Lsn | null {
    return this.#ownLowest;
  }

  report(lowest: Lsn): void {
    this.#ownLowest = lowest;
  }

  /** Records that `reader` reads at `lsn`, replacing its previous hold. */
  hold(reader: string, lsn: Lsn, untilMs: number): void {
    this.#held.set(reader, { lsn, untilMs });
  }

  release(reader: string): void {
    this.#held.delete(reader);
  }

  /** Returns the lowest read point, or null if the engine has not reported yet and may read anywhere. */
  lowest(nowMs: number): Lsn | null {
    if (this.#ownLowest === null) return null;
    let lowest = this.#ownLowest;
    for (const [reader, { lsn, untilMs }] of [...this.#held]) {
      if (untilMs <= nowMs) this.#held.delete(reader);
      else if (lsn < lowest) lowest = lsn;
    }
    return lowest;
  }
}

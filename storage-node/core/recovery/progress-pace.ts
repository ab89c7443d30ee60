/**
 * Decides when the progress number (progress-number.ts) rises, and when a peer that lacks it must be called. While a writer sends
 * appends, the number rises with its heartbeats, and it relays the number to the peers.
 *
 * Invariant: the relay only saves calls. A peer that has not confirmed a number in time is called, whatever the writer does.
 */

/** Records wait this long for a heartbeat that relays a number for them. */
const HEARTBEAT_MS = 300;
/** The peers' confirmations of that number come two heartbeats later. */
const RELAY_MS = 500;

export class ProgressPace {
  /** The count of unannounced boxcars that the progress number covers. */
  #coveredBoxcars = 0;
  #uncoveredSinceMs: number | null = null;
  /** The numbers that the relay still has time for, oldest first. */
  readonly #relayed: { readonly number: number; readonly untilMs: number }[] = [];
  #owed = 0;

  /** Every peer that remembers less than this number must be called. */
  get owed(): number {
    return this.#owed;
  }

  needsTick(boxcars: number): boolean {
    return this.isUncovered(boxcars) || this.#relayed.length > 0;
  }

  isUncovered(boxcars: number): boolean {
    return boxcars > this.#coveredBoxcars;
  }

  /** Returns true if the number must rise without a relay. */
  onTick(boxcars: number, nowMs: number): boolean {
    while (this.#relayed[0] !== undefined && this.#relayed[0].untilMs <= nowMs) {
      this.#owed = Math.max(this.#owed, this.#relayed[0].number);
      this.#relayed.shift();
    }
    if (!this.isUncovered(boxcars)) return false;
    this.#uncoveredSinceMs ??= nowMs;
    return nowMs - this.#uncoveredSinceMs >= HEARTBEAT_MS;
  }

  onRisen(number: number, boxcars: number, relayedAtMs: number | null): void {
    this.#coveredBoxcars = boxcars;
    this.#uncoveredSinceMs = null;
    if (relayedAtMs === null) this.#owed = number;
    else this.#relayed.push({ number, untilMs: relayedAtMs + RELAY_MS });
  }
}

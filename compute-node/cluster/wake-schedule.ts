/**
 * Holds the alarms of all resting logs, and paces their waking. No operation visits a log that is not due, and a
 * reconnection, which makes every log due, wakes only as many at a time as have gone back to rest.
 */

/** Alarms are rounded up to this. */
const SLOT_MS = 100;
/** The most logs that the schedule keeps awake. Their entries take about 40 KiB of a heartbeat. */
export const MAX_WOKEN = 500;
/** Each round may wake this many beyond the limit, so that logs that have become busy do not block the others. */
const MIN_WOKEN_PER_ROUND = 10;

export class WakeSchedule<Log> {
  /** The logs in the order in which they came to rest, and so by generation. */
  readonly #resting = new Map<Log, { readonly generation: number; readonly slot: number }>();
  readonly #alarms = new Map<number, Set<Log>>();
  readonly #woken = new Set<Log>();
  #generation = 0;
  /** No alarm is in an earlier slot. */
  #slot: number;

  constructor(nowMs: number) {
    this.#slot = Math.floor(nowMs / SLOT_MS);
  }

  /** `alarmMs` is infinite for a log that needs no alarm. */
  add(log: Log, alarmMs: number): void {
    this.delete(log);
    const slot = Math.max(this.#slot, Math.ceil(alarmMs / SLOT_MS));
    this.#resting.set(log, { generation: this.#generation, slot });
    this.#alarms.set(slot, (this.#alarms.get(slot) ?? new Set<Log>()).add(log));
  }

  /** Forgets a log that has closed. */
  delete(log: Log): void {
    this.#woken.delete(log);
    this.onAwake(log);
  }

  onAwake(log: Log): void {
    const slot = this.#resting.get(log)?.slot;
    if (slot === undefined) return;
    this.#resting.delete(log);
    const logs = this.#alarms.get(slot);
    logs?.delete(log);
    if (logs?.size === 0) this.#alarms.delete(slot);
  }

  /** Makes every log that rests now due. Returns a number for `hasRestedSince`, which rises with each call. */
  wakeAll(): number {
    return ++this.#generation;
  }

  /** Returns true while a log has not woken since that call of `wakeAll`. */
  hasRestedSince(generation: number): boolean {
    return (this.#resting.values().next().value?.generation ?? generation) < generation;
  }

  /** Removes and returns the logs to wake in this round. */
  takeDue(nowMs: number): Log[] {
    const limit = Math.max(MIN_WOKEN_PER_ROUND, MAX_WOKEN - this.#woken.size);
    const due: Log[] = [];
    while (due.length < limit) {
      const log = this.#nextDue(nowMs);
      if (log === undefined) break;
      this.onAwake(log);
      this.#woken.add(log);
      due.push(log);
    }
    return due;
  }

  #nextDue(nowMs: number): Log | undefined {
    if (this.hasRestedSince(this.#generation)) return this.#resting.keys().next().value;
    for (; this.#slot * SLOT_MS <= nowMs; this.#slot += 1) {
      const logs = this.#alarms.get(this.#slot);
      if (logs !== undefined) return logs.values().next().value;
    }
    return undefined;
  }
}

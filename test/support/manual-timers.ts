/** Timers whose time the test advances. */
import type { IdleTimers } from '../../compute-node/session/idle-timers.ts';

interface Alarm {
  readonly atMs: number;
  readonly run: () => void;
}

export class ManualTimers implements IdleTimers {
  #nowMs = 0;
  readonly #alarms = new Set<Alarm>();

  get pending(): number {
    return this.#alarms.size;
  }

  after(delayMs: number, run: () => void): { cancel: () => void } {
    const alarm = { atMs: this.#nowMs + delayMs, run };
    this.#alarms.add(alarm);
    return { cancel: () => this.#alarms.delete(alarm) };
  }

  every(intervalMs: number, run: () => void): { cancel: () => void } {
    const repeat = (): void => {
      timer = this.after(intervalMs, repeat);
      run();
    };
    let timer = this.after(intervalMs, repeat);
    return { cancel: () => timer.cancel() };
  }

  /** Advances time, then lets the callbacks that became due run. */
  async pass(ms: number): Promise<void> {
    this.#nowMs += ms;
    for (;;) {
      const due = [...this.#alarms]
        .filter((alarm) => alarm.atMs <= this.#nowMs)
        .sort((a, b) => a.atMs - b.atMs)[0];
      if (due === undefined) break;
      this.#alarms.delete(due);
      due.run();
    }
    for (let i = 0; i < 5; i++) await new Promise((resolve) => setImmediate(resolve));
  }
}

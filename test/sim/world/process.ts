/**
 * A simulated process with its incarnations, clocks and timers. A kill ends an incarnation and drops its
 * pending events. A paused process (SIGSTOP) gets all events that arrived in the meantime when it resumes.
 *
 * The monotonic clock starts near zero in every incarnation and runs at the machine's rate. The wall clock
 * has a skew and may jump. While the machine is suspended, the uptime advances but the monotonic clock does
 * not.
 */
import type { Clock, Now, Timer, Timers } from '../../../src/env/env.ts';
import type { Incarnation } from './event-queue.ts';
import type { World } from './world.ts';

export const EPOCH_MICROS = 1_750_000_000_000_000;
/** The resolution of `os.uptime` on Linux. */
const UPTIME_STEP_MS = 10;

export class SimProcess implements Clock, Timers {
  readonly name: string;
  readonly world: World;
  /** The current incarnation, or null while the process is down. */
  incarnation: Incarnation | null = null;
  lives = 0;
  wallSkewMs = 0;
  /** The world time since which the process has run without a pause. */
  steadySinceMs = 0;
  #rate = 1;
  /** The machine's own time at world time `#rateSinceMs`. */
  #machineMs = 1_000;
  #rateSinceMs = 0;
  /** The machine time at which this incarnation's monotonic clock started, plus all time spent suspended. */
  #monotonicFromMs = 0;
  #stoppedAtMs = 0;
  #isSuspended = false;
  /** These callbacks notify the network. */
  onStopped: () => void = () => {};
  onEnded: () => void = () => {};

  constructor(world: World, name: string) {
    this.world = world;
    this.name = name;
  }

  get isUp(): boolean {
    return this.incarnation !== null;
  }

  get isStopped(): boolean {
    return this.incarnation !== null && this.incarnation.waiting !== null;
  }

  begin(): Incarnation {
    this.lives += 1;
    this.steadySinceMs = this.world.nowMs;
    this.#monotonicFromMs = this.#machineNowMs();
    this.incarnation = { name: `${this.name}#${this.lives}`, isOver: false, waiting: null };
    return this.incarnation;
  }

  /** Simulates SIGKILL: no further event of this incarnation runs. */
  end(): void {
    if (this.incarnation === null) return;
    this.incarnation.isOver = true;
    this.incarnation = null;
    this.onEnded();
  }

  /** Simulates SIGSTOP. With `isSuspended` the whole machine is suspended, and its monotonic clock stops. */
  stop(isSuspended: boolean): void {
    if (this.incarnation === null || this.incarnation.waiting !== null) return;
    this.incarnation.waiting = [];
    this.#stoppedAtMs = this.#machineNowMs();
    this.#isSuspended = isSuspended;
    this.onStopped();
  }

  goOn(): void {
    const { incarnation } = this;
    if (incarnation === null || incarnation.waiting === null) return;
    const { waiting } = incarnation;
    incarnation.waiting = null;
    this.steadySinceMs = this.world.nowMs;
    if (this.#isSuspended) this.#monotonicFromMs += this.#machineNowMs() - this.#stoppedAtMs;
    this.world.release(waiting);
  }

  setRate(rate: number): void {
    this.#machineMs = this.#machineNowMs();
    this.#rateSinceMs = this.world.nowMs;
    this.#rate = rate;
  }

  // Clock

  now(): Now {
    const machineMs = this.#machineNowMs();
    return {
      monotonicMs: machineMs - this.#monotonicFromMs,
      wallMicros: EPOCH_MICROS + Math.round((machineMs + this.wallSkewMs) * 1_000),
    };
  }

  uptimeMs(): number {
    return Math.floor(this.#machineNowMs() / UPTIME_STEP_MS) * UPTIME_STEP_MS;
  }

  // Timers

  after(delayMs: number, run: () => void): Timer {
    return this.#plan(Math.max(1, delayMs), 'timer', run);
  }

  every(intervalMs: number, run: () => void): Timer {
    let next: Timer;
    const plan = (): void => {
      next = this.#plan(intervalMs, 'interval', () => {
        plan();
        run();
      });
    };
    plan();
    return { cancel: () => next.cancel() };
  }

  soon(run: () => void): Timer {
    return this.#plan(0, 'soon', run);
  }

  /** Schedules an event that comes to this process from outside. */
  later(delayMs: number, what: string, run: () => void): void {
    if (this.incarnation !== null) this.world.after(delayMs, this.incarnation, what, run);
  }

  #plan(delayMs: number, what: string, run: () => void): Timer {
    const event = this.world.after(delayMs / this.#rate, this.incarnation, what, run);
    // The process was killed during a step. Without an incarnation the event would belong to the world and
    // run.
    event.isCancelled = this.incarnation === null && this.lives > 0;
    return {
      cancel: () => {
        event.isCancelled = true;
      },
    };
  }

  #machineNowMs(): number {
    return this.#machineMs + (this.world.nowMs - this.#rateSinceMs) * this.#rate;
  }
}

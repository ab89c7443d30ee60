/**
 * The simulated world: virtual time, one event at a time, and all randomness from one seed.
 *
 * Invariants
 * 1. Everything happens in an event, and events run by time and then in scheduling order. The
 *    microtasks of one event finish before the next event starts.
 * 2. Nothing depends on the real world: a seed gives the same events and the same hash on every machine.
 * 3. An exception or an unhandled rejection ends the run as a violation, because it would kill a process.
 */
import { type Chance, derive, hashText } from './random.ts';
import { EventQueue, type Incarnation, type PlannedEvent } from './event-queue.ts';

/**
 * Runs all pending microtasks now, as Node does after each of its own callbacks. Without it, every event
 * would need a turn of the real event loop, which costs more than the event. It must not be called from a
 * microtask.
 */
const drainMicrotasks = (process as unknown as { _tickCallback(): void })._tickCallback;

export interface Violation {
  readonly rule: string;
  readonly message: string;
}

export interface TraceLine {
  readonly atMs: number;
  readonly who: string;
  readonly text: string;
}

const LAST_LINES_PER_PROCESS = 40;

export class World {
  readonly seed: number;
  nowMs = 0;
  eventCount = 0;
  hash = 0;
  violation: Violation | null = null;
  /** Called after every event. */
  afterEvent: () => void = () => {};
  readonly #queue = new EventQueue();
  readonly #trace: ((line: TraceLine) => void) | null;
  readonly #codes = new Map<string, number>();
  #order = 0;

  constructor(seed: number, trace: ((line: TraceLine) => void) | null = null) {
    this.seed = seed;
    this.#trace = trace;
  }

  chance(name: string): Chance {
    return derive(this.seed, name);
  }

  after(delayMs: number, incarnation: Incarnation | null, what: string, run: () => void): PlannedEvent {
    const event = {
      atMs: this.nowMs + Math.max(0, delayMs),
      order: this.#order++,
      incarnation,
      what,
      run,
      isCancelled: false,
    };
    this.#queue.push(event);
    return event;
  }

  /** Requeues the events that a paused process missed, so that they run now and in order. */
  release(events: readonly PlannedEvent[]): void {
    for (const event of events) {
      if (event.isCancelled) continue;
      event.atMs = this.nowMs;
      event.order = this.#order++;
      this.#queue.push(event);
    }
  }

  /**
   * Runs until `isDone` or `untilMs`, and returns whether `isDone` was reached. A violation stops it at once.
   */
  run(untilMs: number, isDone: () => boolean = () => false): boolean {
    while (this.violation === null) {
      if (isDone()) return true;
      const next = this.#queue.peek();
      if (next === undefined || next.atMs > untilMs) {
        this.nowMs = Math.max(this.nowMs, untilMs);
        return isDone();
      }
      this.#queue.pop();
      this.#happen(next);
    }
    return false;
  }

  violate(rule: string, message: string): void {
    this.violation ??= { rule, message };
  }

  /** Adds a line to the trace. Without tracing, it costs only a closure. */
  note(who: string, text: () => string): void {
    if (this.#trace !== null) this.#trace({ atMs: this.nowMs, who, text: text() });
  }

  /** Mixes a value into the run's hash, which otherwise covers only which events happened when. */
  mix(value: number): void {
    this.hash = Math.imul(this.hash ^ value, 0x01000193) | 0;
  }

  #happen(event: PlannedEvent): void {
    if (event.isCancelled) return;
    const { incarnation } = event;
    if (incarnation !== null) {
      if (incarnation.isOver) return;
      if (incarnation.waiting !== null) {
        incarnation.waiting.push(event);
        return;
      }
    }
    this.nowMs = Math.max(this.nowMs, event.atMs);
    this.eventCount += 1;
    this.mix(this.#codeOf(event.what));
    this.mix(Math.floor(event.atMs * 1_000));
    try {
      event.run();
      drainMicrotasks();
      this.afterEvent();
    } catch (error) {
      this.fail(`in '${event.what}' of ${incarnation?.name ?? 'the world'}`, error);
    }
  }

  fail(where: string, error: unknown): void {
    const { name, message, stack } = error instanceof Error ? error : new Error(String(error));
    this.violate(
      name === 'AssertionError' ? 'assertion' : 'exception',
      `${where}: ${message}\n${stack ?? ''}`,
    );
  }

  #codeOf(what: string): number {
    let code = this.#codes.get(what);
    if (code === undefined) {
      code = hashText(what);
      this.#codes.set(what, code);
    }
    return code;
  }
}

/** Collects the newest lines of each process. */
export class LastLines {
  readonly #lines = new Map<string, TraceLine[]>();

  take(line: TraceLine): void {
    const lines = this.#lines.get(line.who);
    if (lines === undefined) this.#lines.set(line.who, [line]);
    else {
      lines.push(line);
      if (lines.length > LAST_LINES_PER_PROCESS) lines.shift();
    }
  }

  /** Returns each process's lines, oldest first. */
  all(): ReadonlyMap<string, readonly TraceLine[]> {
    return this.#lines;
  }
}

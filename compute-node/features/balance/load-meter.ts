/** Turns the working times of a node's SQL engines into smoothed loads. */
import type { EngineTimes } from '../../engine/api.ts';

/** A change of load shows by two thirds after this long. */
const SMOOTHING_MS = 6_000;
/** A volume that arrives counts with its announced load for this long, because a cold start inflates its own. */
const WARM_UP_MS = 15_000;

export interface MeteredEngine {
  /** The volume's name if this node is its primary. Null for a read replica or a point in time. */
  readonly primaryOf: string | null;
  readonly engine: { readonly times: EngineTimes };
}

interface Reading {
  readonly primaryOf: string | null;
  readonly load: number;
  readonly writeLoad: number;
}

export class LoadMeter {
  #readings = new Map<MeteredEngine['engine'], Reading>();
  /** The times at each engine's last sample, which may be long ago if it has been idle since. */
  readonly #times = new WeakMap<MeteredEngine['engine'], EngineTimes>();
  readonly #arriving = new Map<string, { readonly load: number; readonly untilMs: number }>();
  #sampledAtMs: number;

  constructor(nowMs: number) {
    this.#sampledAtMs = nowMs;
  }

  /** The load of the whole node. */
  get load(): number {
    let sum = 0;
    for (const { load } of this.#arriving.values()) sum += load;
    for (const { primaryOf, load } of this.#readings.values())
      if (primaryOf === null || !this.#arriving.has(primaryOf)) sum += load;
    return sum;
  }

  /** The names of the volumes that were accepted a moment ago, and may not be open yet. */
  get arriving(): readonly string[] {
    return [...this.#arriving.keys()];
  }

  /** Returns the load that would move with each primary. Plain reads stay at the node that receives them. */
  writeLoads(): { readonly name: string; readonly load: number }[] {
    return [...this.#readings.values()].flatMap(({ primaryOf, writeLoad }) =>
      primaryOf === null ? [] : [{ name: primaryOf, load: writeLoad }],
    );
  }

  sample(engines: readonly MeteredEngine[], nowMs: number): void {
    const elapsedMs = nowMs - this.#sampledAtMs;
    if (elapsedMs <= 0) return;
    this.#sampledAtMs = nowMs;
    const weight = 1 - Math.exp(-elapsedMs / SMOOTHING_MS);
    const readings = engines.map(({ primaryOf, engine }): [MeteredEngine['engine'], Reading] => {
      const { times } = engine;
      const last = this.#readings.get(engine);
      const lastTimes = this.#times.get(engine);
      this.#times.set(engine, times);
      const smoothed = (before: number, key: keyof EngineTimes): number => {
        const current = (times[key] - (lastTimes?.[key] ?? 0)) / elapsedMs;
        return lastTimes === undefined ? current : before + (current - before) * weight;
      };
      const load = smoothed(last?.load ?? 0, 'workMs');
      return [engine, { primaryOf, load, writeLoad: smoothed(last?.writeLoad ?? 0, 'writeMs') }];
    });
    this.#readings = new Map(readings);
    for (const [name, { untilMs }] of this.#arriving) if (untilMs <= nowMs) this.#arriving.delete(name);
  }

  expect(name: string, load: number, nowMs: number): void {
    this.#arriving.set(name, { load, untilMs: nowMs + WARM_UP_MS });
  }

  forget(name: string): void {
    for (const [engine, { primaryOf }] of this.#readings)
      if (primaryOf === name) this.#readings.delete(engine);
  }
}

/** The aggregates of the module `stats`. Their state is in SQLite's heap, so it counts against the memory budget. */
import type { Pointer } from '../../engine/worker/sqlite/sqlite-library.ts';
import { VALUE } from '../../engine/worker/sqlite/sql-values.ts';
import { type Call, type Definition, FunctionError } from './call.ts';

/** A state has four doubles. They are the count, and either the next two or the last three fields. */
const [COUNT, MEAN, SQUARES, PERCENT, VALUES, CAPACITY] = [0, 1, 2, 1, 2, 3];
const STATE_FIELDS = 4;
const DOUBLE_BYTES = 8;
const FIRST_CAPACITY = 16;
const PERCENT_TOLERANCE = 0.001;

export const STATS: readonly Definition[] = [
  spread('stats_stddev stats_stddev_samp stddev stddev_samp', 1, Math.sqrt),
  spread('stats_stddev_pop stddev_pop', 0, Math.sqrt),
  spread('stats_var stats_var_samp variance var_samp', 1, Number),
  spread('stats_var_pop var_pop', 0, Number),
  percentile('stats_median', 50),
  percentile('stats_perc', null),
  ...[25, 75, 90, 95, 99].map((percent) => percentile(`stats_p${percent} percentile_${percent}`, percent)),
];

/** Reads and writes the aggregate's state, which starts as zeros. */
class State {
  readonly #call: Call;
  readonly #at: Pointer;

  constructor(call: Call) {
    const { lib } = call.caller;
    this.#call = call;
    this.#at = lib.c.sqlite3_aggregate_context(call.context, STATE_FIELDS * DOUBLE_BYTES);
    if (this.#at === 0) throw lib.outOfMemory();
  }

  get(field: number): number {
    return this.#call.caller.lib.view.getFloat64(this.#at + field * DOUBLE_BYTES, true);
  }

  set(field: number, value: number): number {
    this.#call.caller.lib.view.setFloat64(this.#at + field * DOUBLE_BYTES, value, true);
    return value;
  }
}

/** Uses Welford's method. A sample has one degree of freedom less than a population. */
function spread(names: string, lostDegrees: number, fromVariance: (variance: number) => number): Definition {
  return {
    names,
    counts: [1],
    run: (call) => {
      if (call.isNull(0)) return null;
      const state = new State(call);
      const value = call.caller.lib.c.sqlite3_value_double(call.value(0));
      const count = state.set(COUNT, state.get(COUNT) + 1);
      const distance = value - state.get(MEAN);
      const mean = state.set(MEAN, state.get(MEAN) + distance / count);
      state.set(SQUARES, state.get(SQUARES) + distance * (value - mean));
      return null;
    },
    finish: (call) => {
      const state = new State(call);
      return state.get(COUNT) < 2 ? 0 : fromVariance(state.get(SQUARES) / (state.get(COUNT) - lostDegrees));
    },
  };
}

/** If `fixed` is null, the percentage is the second argument. */
function percentile(names: string, fixed: number | null): Definition {
  return {
    names,
    counts: [fixed === null ? 2 : 1],
    run: (call) => {
      const state = new State(call);
      // The stored percentage is one higher, so that zero means none.
      const percent = (fixed ?? percentageOf(call)) + 1;
      if (Math.abs((state.get(PERCENT) || state.set(PERCENT, percent)) - percent) > PERCENT_TOLERANCE)
        throw new FunctionError('the percentage must be the same in all rows');
      if (!call.isNull(0)) addValue(call, state);
      return null;
    },
    finish: (call) => {
      const state = new State(call);
      try {
        if (state.get(COUNT) === 0) return null;
        const rank = (state.get(PERCENT) - 1) * (state.get(COUNT) - 1) * 0.01;
        const below = Math.floor(rank);
        const low = select(call, state, below);
        const high = select(call, state, Math.min(Math.ceil(rank), state.get(COUNT) - 1));
        return low + (high - low) * (rank - below);
      } finally {
        call.caller.lib.c.sqlite3_free(state.get(VALUES));
      }
    },
  };
}

function percentageOf(call: Call): number {
  const { c } = call.caller.lib;
  const isNumber = c.sqlite3_value_numeric_type(call.value(1)) <= VALUE.FLOAT;
  const percent = c.sqlite3_value_double(call.value(1));
  if (isNumber && percent >= 0 && percent <= 100) return percent;
  throw new FunctionError('the percentage must be a number from 0 to 100');
}

function addValue(call: Call, state: State): void {
  const { lib } = call.caller;
  const value = call.type(0) <= VALUE.FLOAT ? lib.c.sqlite3_value_double(call.value(0)) : Number.NaN;
  if (!Number.isFinite(value)) throw new FunctionError('each value must be a finite number or NULL');
  const count = state.get(COUNT);
  if (count === state.get(CAPACITY)) {
    const capacity = Math.max(FIRST_CAPACITY, 2 * count);
    const values = lib.c.sqlite3_realloc64(state.get(VALUES), BigInt(capacity * DOUBLE_BYTES));
    if (values === 0) throw lib.outOfMemory();
    state.set(VALUES, values);
    state.set(CAPACITY, capacity);
  }
  lib.view.setFloat64(state.get(VALUES) + count * DOUBLE_BYTES, value, true);
  state.set(COUNT, count + 1);
}

/** Returns the value that sorting would put at `rank`. Unlike a sort, Quickselect can stop between its passes. */
function select(call: Call, state: State, rank: number): number {
  let [low, high] = [0, state.get(COUNT) - 1];
  for (;;) {
    call.spend(high - low);
    const values = new Float64Array(call.caller.lib.heap.buffer, state.get(VALUES), state.get(COUNT));
    const at = (index: number): number => values[index] as number;
    if (low >= high) return at(rank);
    const pivot = at(low + Math.floor(Math.random() * (high - low)));
    let [i, j] = [low, high];
    while (i <= j) {
      while (at(i) < pivot) i += 1;
      while (at(j) > pivot) j -= 1;
      if (i > j) break;
      const moved = at(i);
      values[i++] = at(j);
      values[j--] = moved;
    }
    if (j < rank) low = i;
    if (rank < i) high = j;
  }
}

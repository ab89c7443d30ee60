/** Implements `generate_series(start, stop, step)`. A table or a view of the same name hides it. */
import { failure } from '../../engine/worker/sqlite/sql-errors.ts';
import type { Pointer, SqliteLibrary } from '../../engine/worker/sqlite/sqlite-library.ts';
import {
  type ScanPlan,
  type TableCursor,
  TableFunction,
  type TableQuery,
} from '../../engine/worker/sqlite/table-function.ts';
import { argumentAt, resultCodeOf, VALUE } from '../../engine/worker/sqlite/sql-values.ts';

export const SERIES_NAMES: readonly string[] = ['generate_series', 'stats_seq'];

/** A plan's id has a bit for each parameter that is given, and one for the order that the query asks for. */
const [HAS_START, HAS_STOP, HAS_STEP, ASCENDING, DESCENDING] = [1, 2, 4, 8, 16];
const DEFAULT_STOP = 0xffff_ffffn;

export function seriesTable(lib: SqliteLibrary): TableFunction {
  return new TableFunction(lib, {
    declaration: 'CREATE TABLE x(value, start HIDDEN, stop HIDDEN, step HIDDEN)',
    parameters: [1, 2, 3],
    plan,
    open: () => new Series(lib),
    failureOf: resultCodeOf,
  });
}

function plan({ given, order }: TableQuery): ScanPlan {
  const id = given.reduce((bits, isGiven, i) => bits | (Number(isGiven) << i), 0);
  const isOrdered = order?.column === 0;
  const direction = !isOrdered ? 0 : order.isDescending ? DESCENDING : ASCENDING;
  const estimate = given[0] && given[1] ? { cost: 1, rows: 1_000n } : { cost: 1e18, rows: DEFAULT_STOP };
  return { id: id | direction, isOrdered, ...estimate };
}

class Series implements TableCursor {
  readonly #lib: SqliteLibrary;
  #value = 0n;
  #start = 0n;
  #stop = 0n;
  #step = 1n;
  #rowid = 1n;

  constructor(lib: SqliteLibrary) {
    this.#lib = lib;
  }

  /** As in SQLean, a negative step gives the same values in reverse. */
  start(id: number, count: number, values: Pointer): void {
    if ((id & HAS_START) === 0) throw failure('SQLITE_ERROR', 'generate_series() needs its first argument');
    const { c } = this.#lib;
    const given = Array.from({ length: count }, (_, i) => argumentAt(this.#lib, values, i));
    const integers = given.map((value) => c.sqlite3_value_int64(value));
    const take = (bit: number): bigint | undefined => (id & bit ? integers.shift() : undefined);
    const [start, stop, step] = [take(HAS_START) ?? 0n, take(HAS_STOP) ?? DEFAULT_STOP, take(HAS_STEP) || 1n];
    const isEmpty = start > stop || given.some((value) => c.sqlite3_value_type(value) === VALUE.NULL);
    const isDescending = (id & DESCENDING) !== 0 || (step < 0n && (id & ASCENDING) === 0);
    [this.#start, this.#stop, this.#rowid] = [start, stop, 1n];
    this.#step = step < 0n === isDescending ? step : -step;
    this.#value = isEmpty ? stop + 1n : isDescending ? stop - ((stop - start) % step) : start;
  }

  next(): void {
    this.#value += this.#step;
    this.#rowid += 1n;
  }

  isAtEnd(): boolean {
    return this.#value < this.#start || this.#value > this.#stop;
  }

  column(context: Pointer, column: number): void {
    const step = this.#step < 0n ? -this.#step : this.#step;
    this.#lib.c.sqlite3_result_int64(context, [this.#value, this.#start, this.#stop, step][column] ?? 0n);
  }

  rowid(): bigint {
    return this.#rowid;
  }
}

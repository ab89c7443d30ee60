/** What the suite `design` asks of each system. Each has six copies, and one table of `imported-table.ts`. */
import type { Timings } from '../timings.ts';
import type { SqlWay } from '../ways/way.ts';
import { TABLE } from '../imported-table.ts';
import type { Socket } from './sockets.ts';

export interface System {
  readonly name: string;
  readonly version: string;
  /** Replaces the table, and waits until all copies have it. */
  load(megabytes: number, rows: number): Promise<LoadedSystem>;
}

/** Both timed operations end with the result of a first select, and clean up afterwards. */
export interface LoadedSystem {
  readonly way: SqlWay;
  /** Adds a time for the step `clone`. */
  clone(timings: Timings): Promise<void>;
  /** Commits `MISTAKE`, and adds a time for the step `backtrack`, which returns to the state before it. */
  backtrack(timings: Timings): Promise<void>;
  /** Returns the writer's connections to the other copies. */
  replication(): Promise<readonly Socket[]>;
}

export const MISTAKE = `DELETE FROM ${TABLE} WHERE id <= 100`;
export const COUNT_FIRST_ROWS = `SELECT count(*) FROM ${TABLE} WHERE id <= 100`;

export function requireFirstRows(count: unknown, what: string): void {
  if (Number(count) !== 100) throw new Error(`${what} has ${count} of the first 100 rows`);
}

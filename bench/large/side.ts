/** One of the systems that take turns at the bulk operations: a release of Tidemark, or PostgreSQL. */
import type { Cost, CostMeter } from './cost-meter.ts';
import type { Contents, Statement } from './data-set.ts';

export interface Side {
  readonly name: string;
  readonly meter: CostMeter;
  import(): Promise<Cost>;
  /** Backs the source up, which is not measured, restores it, and checks the result. */
  restore(expected: Contents): Promise<Cost>;
  /** Stops and starts every server, and returns when a query has succeeded. */
  restart(): Promise<void>;
  refill(): Promise<Refill>;
  emptyCaches(): Promise<void>;
  /** Runs the statements in order on one connection, and returns their results as text. */
  run(statements: readonly Statement[]): Promise<readonly string[]>;
  /** Measures `work` with the deferred work that it leaves. */
  measureWrite(work: () => Promise<unknown>): Promise<Cost>;
  /** Throws unless the database has these contents. */
  verify(expected: Contents): Promise<void>;
}

export interface Refill extends Cost {
  /** The part of the wall time in which the node copied pages, or null if it is unknown. */
  readonly copyMs: number | null;
}

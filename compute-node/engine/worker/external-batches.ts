/** The SQL thread's side of the external service (external-service.ts). It concerns only connections with access to it. */
import type { EngineLimits } from '../api.ts';
import type { BatchSource, FromWorker } from '../worker-messages.ts';
import type { BatchStrategy } from './batch-strategy.ts';
import type { Connection, ReadSource } from './connection.ts';
import type { SqlHandle } from './handle/sql-handle.ts';
import type { Output } from './output.ts';
import type { TimeSlice } from './time-slice.ts';

export interface ExternalEnvironment {
  readonly limits: EngineLimits;
  nowMs(): number;
  post(message: FromWorker): void;
}

export interface ExternalBatches {
  /** Defines the service's functions on a handle that lacks them. Throws if memory has run out. */
  defineOn(handle: SqlHandle): void;
  /** Returns the strategy of a batch, or null if it cannot call the service. */
  strategyOf(
    env: ExternalEnvironment,
    connection: Connection,
    batch: { readonly run: number; readonly output: Output },
    source: BatchSource | ReadSource,
    timeSlice: TimeSlice,
  ): BatchStrategy | null;
}

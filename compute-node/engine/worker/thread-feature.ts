/**
 * What a feature can add to the SQL threads. The engine knows only this interface: the thread's entry module passes
 * it the list. The main thread's SQLite (short-path/) has no features, and leaves their statements to a SQL thread.
 */
import type { Feature } from '../../../src/base/feature.ts';
import type { MemoryShare } from '../wasm/memory-budget.ts';
import type { ExternalBatches } from './external-batches.ts';
import type { HandleHooks } from './handle/hooks.ts';
import type { Concurrency } from './replay/concurrency.ts';
import type { Replays } from './replay/replays.ts';
import type { SqliteLibrary } from './sqlite/sqlite-library.ts';
import type { Changesets } from './changesets.ts';
import type { ScratchSpace } from '../scratch/scratch-space.ts';

/** The work of a thread that is started for it alone. It takes the thread's start data, and returns its only message. */
export type Job = (setup: never, share: MemoryShare) => Promise<unknown>;

export interface ThreadFeature extends Feature, HandleHooks {
  /** Adds functions and tables to the connections of an instance of SQLite. Each volume of the thread calls it. */
  enable?(lib: SqliteLibrary): void;
  /** The jobs, by the `kind` of their start data. */
  readonly jobs?: Readonly<Record<string, Job>>;
  /** Lets one volume's transactions write without the writer lock. Only one feature may have it. */
  newConcurrency?(replays: Replays, nowMs: () => number): Concurrency;
  /** Called at a connection's first changeset. Only one feature may have it. */
  newChangesets?(scratch: ScratchSpace): Changesets;
  /** Runs the batches that call the external service (external-service.ts). Only one feature may have it. */
  readonly externalBatches?: ExternalBatches;
}

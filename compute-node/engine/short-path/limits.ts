/** The limits of the short path, on which small batches run on the main thread (docs/internals/short-path.md). */
import { availableParallelism } from 'node:os';
import { KIB, MIB } from '../../../src/base/limits.ts';

export interface ShortLimits {
  /** The memory of the main thread's SQLite and of its pages above VDL. With 0, the short path is off. */
  readonly memoryBytes: number;
  /** An attempt ends at its first look at the clock after this long. */
  readonly attemptMs: number;
  /** Parsing a schema cannot be divided, and takes this long for about 400 tables and indexes. */
  readonly schemaMs: number;
  /** An attempt wastes all its time if it is vain, and otherwise what exceeds this and a fifth of it for each statement. */
  readonly slowMs: number;
  /** A text that has exceeded a budget is left alone for this long, and twice as long after each further time in a row. */
  readonly barMs: number;
  /** The share of the thread's time that all volumes together may waste. */
  readonly wastedShare: number;
  /** The share of the thread's time that attempts may add, while it has time to spare or no other core has. */
  readonly addedShare: number;
  /** Attempts end this long after the first one of an event loop turn, so that a loop of them cannot hold the thread. */
  readonly turnMs: number;
  /** A process loads the second SQLite at this request, so that one with little work saves the memory. */
  readonly loadedAfter: number;
  /** A volume asks for a place at every such request. */
  readonly admittedAfter: number;
  readonly maxVolumes: number;
  readonly cores: number;
}

export const DEFAULT_SHORT_LIMITS: ShortLimits = {
  memoryBytes: 16 * MIB,
  attemptMs: 1.5,
  schemaMs: 4,
  slowMs: 0.5,
  barMs: 20,
  wastedShare: 0.01,
  addedShare: 0.4,
  turnMs: 10,
  loadedAfter: 100,
  admittedAfter: 8,
  maxVolumes: 32,
  cores: availableParallelism(),
};

/** What one attempt may take. The clock ends most larger ones first, but these do not depend on the machine. */
export const ATTEMPT = {
  steps: 64,
  sqlLength: 8 * KIB,
  instructions: 20_000,
  pagesRead: 128,
  pagesChanged: 32,
  outputBytes: 64 * KIB,
  valueBytes: 64 * KIB,
  likePatternBytes: 32,
  /** The growth of SQLite's heap. It ends the expansion of nested views, during which SQLite calls no handler. */
  prepareBytes: 512 * KIB,
  runBytes: 1 * MIB,
} as const;

/** SQLite calls the progress handler at the first jump after this many instructions. */
export const PROGRESS_INSTRUCTIONS = 8;

/** Why a batch did not take the short path. `/metrics` and the manual list the meanings. */
export const DECLINES = [
  'kind',
  'cold',
  'busy',
  'paused',
  'saturated',
  'unfit',
  'large',
  'miss',
  'error',
] as const;
export type Decline = (typeof DECLINES)[number];

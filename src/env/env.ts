/**
 * Defines the ports through which a core reaches the outside world: time, randomness, checksums and storage.
 * Cores receive clock readings and bytes, never a clock or a file. The real adapters are in src/adapters and
 * in each node's adapters folder, and the in-memory ones are in test/. Each port has a contract suite in
 * test/contract.
 */
import type { Deadlines } from '../base/deadlines.ts';

/** Clock readings, passed to every step. */
export interface Now {
  /** This process's monotonic clock in fractional milliseconds. Timeouts and leases use it. */
  readonly monotonicMs: number;
  /** The wall clock in whole microseconds since the Unix epoch. No timeout or lease depends on it. */
  readonly wallMicros: number;
  /** The machine's own wall clock. It is present only if it is wrong, and `wallMicros` is the cluster's time instead. */
  readonly machineMicros?: number;
}

export interface Clock {
  now(): Now;
  /** Returns coarse milliseconds since boot, including time spent suspended. Only leases use it. */
  uptimeMs(): number;
}

export interface Timer {
  /** Cancels the callback. Does nothing if it has already run or been cancelled. */
  cancel(): void;
}

/** Schedules callbacks. A callback never runs synchronously within the call that schedules it. */
export interface Timers {
  /** The deadlines of the node that owns these timers, if it has its own. Read them with `deadlinesOf`. */
  readonly deadlines?: Deadlines;
  /** Runs the callback once, after `delayMs`. */
  after(delayMs: number, run: () => void): Timer;
  /**
   * Runs the callback every `intervalMs`, starting one interval from now. To share wake-ups, the first run may be
   * half a second late, and the second early. After a stall it runs once, not once per missed interval.
   */
  every(intervalMs: number, run: () => void): Timer;
  /** Runs the callback once, after all pending I/O events have been handled. */
  soon(run: () => void): Timer;
}

export interface Random {
  /** Returns a uniformly distributed number in [0, 1). */
  next(): number;
  /** Returns `length` characters from [0-9a-v], each with 5 bits of randomness. */
  id(length: number): string;
}

/**
 * An ordered key-value store that holds the log and the page versions. Keys and values are byte strings, and
 * keys sort as unsigned bytes.
 */
export interface KvStore {
  get(key: Uint8Array): Promise<Uint8Array | undefined>;
  getMany(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]>;
  /**
   * Returns the entries with gte ≤ key < lt, ascending, or descending if `reverse` is set. It skips none, and
   * stops before the end only at `limit` or `enoughBytes`.
   */
  range(query: KvRange): Promise<KvEntries>;
  /**
   * Applies all operations atomically. `sync` syncs only the newest write-ahead log, which is useless if a power cut
   * shortens the one before it. A caller that needs durability flushes the store.
   */
  batch(ops: readonly KvOp[], options: { readonly sync: boolean }): Promise<void>;
  close(): Promise<void>;
}

export interface KvRange {
  readonly gte: Uint8Array;
  readonly lt: Uint8Array;
  /** True if the caller ignores the values. The store may then leave them empty to avoid copying. */
  readonly isKeysOnly?: boolean;
  /** True if the caller needs only the size of a row or of a permanent image. The store may then omit such values. */
  readonly isOutlineEnough?: boolean;
  /**
   * Keys that differ only in this many last bytes are versions of one thing. The store may then omit such a value, if it
   * returns a later permanent image. The query must not be reversed.
   */
  readonly versionBytes?: number;
  readonly reverse?: boolean;
  readonly limit?: number;
  /** A soft limit on the bytes of the returned values: the store may stop after the entry that reaches it. */
  readonly enoughBytes?: number;
}

export interface KvEntry {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** Describes the value if the store has left it empty because of `isOutlineEnough` or `versionBytes`. */
  readonly omitted?: {
    readonly sizeBytes: number;
    /** True if the entry is a row of a page map, and so has one record and no key of its own in LevelDB. */
    readonly isRow?: boolean;
  };
}

/** The result of a range query. */
export interface KvEntries extends ReadonlyArray<KvEntry> {
  /**
   * True if the range has no further entries. If it is false, the query stopped at one of its limits, and more may
   * follow. Only the store knows this: never infer it from the number or the size of the entries.
   */
  readonly hasEnded: boolean;
}

/** Turns `entries` into the result of a range query, without copying them. */
export function kvEntries(entries: KvEntry[], hasEnded: boolean): KvEntries {
  return Object.assign(entries, { hasEnded });
}

export type KvOp =
  | { readonly type: 'put'; readonly key: Uint8Array; readonly value: Uint8Array }
  | { readonly type: 'del'; readonly key: Uint8Array };

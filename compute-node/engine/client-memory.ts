/** The state that a client's connection keeps between statements, across SQLite handles and threads. */
import type { Lsn } from '../../src/log/lsn.ts';

/** The row counts that changes() and total_changes() return. */
export interface Changes {
  readonly last: bigint;
  readonly total: bigint;
}

export interface ClientMemory {
  /** The highest CPL that the client has written or seen. */
  readonly seenLsn: Lsn;
  readonly lastInsertRowid: bigint;
  readonly changes: Changes;
  /** The number of redo records in the client's own MTRs. */
  readonly writtenRecords: number;
  readonly busyTimeoutMs: number;
  /** The client's `PRAGMA foreign_keys`, or null to use the volume's setting. */
  readonly foreignKeys: boolean | null;
}

/** The interface between the decoder and the output formats. */
import type { SqlValue } from '../../../engine/api.ts';
import type { ChangeCursor } from './cursor.ts';
import type { CommitEvent, NumberEvent, SchemaEvent } from './events.ts';

export interface StreamedColumn {
  readonly name: string;
  readonly declaredType: string;
  /** True if the column has no affinity, so that it keeps 5 and 5.0 apart. */
  readonly isUntyped: boolean;
  /** The value of this column in rows that were written before it was added. */
  readonly initial: SqlValue;
}

export interface StreamedTable {
  readonly name: string;
  /** The columns, without generated ones. */
  readonly columns: readonly StreamedColumn[];
  /** The indexes of the primary key's columns, in key order. Empty if the table has no primary key. */
  readonly key: readonly number[];
}

export interface DecodedRow {
  /** The table's definition at the time of this version of the row. */
  readonly table: StreamedTable;
  /** Null in a WITHOUT ROWID table. */
  readonly rowid: bigint | null;
  readonly values: readonly SqlValue[];
}

/** At least one version is present. If both are, they have the same key, unless the pairing is recorded. */
export interface DecodedRowChange {
  readonly kind: 'row';
  readonly before: DecodedRow | null;
  readonly after: DecodedRow | null;
  /** Only for a deployment's applier. */
  readonly pairing?: Pairing;
}

/**
 * - recorded: the commit says that the versions are the same row, or that a single one was inserted or deleted.
 * - uncertain: the commit may have replaced rows of this table, and does not say which.
 */
export type Pairing = 'recorded' | 'uncertain';

export type DecodedChange = DecodedRowChange | SchemaEvent | NumberEvent;

/** A commit, or a part of a snapshot. */
export interface CommitStart {
  readonly cause: CommitEvent['cause'];
  readonly lsn: number;
  readonly micros: number;
}

/** Turns changes into lines. Each method returns whole lines, or an empty string. */
export interface ChangeEncoder {
  begin(commit: CommitStart): void;
  change(change: DecodedChange): string;
  end(cursor: ChangeCursor): string;
  /** Set once the format could not represent a change. The stream stops after that commit. */
  readonly problem: string | null;
}

export type ChangeFormat =
  | { readonly kind: 'tidemark' }
  /** One `CommitSummary` per commit, even if it changed nothing. */
  | { readonly kind: 'summary' }
  /** For a deployment's applier (replay.ts). */
  | { readonly kind: 'replay' }
  | {
      readonly kind: 'debezium';
      readonly withSchema: boolean;
      readonly isKeyed: boolean;
      /** Adds a line with the key and no value after each delete. It needs `isKeyed`. */
      readonly withTombstones?: boolean;
      /** Adds the `commit` and `heartbeat` lines of Tidemark's format, for a client that removes them. */
      readonly withCursors: boolean;
    };

/** Returns true if the primary key does not identify the row, so that its key includes the rowid. */
export function needsRowid({ table, values }: DecodedRow): boolean {
  return table.key.length === 0 || table.key.some((index) => values[index] === null);
}

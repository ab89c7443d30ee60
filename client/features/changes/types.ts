/** The published types of `client.changes()`. */
import type { ChangeEvent } from '../../../compute-node/features/changes/format/events.ts';

export type {
  ChangeEvent,
  ChangeRow,
  ChangeValue,
  CommitEvent,
  RowEvent,
  SchemaEvent,
} from '../../../compute-node/features/changes/format/events.ts';

declare module '../../types.ts' {
  interface Client {
    /** Streams the volume's changes until the loop is left or the client is closed. The first event is a heartbeat. */
    changes(options?: ChangesOptions): AsyncIterableIterator<ChangeEvent>;
  }
}

export interface ChangesOptions {
  /** A cursor, or a point in time such as `-15m`. Without it, the stream starts at its first event. */
  readonly from?: string | undefined;
  /** Begins with all rows. It is ignored if `from` is a cursor. */
  readonly snapshot?: boolean | undefined;
  /** The tables to stream. The default is all. */
  readonly table?: string | readonly string[] | undefined;
  /** Merges the commits that are waiting for the consumer into one. */
  readonly net?: boolean | undefined;
  /** Ends the iteration without an error. */
  readonly signal?: AbortSignal | undefined;
}

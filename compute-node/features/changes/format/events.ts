/** The events of a change stream, as consumers receive them. docs/guides/changes.md describes them for users. */

/** A value that JSON cannot represent exactly is an object that names its type. Bytes are in base64. */
export type ChangeValue =
  | null
  | number
  | string
  | { readonly integer: string }
  | { readonly real: string }
  | { readonly blob: string }
  /** Text that is not UTF-8. */
  | { readonly text: string };

/** Values by column name. */
export type ChangeRow = Readonly<Record<string, ChangeValue>>;

interface RowEventOf<Kind, Before, After> {
  readonly kind: Kind;
  readonly table: string;
  /** The primary key's columns. It includes `_rowid_` if there is no primary key or the key contains NULL. */
  readonly key: ChangeRow;
  readonly before: Before;
  readonly after: After;
}

export type RowEvent =
  /** A row of the snapshot. */
  | RowEventOf<'read', null, ChangeRow>
  | RowEventOf<'insert', null, ChangeRow>
  | RowEventOf<'update', ChangeRow, ChangeRow>
  | RowEventOf<'delete', ChangeRow, null>;

export interface SchemaEvent {
  readonly kind: 'schema';
  readonly change: 'created' | 'altered' | 'dropped';
  /** `table`, `index`, `view` or `trigger`. */
  readonly type: string;
  readonly name: string;
  /** The table that the object belongs to. */
  readonly table: string;
  /** The `CREATE` statement. For a dropped object, it is the last one that the object had. */
  readonly sql: string;
  /** The previous `CREATE` statement of an altered object, otherwise null. */
  readonly before: string | null;
  /** Present for a table whose rows are streamed. `default` is what existing rows get in an added column. */
  readonly columns?: readonly {
    readonly name: string;
    readonly type: string;
    readonly default: ChangeValue;
  }[];
  /** The primary key's columns, present with `columns`. */
  readonly keyColumns?: readonly string[];
}

export interface NumberEvent {
  readonly kind: 'number';
  readonly name: 'user_version' | 'application_id' | 'autoincrement';
  /** The table of an `autoincrement` counter, otherwise null. */
  readonly table: string | null;
  readonly before: ChangeValue;
  readonly after: ChangeValue;
}

/** Ends a commit or a part of the snapshot. */
export interface CommitEvent {
  readonly kind: 'commit';
  readonly cursor: string;
  readonly lsn: number;
  readonly cause: 'write' | 'backtrack' | 'switch' | 'snapshot';
  readonly committedAtMicros: number;
}

/** Reports the stream's position between commits. */
export interface HeartbeatEvent {
  readonly kind: 'heartbeat';
  readonly cursor: string;
  readonly lsn: number;
}

export type ChangeEvent = RowEvent | SchemaEvent | NumberEvent | CommitEvent | HeartbeatEvent;

/** What one commit did, without its rows. */
export interface CommitSummary extends CommitEvent {
  readonly tables: readonly {
    readonly table: string;
    readonly inserted: number;
    readonly updated: number;
    readonly deleted: number;
  }[];
  readonly schema: readonly Pick<SchemaEvent, 'change' | 'type' | 'name' | 'table'>[];
  readonly numbers: readonly Omit<NumberEvent, 'kind'>[];
}

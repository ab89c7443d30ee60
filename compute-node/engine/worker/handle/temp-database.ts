/**
 * Makes a connection's temporary database shrink when rows or tables are deleted, so that its space returns to the
 * scratch quota while the connection stays open.
 */
import { quoted } from '../../sql/names.ts';
import { pragmaOf } from '../../sql/pragma-statement.ts';
import type { PreparedStatement } from '../sqlite/statement.ts';
import type { Authorizer } from './authorizer.ts';

/** What a volume keeps in memory from one client's call to the next. */
export interface VolumeNotes {
  /** The argument of a `PRAGMA auto_vacuum` that waits for a VACUUM. */
  autoVacuum: string | null;
}

interface Connection {
  execute(sql: string): void;
  queryNumber(sql: string): number;
}

export class TempDatabase {
  readonly #connection: Connection;
  readonly #authorizer: Authorizer;
  readonly #notes: VolumeNotes;
  #hasSetAutoVacuum = false;

  constructor(connection: Connection, authorizer: Authorizer, notes: VolumeNotes) {
    this.#notes = notes;
    this.#connection = connection;
    this.#authorizer = authorizer;
  }

  /**
   * Call it before any schema statement runs. SQLite accepts the setting only until the temporary database has a page,
   * and once that database is open, even BEGIN IMMEDIATE gives it one. EXPLAIN makes the setting without writing.
   */
  beforeSchemaChange(): void {
    if (this.#hasSetAutoVacuum) return;
    // The first PRAGMA opens the database, which EXPLAIN does not do.
    const sql = 'PRAGMA temp.auto_vacuum; EXPLAIN PRAGMA temp.auto_vacuum = FULL';
    this.#authorizer.bypass(() => this.#connection.execute(sql));
    this.#hasSetAutoVacuum = true;
  }

  /**
   * SQLite applies a connection's latest `auto_vacuum` at its next VACUUM, whichever database the PRAGMA named. This
   * puts back the client's own choice, or else the mode that the volume waits for, or else its present one.
   */
  beforeVacuum(): void {
    const mode =
      this.#authorizer.requestedAutoVacuum ??
      this.#notes.autoVacuum ??
      String(this.#connection.queryNumber('PRAGMA main.auto_vacuum'));
    this.#authorizer.bypass(() =>
      this.#connection.execute(`EXPLAIN PRAGMA main.auto_vacuum = ${quoted(mode)}`),
    );
  }

  /** Call it when a PRAGMA has run. The mode belongs to the database, so any client's VACUUM applies it. */
  afterPragma(pragma: PreparedStatement): void {
    const mode = this.#authorizer.requestedAutoVacuum;
    if (mode === null) return;
    const { schema, name, argument } = pragmaOf(pragma.sql) ?? {};
    if (name === 'auto_vacuum' && argument !== null && (schema ?? 'main') === 'main')
      this.#notes.autoVacuum = mode;
  }
}

/** Returns true if the PRAGMA stores a value in the temporary database, which no other connection has. */
export function writesTempHeader(pragma: PreparedStatement): boolean {
  if (pragma.isReadonly) return false;
  const { schema, name } = pragmaOf(pragma.sql) ?? {};
  return schema === 'temp' && (name === 'user_version' || name === 'application_id');
}

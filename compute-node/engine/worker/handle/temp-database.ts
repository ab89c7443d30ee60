/**
 * Makes a connection's temporary database shrink when rows or tables are deleted, so that its space returns to the
 * scratch quota while the connection stays open.
 */
import { quoted } from '../../sql/names.ts';
import type { Authorizer } from './authorizer.ts';

interface Connection {
  execute(sql: string): void;
  queryNumber(sql: string): number;
}

export class TempDatabase {
  readonly #connection: Connection;
  readonly #authorizer: Authorizer;
  #hasSetAutoVacuum = false;

  constructor(connection: Connection, authorizer: Authorizer) {
    this.#connection = connection;
    this.#authorizer = authorizer;
  }

  /** Call it before a schema statement runs. SQLite accepts the setting only until the first table exists. */
  beforeSchemaChange(): void {
    if (!this.#authorizer.createsTempObject) return;
    this.#hasSetAutoVacuum = true;
    this.#authorizer.bypass(() => this.#connection.execute('PRAGMA temp.auto_vacuum = FULL'));
    this.#authorizer.createsTempObject = false;
  }

  /**
   * SQLite applies a connection's latest `auto_vacuum` at its next VACUUM, whichever database the PRAGMA named. This
   * puts back the client's own choice, or else the volume's present mode. EXPLAIN does that without writing.
   */
  beforeVacuum(): void {
    if (!this.#hasSetAutoVacuum) return;
    const mode =
      this.#authorizer.requestedAutoVacuum ?? String(this.#connection.queryNumber('PRAGMA main.auto_vacuum'));
    this.#authorizer.bypass(() =>
      this.#connection.execute(`EXPLAIN PRAGMA main.auto_vacuum = ${quoted(mode)}`),
    );
  }
}

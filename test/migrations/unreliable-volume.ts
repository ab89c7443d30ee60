/** A volume in plain SQLite for `tidemark migrate`. Its connections break, and a second command cuts in, when told. */
import type { SqlConnection } from '../../client/remote/connection.ts';
import type { OnEvent, SqlStatement } from '../../compute-node/sql-client/sql-client.ts';
import type { BatchEvent } from '../../compute-node/engine/api.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { PlainDatabase } from '../support/features/diff/diff-database.ts';

/** A fault happens once, after `after` other occasions for it. */
export type Fault = { after: number } & (
  | { readonly kind: 'break before a statement' | 'lose a commit' | 'lose the answer to a commit' }
  /** `rival` runs between two requests, while no transaction is open. */
  | { readonly kind: 'race'; readonly rival: () => Promise<void> }
);

/** All connections share one database, so only the newest may have a transaction. */
export class UnreliableVolume {
  fault: Fault | null = null;
  readonly #database: PlainDatabase;

  constructor(database: PlainDatabase) {
    this.#database = database;
  }

  readonly connect = async (): Promise<SqlConnection> => {
    const { lib, db } = this.#database;
    let isOpen = true;
    const connection = {
      get isAutocommit(): boolean {
        return lib.sqlite3.capi.sqlite3_get_autocommit(db) !== 0;
      },
      run: async (statements: readonly SqlStatement[], onEvent: OnEvent): Promise<void> => {
        if (!isOpen) throw new TidemarkError('UNAVAILABLE', 'the connection is closed');
        if (connection.isAutocommit) await this.#letRivalRun();
        try {
          for (const event of this.#eventsOf(statements)) await onEvent(event);
        } catch (error) {
          connection.close();
          throw error;
        }
      },
      close: (): void => {
        if (isOpen)
          this.#database.run(`${connection.isAutocommit ? '' : 'ROLLBACK;'} PRAGMA foreign_keys = ON`);
        isOpen = false;
      },
    };
    this.#database.run('PRAGMA foreign_keys = ON');
    return connection;
  };

  *#eventsOf(statements: readonly SqlStatement[]): Generator<BatchEvent> {
    for (const [step, { sql, args }] of statements.entries()) {
      const lose = (kind: Fault['kind']): void => {
        if (sql === 'COMMIT' && this.#isDue(kind)) throw new TidemarkError('OUTCOME_UNKNOWN', kind);
      };
      if (this.#isDue('break before a statement'))
        throw new TidemarkError('UNAVAILABLE', 'the connection broke');
      lose('lose a commit');
      let rows: ReturnType<PlainDatabase['rows']>;
      try {
        rows = this.#database.rows(sql, args);
      } catch (thrown) {
        const message = (thrown as Error).message.replace(`: ${sql.slice(0, 200)}`, '');
        const error = { code: 'SQLITE_ERROR', extendedCode: null, message, offset: null };
        return yield { kind: 'step-error', step, error };
      }
      lose('lose the answer to a commit');
      yield { kind: 'step-begin', step, columns: [] };
      yield { kind: 'rows', rows };
    }
  }

  async #letRivalRun(): Promise<void> {
    const { fault } = this;
    if (fault?.kind !== 'race' || !this.#isDue('race')) return;
    const [setting] = this.#database.rows('PRAGMA foreign_keys');
    await fault.rival();
    this.#database.run(`PRAGMA foreign_keys = ${setting}`);
  }

  #isDue(kind: Fault['kind']): boolean {
    if (this.fault?.kind !== kind || this.fault.after-- > 0) return false;
    this.fault = null;
    return true;
  }
}

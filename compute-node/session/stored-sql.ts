/**
 * SQL texts that a client stored under an id to avoid resending them. Their count and size are limited.
 */
import { hasSpareMemory } from '../../src/adapters/process-memory.ts';
import { SessionError } from './errors.ts';
import type { SessionLimits } from './limits.ts';
import { hasTransactionEnd } from './transaction-effect.ts';

/** The size of the texts of all clients. Beyond what one client may store, they borrow their memory. */
export interface StoredSqlTotal {
  bytes: number;
}

export class StoredSql {
  readonly #texts = new Map<number, string>();
  readonly #limits: SessionLimits;
  readonly #total: StoredSqlTotal;
  #bytes = 0;
  /** True once it has had a text that may end a transaction. */
  mayEndTransaction = false;

  /** With a `total`, the owner must call `clear` at its end. */
  constructor(limits: SessionLimits, total: StoredSqlTotal = { bytes: 0 }) {
    this.#total = total;
    this.#limits = limits;
  }

  get isEmpty(): boolean {
    return this.#texts.size === 0;
  }

  has(id: number): boolean {
    return this.#texts.has(id);
  }

  store(id: number, sql: string): void {
    const { maxStoredSqlCount, maxStoredSqlBytes } = this.#limits;
    if (this.#texts.size >= maxStoredSqlCount) {
      throw new SessionError(
        'SQL_STORE_TOO_MANY',
        `the limit of ${maxStoredSqlCount} stored SQL texts has been reached`,
        'close some with close_sql, or send the SQL with the statement',
      );
    }
    if (this.#bytes + sql.length > maxStoredSqlBytes) {
      throw new SessionError(
        'SQL_STORE_TOO_LARGE',
        `stored SQL texts are limited to ${maxStoredSqlBytes} bytes in total`,
        'close some with close_sql, or send the SQL with the statement',
      );
    }
    if (this.#total.bytes + sql.length > maxStoredSqlBytes && !hasSpareMemory()) {
      throw new SessionError(
        'SQL_STORE_TOO_LARGE',
        'this compute node has no memory for more stored SQL texts',
        'close some with close_sql, or send the SQL with the statement',
      );
    }
    this.#texts.set(id, sql);
    this.mayEndTransaction ||= hasTransactionEnd(sql);
    this.#bytes += sql.length;
    this.#total.bytes += sql.length;
  }

  /** Closing an unknown id is not an error (Hrana 2, close_sql). */
  close(id: number): void {
    const sql = this.#texts.get(id);
    if (sql === undefined) return;
    this.#bytes -= sql.length;
    this.#total.bytes -= sql.length;
    this.#texts.delete(id);
  }

  clear(): void {
    if (!this.isEmpty) for (const id of this.#texts.keys()) this.close(id);
  }

  get(id: number): string {
    const sql = this.#texts.get(id);
    if (sql === undefined) {
      throw new SessionError(
        'SQL_NOT_STORED',
        `no SQL text is stored under sql_id ${id}`,
        'store it with store_sql first',
      );
    }
    return sql;
  }
}

/** Stands in for the texts of a lost stream, of which it is known only that none ends a transaction. */
export class LostStoredSql extends StoredSql {
  override get(id: number): string {
    return this.has(id) ? super.get(id) : 'DELETE FROM unknown';
  }
}

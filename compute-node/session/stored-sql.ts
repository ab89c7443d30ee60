/**
 * SQL texts that a client stored under an id to avoid resending them. Their count and size are limited.
 */
import { SessionError } from './errors.ts';
import type { SessionLimits } from './limits.ts';

export class StoredSql {
  readonly #texts = new Map<number, string>();
  readonly #limits: SessionLimits;
  #bytes = 0;

  constructor(limits: SessionLimits) {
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
    this.#texts.set(id, sql);
    this.#bytes += sql.length;
  }

  /** Closing an unknown id is not an error (Hrana 2, close_sql). */
  close(id: number): void {
    const sql = this.#texts.get(id);
    if (sql === undefined) return;
    this.#bytes -= sql.length;
    this.#texts.delete(id);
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

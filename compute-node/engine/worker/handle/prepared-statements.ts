/**
 * Tracks the prepared statements of one SQLite connection: those in use, and those cached for when this or a
 * later client sends the same text. Preparing costs more than running for most statements.
 */
import { assert } from '../../../../src/base/assert.ts';
import { KIB } from '../../../../src/base/limits.ts';
import type { PreparedStatement } from '../sqlite/statement.ts';

const MAX_KEPT = 48;
const MAX_KEPT_SQL_LENGTH = 16 * KIB;

interface Kept {
  readonly statement: PreparedStatement;
  /** The client that first prepared the statement. */
  readonly client: number;
}

export class PreparedStatements {
  /** The cache, in LRU order once it is more than half full. */
  readonly #kept = new Map<string, Kept>();
  readonly #used = new Set<PreparedStatement>();
  #client = 0;

  /** Records that the connection has been lent to another client. */
  changeClient(): void {
    this.#client += 1;
  }

  /** Takes the cached statement for `sql`, or returns null if there is none or it is in use. */
  take(sql: string): PreparedStatement | null {
    const kept = this.#kept.get(sql);
    if (kept === undefined || this.#used.has(kept.statement)) return null;
    // The LRU order matters only when evictions are near.
    if (this.#kept.size * 2 > MAX_KEPT) {
      this.#kept.delete(sql);
      this.#kept.set(sql, kept);
    }
    this.#used.add(kept.statement);
    return kept.statement;
  }

  /** Marks a statement as in use until `finish`. */
  use(statement: PreparedStatement): void {
    this.#used.add(statement);
  }

  keep(sql: string, statement: PreparedStatement): void {
    if (sql.length > MAX_KEPT_SQL_LENGTH) return;
    this.#forget(sql);
    statement.isKept = true;
    this.#kept.set(sql, { statement, client: this.#client });
    if (this.#kept.size <= MAX_KEPT) return;
    const oldest = this.#kept.keys().next();
    if (oldest.done !== true) this.#forget(oldest.value);
  }

  finish(statement: PreparedStatement): void {
    assert(this.#used.delete(statement), 'a statement was finished twice');
    statement.reset();
    if (!statement.isKept) statement.finalize();
  }

  /** Resets all running statements. Their users must still call `finish`. */
  resetUsed(): void {
    for (const statement of this.#used) statement.reset();
  }

  forgetAll(): void {
    for (const sql of [...this.#kept.keys()]) this.#forget(sql);
  }

  /** Evicts the statements that earlier clients prepared. */
  forgetOthers(): void {
    for (const [sql, { client }] of [...this.#kept]) if (client !== this.#client) this.#forget(sql);
  }

  /** Finalizes all statements, including those in use. */
  close(): void {
    const all = new Set([...this.#used, ...[...this.#kept.values()].map(({ statement }) => statement)]);
    for (const statement of all) statement.finalize();
    this.#kept.clear();
    this.#used.clear();
  }

  #forget(sql: string): void {
    const kept = this.#kept.get(sql);
    if (kept === undefined) return;
    this.#kept.delete(sql);
    kept.statement.isKept = false;
    if (!this.#used.has(kept.statement)) kept.statement.finalize();
  }
}

/**
 * Tracks the prepared statements of one SQLite connection: those in use, and those cached for when this or a
 * later client sends the same text. Preparing costs more than running for most statements.
 *
 * A new statement joins the recent ones. When it has to leave them, it becomes a surplus statement if its text has
 * recurred, and then stays as long as the thread's budget allows (statement-budget.ts).
 */
import { assert } from '../../../../src/base/assert.ts';
import { KIB } from '../../../../src/base/limits.ts';
import type { PreparedStatement } from '../sqlite/statement.ts';
import type { StatementBudget, SurplusHolder } from '../sqlite/statement-budget.ts';

const MAX_RECENT = 48;
/** The recent statements have no budget, so a longer text is kept only as surplus. */
const MAX_RECENT_SQL_LENGTH = 16 * KIB;
const MAX_KEPT_SQL_LENGTH = 64 * KIB;

interface Kept {
  readonly sql: string;
  readonly statement: PreparedStatement;
  /** The only client that has used the statement, or null if several have. */
  client: symbol | null;
  isReused: boolean;
  /** The size that the budget counts, which is 0 unless this is a surplus statement. */
  bytes: number;
}

export class PreparedStatements implements SurplusHolder {
  /** The client to which the connection is lent. */
  client: symbol | null = null;
  surplusBytes = 0;
  readonly #budget: StatementBudget;
  readonly #seed: number;
  readonly #kept = new Map<string, Kept>();
  /** Both are in LRU order, once the first is more than half full. */
  readonly #recent = new Set<Kept>();
  readonly #surplus = new Set<Kept>();
  /** The statements in use. There is rarely more than one. */
  readonly #used: PreparedStatement[] = [];
  /** The surplus statement that was taken last. Its size changes if SQLite compiles it again. */
  #unmeasured: Kept | null = null;

  constructor(budget: StatementBudget) {
    this.#budget = budget;
    this.#seed = budget.newSeed();
  }

  /** Takes the cached statement for `sql`, or returns null if there is none or it is in use. */
  take(sql: string): PreparedStatement | null {
    const kept = this.#kept.get(sql);
    if (kept === undefined || this.#used.includes(kept.statement)) return null;
    kept.isReused = true;
    if (kept.client !== this.client) kept.client = null;
    if (kept.bytes > 0) this.#unmeasured = kept;
    // The LRU order matters only when evictions are near.
    if (kept.bytes > 0 || this.#recent.size * 2 > MAX_RECENT) {
      const order = kept.bytes > 0 ? this.#surplus : this.#recent;
      order.delete(kept);
      order.add(kept);
    }
    this.#used.push(kept.statement);
    return kept.statement;
  }

  /** Marks a statement as in use until `finish`. */
  use(statement: PreparedStatement): void {
    this.#used.push(statement);
  }

  /** Caches a statement that is in use. */
  keep(sql: string, statement: PreparedStatement): void {
    if (sql.length > MAX_KEPT_SQL_LENGTH || this.#kept.has(sql)) return;
    const kept: Kept = { sql, statement, client: this.client, isReused: false, bytes: 0 };
    statement.isKept = true;
    this.#kept.set(sql, kept);
    if (sql.length > MAX_RECENT_SQL_LENGTH) {
      this.#unmeasured = kept;
      this.#keepIfRecurring(kept);
    } else if (this.#recent.add(kept).size > MAX_RECENT) {
      this.#keepIfRecurring(oldestOf(this.#recent));
    }
  }

  finish(statement: PreparedStatement): void {
    const at = this.#used.indexOf(statement);
    assert(at >= 0, 'a statement was finished twice');
    const last = this.#used.pop() as PreparedStatement;
    if (last !== statement) this.#used[at] = last;
    statement.reset();
    if (!statement.isKept) statement.finalize();
    else if (statement === this.#unmeasured?.statement) this.#count(this.#unmeasured, statement.memoryBytes);
  }

  /** Resets all running statements. Their users must still call `finish`. */
  resetUsed(): void {
    for (const statement of this.#used) statement.reset();
  }

  dropOldest(): void {
    this.#forget(oldestOf(this.#surplus));
  }

  forgetAll(): void {
    for (const kept of this.#kept.values()) this.#forget(kept);
  }

  /** Evicts the statements that other clients have used. */
  forgetOthers(): void {
    for (const kept of this.#kept.values()) if (kept.client !== this.client) this.#forget(kept);
  }

  /** Finalizes all statements, including those in use. */
  close(): void {
    this.forgetAll();
    for (const statement of this.#used.splice(0)) statement.finalize();
  }

  #keepIfRecurring(kept: Kept): void {
    if (!kept.isReused && !this.#budget.recurs(this.#seed, kept.sql)) {
      this.#forget(kept);
      return;
    }
    this.#recent.delete(kept);
    this.#surplus.add(kept);
    this.#count(kept, kept.statement.memoryBytes);
  }

  #count(kept: Kept, bytes: number): void {
    const addedBytes = bytes - kept.bytes;
    if (addedBytes === 0) return;
    kept.bytes = bytes;
    this.surplusBytes += addedBytes;
    this.#budget.count(this, addedBytes);
  }

  #forget(kept: Kept): void {
    this.#kept.delete(kept.sql);
    (kept.bytes > 0 ? this.#surplus : this.#recent).delete(kept);
    this.#count(kept, 0);
    kept.statement.isKept = false;
    if (!this.#used.includes(kept.statement)) kept.statement.finalize();
  }
}

function oldestOf(order: ReadonlySet<Kept>): Kept {
  return order.values().next().value as Kept;
}

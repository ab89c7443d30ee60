/**
 * `last_insert_rowid()`, `changes()` and `total_changes()` live in a SQLite connection, and start at 0 on a new
 * one. The client may have written on another, in an earlier call or before a failover, an idle close or a
 * backtrack. A request that calls one of them is refused until the stream's own writes have set its value.
 */
import type { BatchEvent } from '../engine/api.ts';
import { objectChangeOf } from '../engine/sql/object-change.ts';
import { mayWriteRows } from '../engine/sql/prefilters.ts';
import { rowStatementOf } from '../engine/sql/row-statements.ts';
import { statementsIn, statementTokens } from '../engine/sql/script.ts';
import { earlierCountsIn, mayReadWriteCounts } from '../engine/sql/text.ts';
import { keywordOf } from '../engine/sql/syntax.ts';
import { verbOf } from '../engine/sql/words.ts';
import { SessionError } from './errors.ts';
import { leavesTransactionOpen, type RequestText, statementsOf } from './transaction-effect.ts';

const COUNTS = ['last_insert_rowid', 'changes', 'total_changes'] as const;
type Count = (typeof COUNTS)[number];

const FROM_RESULT =
  'take the row ID and the number of changes from the result of the write, or use RETURNING';
const INSERTS = /^(?:INSERT|REPLACE)$/;
const WRITES = /^(?:INSERT|UPDATE|DELETE|REPLACE)$/;

export class WriteCounts {
  #hasWritten = false;
  #hasRun = false;
  /** True once a statement has set last_insert_rowid(), and changes(). */
  #hasInserted = false;
  #hasChanged = false;
  readonly #lost = new Set<Count>();

  /** Treats all three values as lost. */
  forget(): void {
    for (const count of COUNTS) this.#lost.add(count);
  }

  /** The stream's next statement runs on another connection. */
  connectionChanged(): void {
    if (this.#hasWritten) this.forget();
  }

  /** Throws if the request would read a value that is lost, or that only an earlier call can have set. */
  check(request: RequestText): void {
    if (!mayReadCounts(request)) return;
    const statements = statementsOf(request).map(countsIn);
    const lost = new Set(this.#lost);
    const unset = new Set<Count>();
    if (!this.#hasInserted) unset.add('last_insert_rowid');
    if (!this.#hasChanged) unset.add('changes');
    // Programs read the total before their writes, to subtract it afterwards.
    if (!this.#hasRun && !statements.some(({ writes }) => writes) && !leavesTransactionOpen(request, false))
      unset.add('total_changes');
    for (const { calls, sets, inserts, writes } of statements) {
      // A driver may ask for both after any write, and use the one that applies.
      const asksForBoth = !writes && calls.includes('changes') && !unset.has('changes');
      const missed = calls.find((count) => lost.has(count) || (unset.has(count) && !asksForBoth));
      if (missed !== undefined) throw lost.has(missed) ? lostCount(missed) : unsetCount(missed);
      for (const count of sets) lost.delete(count);
      if (inserts) unset.delete('last_insert_rowid');
      if (writes) unset.delete('changes');
    }
  }

  noteEvent(event: BatchEvent, sqlOf: (step: number) => string): void {
    if (event.kind !== 'step-end') return;
    const hasRowid = event.lastInsertRowid !== 0n;
    this.#hasWritten ||= hasRowid || event.rowsWritten > 0;
    this.#hasRun = true;
    if (!this.#hasInserted) this.#noteWrites(verbOf(sqlOf(event.step)));
    if (this.#lost.size === 0) return;
    if (hasRowid) this.#lost.delete('last_insert_rowid');
    if (this.#lost.has('changes') && countsIn(sqlOf(event.step)).sets.includes('changes'))
      this.#lost.delete('changes');
  }

  /** A script reports no events, so its text decides. */
  noteScript(sql: string, hasSucceeded: boolean): void {
    this.#hasRun = true;
    for (const statement of mayWriteRows(sql) ? statementsIn(sql) : []) {
      if (this.#hasWritten && this.#hasInserted) break;
      const verb = verbOf(statement.sql);
      this.#hasWritten ||= WRITES.test(verb);
      if (hasSucceeded) this.#noteWrites(verb);
    }
    if (!hasSucceeded || this.#lost.size === 0) return;
    for (const statement of statementsOf(sql)) {
      for (const count of countsIn(statement).sets) this.#lost.delete(count);
    }
  }

  #noteWrites(verb: string): void {
    this.#hasInserted ||= INSERTS.test(verb);
    this.#hasChanged ||= WRITES.test(verb);
  }
}

function mayReadCounts(request: RequestText): boolean {
  if (typeof request === 'string') return mayReadWriteCounts(request);
  return request.some(({ statement }) => mayReadWriteCounts(statement.sql));
}

interface CountUse {
  /** The functions that a statement calls, and those whose value it is sure to set when it succeeds. */
  readonly calls: readonly Count[];
  readonly sets: readonly Count[];
  readonly inserts: boolean;
  readonly writes: boolean;
}

function countsIn(sql: string): CountUse {
  const tokens = statementTokens(sql);
  const words = tokens.map(keywordOf);
  const verb = verbOf(sql);
  const [inserts, writes] = [INSERTS.test(verb), WRITES.test(verb)];
  const fills = objectChangeOf(sql)?.type === 'TABLE' && words.includes('SELECT');
  // A definition only stores its calls.
  const isStored = /^(?:CREATE|ALTER|EXPLAIN)$/.test(verb) && !fills;
  const called = isStored ? [] : earlierCountsIn(sql);
  const rows = inserts ? rowStatementOf(tokens) : null;
  // REPLACE always inserts, but an ON CONFLICT clause may not.
  const mayInsertNothing = rows?.conflictAction === 'IGNORE' || rows?.hasUpsert === true;
  const sets: readonly Count[] =
    inserts && !mayInsertNothing ? ['changes', 'last_insert_rowid'] : ['changes'];
  return {
    calls: COUNTS.filter((count) => called.includes(count)),
    sets: writes ? sets : [],
    inserts,
    writes,
  };
}

function unsetCount(count: Count): SessionError {
  return new SessionError(
    'BAD_REQUEST',
    `no write on this connection has set ${count}(), and the value of an earlier call has ended with that call`,
    `${FROM_RESULT}, or send both statements in one batch() or transaction`,
  );
}

function lostCount(count: Count): SessionError {
  return new SessionError(
    'UNAVAILABLE',
    `the value of ${count}() was lost when this connection was reopened after a failover, a restart, an idle close or a backtrack`,
    FROM_RESULT,
  );
}

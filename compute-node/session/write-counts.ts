/**
 * `last_insert_rowid()`, `changes()` and `total_changes()` live in a SQLite connection. When a stream
 * continues on another connection (after a failover, an idle close or a backtrack), they start at 0 there. A
 * request that calls one of them is refused until the stream's own writes have made its value right again.
 */
import type { BatchEvent } from '../engine/api.ts';
import { foldName } from '../engine/sql/names.ts';
import { keywordOf } from '../engine/sql/syntax.ts';
import { tokensOf } from '../engine/sql/tokens.ts';
import { firstWords, verbOf } from '../engine/sql/words.ts';
import { SessionError } from './errors.ts';
import { type RequestText, statementsOf } from './transaction-effect.ts';

const COUNTS = ['last_insert_rowid', 'changes', 'total_changes'] as const;
type Count = (typeof COUNTS)[number];

const WRITES = /\b(?:INSERT|UPDATE|DELETE|REPLACE)\b/i;
const NAMES = /last_insert_rowid|changes/i;

export class WriteCounts {
  #hasWritten = false;
  readonly #lost = new Set<Count>();

  /** Treats all three values as lost. */
  forget(): void {
    for (const count of COUNTS) this.#lost.add(count);
  }

  /** The stream's next statement runs on another connection. */
  connectionChanged(): void {
    if (this.#hasWritten) this.forget();
  }

  /** Throws if the request would read a lost value. */
  check(request: RequestText): void {
    if (this.#lost.size === 0) return;
    const statements = statementsOf(request);
    if (!statements.some((sql) => NAMES.test(sql))) return;
    const lost = new Set(this.#lost);
    for (const sql of statements) {
      const { calls, sets } = countsIn(sql);
      const missed = calls.find((count) => lost.has(count));
      if (missed !== undefined) throw lostCount(missed);
      for (const count of sets) lost.delete(count);
    }
  }

  noteEvent(event: BatchEvent, sqlOf: (step: number) => string): void {
    if (event.kind !== 'step-end') return;
    const hasRowid = event.lastInsertRowid !== 0n;
    this.#hasWritten ||= hasRowid || event.rowsWritten > 0;
    if (this.#lost.size === 0) return;
    if (hasRowid) this.#lost.delete('last_insert_rowid');
    if (this.#lost.has('changes') && countsIn(sqlOf(event.step)).sets.includes('changes'))
      this.#lost.delete('changes');
  }

  /** A script reports no events, so its text decides. */
  noteScript(sql: string, hasSucceeded: boolean): void {
    this.#hasWritten ||= WRITES.test(sql);
    if (!hasSucceeded || this.#lost.size === 0) return;
    for (const statement of statementsOf(sql)) {
      for (const count of countsIn(statement).sets) this.#lost.delete(count);
    }
  }
}

/** The functions that a statement calls, and those whose value it sets when it succeeds. */
function countsIn(sql: string): { readonly calls: readonly Count[]; readonly sets: readonly Count[] } {
  const tokens = tokensOf(sql);
  const words = tokens.map(keywordOf);
  const head = firstWords(sql, 3).join(' ');
  if (/^CREATE (?:TEMP |TEMPORARY )?(?:TRIGGER|VIEW)\b/.test(head)) return { calls: [], sets: [] };
  const called = tokens
    .filter((_, i) => words[i + 1] === '(' && words[i + 2] === ')')
    .map(({ text }) => foldName(text));
  const calls = COUNTS.filter((count) => called.includes(count));
  const verb = verbOf(sql);
  if (verb === 'UPDATE' || verb === 'DELETE') return { calls, sets: ['changes'] };
  if (verb !== 'INSERT' && verb !== 'REPLACE') return { calls, sets: [] };
  const mayInsertNothing = words.includes('IGNORE') || words.includes('CONFLICT');
  return { calls, sets: mayInsertNothing ? ['changes'] : ['changes', 'last_insert_rowid'] };
}

function lostCount(count: Count): SessionError {
  return new SessionError(
    'UNAVAILABLE',
    `the value of ${count}() was lost when this connection was reopened after a failover, a restart, an idle close or a backtrack`,
    'take the row ID and the number of changes from the result of the write, or use RETURNING',
  );
}

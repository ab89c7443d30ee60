/**
 * What a request does to its transaction, judged by its text. The session needs this only when SQLite cannot
 * answer, because the transaction or the engine is gone. If unclear, the transaction counts as open.
 */
import type { Step } from '../engine/api.ts';
import { tokensOf } from '../engine/sql/tokens.ts';
import { transactionEffect } from '../engine/sql/transaction-statement.ts';
import { firstWords } from '../engine/sql/words.ts';
import { looksLikeRead } from '../engine/sql/text.ts';

/** The steps of a batch, or a script. */
export type RequestText = readonly Step[] | string;

const WRITES = /\b(?:INSERT|UPDATE|DELETE|REPLACE)\b/i;

export function isOneStatement(request: RequestText): boolean {
  return statementsOf(request).length === 1;
}

export function onlyReads(request: RequestText): boolean {
  return statementsOf(request).every(
    (sql) => looksLikeRead(sql) && (firstWords(sql, 1)[0] !== 'WITH' || !WRITES.test(sql)),
  );
}

/** True if the client expects an open transaction after the request. */
export function leavesTransactionOpen(request: RequestText, wasOpen: boolean): boolean {
  let isOpen = wasOpen;
  for (const [i, sql] of statementsOf(request).entries()) {
    const word = transactionEffect(sql);
    // A conditional ROLLBACK is the error path: the client may expect to continue.
    const isConditional = typeof request !== 'string' && request[i]?.condition != null;
    if (word === 'begin' || word === 'savepoint') isOpen = true;
    else if (word === 'commit' || (word === 'rollback' && !isConditional)) isOpen = false;
  }
  return isOpen;
}

/** The text of each statement. A CREATE TRIGGER is one statement, including the semicolons in its body. */
export function statementsOf(request: RequestText): readonly string[] {
  if (typeof request !== 'string') return request.map(({ statement }) => statement.sql);
  const statements: string[] = [];
  let from: number | null = null;
  let isInTrigger = false;
  const tokens = tokensOf(request);
  for (const [i, { kind, at }] of tokens.entries()) {
    if (kind !== 'semicolon' && kind !== 'end') {
      if (from !== null) continue;
      from = at;
      const head = tokens.slice(i, i + 3).map(({ text }) => text);
      isInTrigger = /^CREATE (?:TEMP |TEMPORARY )?TRIGGER\b/i.test(head.join(' '));
    } else if (from !== null) {
      const endsBody = tokens[i - 2]?.kind === 'semicolon' && tokens[i - 1]?.text.toUpperCase() === 'END';
      if (isInTrigger && kind !== 'end' && !endsBody) continue;
      statements.push(request.slice(from, at));
      from = null;
    }
  }
  return statements;
}

/**
 * Refuses definitions that call a model. SQLite accepts such a trigger, view or default, and then fails every
 * statement that uses it.
 */
import { mentionsModel } from './calls.ts';
import { callsIn } from '../../engine/sql/calls.ts';
import { keywordOf } from '../../engine/sql/syntax.ts';
import { type Token, tokensOf } from '../../engine/sql/tokens.ts';
import { failure } from '../../engine/worker/sqlite/sql-errors.ts';

const FUNCTION = /^model_(?:embed|complete)$/i;

/** Throws if the schema change would store a call. A temporary object affects only its own connection. */
export function refuseStoredModelCall(sql: string): void {
  if (!mentionsModel(sql)) return;
  const tokens = tokensOf(sql).filter(({ kind }) => kind !== 'semicolon');
  const kind = keywordOf(tokens[1]).toLowerCase();
  if (!['trigger', 'view', 'table'].includes(kind) || (kind === 'table' && isFromQuery(tokens))) return;
  for (const name of callsIn(tokens).functions.values()) {
    if (!FUNCTION.test(name)) continue;
    throw failure(
      'SQLITE_ERROR',
      `unsafe use of ${name}(): the definition of a ${kind} cannot call a model`,
      {
        nextStep: 'Call the model in the INSERT, UPDATE or SELECT that the client sends.',
      },
    );
  }
}

/** `CREATE TABLE … AS SELECT` stores only the query's results. */
function isFromQuery(tokens: readonly Token[]): boolean {
  const words = tokens.map(keywordOf);
  return words[0] === 'CREATE' && words.find((word) => word === 'AS' || word === '(') !== '(';
}

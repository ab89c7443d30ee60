/** Reads a CREATE TRIGGER statement as sqlite_schema stores it: CREATE TRIGGER, an unqualified name, and the rest. */
import { keywordOf, outsideParentheses, textOf } from './syntax.ts';
import { type Token, tokensOf } from './tokens.ts';

export interface TriggerDefinition {
  /** An INSTEAD OF trigger counts as BEFORE. */
  readonly timing: 'BEFORE' | 'AFTER';
  /** INSERT, UPDATE or DELETE. */
  readonly event: string;
  /** The text between the event and the body: `OF` columns, the table, and the condition. */
  readonly scope: string;
  /** The tokens of the `WHEN` clause. */
  readonly condition: readonly Token[];
  readonly statements: readonly TriggerStatement[];
}

export interface TriggerStatement {
  readonly sql: string;
  readonly tokens: readonly Token[];
  /** The table that the statement writes, or null for a SELECT. */
  readonly written: string | null;
}

/** The index of the token after the trigger's name, which may itself be `after`. */
const AFTER_NAME = 3;
const EVENT = /^(?:INSERT|UPDATE|DELETE)$/;
const STATEMENT_START = /^(?:INSERT|REPLACE|UPDATE|DELETE|SELECT|WITH|VALUES)$/;

export function triggerOf(sql: string): TriggerDefinition {
  const tokens = tokensOf(sql);
  const eventAt = tokens.findIndex((token) => EVENT.test(keywordOf(token)));
  // A column may be named `begin`, so the body starts at the BEGIN that a statement's first word follows.
  const begin = outsideParentheses(tokens).find(
    (token, at, outside) =>
      at > eventAt && keywordOf(token) === 'BEGIN' && STATEMENT_START.test(keywordOf(outside[at + 1])),
  );
  const beginAt = tokens.indexOf(begin as Token);
  const scope = tokens.slice(eventAt + 1, beginAt);
  const whenAt = scope.findIndex((token) => keywordOf(token) === 'WHEN');
  const statements: TriggerStatement[] = [];
  for (let from = beginAt + 1, at = from; at < tokens.length; at += 1) {
    if (tokens[at]?.kind !== 'semicolon') continue;
    const own = tokens.slice(from, at);
    statements.push({ sql: textOf(sql, own), tokens: own, written: writtenBy(own) });
    from = at + 1;
  }
  return {
    timing: keywordOf(tokens[AFTER_NAME]) === 'AFTER' ? 'AFTER' : 'BEFORE',
    event: keywordOf(tokens[eventAt]),
    scope: textOf(sql, scope),
    condition: whenAt < 0 ? [] : scope.slice(whenAt + 1),
    statements,
  };
}

function writtenBy(tokens: readonly Token[]): string | null {
  const [verb, next] = tokens.slice(0, 2).map(keywordOf);
  if (verb !== 'INSERT' && verb !== 'REPLACE' && verb !== 'UPDATE' && verb !== 'DELETE') return null;
  const at = (verb === 'UPDATE' ? 1 : 2) + (next === 'OR' ? 2 : 0);
  // A temporary trigger may qualify the name with a schema.
  return tokens[keywordOf(tokens[at + 1]) === '.' ? at + 2 : at]?.text ?? null;
}

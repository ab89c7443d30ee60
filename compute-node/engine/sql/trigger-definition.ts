/** Reads a CREATE TRIGGER statement. */
import { foldName, isSameName } from './names.ts';
import { writeHeadOf } from './row-statements.ts';
import { readHead } from './schema-statement.ts';
import { statementTokens } from './script.ts';
import { keywordOf, splitAtCommas, textOf } from './syntax.ts';
import { type QualifiedName, TokenReader } from './token-reader.ts';
import type { Token } from './tokens.ts';

export interface TriggerDefinition {
  /** An INSTEAD OF trigger counts as BEFORE. */
  readonly timing: 'BEFORE' | 'AFTER';
  /** INSERT, UPDATE or DELETE. */
  readonly event: string;
  /** The columns after `UPDATE OF`, or null if any change fires the trigger. */
  readonly columns: readonly string[] | null;
  /** Its table or view. */
  readonly on: QualifiedName;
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

const STATEMENT_START = /^(?:INSERT|REPLACE|UPDATE|DELETE|SELECT|WITH|VALUES)$/;

export function triggerOf(sql: string): TriggerDefinition {
  const tokens = statementTokens(sql);
  const reader = new TokenReader(tokens);
  readHead(reader);
  const timing = reader.takeOneOf('BEFORE', 'AFTER') ?? 'BEFORE';
  reader.take('INSTEAD', 'OF');
  const event = reader.takeOneOf('INSERT', 'UPDATE', 'DELETE') ?? '';
  const scopeAt = reader.at;
  const listed = reader.take('OF') ? splitAtCommas(reader.until(() => reader.peek() === 'ON')) : null;
  reader.take('ON');
  const on = reader.qualifiedName() ?? { schema: null, name: '' };
  reader.take('FOR', 'EACH', 'ROW');
  reader.take('WHEN');
  // A column may be named `begin`, so the body starts at the BEGIN that a statement's first word follows.
  const condition = reader.until(() => reader.peek() === 'BEGIN' && STATEMENT_START.test(reader.peek(1)));
  const scope = textOf(sql, tokens.slice(scopeAt, reader.at));
  reader.take('BEGIN');
  const columns = listed?.map(([name]) => name?.text ?? '') ?? null;
  return { timing, event, columns, on, scope, condition, statements: bodyOf(sql, reader.rest()) };
}

/** Returns the action of each RAISE among the tokens: IGNORE, ROLLBACK, ABORT or FAIL. */
export function raisesIn(tokens: readonly Token[]): readonly string[] {
  return tokens.flatMap((token, at) =>
    keywordOf(token) === 'RAISE' && keywordOf(tokens[at + 1]) === '(' ? keywordOf(tokens[at + 2]) : [],
  );
}

/** Returns the lower-case names of the columns that the trigger reads from NEW. */
export function columnsOfNew(trigger: TriggerDefinition): readonly string[] {
  return tokensIn(trigger).flatMap(({ text }, at, tokens) =>
    keywordOf(tokens[at - 1]) === '.' && isSameName(tokens[at - 2]?.text ?? '', 'new') ? foldName(text) : [],
  );
}

/** Returns the tokens of the condition and of all statements. */
export function tokensIn({ condition, statements }: TriggerDefinition): readonly Token[] {
  return [...condition, ...statements.flatMap(({ tokens }) => tokens)];
}

function bodyOf(sql: string, body: readonly Token[]): readonly TriggerStatement[] {
  const statements: TriggerStatement[] = [];
  for (let from = 0, at = 0; at < body.length; at += 1) {
    if (body[at]?.kind !== 'semicolon') continue;
    const tokens = body.slice(from, at);
    statements.push({ sql: textOf(sql, tokens), tokens, written: writeHeadOf(tokens)?.table ?? null });
    from = at + 1;
  }
  return statements;
}

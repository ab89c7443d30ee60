/** Splits a trigger into its parts, so that the applier can run some of its statements without the others. */
import type { Schema, SchemaObject } from '../../diff/schema.ts';
import { isSameName, quoted } from '../../engine/sql/names.ts';
import { type Token, tokensOf } from '../../engine/sql/tokens.ts';
import { keywordOf } from './sql.ts';

export interface Trigger {
  readonly name: string;
  readonly table: string;
  readonly timing: 'BEFORE' | 'AFTER';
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

export function triggersOf({ objects }: Schema): readonly Trigger[] {
  return objects.filter(({ type }) => type === 'trigger').map(parseTrigger);
}

export function writes({ written }: TriggerStatement, table: string): boolean {
  return written !== null && isSameName(written, table);
}

/** Only TEMP triggers fire on the applier's connection. */
export function tempTrigger(name: string, when: string, statements: readonly string[]): string {
  return `CREATE TEMP TRIGGER ${quoted(name)} ${when}\nBEGIN ${statements.map((sql) => `${sql};`).join('\n')} END`;
}

function parseTrigger({ name, table, sql }: SchemaObject): Trigger {
  const tokens = tokensOf(sql);
  const words = tokens.map(keywordOf);
  const eventAt = words.findIndex((word) => word === 'INSERT' || word === 'UPDATE' || word === 'DELETE');
  // A column may be named `begin`, so the body starts at the BEGIN that a statement's first word follows.
  const beginAt = words.findIndex(
    (word, at) =>
      word === 'BEGIN' && /^(?:INSERT|REPLACE|UPDATE|DELETE|SELECT|WITH|VALUES)$/.test(words[at + 1] ?? ''),
  );
  const whenAt = words.slice(0, beginAt).indexOf('WHEN');
  const statements: TriggerStatement[] = [];
  for (let from = beginAt + 1, at = from; at < tokens.length; at += 1) {
    if (tokens[at]?.kind !== 'semicolon') continue;
    const own = tokens.slice(from, at);
    statements.push({ sql: sql.slice(own[0]?.at, own.at(-1)?.end), tokens: own, written: writtenBy(own) });
    from = at + 1;
  }
  return {
    ...{ name, table, statements },
    timing: words[eventAt - 1] === 'AFTER' ? 'AFTER' : 'BEFORE',
    event: words[eventAt] ?? '',
    scope: sql.slice(tokens[eventAt + 1]?.at, tokens[beginAt - 1]?.end),
    condition: whenAt < 0 ? [] : tokens.slice(whenAt + 1, beginAt),
  };
}

function writtenBy(tokens: readonly Token[]): string | null {
  const [verb, next] = tokens.slice(0, 2).map(keywordOf);
  if (verb !== 'INSERT' && verb !== 'REPLACE' && verb !== 'UPDATE' && verb !== 'DELETE') return null;
  return tokens[(verb === 'UPDATE' ? 1 : 2) + (next === 'OR' ? 2 : 0)]?.text ?? null;
}

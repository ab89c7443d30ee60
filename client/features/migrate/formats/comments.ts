/** Finds the comments of a script, as SQLite reads them. */
import { keywordOf, StatementEnd, tokenAt } from '../../../../compute-node/engine/sql/api.ts';

export interface Comment {
  readonly text: string;
  readonly at: number;
  readonly end: number;
  /** True between two statements, even if the first one lacks its semicolon. */
  readonly isBetweenStatements: boolean;
}

const COMMENTS = /--[^\n]*|\/\*[\s\S]*?(?:\*\/|$)/g;
const VERB = /^(?:ALTER|BEGIN|CREATE|DELETE|DROP|INSERT|PRAGMA|REPLACE|SELECT|UPDATE|WITH)$/;

export function* commentsIn(script: string, start = 0): Generator<Comment> {
  let statement: StatementEnd | null = null;
  let [from, isTrigger, previous] = [start, false, ''];
  for (;;) {
    const token = tokenAt(script, from);
    const word = keywordOf(token);
    if (token.at > from + 1) {
      const isBetweenStatements =
        statement === null || (VERB.test(word) && (!isTrigger || previous === 'END'));
      for (const { 0: text, index } of script.slice(from, token.at).matchAll(COMMENTS))
        yield { text, at: from + index, end: from + index + text.length, isBetweenStatements };
    }
    if (token.kind === 'end') return;
    statement ??= new StatementEnd();
    isTrigger ||= word === 'TRIGGER' && /^(?:CREATE|TEMP|TEMPORARY)$/.test(previous);
    if (statement.isAt(token)) [statement, isTrigger] = [null, false];
    [from, previous] = [token.end, word];
  }
}

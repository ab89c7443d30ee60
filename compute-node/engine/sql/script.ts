/** Finds where the statements of a script end, without parsing them. */
import { keywordOf } from './syntax.ts';
import { type Token, tokenAt } from './tokens.ts';
import { firstToken } from './words.ts';

type Place = 'start' | 'explain' | 'create' | 'plain' | 'body' | 'body-semicolon' | 'body-end';

/**
 * Follows the tokens of one statement. A semicolon ends it, but CREATE TRIGGER ends only with `; END;`. These are
 * the rules of sqlite3_complete().
 */
export class StatementEnd {
  #place: Place = 'start';

  /** Takes the next token, and returns true if it ends the statement. */
  isAt(token: Token): boolean {
    if (token.kind !== 'semicolon') {
      if (this.#place !== 'plain') this.#place = placeAfter(this.#place, keywordOf(token));
      return false;
    }
    if (this.#place !== 'body' && this.#place !== 'body-semicolon') return true;
    this.#place = 'body-semicolon';
    return false;
  }
}

function placeAfter(place: Exclude<Place, 'plain'>, word: string): Place {
  switch (place) {
    case 'start':
      return word === 'EXPLAIN' ? 'explain' : word === 'CREATE' ? 'create' : 'plain';
    case 'explain':
      if (word === 'CREATE') return 'create';
      return /^(?:EXPLAIN|TEMP|TEMPORARY|TRIGGER|END)$/.test(word) ? 'plain' : 'explain';
    case 'create':
      return word === 'TRIGGER' ? 'body' : word === 'TEMP' || word === 'TEMPORARY' ? 'create' : 'plain';
    default:
      return place === 'body-semicolon' && word === 'END' ? 'body-end' : 'body';
  }
}

export interface ScriptStatement {
  /** The text from the statement's first token up to its semicolon. */
  readonly sql: string;
  /** The offsets of its first token and of the text after its semicolon. */
  readonly at: number;
  readonly end: number;
}

export function* statementsIn(script: string): Generator<ScriptStatement> {
  for (let token = firstToken(script); token.kind !== 'end'; token = firstToken(script, token.end)) {
    const { at } = token;
    const end = new StatementEnd();
    while (token.kind !== 'end' && !end.isAt(token)) token = tokenAt(script, token.end);
    yield { sql: script.slice(at, token.at), at, end: token.end };
  }
}

/** Returns the tokens of the first statement, without the semicolon that ends it. The rest of the text is not read. */
export function statementTokens(sql: string): readonly Token[] {
  const tokens: Token[] = [];
  const end = new StatementEnd();
  for (let token = firstToken(sql); token.kind !== 'end' && !end.isAt(token); token = tokenAt(sql, token.end))
    tokens.push(token);
  return tokens;
}

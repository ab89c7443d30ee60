/**
 * Normalizes SQL into a pattern: every literal and parameter becomes `?`, lists of them are collapsed, and
 * comments are removed. Statements that differ only in those parts share one pattern.
 *
 * Invariant: a pattern contains no literal, except for a column's position in ORDER BY or GROUP BY. SQLite treats an unknown double-quoted name as a string, so such
 * a token is kept only if the syntax requires a name there or it is a known name.
 */
import { keywordOf, nestingOf } from '../../engine/sql/syntax.ts';
import { CLOSING_QUOTES, type Token, tokensOf } from '../../engine/sql/tokens.ts';
import { withShortColumnLists } from '../../engine/sql/column-lists.ts';

/** Only this much of the original text is read, since it may be megabytes long. It is enough for an ORM's list of 400 columns. */
export const MAX_READ_CHARACTERS = 16_384;
const MAX_SHOWN_CHARACTERS = 1_000;
/** The keywords that are followed by a name, never by an expression. */
const BEFORE_NAMES: ReadonlySet<string> = new Set(
  'AS FROM JOIN INTO UPDATE TABLE INDEX VIEW TRIGGER SET COLUMN CONSTRAINT REFERENCES EXISTS'.split(' '),
);
/** The keywords that end a `SET` clause. */
const AFTER_SET: ReadonlySet<string> = new Set(['WHERE', 'FROM', 'RETURNING']);

/** The keywords that end the terms of an ORDER BY or a GROUP BY. */
const AFTER_TERMS = /^(?:LIMIT|HAVING|WINDOW|UNION|EXCEPT|INTERSECT|RETURNING|ON|ROWS|RANGE|GROUPS)$/;
const AFTER_POSITION = /^(?:[,)]|ASC|DESC|COLLATE|NULLS|ORDER)$/;

/** The names of tables, columns and aliases that have been seen so far. */
interface KnownNames {
  has(name: string): boolean;
  add(name: string): void;
}

/** Returns the pattern of `sql`, and adds the names that it identifies to `names`. */
export function patternOf(sql: string, names: KnownNames): string {
  const isCut = sql.length > MAX_READ_CHARACTERS;
  const tokens = tokensOf(isCut ? sql.slice(0, MAX_READ_CHARACTERS) : sql);
  // Truncation may have cut the last token, a name or a literal, in half.
  const whole = isCut ? tokens.slice(0, -1) : tokens;
  let text = '';
  const places = new NamePlaces();
  const positions = positionsIn(whole);
  for (let i = 0; i < whole.length; i += 1) {
    const token = whole[i] as Token;
    // The text after an unclosed quote may be a literal.
    if (token.kind === 'illegal' && token.text.charAt(0) in CLOSING_QUOTES) {
      text += ' …';
      break;
    }
    const before = whole[i - 1];
    const isApart = before !== undefined && token.at > before.end;
    let shown = positions.has(token) ? token.text : shownOf(sql, token);
    if (shown === null) {
      const name = token.text;
      const isPlace = places.isName(token, before, whole[i + 1]);
      if (isPlace) names.add(name);
      const isCertain = isPlace || names.has(name);
      shown = isCertain ? sql.slice(token.at, token.end) : '?';
    }
    places.pass(token);
    text += isApart && text !== '' ? ` ${shown}` : shown;
  }
  return shortened(isCut ? `${text} …` : text);
}

/** Returns a token's text in the pattern, or null if it is double-quoted and could be a name or a literal. */
function shownOf(sql: string, token: Token): string | null {
  switch (token.kind) {
    case 'parameter':
    case 'string':
    case 'number':
    case 'blob':
      return '?';
    case 'illegal':
      // A longer token is a malformed number or blob.
      return token.text.length > 1 ? '?' : token.text;
    case 'quoted':
      return sql[token.at] === '"' ? null : sql.slice(token.at, token.end);
    case 'word':
      return /^(?:true|false)$/i.test(token.text) ? '?' : token.text;
    default:
      return token.text;
  }
}

/** Returns the numbers that stand for a column of the result, as in `ORDER BY 2`. No result has 10,000 columns. */
function positionsIn(tokens: readonly Token[]): ReadonlySet<Token> {
  const positions = new Set<Token>();
  /** For each open parenthesis, and the statement around them, whether its terms are being read. */
  const isInTerms = [false];
  for (const [i, token] of tokens.entries()) {
    const word = keywordOf(token);
    if (word === '(') isInTerms.push(false);
    else if (word === ')') isInTerms.pop();
    else if (word === 'BY' || token.kind === 'semicolon' || AFTER_TERMS.test(word))
      isInTerms.splice(-1, 1, word === 'BY' && keywordOf(tokens[i - 1]) !== 'PARTITION');
    else if (isInTerms.at(-1) && token.kind === 'number' && /^\d{1,4}$/.test(token.text)) {
      const next = tokens[i + 1];
      const after = next === undefined || next.kind === 'semicolon' ? ')' : keywordOf(next);
      const endsTerm = AFTER_POSITION.test(after) || AFTER_TERMS.test(after);
      if (endsTerm && /^(?:BY|,)$/.test(keywordOf(tokens[i - 1]))) positions.add(token);
    }
  }
  return positions;
}

/** Recognizes the positions where the syntax allows only a name. */
class NamePlaces {
  /** Tracks the column list of `INSERT INTO t (…)`, up to its closing parenthesis. */
  #columns: 'none' | 'table' | 'list' = 'none';
  #depth = 0;
  /** The depth of a SET whose assignments are being read. */
  #setDepth: number | null = null;
  #last = '';
  #beforeLast = '';

  isName(token: Token, before: Token | undefined, next: Token | undefined): boolean {
    if (keywordOf(next) === '.' || keywordOf(before) === '.') return true;
    if (this.#columns === 'list') return true;
    // In `x IS DISTINCT FROM "text"`, FROM is followed by an expression.
    if (BEFORE_NAMES.has(this.#last) && this.#beforeLast !== 'DISTINCT') return true;
    const isAssigned = this.#setDepth === this.#depth && this.#last === ',' && keywordOf(next) === '=';
    return isAssigned && token.kind === 'quoted';
  }

  pass(token: Token): void {
    const word = keywordOf(token);
    this.#depth += nestingOf(token);
    if (word === '(' && this.#columns === 'table') this.#columns = 'list';
    else if (word === 'INTO') this.#columns = 'table';
    else if (/^(?:\)|VALUES|SELECT|DEFAULT|WITH)$/.test(word)) this.#columns = 'none';
    if (word === 'SET') this.#setDepth = this.#depth;
    else if (this.#setDepth === this.#depth && AFTER_SET.has(word)) this.#setDepth = null;
    this.#beforeLast = this.#last;
    this.#last = word;
  }
}

/** Collapses lists and repeated VALUES rows, so that their length does not affect the pattern. */
function shortened(text: string): string {
  const collapsed = text
    .replace(/\?(?:\s*,\s*\?)+/g, '?, …')
    .replace(/(\([^()]*\))(?:\s*,\s*\1)+/g, '$1, …')
    .replace(/[\s;]+$/, '');
  const listed = withShortColumnLists(collapsed, MAX_SHOWN_CHARACTERS);
  return listed.length <= MAX_SHOWN_CHARACTERS ? listed : `${listed.slice(0, MAX_SHOWN_CHARACTERS - 1)}…`;
}

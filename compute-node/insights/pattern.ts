/**
 * SQL without what is particular to one call: every literal and parameter is a `?`, lists of them are short, comments
 * are gone. Statements that differ in nothing else share one text.
 *
 * Invariant: no literal is in it. SQLite takes a name in double quotes that it does not know for a text, so such
 * names are kept only where the syntax says that they are names, or where they are known to be ones.
 */
import { type Token, tokensOf } from '../engine/sql-tokens.ts';

export interface Pattern {
  readonly sql: string;
  /** Nothing but a 0 or a 1 was left out of the text (`n + 1`, `LIMIT 1`): it may be kept, to be known again. */
  readonly isWhole: boolean;
}

/** Of the text as it was sent, which may be megabytes. */
const MAX_READ_CHARACTERS = 4_096;
const MAX_SHOWN_CHARACTERS = 1_000;
/** A name follows, never an expression. */
const BEFORE_NAMES: ReadonlySet<string> = new Set(
  'AS FROM JOIN INTO UPDATE TABLE INDEX VIEW TRIGGER SET COLUMN CONSTRAINT REFERENCES EXISTS'.split(' '),
);
/** They end what `SET` begins. */
const AFTER_SET: ReadonlySet<string> = new Set(['WHERE', 'FROM', 'RETURNING']);

/** Of tables, columns and aliases, as far as they have been learnt. */
export interface KnownNames {
  has(name: string): boolean;
  add(name: string): void;
}

/** `names` learns those of this statement. */
export function patternOf(sql: string, names: KnownNames): Pattern {
  const isCut = sql.length > MAX_READ_CHARACTERS;
  const tokens = tokensOf(isCut ? sql.slice(0, MAX_READ_CHARACTERS) : sql);
  // The last one may be half a name, or half a literal.
  const whole = isCut ? tokens.slice(0, -2) : tokens;
  let text = '';
  let isWhole = !isCut && !/--|\/\*/.test(sql);
  const places = new NamePlaces();
  for (let i = 0; i < whole.length; i += 1) {
    const token = whole[i] as Token;
    if (token.kind === 'end') break;
    // A quote that nothing closes: what follows may be a literal.
    if (token.kind === 'other' && /^['"`[]/.test(token.text)) {
      text += ' …';
      isWhole = false;
      break;
    }
    const before = whole[i - 1];
    const isApart = before !== undefined && token.at > before.end;
    let shown = shownOf(sql, token, whole[i + 1]);
    if (shown === null) {
      const name = unquoted(sql, token);
      const isPlace = places.isName(token, before, whole[i + 1]);
      if (isPlace) names.add(name);
      const isCertain = isPlace || names.has(name);
      shown = isCertain ? sql.slice(token.at, token.end) : '?';
    }
    isWhole &&= token.kind === 'parameter' || !shown.includes('?') || isZeroOrOne(token);
    places.pass(token);
    text += isApart && text !== '' ? ` ${shown}` : shown;
  }
  return { sql: shortened(isCut ? `${text} …` : text), isWhole };
}

function isZeroOrOne({ kind, text }: Token): boolean {
  return kind === 'word' && (text === '0' || text === '1');
}

/** null: a name or a literal. */
function shownOf(sql: string, token: Token, next: Token | undefined): string | null {
  switch (token.kind) {
    case 'parameter':
      return '?';
    case 'quoted': {
      const quote = sql[token.at];
      if (quote === '"') return null;
      return quote === "'" ? '?' : sql.slice(token.at, token.end);
    }
    case 'word': {
      // x'ff' is one literal.
      if (/^x$/i.test(token.text) && next?.at === token.end && sql[next.at] === "'") return '';
      if (/^(?:true|false)$/i.test(token.text)) return '?';
      // What reads as one word is a subtraction where a number stands in it.
      return token.text.replace(/(^|-)\d[\p{L}\p{N}_]*/gu, '$1?');
    }
    default:
      return token.text;
  }
}

function unquoted(sql: string, { at, end }: Token): string {
  return sql.slice(at + 1, end - 1).replaceAll('""', '"');
}

/** Where the syntax allows nothing but a name. */
class NamePlaces {
  /** `INSERT INTO t (` up to the bracket that closes it. */
  #columns: 'none' | 'table' | 'list' = 'none';
  #depth = 0;
  /** The depth of a SET whose assignments are being read. */
  #setDepth: number | null = null;
  #last = '';
  #beforeLast = '';

  isName(token: Token, before: Token | undefined, next: Token | undefined): boolean {
    if (next?.text === '.' || before?.text === '.') return true;
    if (this.#columns === 'list') return true;
    // x IS DISTINCT FROM "text"
    if (BEFORE_NAMES.has(this.#last) && this.#beforeLast !== 'DISTINCT') return true;
    const isAssigned = this.#setDepth === this.#depth && this.#last === ',' && next?.text === '=';
    return isAssigned && token.kind === 'quoted';
  }

  pass({ kind, text }: Token): void {
    const word = kind === 'word' ? text.toUpperCase() : kind === 'other' ? text : '';
    if (word === '(') {
      this.#depth += 1;
      if (this.#columns === 'table') this.#columns = 'list';
    } else if (word === ')') {
      this.#depth -= 1;
      this.#columns = 'none';
    } else if (word === 'INTO') this.#columns = 'table';
    else if (kind === 'word' && /^(?:VALUES|SELECT|DEFAULT|WITH)$/.test(word)) this.#columns = 'none';
    if (word === 'SET') this.#setDepth = this.#depth;
    else if (this.#setDepth === this.#depth && AFTER_SET.has(word)) this.#setDepth = null;
    this.#beforeLast = this.#last;
    this.#last = word;
  }
}

/** Lists of any length are one pattern, rows of VALUES too. */
function shortened(text: string): string {
  const listed = text
    .replace(/\?(?:\.\?)+|\.\?/g, '?')
    .replace(/\?(?:\s*,\s*\?)+/g, '?, …')
    .replace(/(\([^()]*\))(?:\s*,\s*\1)+/g, '$1, …')
    .replace(/[\s;]+$/, '');
  return listed.length <= MAX_SHOWN_CHARACTERS ? listed : `${listed.slice(0, MAX_SHOWN_CHARACTERS - 1)}…`;
}

/**
 * Parses timeline statements (statement.ts) and binds their parameters. Errors are thrown as a SqlFailure
 * with the position in the text.
 */
import { assertNever } from '../../../src/base/assert.ts';
import type { Statement } from '../../engine/api.ts';
import { isName, keywordOf } from '../../engine/sql/syntax.ts';
import { type Token, tokenAt } from '../../engine/sql/tokens.ts';
import { MAX_STATEMENT_CHARS, timelineStatementKind } from './find.ts';
import { STATEMENT_FORMS, type TimelineStatement } from './statement.ts';
import { sqlFailure, syntaxError } from './errors.ts';

/** Unlike a name in SQL, that of a volume or a snapshot may have hyphens and begin with a digit: `2-my-dev`. */
const BARE_NAME = /[\p{L}\p{N}_]+(?:-[\p{L}\p{N}_]+)*/uy;

/** Returns the value of a parameter. */
type Bind = (parameter: string) => string;

/** Parses a statement that find.ts has identified as a timeline statement. */
export function parseTimelineStatement(
  statement: Pick<Statement, 'sql' | 'args' | 'namedArgs'>,
): TimelineStatement {
  return parse(statement.sql, binderOf(statement));
}

/** Returns the parameters of a timeline statement in order, without binding them. */
export function timelineParameters(sql: string): readonly string[] {
  const found: string[] = [];
  parse(sql, (parameter) => {
    found.push(parameter);
    return parameter;
  });
  return found;
}

function parse(sql: string, bind: Bind): TimelineStatement {
  if (sql.length > MAX_STATEMENT_CHARS) {
    throw sqlFailure('TOO_LARGE', `the statement is longer than ${MAX_STATEMENT_CHARS} characters`, {
      nextStep: 'Remove comments and extra whitespace from the statement.',
    });
  }
  const kind = timelineStatementKind(sql)!;
  const parser = new Parser(sql, kind, bind);
  const statement = parser.statement(kind);
  parser.end();
  return statement;
}

class Parser {
  readonly #sql: string;
  readonly #form: string;
  readonly #bind: Bind;
  /** The offset at which the next token is read. */
  #offset = 0;

  constructor(sql: string, kind: TimelineStatement['kind'], bind: Bind) {
    this.#sql = sql;
    this.#form = STATEMENT_FORMS[kind];
    this.#bind = bind;
    this.#skipSemicolons();
    // `DROP VOLUME-x` gets here, and must be rejected.
    for (const word of kind.toUpperCase().split('-')) if (!this.#word(word)) throw this.#expected(word);
  }

  statement(kind: TimelineStatement['kind']): TimelineStatement {
    switch (kind) {
      case 'create-volume':
        return {
          kind,
          isConditional: this.#if('NOT', 'EXISTS'),
          name: this.#name('the name of the new volume'),
        };
      case 'create-clone': {
        const isConditional = this.#if('NOT', 'EXISTS');
        const name = this.#name('the name of the new volume');
        const from = this.#word('FROM') ? this.#name('the name of a volume') : null;
        const at = this.#at();
        const expiresIn = this.#word('EXPIRES') ? this.#duration() : null;
        const backup = expiresIn !== null && this.#word('WITH');
        if (backup && !this.#word('BACKUP')) throw this.#expected('BACKUP');
        return { kind, isConditional, name, from, at, expiresIn, backup };
      }
      case 'create-snapshot': {
        const isConditional = this.#if('NOT', 'EXISTS');
        const name = this.#name('the name of the snapshot');
        const of = this.#of();
        return { kind, isConditional, name, of, at: this.#at() };
      }
      case 'alter-volume': {
        const volume = this.#isWord('SET') ? null : this.#name('the name of a volume, or SET');
        if (!this.#word('SET')) throw this.#expected('SET');
        const isForeignKeys = this.#word('FOREIGN_KEYS');
        if (!isForeignKeys && !this.#word('CONCURRENT_TRANSACTIONS'))
          throw this.#expected('foreign_keys or concurrent_transactions');
        if (!this.#word('=')) throw this.#expected('=');
        const isOn = this.#switch();
        return isForeignKeys
          ? { kind, volume, foreignKeys: isOn }
          : { kind, volume, concurrentTransactions: isOn };
      }
      case 'alter-clone': {
        const volume = this.#isWord('EXPIRES') ? null : this.#name('the name of a clone, or EXPIRES');
        if (!this.#word('EXPIRES')) throw this.#expected('EXPIRES');
        return { kind, volume, expiresIn: this.#word('NEVER') ? null : this.#duration() };
      }
      case 'drop-volume':
        return {
          kind,
          isConditional: this.#if('EXISTS'),
          name: this.#name('the name of a volume'),
          force: this.#word('FORCE'),
        };
      case 'drop-snapshot':
        return {
          kind,
          isConditional: this.#if('EXISTS'),
          name: this.#name('the name of a snapshot'),
          of: this.#of(),
        };
      case 'backtrack': {
        const volume = this.#isWord('TO') ? null : this.#name('the name of a volume, or TO');
        if (!this.#word('TO')) throw this.#expected('TO');
        return { kind, volume, to: this.#pointInTime() };
      }
      case 'show-volumes':
        return { kind };
      case 'show-snapshots':
        return { kind, of: this.#of() };
      default:
        return assertNever(kind, 'statement about timelines');
    }
  }

  end(): void {
    this.#skipSemicolons();
    if (this.#peek().kind !== 'end') throw this.#expected('the end of the statement');
  }

  /** Consumes IF and the given words. An IF that `first` does not follow is a name. */
  #if(first: string, second?: string): boolean {
    const before = this.#offset;
    if (!this.#word('IF') || !this.#word(first)) {
      this.#offset = before;
      return false;
    }
    if (second !== undefined && !this.#word(second)) throw this.#expected(second);
    return true;
  }

  #duration(): string {
    if (!this.#word('IN')) throw this.#expected('IN');
    return this.#text("a quoted duration, like '90m' or '7d',");
  }

  #of(): string | null {
    return this.#word('OF') ? this.#name('the name of a volume') : null;
  }

  #at(): string | null {
    return this.#word('AT') ? this.#pointInTime() : null;
  }

  #name(what: string): string {
    const name = this.#text(what);
    if (this.#peek().text.startsWith('@')) throw this.#expected("AT 'when' instead of @");
    return name;
  }

  #pointInTime(): string {
    return this.#text("a quoted point in time, like '-15m', '2026-11-21T10:00:00Z' or 'lsn:123456',");
  }

  #text(what: string): string {
    const token = this.#peek();
    if (token.kind !== 'parameter' && !isName(token)) throw this.#expected(what);
    this.#offset = token.end;
    return token.kind === 'parameter' ? this.#bind(token.text) : token.text;
  }

  #switch(): boolean {
    const token = this.#peek();
    const word = (token.kind === 'parameter' ? this.#bind(token.text) : token.text).toUpperCase();
    if (word !== 'ON' && word !== 'OFF') throw this.#expected('ON or OFF');
    this.#offset = token.end;
    return word === 'ON';
  }

  /** Consumes the keyword and returns true if it is the next token. */
  #word(word: string): boolean {
    if (!this.#isWord(word)) return false;
    this.#offset = this.#peek().end;
    return true;
  }

  #isWord(word: string): boolean {
    return keywordOf(this.#peek()) === word;
  }

  #skipSemicolons(): void {
    for (let token = this.#peek(); token.kind === 'semicolon'; token = this.#peek()) this.#offset = token.end;
  }

  #peek(): Token {
    let token = tokenAt(this.#sql, this.#offset);
    while (/\s/.test(this.#sql.charAt(token.at))) token = tokenAt(this.#sql, token.at + 1);
    BARE_NAME.lastIndex = token.at;
    const text = BARE_NAME.exec(this.#sql)?.[0];
    return text === undefined ? token : { kind: 'word', text, at: token.at, end: token.at + text.length };
  }

  #expected(what: string): Error {
    return syntaxError(this.#sql, this.#peek(), `${what} expected, as in ${this.#form}`);
  }
}

/** Binds `?` to the next positional argument, `?3` to the third, and a name to the argument of that name. */
function binderOf({ args, namedArgs }: Pick<Statement, 'args' | 'namedArgs'>): Bind {
  let last = 0;
  return (parameter) => {
    let value = null as Statement['args'][number];
    if (parameter.startsWith('?')) {
      last = parameter === '?' ? last + 1 : Number(parameter.slice(1));
      value = args[last - 1] ?? null;
    } else {
      const bare = parameter.slice(1);
      value = namedArgs.find(({ name }) => name === parameter || name === bare)?.value ?? null;
    }
    if (typeof value === 'string') return value;
    throw sqlFailure(
      'BAD_REQUEST',
      `parameter ${parameter} has ${value === null ? 'no value' : 'a value that is not text'}`,
      { nextStep: 'Bind a text value to it.' },
    );
  };
}

/**
 * Parses timeline statements (statement.ts) and binds their parameters. Errors are thrown as a SqlFailure
 * with the position in the text.
 */
import { assertNever } from '../../../src/base/assert.ts';
import type { Statement } from '../../engine/api.ts';
import { type Token, tokensOf } from '../../engine/sql/tokens.ts';
import { timelineStatementKind } from './find.ts';
import { STATEMENT_FORMS, type TimelineStatement } from './statement.ts';
import { sqlFailure, syntaxError } from './errors.ts';

/** No timeline statement needs to be longer, because names and points in time are short. */
const MAX_STATEMENT_CHARS = 4_096;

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
  readonly #tokens: readonly Token[];
  #next = 0;

  constructor(sql: string, kind: TimelineStatement['kind'], bind: Bind) {
    this.#sql = sql;
    this.#form = STATEMENT_FORMS[kind];
    this.#bind = bind;
    this.#tokens = tokensOf(sql);
    while (this.#peek().kind === 'semicolon') this.#next++;
    // find.ts matches only leading letters, so `SHOW volumes_of_mine` gets here and must be rejected.
    for (const word of kind.toUpperCase().split('-')) if (!this.#word(word)) throw this.#expected(word);
  }

  statement(kind: TimelineStatement['kind']): TimelineStatement {
    switch (kind) {
      case 'create-clone': {
        const name = this.#name('the name of the new volume');
        const from = this.#word('FROM') ? this.#name('the name of a volume') : null;
        return { kind, name, from, at: this.#at() };
      }
      case 'create-snapshot': {
        const name = this.#name('the name of the snapshot');
        const of = this.#of();
        return { kind, name, of, at: this.#at() };
      }
      case 'alter-volume': {
        const volume = this.#isWord('SET') ? null : this.#name('the name of a volume, or SET');
        if (!this.#word('SET')) throw this.#expected('SET');
        const isForeignKeys = this.#word('FOREIGN_KEYS');
        if (!isForeignKeys && !this.#word('CONCURRENT_TRANSACTIONS'))
          throw this.#expected('foreign_keys or concurrent_transactions');
        if (this.#peek().text !== '=') throw this.#expected('=');
        this.#next++;
        const isOn = this.#switch();
        return isForeignKeys
          ? { kind, volume, foreignKeys: isOn }
          : { kind, volume, concurrentTransactions: isOn };
      }
      case 'drop-volume':
        return { kind, name: this.#name('the name of a volume') };
      case 'drop-snapshot':
        return { kind, name: this.#name('the name of a snapshot'), of: this.#of() };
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
    while (this.#peek().kind === 'semicolon') this.#next++;
    if (this.#peek().kind !== 'end') throw this.#expected('the end of the statement');
  }

  #of(): string | null {
    return this.#word('OF') ? this.#name('the name of a volume') : null;
  }

  #at(): string | null {
    return this.#word('AT') ? this.#pointInTime() : null;
  }

  #name(what: string): string {
    const token = this.#peek();
    if (token.kind !== 'word' && token.kind !== 'quoted' && token.kind !== 'parameter') {
      throw this.#expected(what);
    }
    this.#next++;
    if (this.#peek().text.startsWith('@')) {
      throw this.#expected("AT 'when' instead of @");
    }
    return token.kind === 'parameter' ? this.#bind(token.text) : token.text;
  }

  #pointInTime(): string {
    const token = this.#peek();
    if (token.kind !== 'word' && token.kind !== 'quoted' && token.kind !== 'parameter') {
      throw this.#expected("a quoted point in time, like '-15m', '2026-11-21T10:00:00Z' or 'lsn:123456',");
    }
    this.#next++;
    return token.kind === 'parameter' ? this.#bind(token.text) : token.text;
  }

  #switch(): boolean {
    const token = this.#peek();
    const word = (token.kind === 'parameter' ? this.#bind(token.text) : token.text).toUpperCase();
    if (word !== 'ON' && word !== 'OFF') throw this.#expected('ON or OFF');
    this.#next++;
    return word === 'ON';
  }

  /** Consumes the keyword and returns true if it is the next token. */
  #word(word: string): boolean {
    if (!this.#isWord(word)) return false;
    this.#next++;
    return true;
  }

  #isWord(word: string): boolean {
    const token = this.#peek();
    return token.kind === 'word' && token.text.toUpperCase() === word;
  }

  #peek(): Token {
    return this.#tokens[Math.min(this.#next, this.#tokens.length - 1)]!;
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

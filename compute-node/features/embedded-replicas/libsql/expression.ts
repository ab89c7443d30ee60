/**
 * Parses the expression of an index, a generated column or a default. SQLite's authorizer and EXPLAIN name the functions
 * of an expression, but not the text of their operands, which a query needs to examine the operands' values.
 *
 * The text must be one that SQLite has accepted. A tree has the operands of each operation, but not its whole meaning:
 * `NOT LIKE` has the name of `LIKE`, for example.
 */
import { foldName } from '../../../engine/sql/names.ts';
import { closingOf, isName, keywordOf, textOf } from '../../../engine/sql/syntax.ts';
import { type Token, tokensOf } from '../../../engine/sql/tokens.ts';

export type TypeAffinity = 'text' | 'numeric' | 'integer' | 'real' | 'blob';

type Content =
  | { readonly kind: 'null' | 'boolean' | 'number' | 'string' | 'blob'; readonly text: string }
  | { readonly kind: 'column'; readonly name: string }
  /** A function has its name in lower case, followed by `()`. */
  | { readonly kind: 'operation'; readonly name: string; readonly operands: readonly ExpressionTree[] };

/** `sql` can be the operand of any operator. */
export type ExpressionTree = Content & { readonly sql: string };

/** SQLite's operators, from the weakest to the strongest. After an operand, `NOT` begins `NOT IN` and its kind. */
const LEVELS = [
  'OR',
  'AND',
  '',
  '= == != <> IS IN BETWEEN LIKE GLOB REGEXP MATCH ISNULL NOTNULL NOT',
  '< <= > >=',
  '& | << >>',
  '+ -',
  '* / %',
  '|| -> ->>',
  'COLLATE',
].map((operators) => operators.split(' ').filter(Boolean));
const NOT_LEVEL = 2;
const SYNONYMS: Readonly<Record<string, string>> = {
  '==': '=',
  '!=': '<>',
  NOTNULL: 'ISNULL',
  NULL: 'ISNULL',
};

class UnknownSyntax extends Error {}

/** Returns null for syntax that has no tree, such as a row value. A name that is no column stands for text. */
export function parseExpression(sql: string, isColumn: (name: string) => boolean): ExpressionTree | null {
  try {
    return new Parser(sql, isColumn).whole();
  } catch (error) {
    if (error instanceof UnknownSyntax) return null;
    throw error;
  }
}

/** Applies SQLite's rules to a declared type. */
export function affinityOf(type: string): TypeAffinity {
  if (/INT/i.test(type)) return 'integer';
  if (/CHAR|CLOB|TEXT/i.test(type)) return 'text';
  if (type === '' || /BLOB/i.test(type)) return 'blob';
  return /REAL|FLOA|DOUB/i.test(type) ? 'real' : 'numeric';
}

export function withoutCollation(expression: ExpressionTree): ExpressionTree {
  const isCollated = expression.kind === 'operation' && expression.name.startsWith('COLLATE ');
  return isCollated ? withoutCollation(expression.operands[0] as ExpressionTree) : expression;
}

export function textLiteral(text: string): string {
  return `'${text.replaceAll("'", "''")}'`;
}

function operation(name: string, ...operands: ExpressionTree[]): Content {
  return { kind: 'operation', name, operands };
}

class Parser {
  readonly #tokens: readonly Token[];
  /** The text of each token, with single quotes around a name that stands for text. */
  readonly #spellings: string[];
  readonly #isColumn: (name: string) => boolean;
  #at = 0;

  constructor(sql: string, isColumn: (name: string) => boolean) {
    this.#tokens = tokensOf(sql);
    this.#spellings = this.#tokens.map((token) => textOf(sql, [token]));
    this.#isColumn = isColumn;
  }

  whole(): ExpressionTree {
    const expression = this.#expression();
    if (this.#at < this.#tokens.length) throw new UnknownSyntax();
    return expression;
  }

  /** Reads up to the first operator below `weakest`. */
  #expression(weakest = 0): ExpressionTree {
    const from = this.#at;
    let left = this.#since(from, this.#operand());
    for (;;) {
      const level = LEVELS.findIndex((operators) => operators.includes(this.#word));
      if (level < weakest) return left;
      left = this.#since(from, this.#infix(left, level + 1));
    }
  }

  #infix(left: ExpressionTree, stronger: number): Content {
    this.#accept('NOT');
    const word = keywordOf(this.#next());
    const name = SYNONYMS[word] ?? word;
    if (name === 'ISNULL') return operation(name, left);
    if (name === 'COLLATE') return operation(`COLLATE ${this.#next().text.toUpperCase()}`, left);
    if (name === 'IN') return operation(name, left, ...this.#list());
    if (name === 'IS') return this.#is(left, stronger);
    if (name === 'BETWEEN') {
      const low = this.#expression(NOT_LEVEL);
      this.#expect('AND');
      return operation(name, left, low, this.#expression(stronger));
    }
    const right = this.#expression(stronger);
    if (name !== 'LIKE' || !this.#accept('ESCAPE')) return operation(name, left, right);
    return operation('LIKE ESCAPE', left, right, this.#expression(stronger));
  }

  #is(left: ExpressionTree, stronger: number): Content {
    this.#accept('NOT');
    if (this.#accept('DISTINCT')) this.#expect('FROM');
    const right = this.#expression(stronger);
    if (right.kind === 'null') return operation('ISNULL', left);
    return withoutCollation(right).kind === 'boolean'
      ? operation('IS TRUE', left)
      : operation('IS', left, right);
  }

  #operand(): Content {
    if (this.#word === '(') {
      const [only, second] = this.#list();
      if (only === undefined || second !== undefined) throw new UnknownSyntax();
      return only;
    }
    const token = this.#next();
    const word = keywordOf(token);
    if (word === 'NOT') return operation(word, this.#expression(NOT_LEVEL));
    if (/^[-+~]$/.test(word)) return operation(`unary ${word}`, this.#expression(LEVELS.length));
    if (word === 'NULL') return { kind: 'null', text: word };
    if (word === 'CASE') return this.#case();
    if (word === 'CAST' && this.#word === '(') return this.#cast();
    if (token.kind === 'number' || token.kind === 'blob') return { kind: token.kind, text: token.text };
    if (!isName(token)) throw new UnknownSyntax();
    if (this.#word === '(') return operation(`${foldName(token.text)}()`, ...this.#list());
    return this.#name(token);
  }

  #name(first: Token): Content {
    let last = first;
    while (this.#accept('.')) last = this.#next();
    const { text } = last;
    if (last === first && first.kind === 'string') return { kind: 'string', text };
    if (this.#isColumn(text)) return { kind: 'column', name: text };
    if (/^(?:TRUE|FALSE)$/.test(keywordOf(last))) return { kind: 'boolean', text };
    this.#spellings[this.#at - 1] = textLiteral(text);
    return { kind: 'string', text };
  }

  /** The operands are the value to compare, if there is one, the pairs of WHEN and THEN, and ELSE. */
  #case(): Content {
    const operands = this.#word === 'WHEN' ? [] : [this.#expression()];
    const name = operands.length === 0 ? 'CASE WHEN' : 'CASE';
    while (this.#accept('WHEN') || this.#accept('THEN') || this.#accept('ELSE'))
      operands.push(this.#expression());
    this.#expect('END');
    return operation(name, ...operands);
  }

  #cast(): Content {
    const close = closingOf(this.#tokens, this.#at);
    this.#expect('(');
    const operand = this.#expression();
    this.#expect('AS');
    const type = this.#tokens.slice(this.#at, close);
    // SQLite also finds the affinity in a comment between a type's words.
    const isPlain = type.every((token, at) => token.at - (type[at - 1]?.end ?? token.at) < '/**/'.length);
    if (type.length === 0 || !isPlain) throw new UnknownSyntax();
    this.#at = close + 1;
    const affinity = affinityOf(type.map(({ text }) => text).join(' '));
    return operation(`CAST AS ${affinity.toUpperCase()}`, operand);
  }

  #list(): ExpressionTree[] {
    this.#expect('(');
    if (this.#accept(')')) return [];
    const items = [this.#expression()];
    while (this.#accept(',')) items.push(this.#expression());
    this.#expect(')');
    return items;
  }

  #since(from: number, content: Content): ExpressionTree {
    return { ...content, sql: `(${this.#spellings.slice(from, this.#at).join(' ')})` };
  }

  get #word(): string {
    return keywordOf(this.#tokens[this.#at]);
  }

  #next(): Token {
    const token = this.#tokens[this.#at++];
    if (token === undefined) throw new UnknownSyntax();
    return token;
  }

  #accept(word: string): boolean {
    if (this.#word !== word) return false;
    this.#at += 1;
    return true;
  }

  #expect(word: string): void {
    if (!this.#accept(word)) throw new UnknownSyntax();
  }
}

/** Steps through the tokens of one statement. It checks no syntax, and never throws. */
import { closingOf, isName, keywordOf, splitAtCommas } from './syntax.ts';
import type { Token } from './tokens.ts';

export interface QualifiedName {
  /** Null if the name has no schema. */
  readonly schema: string | null;
  readonly name: string;
}

export class TokenReader {
  readonly #tokens: readonly Token[];
  #at: number;

  constructor(tokens: readonly Token[], at = 0) {
    this.#tokens = tokens;
    this.#at = at;
  }

  /** The index of the next token. */
  get at(): number {
    return this.#at;
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#tokens.length;
  }

  /** Returns the keyword or symbol that is `ahead` tokens after the next one, without taking it. */
  peek(ahead = 0): string {
    return keywordOf(this.#tokens[this.#at + ahead]);
  }

  /** Takes the keywords or symbols if all of them come next, in this order. */
  take(...keywords: readonly string[]): boolean {
    if (!keywords.every((keyword, ahead) => this.peek(ahead) === keyword)) return false;
    this.#at += keywords.length;
    return true;
  }

  /** Takes the next token if it is one of the keywords. */
  takeOneOf<Keyword extends string>(...keywords: readonly Keyword[]): Keyword | null {
    return keywords.find((keyword) => this.take(keyword)) ?? null;
  }

  /** Takes any token, or a whole pair of parentheses. */
  skip(): void {
    if (this.group() === null) this.#at += 1;
  }

  /** Takes a name, and returns it without its quotes. */
  name(): string | null {
    const token = this.#tokens[this.#at];
    if (!isName(token)) return null;
    this.#at += 1;
    return token.text;
  }

  qualifiedName(): QualifiedName | null {
    const first = this.name();
    if (first === null) return null;
    if (!this.take('.')) return { schema: null, name: first };
    const name = this.name();
    return name === null ? null : { schema: first, name };
  }

  /** Takes a pair of parentheses, and returns the tokens between them. */
  group(): readonly Token[] | null {
    if (this.peek() !== '(') return null;
    const open = this.#at;
    const close = closingOf(this.#tokens, open);
    this.#at = close + 1;
    return this.#tokens.slice(open + 1, close);
  }

  /** Takes a list in parentheses, and returns the name with which each item begins. */
  names(): readonly string[] | null {
    const inside = this.group();
    return inside === null ? null : splitAtCommas(inside).map(([name]) => name?.text ?? '');
  }

  /** Takes tokens until `isDone` holds outside parentheses, or until the end. */
  until(isDone: () => boolean): readonly Token[] {
    const from = this.#at;
    while (!this.isAtEnd && !isDone()) this.skip();
    return this.#tokens.slice(from, this.#at);
  }

  /** Takes all tokens that are left. */
  rest(): readonly Token[] {
    const from = this.#at;
    this.#at = this.#tokens.length;
    return this.#tokens.slice(from);
  }
}

/** Reads keywords, names, parentheses and lists from tokens. */
import { type Token, tokensOf } from './tokens.ts';

const NOT_ASCII = /[\u0080-\uffff]/;
/** After one of these, SQLite reads a string as a name. */
const BEFORE_NAME: ReadonlySet<string> = new Set(['FROM', 'JOIN', 'INTO', 'UPDATE', 'REFERENCES', 'OF', '.']);

/** Returns a token's text in upper case if it can be a keyword or is a symbol, otherwise an empty string. */
export function keywordOf(token: Token | undefined): string {
  if (token?.kind === 'word') return NOT_ASCII.test(token.text) ? '' : token.text.toUpperCase();
  return token?.kind === 'symbol' ? token.text : '';
}

/** Keywords that SQLite never accepts as a name. A search for any other, such as WITHOUT, would also find a column. */
export type ReservedWord =
  'AS' | 'CHECK' | 'NOT' | 'ORDER' | 'RETURNING' | 'SELECT' | 'SET' | 'UPDATE' | 'WHEN' | 'WHERE';

/** Returns true if `sql` has one of the keywords outside quotes and comments. */
export function hasKeyword(sql: string, ...keywords: readonly ReservedWord[]): boolean {
  return tokensOf(sql).some((token) => keywords.includes(keywordOf(token) as ReservedWord));
}

/** Returns true if the token can stand where the grammar requires a name. */
export function isName(
  token: Token | undefined,
): token is Token & { readonly kind: 'word' | 'quoted' | 'string' } {
  return token?.kind === 'word' || token?.kind === 'quoted' || token?.kind === 'string';
}

/** Returns every text that may name a table, a column or a function. Keywords are among them. */
export function namesIn(tokens: readonly Token[]): readonly string[] {
  const isInPlaceOfName = (at: number): boolean =>
    BEFORE_NAME.has(keywordOf(tokens[at - 1])) ||
    keywordOf(tokens[at + 1]) === '.' ||
    (keywordOf(tokens[at - 3]) === 'UPDATE' && keywordOf(tokens[at - 2]) === 'OR');
  return tokens
    .filter((token, at) => isName(token) && (token.kind !== 'string' || isInPlaceOfName(at)))
    .map(({ text }) => text);
}

/** The same, for a text. */
export function namesOf(sql: string): readonly string[] {
  return namesIn(tokensOf(sql));
}

/** Returns the text of every token. Unlike `namesOf`, it misses no string that SQLite takes for a name. */
export function textsOf(sql: string): readonly string[] {
  return tokensOf(sql).map(({ text }) => text);
}

/** Returns the strings, numbers and blobs of `sql`. A string comes without its quotes. */
export function literalsOf(sql: string): readonly string[] {
  return tokensOf(sql)
    .filter(({ kind }) => kind === 'string' || kind === 'number' || kind === 'blob')
    .map(({ text }) => text);
}

/** Returns the part of `sql` from the first of its `tokens` to the last. */
export function textOf(sql: string, tokens: readonly Token[]): string {
  return sql.slice(tokens[0]?.at ?? 0, tokens.at(-1)?.end ?? 0);
}

/** Returns 1 for an opening parenthesis, -1 for a closing one, and otherwise 0. */
export function nestingOf({ kind, text }: Token): number {
  return kind === 'symbol' ? Number(text === '(') - Number(text === ')') : 0;
}

/** Returns the index of the parenthesis that closes the one at `open`, or the number of tokens if none does. */
export function closingOf(tokens: readonly Token[], open: number): number {
  let depth = 1;
  for (let at = open + 1; at < tokens.length; at += 1) {
    depth += nestingOf(tokens[at] as Token);
    if (depth === 0) return at;
  }
  return tokens.length;
}

/** Leaves out every pair of parentheses, with the tokens between them. */
export function outsideParentheses(tokens: readonly Token[]): readonly Token[] {
  const outside: Token[] = [];
  for (let at = 0; at < tokens.length; at += 1) {
    if (keywordOf(tokens[at]) === '(') at = closingOf(tokens, at);
    else outside.push(tokens[at] as Token);
  }
  return outside;
}

/** Splits tokens at the commas outside parentheses. */
export function splitAtCommas(tokens: readonly Token[]): readonly (readonly Token[])[] {
  const items: (readonly Token[])[] = [];
  let from = 0;
  for (let at = 0; at < tokens.length; at += 1) {
    const symbol = keywordOf(tokens[at]);
    if (symbol === '(') at = closingOf(tokens, at);
    if (symbol !== ',') continue;
    items.push(tokens.slice(from, at));
    from = at + 1;
  }
  return [...items, tokens.slice(from)];
}

export interface List {
  readonly items: readonly (readonly Token[])[];
  /** The index of the token after the closing parenthesis. */
  readonly next: number;
}

/** Reads the list in the parentheses that open at the index `open`. An empty list has one empty item. */
export function listAt(tokens: readonly Token[], open: number): List {
  const close = closingOf(tokens, open);
  return { items: splitAtCommas(tokens.slice(open + 1, close)), next: close + 1 };
}

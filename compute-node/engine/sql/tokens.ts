/**
 * Splits SQL into tokens, following SQLite's rules for quotes and comments. An unquoted word may contain
 * hyphens, for volume names such as `my-dev`.
 */

export type Token = {
  /** The token's start and end offsets in the text, including its quotes. */
  readonly at: number;
  readonly end: number;
} & (
  | { readonly kind: 'word'; readonly text: string }
  /** A token in any kind of quotes, which is never a keyword. */
  | { readonly kind: 'quoted'; readonly text: string }
  /** `?`, `?3`, `:name`, `@name`, `$name`. */
  | { readonly kind: 'parameter'; readonly text: string }
  | { readonly kind: 'semicolon'; readonly text: string }
  | { readonly kind: 'other'; readonly text: string }
  | { readonly kind: 'end'; readonly text: '' }
);

/**
 * An unclosed `[` forms one token with the rest of the text. Searching for `]` again from every `[` would
 * take quadratic time.
 */
const TOKEN =
  /(?<blank>(?:\s+|--[^\n]*|\/\*[\s\S]*?(?:\*\/|$))+)|(?<word>[\p{L}\p{N}_]+(?:-[\p{L}\p{N}_]+)*)|(?<quoted>'[^']*(?:''[^']*)*'|"[^"]*(?:""[^"]*)*"|`[^`]*(?:``[^`]*)*`|\[[^\]]*\])|(?<parameter>\?\d*|[:@$][\p{L}\p{N}_]+)|(?<semicolon>;)|(?<other>\[[^\]]*|[\s\S])/uy;

/** Tokenizes `sql`. With `isFirstOnly`, it stops after the first statement's semicolon. */
export function tokensOf(sql: string, isFirstOnly = false): readonly Token[] {
  const tokens: Token[] = [];
  let at = 0;
  while (at < sql.length) {
    if (isFirstOnly && tokens.at(-1)?.kind === 'semicolon') break;
    TOKEN.lastIndex = at;
    const match = TOKEN.exec(sql);
    const text = match?.[0] ?? sql.slice(at, at + 1);
    const end = at + text.length;
    const { blank, word, quoted, parameter, semicolon } = match?.groups ?? {};
    if (word !== undefined) tokens.push({ kind: 'word', text, at, end });
    else if (quoted !== undefined) tokens.push({ kind: 'quoted', text: unquote(text), at, end });
    else if (parameter !== undefined) tokens.push({ kind: 'parameter', text, at, end });
    else if (semicolon !== undefined) tokens.push({ kind: 'semicolon', text, at, end });
    else if (blank === undefined) tokens.push({ kind: 'other', text, at, end });
    at = end;
  }
  tokens.push({ kind: 'end', text: '', at, end: at });
  return tokens;
}

/**
 * Appends a semicolon to `sql`. SQLite stores a trailing comment as part of a view's or an index's text, so
 * an unterminated comment is closed first.
 */
export function withSemicolon(sql: string): string {
  const afterLastToken = sql.slice(tokensOf(sql).at(-2)?.end ?? 0);
  const comment = afterLastToken.match(/--[^\n]*\n?|\/\*[\s\S]*?(?:\*\/|$)/g)?.at(-1) ?? '';
  if (comment.startsWith('--') && !comment.endsWith('\n')) return `${sql}\n;`;
  if (comment.startsWith('/*') && !comment.slice(2).endsWith('*/')) return `${sql}*/;`;
  return `${sql};`;
}

function unquote(text: string): string {
  const quote = text[0]!;
  const inside = text.slice(1, -1);
  return quote === '[' ? inside : inside.replaceAll(quote + quote, quote);
}

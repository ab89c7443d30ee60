/**
 * Cuts SQL into tokens, by SQLite's rules for quotes and comments. Names of volumes may be written bare with
 * hyphens: `my-dev`.
 */

export type Token = {
  /** Where it begins and ends in the text, quotes included. */
  readonly at: number;
  readonly end: number;
} & (
  | { readonly kind: 'word'; readonly text: string }
  /** Within quotes of any kind: never a keyword. */
  | { readonly kind: 'quoted'; readonly text: string }
  /** `?`, `?3`, `:name`, `@name`, `$name`. */
  | { readonly kind: 'parameter'; readonly text: string }
  | { readonly kind: 'semicolon'; readonly text: string }
  | { readonly kind: 'other'; readonly text: string }
  | { readonly kind: 'end'; readonly text: '' }
);

/**
 * A bracket that is never closed is one token with all behind it: looked for again from each of them, the end
 * would be reached n² times.
 */
const TOKEN =
  /(?<blank>(?:\s+|--[^\n]*|\/\*[\s\S]*?(?:\*\/|$))+)|(?<word>[\p{L}\p{N}_]+(?:-[\p{L}\p{N}_]+)*)|(?<quoted>'[^']*(?:''[^']*)*'|"[^"]*(?:""[^"]*)*"|`[^`]*(?:``[^`]*)*`|\[[^\]]*\])|(?<parameter>\?\d*|[:@$][\p{L}\p{N}_]+)|(?<semicolon>;)|(?<other>\[[^\]]*|[\s\S])/uy;

/** `isFirstOnly`: those of the first statement, with its semicolon. */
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
 * `sql` with a closing semicolon. SQLite stores a comment at the end of a view or an index as part of its text,
 * so a comment that is still open is closed first.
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

/** Finds out where the parameters stand in a statement that SQLite has accepted. */
import { keywordOf } from './syntax.ts';
import { type Token, tokensOf } from './tokens.ts';

export type ParameterUse =
  /** A limit or an offset. */
  | 'limit'
  /** The pattern of one of these operators. */
  | 'like'
  | 'glob'
  /** An element of `IN (?, ?, …)`, in a list of nothing but parameters. */
  | 'listed'
  /** Any other place, or places of several kinds. */
  | 'other';

/** Three of these words can also be names, but no parameter can follow a name. */
const USE_AFTER: ReadonlyMap<string, ParameterUse> = new Map([
  ['LIMIT', 'limit'],
  ['OFFSET', 'limit'],
  ['LIKE', 'like'],
  ['GLOB', 'glob'],
]);
/** SQLite may turn a shorter list into comparisons. */
const MIN_LISTED = 3;

/** Returns the uses by the parameters' positions (from 0). A number that the text skips has none. */
export function parameterUses(sql: string): readonly ParameterUse[] {
  const tokens = tokensOf(sql);
  const uses: ParameterUse[] = [];
  const named = new Map<string, number>();
  let listEnd = 0;
  tokens.forEach(({ kind, text }, at) => {
    if (kind !== 'parameter') return;
    let position = named.get(text) ?? uses.length;
    if (!text.startsWith('?')) named.set(text, position);
    else if (text !== '?') position = Number(text.slice(1)) - 1;
    if (at > listEnd) listEnd = endOfList(tokens, at);
    const use = at < listEnd ? 'listed' : useAt(tokens, at);
    uses[position] = (uses[position] ?? use) === use ? use : 'other';
  });
  return uses;
}

function useAt(tokens: readonly Token[], at: number): ParameterUse {
  const before = keywordOf(tokens[at - 1]);
  if (before === ',' && keywordOf(tokens[at - 3]) === 'LIMIT') return 'limit';
  return USE_AFTER.get(before) ?? 'other';
}

/** Returns the index of the parenthesis that closes a list of parameters which starts at `first`, or else 0. */
function endOfList(tokens: readonly Token[], first: number): number {
  if (keywordOf(tokens[first - 1]) !== '(' || keywordOf(tokens[first - 2]) !== 'IN') return 0;
  let last = first;
  while (keywordOf(tokens[last + 1]) === ',' && tokens[last + 2]?.kind === 'parameter') last += 2;
  return keywordOf(tokens[last + 1]) === ')' && (last - first) / 2 + 1 >= MIN_LISTED ? last + 1 : 0;
}

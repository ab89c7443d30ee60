/** Recognizes expressions whose value is random or depends on the clock, in maps and in the defaults of columns. */
import { callsIn } from '../../engine/sql/calls.ts';
import { keywordOf, listAt } from '../../engine/sql/syntax.ts';
import { type Token, tokensOf } from '../../engine/sql/tokens.ts';
import { RANDOM_NAMES } from '../sqlean/catalog.ts';

export const RANDOM_FUNCTIONS: readonly string[] = ['random', 'randomblob', ...RANDOM_NAMES];

/** The keywords that read the clock, with the function that gives the same text for any time. */
const CLOCK_KEYWORDS: ReadonlyMap<string, string> = new Map([
  ['CURRENT_TIME', 'time'],
  ['CURRENT_DATE', 'date'],
  ['CURRENT_TIMESTAMP', 'datetime'],
]);
/** The functions that read the clock if their time argument is omitted, with that argument's position from 1. */
const TIME_ARGUMENTS: ReadonlyMap<string, number> = new Map([
  ...['date', 'time', 'datetime', 'julianday', 'unixepoch'].map((name) => [name, 1] as const),
  ['strftime', 2],
  ['timediff', 2],
]);
const CLOCK_WORDS = /^(?:now|localtime|utc)$/i;

export function isVolatile(tokens: readonly Token[]): boolean {
  return isRandom(tokens) || readsClock(tokens);
}

export function isVolatileSql(expression: string): boolean {
  return isVolatile(tokensOf(expression));
}

export function isRandomSql(expression: string): boolean {
  return isRandom(tokensOf(expression));
}

function isRandom(tokens: readonly Token[]): boolean {
  return [...callsIn(tokens).functions.values()].some((name) => RANDOM_FUNCTIONS.includes(name));
}

/** The time zone counts as part of the clock. */
function readsClock(tokens: readonly Token[]): boolean {
  const { functions } = callsIn(tokens);
  return tokens.some(
    (token, at) =>
      CLOCK_KEYWORDS.has(keywordOf(token)) ||
      omittedTime(tokens, at, functions.get(at) ?? '') !== null ||
      (TIME_ARGUMENTS.has(functions.get(at) ?? '') &&
        listAt(tokens, at + 1)
          .items.flat()
          .some(({ kind, text }) => kind !== 'word' && CLOCK_WORDS.test(text))),
  );
}

/** Returns the expression with the clock replaced by `time`, which is SQL. */
export function atTime(sql: string, time: string): string {
  const tokens = tokensOf(sql);
  const texts = tokens.map((token) => {
    const name = CLOCK_KEYWORDS.get(keywordOf(token));
    if (name !== undefined) return `${name}(${time})`;
    return token.kind !== 'word' && /^now$/i.test(token.text) ? time : sql.slice(token.at, token.end);
  });
  for (const [call, name] of callsIn(tokens).functions) {
    const at = omittedTime(tokens, call, name);
    if (at === null) continue;
    const isLast = keywordOf(tokens[at]) === ')';
    texts[at] = isLast ? `${at === call + 2 ? '' : ','}${time})` : `${time},${texts[at]}`;
  }
  return texts.map((text, at) => sql.slice(tokens[at - 1]?.end ?? 0, tokens[at]?.at) + text).join('');
}

/** If the call of `name` that begins at `at` omits its time argument, returns the index of the token in its place. */
function omittedTime(tokens: readonly Token[], at: number, name: string): number | null {
  const needed = TIME_ARGUMENTS.get(name);
  if (needed === undefined) return null;
  const { items, next } = listAt(tokens, at + 1);
  const first = items[needed - 1]?.[0];
  if (first === undefined) return next - 1;
  return first.kind !== 'word' && /^subsec(?:ond)?$/i.test(first.text) ? tokens.indexOf(first) : null;
}

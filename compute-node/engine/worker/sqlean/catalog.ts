/** Lists SQLean's functions, and finds those that a schema calls. */
import { foldName } from '../../sql/names.ts';
import { isName, keywordOf } from '../../sql/syntax.ts';
import { tokensOf } from '../../sql/tokens.ts';
import type { Definition } from './call.ts';
import { CRYPTO } from './crypto.ts';
import { DISTANCES } from './distances.ts';
import { MATH } from './math.ts';
import { PHONETICS } from './phonetics.ts';
import { REGEXP } from './regexp.ts';
import { SERIES_NAMES } from './series.ts';
import { SPELLING } from './spelling.ts';
import { STATS } from './stats.ts';
import { TEXT } from './text.ts';
import { TRANSLITERATION } from './transliteration.ts';
import { UUID } from './uuid.ts';

export const DEFINITIONS: readonly Definition[] = [
  ...[UUID, CRYPTO, TEXT, STATS, REGEXP, MATH],
  ...[DISTANCES, PHONETICS, SPELLING, TRANSLITERATION],
].flat();

export const RANDOM_NAMES: readonly string[] = DEFINITIONS.flatMap(({ names, isRandom }) =>
  isRandom === true ? names.split(' ') : [],
);

const NAMES: ReadonlySet<string> = new Set([
  ...DEFINITIONS.flatMap(({ names }) => names.split(' ')),
  ...SERIES_NAMES,
]);
/** After these tokens, a name with a parenthesis is a table with its columns. */
const BEFORE_TABLE = /^(?:TABLE|VIEW|EXISTS|INTO|REFERENCES|WITH|RECURSIVE|USING|\.)$/;

/** `name` is in lower case. */
export function isSqleanName(name: string): boolean {
  return NAMES.has(name);
}

/** Returns the numbers of arguments that the function of this lower-case name takes. */
export function argumentCountsOf(name: string): readonly number[] {
  return DEFINITIONS.filter(({ names }) => names.split(' ').includes(name)).flatMap(({ counts }) => counts);
}

/** Returns the sorted names of the functions that these definitions call. */
export function sqleanCallsIn(definitions: readonly string[]): readonly string[] {
  const called = definitions.flatMap((sql) => {
    const tokens = tokensOf(sql);
    const words = tokens.map(keywordOf);
    const indexedTable = words.slice(1, 3).includes('INDEX') ? words.indexOf('ON') + 1 : -1;
    return tokens
      .filter(
        (token, at) =>
          isName(token) &&
          words[at + 1] === '(' &&
          at !== indexedTable &&
          !BEFORE_TABLE.test(words[at - 1] ?? ''),
      )
      .map(({ text }) => foldName(text));
  });
  return [...new Set(called.filter(isSqleanName))].sort();
}

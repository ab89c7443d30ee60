/** Lists SQLean's functions, and finds those that a schema calls. */
import { callsOf } from '../../engine/sql/calls.ts';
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

const FUNCTION_NAMES: ReadonlySet<string> = new Set(DEFINITIONS.flatMap(({ names }) => names.split(' ')));
const TABLE_NAMES: ReadonlySet<string> = new Set(SERIES_NAMES);

/** `name` is in lower case. */
export function isSqleanName(name: string): boolean {
  return FUNCTION_NAMES.has(name) || TABLE_NAMES.has(name);
}

/** Returns the numbers of arguments that the function of this lower-case name takes. */
export function argumentCountsOf(name: string): readonly number[] {
  return DEFINITIONS.filter(({ names }) => names.split(' ').includes(name)).flatMap(({ counts }) => counts);
}

/** Returns the sorted names of the functions that these definitions call. */
export function sqleanCallsIn(definitions: readonly string[]): readonly string[] {
  const called = definitions.flatMap((sql) => {
    const { functions, tables } = callsOf(sql);
    return [
      ...[...functions.values()].filter((name) => FUNCTION_NAMES.has(name)),
      ...[...tables.values()].filter((name) => TABLE_NAMES.has(name)),
    ];
  });
  return [...new Set(called)].sort();
}

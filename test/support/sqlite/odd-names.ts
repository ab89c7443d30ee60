/** Generates names that SQLite accepts and that a careless reader of SQL text gets wrong. */
import type { SeededRandom } from '../seeded-random.ts';

/** Each can begin a name without quotes. `ſ` and `ı` become ASCII in upper case, and the Kelvin sign in lower case. */
const STARTS = [
  'a',
  'x',
  'E',
  '_',
  'é',
  'É',
  'e\u0301',
  'ชื่อ',
  'मूल्य',
  '\u00a0',
  '\u3000',
  '\u2028',
  '€',
  '😀',
];
const LOOKALIKES = [
  'conſtraint',
  'prımary',
  'chec\u212a',
  'aſ',
  'unique$',
  'check\u0301',
  'foreign\u00a0key',
];
const CONTINUATIONS = [...STARTS, '$', '1', '0x1F', '\ufeff'];
/** SQLite accepts these keywords as names. */
const SOFT_KEYWORDS = ['key', 'begin', 'end', 'after', 'without', 'virtual', 'replace', 'temp', 'trigger'];
const NEEDS_QUOTES = [
  ' ',
  '-',
  '--',
  '/*',
  '*/',
  ',',
  '(',
  ')',
  ';',
  '.',
  '"',
  "'",
  '`',
  '[',
  ']',
  '\n',
  '1',
];
const RESERVED = ['check', 'primary', 'constraint', 'as', 'references', 'autoincrement', '\ufeffid'];
const GAPS = [' ', ' ', ' ', '\n\t', '\f', ' \v', ' \ufeff', "/* ,(' */", ' -- ,)"\n', '/**/', '/*/ */'];

export interface OddName {
  readonly name: string;
  /** The name as SQL, in any style of quotes that it allows. */
  readonly sql: string;
}

export function oddName(random: SeededRandom): OddName {
  const some = (parts: readonly string[]): string =>
    Array.from({ length: random.below(4) }, () => random.pick(parts)).join('');
  const isBare = random.chance(0.6);
  const plain = random.pick(STARTS) + some(isBare ? CONTINUATIONS : NEEDS_QUOTES);
  const name = random.chance(0.25)
    ? random.pick(isBare ? [...LOOKALIKES, ...SOFT_KEYWORDS] : RESERVED)
    : plain;
  const quote = isBare && random.chance(0.8) ? '' : random.pick(['"', '`', "'", '[']);
  if (quote === '') return { name, sql: name };
  if (quote === '[' && !name.includes(']')) return { name, sql: `[${name}]` };
  const mark = quote === '[' ? '"' : quote;
  return { name, sql: mark + name.replaceAll(mark, mark + mark) + mark };
}

/** Returns whitespace or a comment. */
export function oddGap(random: SeededRandom): string {
  return random.pick(GAPS);
}

/** Generates arguments in Hrana's JSON form, and SQL expressions, with the values that encoders get wrong. */
import type { SeededRandom } from '../support/seeded-random.ts';

export type Value = { readonly type: string; readonly value?: string | number; readonly base64?: string };

export const NULL: Value = { type: 'null' };
export const integer = (value: number | bigint): Value => ({ type: 'integer', value: String(value) });
export const float = (value: number): Value => ({ type: 'float', value });
export const text = (value: string): Value => ({ type: 'text', value });
const blob = (bytes: Buffer): Value => ({ type: 'blob', base64: bytes.toString('base64') });

const INTEGERS = [0n, 1n, 10n ** 9n, 2n ** 31n, 2n ** 32n, 2n ** 53n, 10n ** 18n, 2n ** 63n - 2n]
  .flatMap((n) => [n - 1n, n, n + 1n])
  .flatMap((n) => [n, -n - 1n]);
const FLOATS = [0, -0, 1, -1.5, 0.1, 1e21, 1e20, 1e-7, 5e-324, Number.MAX_VALUE, 2 ** 53, 2 ** 63, 1 / 3];
const PIECES = [
  'a',
  'Name ',
  '"',
  '\\',
  '\0',
  '\n\t\b\f\r',
  '\x1f\x7f',
  'é',
  '’',
  '\u2028',
  '\ufeff',
  '\ufffd',
  '😀',
];
/** These lie around the sizes at which buffers end. */
const LENGTHS = [127, 255, 1_024, 4_096, 16_384, 65_536, 150_000];
const NOT_UTF8 = [
  'ff',
  '80',
  'c080',
  'e08080',
  'eda080',
  'eda080edb080',
  'f4908080',
  'e282',
  '61c3',
  '6100ff',
];

/** The members of a group are easy to mistake for each other. */
export const LOOKALIKES: readonly (readonly Value[])[] = [
  [integer(0), float(0), float(-0), NULL, text(''), blob(Buffer.alloc(0))],
  [integer(1), float(1), text('1'), blob(Buffer.from('1')), blob(Buffer.from('2'))],
  [integer(2n ** 53n), integer(2n ** 53n + 1n), float(2 ** 53)],
  [text('a\0b'), text('a\0c'), text('a'), text('A')],
];

export function anyValue(random: SeededRandom): Value {
  const length = random.chance(0.08) ? random.pick(LENGTHS) + random.below(5) - 2 : random.below(7);
  const piece = Array.from({ length: 3 }, () => random.pick(PIECES)).join('');
  return random.pick([
    () => NULL,
    () => integer(random.pick(INTEGERS)),
    () => float(random.chance(0.03) ? random.pick([Infinity, -Infinity]) : random.pick(FLOATS)),
    () => text(piece.repeat(Math.ceil(length / piece.length))),
    () => blob(Buffer.alloc(length, Buffer.from([random.below(256), 0, 255, random.below(256)]))),
  ])();
}

/** Clients send a whole number as either type. */
export function numberBelow(random: SeededRandom, bound: number): Value {
  return random.pick([integer, float])(random.below(bound));
}

export function anyLimit(random: SeededRandom): Value {
  if (random.chance(0.75)) return numberBelow(random, random.pick([3, 12]));
  const valid = [
    integer(-1),
    float(-2),
    float(-0),
    text('3'),
    text(' 2.0'),
    integer(2n ** 32n + 1n),
    integer(2n ** 63n - 1n),
  ];
  return random.pick([...valid, float(2.5), float(1e19), text('3x'), text(''), NULL, blob(Buffer.from('2'))]);
}

export function anyPattern(random: SeededRandom): Value {
  if (random.chance(0.6))
    return text(`${random.pick(['name', 'Name'])}-${random.below(30)}${random.pick(['%', '%', '*'])}`);
  const odd = ['%', '', '%7', 'name-_', 'name-1%2', 'name-3', 'n\0%', 'é%', '1%', 'name\\-2%', 'namd%'];
  return random.pick([...odd.map(text), NULL, integer(1), blob(Buffer.from('name-1%'))]);
}

export function anyExpression(random: SeededRandom): string {
  return random.pick([
    String(random.pick(INTEGERS)),
    random.pick(['1e999', '-1e999', '-0.0', '1e999 - 1e999', '3.0', '1e15', '0.1 + 0.2']),
    `char(${random.below(40)}, ${random.pick([0, 92, 127, 128, 2047, 2048, 65_535, 65_536, 1_114_111])}, 97)`,
    `CAST(x'${random.pick(['', '00', 'efbbbf61', 'efbfbd', 'ed9fbf'])}' AS TEXT)`,
    `zeroblob(${random.below(5)})`,
    `json_object('a', ${random.below(100)}, 'b', 'q"')`,
  ]);
}

/** Returns an expression that fails, cannot be sent as text, or is large. */
export function anyObstacle(random: SeededRandom): string {
  return random.pick([
    'abs(-9223372036854775807 - (id = id))',
    "json('{' || id)",
    `CAST(x'${random.pick(NOT_UTF8)}' AS TEXT)`,
    `zeroblob(${random.pick(LENGTHS)})`,
    `printf('%.*c', ${random.pick(LENGTHS)}, char(${random.pick([1, 34, 120, 233, 128_512])}))`,
  ]);
}

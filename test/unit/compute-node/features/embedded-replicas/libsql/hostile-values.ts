/** Generates values of every type, at and around the places where versions of SQLite differ. */
import type { SqlValue } from '../../../../../../compute-node/engine/api.ts';
import type { SeededRandom } from '../../../../../support/seeded-random.ts';

export type Generator = (random: SeededRandom) => SqlValue;

const words = (list: string): string[] => list.split('|');
const digits = (random: SeededRandom, count: number): string =>
  Array.from({ length: count }, () => random.below(10)).join('');
const padded = (value: number, width = 2): string => String(value).padStart(width, '0');

function oneOf(...generators: Generator[]): Generator {
  return (random) => random.pick(generators)(random);
}

function among(values: readonly SqlValue[]): Generator {
  return (random) => random.pick(values);
}

/** Inserts, replaces or removes one character of some texts. */
function damaged(generator: (random: SeededRandom) => string): (random: SeededRandom) => string {
  return (random) => {
    const text = generator(random);
    if (random.chance(0.75)) return text;
    const at = random.below(text.length + 1);
    const character = random.pick(['', ...' \0\t\n.,-+:eEZTx0159"\\[]{}$é']);
    return text.slice(0, at) + character + text.slice(at + random.below(2));
  };
}

const decimal = (random: SeededRandom): string =>
  `${random.pick(['', '', '-'])}${BigInt(digits(random, 1 + random.below(random.pick([3, 12, 20]))))}${
    random.chance(0.7) ? `.${digits(random, 1 + random.below(random.pick([3, 3, 8, 17])))}` : ''
  }${random.chance(0.1) ? `e${random.below(60) - 30}` : ''}`;

const EDGES = [0n, 1n, 2n, 3n, 7n, 63n, 64n, 10n ** 9n, 2n ** 31n, 2n ** 32n, 2n ** 53n, 2n ** 63n - 2n];
const integer: Generator = (random) =>
  (random.pick(EDGES) + BigInt(random.below(3) - 1)) * random.pick([1n, 1n, -1n]) - BigInt(random.below(2));

export const smallInteger: Generator = (random) => BigInt(random.below(12) - 4);

const real = oneOf(
  (random) => Number(decimal(random)),
  (random) => (random.next() - 0.5) * 10 ** (random.below(40) - 20),
  (random) => Number(`${digits(random, 1 + random.below(15))}e${random.below(620) - 320}`),
  among([
    0,
    -0,
    0.5,
    -0.5,
    2.5,
    -2.5,
    0.49999999999999994,
    -0.49999999999999994,
    -0.001,
    0.1 + 0.2,
    1e15,
    1e14,
  ]),
  among([2 ** 52 - 0.5, 2 ** 53, 2 ** 63, -(2 ** 63), 5e-324, 1e-5, Number.MAX_VALUE, Infinity, -Infinity]),
);

const ODD_NUMBERS = words(
  'inf|-Inf|Infinity|+inf|nan|NaN|1e3|1e999|-0|-0.0|0.|.5|5.|+5| 5|5 |0x10|1_000|007|1.50|8 kg|1.5\0x|12\0x|12\0|' +
    '9223372036854775807|9223372036854775808|-9223372036854775808|-9223372036854775809|1e|1e+|-|.|e5|1-2|61.261768',
);
const numericText = oneOf(damaged(decimal), among(ODD_NUMBERS));

const PIECES = [
  ...'aAbB%_*?[]^-\\ ,0',
  'ab',
  'É',
  'é',
  'ß',
  '😀',
  '\0',
  '\t',
  '\ufffd',
  '\uffff',
  '\ufeff',
  "'",
];
export const text: Generator = (random) =>
  Array.from({ length: random.below(random.pick([2, 4, 9])) }, () => random.pick(PIECES)).join('');

export const blob: Generator = (random) =>
  Uint8Array.from({ length: random.below(6) }, () =>
    random.pick([0, 0x31, 0x41, 0x2e, 0x5b, 0x7b, 0x80, 0xa9, 0xc3, 0xe2, 0xf0, 0xff, random.below(256)]),
  );

function timestamp(random: SeededRandom): string {
  const year = random.pick([
    '2024',
    '2023',
    '1970',
    '1900',
    '0000',
    '0001',
    '9999',
    '-0044',
    digits(random, 4),
  ]);
  const day = `${year}-${padded(random.pick([1, 2, 12, random.below(14)]))}-${padded(random.pick([1, 28, 29, 30, 31, random.below(33)]))}`;
  const minute = `${padded(random.pick([0, 23, 23, 24, random.below(25)]))}:${padded(random.pick([0, 59, 59, random.below(61)]))}`;
  const fraction = random.pick([
    '',
    '',
    '.5',
    '.999',
    '.9994',
    '.9995',
    '.99999',
    '.0005',
    `.${digits(random, 3)}`,
    `.${digits(random, 6)}`,
    `.${digits(random, 20)}`,
  ]);
  const second = random.pick(['', `:59${fraction}`, `:${padded(random.below(61))}${fraction}`]);
  const zone = random.pick([
    '',
    '',
    '',
    'Z',
    'z',
    '+00:00',
    '+02:00',
    '-09:30',
    ' +14:00',
    '+15:00',
    '+0200',
    ' ',
  ]);
  const clock = minute + second + zone;
  return random.pick([day, `${day} ${clock}`, `${day} ${clock}`, `${day}T${clock}`, clock]);
}

export const time = oneOf(
  damaged(timestamp),
  damaged(timestamp),
  damaged(timestamp),
  (random) => BigInt(random.below(10 ** random.pick([7, 10, 12, 13])) - 1e6),
  (random) => random.next() * 10 ** random.pick([7, 10]),
  among([
    253402300799n,
    253402300800n,
    -62167219200n,
    -62135596801n,
    5373484.5,
    1721425.5,
    0n,
    '1700000000',
    '2460000.5',
  ]),
  among(words('|n/a|01/02/2024|1 Jan 2024|inf|null')),
);

export const modifier = oneOf(
  among(words('unixepoch|unixepoch|UNIXEPOCH|start of day|start of month|start of year|weekday 0|weekday 6')),
  damaged(
    (random) =>
      `${random.pick(['+', '-', ''])}${random.below(10 ** random.pick([1, 1, 2, 4, 7]))} ${random.pick(words('second|minutes|hours|day|days|month|months|year|years'))}`,
  ),
  among(
    words(
      'auto|julianday|subsec|floor|ceiling|end of month|+24:00|+01:00Z|+0000-00-01 24:00|+1.5 months|weekday 7',
    ),
  ),
);

export const timeFormat: Generator = (random) =>
  Array.from(
    { length: 1 + random.below(2) },
    () => `%${random.pick([...'deFfGgHIJjklMmPpRSsTUuVWwYy%', ''])}`,
  ).join(random.pick(['', '-', 'é']));

const LABELS = words('a|a|a|b|1|a.b|a b|a-b|é|a\\"b|\\u0061|a\\\\||a]|$');
const STRINGS = words(
  '|x|Zoë|😀|\\n|\\"|\\\\|\\/|\\u00e9|\\u0000|a\\u0000b|\\ud83d\\ude00|\\ud83d|\\ud83d\\u0041|\\ude00|\x7f|1.5',
);
const JSON5 = words(
  "0x1F|0xFFFFFFFFFFFFFFFF|-0x0|.5|5.|+1|Infinity|NaN|'a'|'\\x41\\v\\0'|'a\\\n'|\"\t\"|[1,]|{a:1}|{true:1}|/**/1",
);

function json(random: SeededRandom, depth: number): string {
  const items = (item: () => string): string =>
    Array.from({ length: 1 + random.below(3) }, item).join(random.pick([',', ' , ']));
  if (depth > 0 && random.chance(0.7))
    return `{${items(() => `"${random.pick(LABELS)}":${json(random, depth - 1 - random.below(2))}`)}}`;
  if (depth > 0) return `[${items(() => json(random, depth - 1 - random.below(2)))}]`;
  if (random.chance(0.08)) return random.pick(JSON5);
  const word = random.pick(
    words('true|false|null|[]|{}|-0|-0.0|1E2|-9223372036854775808|9223372036854775808|61.261768'),
  );
  return random.pick([
    decimal(random),
    decimal(random),
    `"${random.pick(STRINGS)}"`,
    `"${random.pick(STRINGS)}"`,
    word,
  ]);
}

export const document: Generator = damaged((random) => json(random, random.pick([0, 1, 1, 2, 2])));

export const path = oneOf(
  among(words('$.a|$.a|$|$[0]')),
  damaged(
    (random) =>
      `$${random.pick(words('.a|.b|[0]|[1]|[#-1]|[#]|."a.b"|."a"|.""|[4294967296]|.é'))}${random.pick(words('||.a|[0]'))}`,
  ),
  among([...LABELS, '[0]', '-1', 0n, 1n, -1n]),
);

export const anyValue = oneOf(
  ...[
    () => null,
    integer,
    smallInteger,
    real,
    real,
    numericText,
    numericText,
    text,
    text,
    blob,
    time,
    document,
  ],
);

export const oftenEqual = oneOf(anyValue, among([1n, 1, '1', 2n ** 53n + 1n, 2 ** 53]));

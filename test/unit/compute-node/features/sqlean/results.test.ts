/** Compares results, their types and the occurrence of errors with the real SQLean, on generated calls. */
import { beforeAll, describe, expect, it } from 'vitest';
import { DEFINITIONS, isSqleanName } from '../../../../../compute-node/features/sqlean/catalog.ts';
import { enableSqlean } from '../../../../../compute-node/features/sqlean/extension.ts';
import { PlainDatabase } from '../../../../../compute-node/engine/worker/sqlite/plain-database.ts';
import { SqliteLibrary } from '../../../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import { scaledRuns } from '../../../../support/property-runs.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';
import { openSqlean, type SqleanDatabase } from '../../../../support/features/sqlean/sqlean.ts';
import { enableRegexp } from '../../../../../compute-node/features/regexp/functions.ts';

let ours: PlainDatabase;
let theirs: SqleanDatabase;
let earlierNames: readonly string[];
const random = new SeededRandom(1);

beforeAll(async () => {
  const lib = await SqliteLibrary.load();
  enableRegexp(lib);
  earlierNames = PlainDatabase.open(lib, ':memory:')
    .query('SELECT name FROM pragma_function_list')
    .map(String);
  enableSqlean(lib);
  ours = PlainDatabase.open(lib, ':memory:');
  theirs = await openSqlean();
});

const words = (text: string): string[] => text.trim().split(/\s+/);
const literal = (text: string): string => `'${text.replaceAll("'", "''")}'`;
const some = (most: number, one: () => string): string[] =>
  Array.from({ length: random.below(most + 1) }, one);
const textOf = (parts: readonly string[], most: number): string =>
  literal(some(most, () => random.pick(parts)).join(''));
const STRAY = words("NULL 12 -3 1.5 x'' x'6162' '' '2' 'a'||char(0)||'b'");
const orStray = (one: () => string) => (): string => (random.chance(0.08) ? random.pick(STRAY) : one());

const CHARACTERS = [...'aaabbAB  ,_%1éÉΣσςЖж中😀'];
const SYLLABLES = [
  ...words(
    "a e i o u y h w r l r l b c d g k m n p q s t v x z j A H W Y K R T 1 9 ' - * gh tch dg kn ough ph mb ti",
  ),
  ' ',
];
const NUMBERS = words("0 1 -1 2 3 10 0.5 -0.5 2.5 -7.25 1e10 1e-3 100 '4' '2.5' 'x' 123456789");
const ARGUMENTS: Readonly<Record<string, () => string>> = {
  t: orStray(() => textOf(CHARACTERS, 9)),
  s: orStray(() => textOf(CHARACTERS, 2)),
  i: orStray(() => String(random.below(19) - 7)),
  w: orStray(() => textOf(SYLLABLES, 6)),
  d: orStray(() => textOf([...'abcd'], 7)),
  l: orStray(() => textOf([...'aAÉé__'], 3)),
  n: orStray(() => random.pick(NUMBERS)),
  b: orStray(
    () =>
      `x'${some(random.pick([6, 6, 6, 200, 1_100]), () => random.pick(words('00 00 00 20 2b 41 7e 80 ff'))).join('')}'`,
  ),
  u: orStray(() => {
    const digits = Array.from({ length: random.pick([16, 16, 16, 15, 17]) }, () =>
      random.pick(words('7a 7F 00 4c e9')),
    );
    if (random.chance(0.3)) return `x'${digits.join('')}'`;
    const text = digits
      .map((pair) => (random.chance(0.2) ? random.pick(words('- - - - - - - - - -- g')) : '') + pair)
      .join('');
    return literal(random.pick(['', '', '{']) + text + random.pick(['', '', '}', '-']));
  }),
};

/** Each letter stands for a kind of argument. All names of a function are tried. */
const SIGNATURES = words(`
  text_substring:ti text_substring:tii text_slice:ti text_slice:tii text_left:ti text_right:ti text_index:ts
  text_last_index:ts text_contains:ts text_has_prefix:ts text_has_suffix:ts text_count:ts text_split:tsi text_like:ll
  text_join:s text_join:stt text_concat: text_concat:tst text_repeat:si text_ltrim:t text_ltrim:tt text_rtrim:tt text_trim:t
  text_trim:tt text_lpad:ti text_lpad:sit text_rpad:sis text_upper:t text_lower:t text_title:t text_casefold:t
  text_replace:tss text_replace:tssi text_translate:tts text_reverse:t text_length:t text_size:t text_bitsize:t
  uuid_str:u uuid_blob:u uuid7_timestamp_ms:u
  crypto_md5:b crypto_sha1:b crypto_sha256:t crypto_sha384:b crypto_sha512:b crypto_blake3:b
  fuzzy_leven:dd fuzzy_leven:ss fuzzy_damlev:dd fuzzy_hamming:dd
  fuzzy_editdist:ww fuzzy_editdist:ss fuzzy_soundex:w fuzzy_rsoundex:w fuzzy_caver:w fuzzy_phonetic:w fuzzy_phonetic:t
  fuzzy_translit:t fuzzy_script:s`);

function outcomeOf(query: () => unknown[][]): string {
  try {
    return query()
      .map((row) => row.join(' '))
      .join('\n');
  } catch {
    return 'error';
  }
}

/** A value is shown with its type, and text by its bytes. */
const shown = (expression: string): string =>
  `SELECT typeof(v), iif(typeof(v) IN ('text', 'blob'), hex(v), v) FROM (SELECT ${expression} AS v)`;

function expectSame(queries: readonly string[]): void {
  const outcomes = queries.map((sql) => ({
    sql: sql.replace(/^SELECT typeof.*?FROM /, ''),
    ours: outcomeOf(() => ours.query(sql)),
    theirs: outcomeOf(() => theirs.selectArrays(sql)),
  }));
  const different = outcomes
    .filter((one) => one.ours !== one.theirs)
    .sort((a, b) => a.sql.length - b.sql.length);
  expect(
    different.length,
    different
      .slice(0, 6)
      .map((one) => JSON.stringify(one))
      .join('\n'),
  ).toBe(0);
}

const generated = (runs: number, one: () => string): string[] =>
  Array.from({ length: scaledRuns(runs) }, one);
const namesOf = (name: string): string[] =>
  DEFINITIONS.map(({ names }) => words(names)).find((all) => all[0] === name) ?? [];
const argumentsOf = (kinds: string): string => [...kinds].map((kind) => ARGUMENTS[kind]?.()).join(', ');

describe('the names', () => {
  it("are all of SQLean's, except those of other modules", () => {
    const others =
      /^(?:define|undefine|eval|fileio_|readfile|writefile|mkdir|symlink|lsmode|ip|sqlean_version|sqlite_|sqlite3_|fts|bm25|rtree|geopoly|wasm)/;
    const missing = theirs
      .selectArrays('SELECT DISTINCT name FROM pragma_function_list WHERE NOT builtin')
      .map(String)
      .filter((name) => !isSqleanName(name) && !earlierNames.includes(name) && !others.test(name));
    expect(missing).toEqual([]);
  });

  it('replace no earlier function', () => {
    expect(earlierNames).toEqual(expect.arrayContaining(['lower', 'median', 'concat', 'regexp']));
    expect(earlierNames.filter(isSqleanName)).toEqual([]);
  });
});

describe('equal to SQLean', () => {
  it.each(SIGNATURES)('%s', (signature) => {
    const [name = '', kinds = ''] = signature.split(':');
    expectSame(generated(150, () => shown(`${random.pick(namesOf(name))}(${argumentsOf(kinds)})`)));
  });

  it('jaro_winkler', () => {
    const pairs = generated(300, () => argumentsOf(random.pick(['dd', 'ww'])));
    // SQLean is wrong about two equal texts of one character.
    const kept = pairs.filter(
      (pair) => !/^('.'), \1$/.test(pair.replaceAll("''''", "'q'").replaceAll("'a'||char(0)||'b'", "'a'")),
    );
    expectSame(kept.map((pair) => shown(`${random.pick(namesOf('fuzzy_jarowin'))}(${pair})`)));
  });

  it('math', () => {
    const functions = DEFINITIONS.filter(({ names }) => names.startsWith('math_'));
    expectSame(
      generated(1_000, () => {
        const { names, counts } = random.pick(functions);
        return shown(`${names}(${argumentsOf('n'.repeat(counts[0] ?? 0))})`);
      }).filter((sql) => !/math_log\(-?(?:0\.5|1e-3),/.test(sql)),
    );
    // SQLean has no logarithm to a base below 1, but math_log is SQLite's own log.
    expect(ours.query('SELECT math_log(0.5, 8), log(0.5, 8)')).toEqual([[-3, -3]]);
  });

  it.each(words('base32 base64 base85 hex url'))('the encoding %s', (name) => {
    const values = generated(150, () => argumentsOf(random.pick(['b', 't'])));
    const encoded = (value: string): string => `crypto_encode(${value}, '${name}')`;
    for (const value of values)
      expect(
        ours.query(`SELECT decode(${encoded(value)}, '${name}') IS CAST(${value} AS BLOB)`),
        value,
      ).toEqual([[1n]]);
    // SQLean ends a URL at a zero byte. In Base85, it mishandles a group of zeros, and reads past an incomplete group.
    const mishandled = { url: /^x'(..)*00|char/, base85: /00000000|^(?!x'(\w{8})*')/ }[name];
    const kept = values.filter((value) => mishandled?.test(value) !== true);
    expectSame(kept.map((value) => shown(encoded(value))));
    if (name === 'hex' || name === 'url')
      expectSame(
        generated(150, () => shown(`decode(${textOf(words('A A g 6 1 f f % + ~'), 6)}, '${name}')`)),
      );
  });

  it.each(words('text_lower text_upper text_casefold text_title fuzzy_translit fuzzy_script'))(
    '%s of each character',
    (name) => {
      const codes = [
        [0x20, 0x2dff],
        [0xa640, 0xabff],
        [0xfb00, 0xff5f],
        [0x10400, 0x118ff],
        [0x16e40, 0x16e7f],
        [0x1e900, 0x1e94f],
      ];
      const all = codes
        .map(([from, to]) => `SELECT value FROM generate_series(${from}, ${to})`)
        .join(' UNION ALL ');
      const sql = `SELECT value, hex(${name}(char(value) || '${name === 'text_title' ? 'a' : ''}')) FROM (${all}) WHERE ${name.startsWith('text') ? `value NOT IN (${resizedAmong(all)})` : 1}`;
      const expected = theirs.selectArrays(sql).map(String);
      const different = ours
        .query(sql)
        .map(String)
        .filter((row, i) => row !== expected[i]);
      expect(different.length, different.slice(0, 60).join(' ')).toBe(0);
    },
  );

  it('aggregates', () => {
    const functions = DEFINITIONS.filter(({ finish }) => finish !== undefined);
    expectSame(
      generated(1_000, () => {
        const { names, counts } = random.pick(functions);
        const rows = some(25, () =>
          random.chance(0.03)
            ? argumentsOf('n')
            : random.pick(['NULL', `${random.below(80) / 4 - 5}`, `${random.below(9)}`]),
        );
        const percentage = counts[0] === 2 ? `, ${random.chance(0.1) ? 'x' : argumentsOf('n')}` : '';
        const from = `SELECT 0 AS x WHERE 0${rows.map((value) => ` UNION ALL SELECT ${value}`).join('')}`;
        return shown(`(SELECT ${random.pick(words(names))}(x${percentage}) FROM (${from}))`);
      }),
    );
  });

  it('generate_series', () => {
    expectSame(
      generated(500, () => {
        const call = `${random.pick(['generate_series', 'stats_seq'])}(${argumentsOf(random.pick(['ii', 'iii']))})`;
        // SQLean can invent a row for an empty series that it reverses.
        return `SELECT value, start, stop, step FROM ${call} WHERE +start <= +stop ${random.pick(['', 'ORDER BY value', 'ORDER BY 1 DESC'])}`;
      }),
    );
    expectSame([
      'SELECT rowid, * FROM generate_series(5) LIMIT 3',
      'SELECT * FROM generate_series',
      'SELECT * FROM generate_series WHERE start = 2 AND stop = 9 AND value > 6',
      'SELECT * FROM generate_series(1, a.value) AS b, generate_series(1, 3) AS a ORDER BY a.value, b.value',
    ]);
  });

  const ATOMS =
    words(String.raw`a a a b b B é É 😀 1 . . \d \D \w \W \s \S \h \n \. \x41 \x{e9} \N \p{Lu} \PL \p{Greek} [ab] [^a]
    [A-Z1] []a] [a-] [\d\s] [^\W1] [[:alpha:]] [[:^upper:]] [[:punct:]] \Qa.\E - } {`);
  const OTHERS = words(String.raw`^ $ \b \B \A \z \Z | | | (?i) (?m) (?s) (?-i) (?U) (?#c)`);
  const QUANTIFIERS = ['', '', '', '', '', ...words('* * + ? {2} {0} {1,2} {2,} {0,2}? *? +? ??')];
  const MISTAKES = words(String.raw`( ) [z-a] [[:no:]] \y |* a{2,1} a** [\d-z] \p{Nope}`);
  const patternOf = (depth = 0): string =>
    some(4, () => {
      if (random.chance(0.01)) return random.pick(MISTAKES);
      if (random.chance(0.2)) return random.pick(OTHERS);
      const isGroup = depth < 3 && random.chance(0.3);
      const opening = random.pick(['', '', '', '?:', '?i:', '?<n>']);
      return (
        (isGroup ? `(${opening}${patternOf(depth + 1)})` : random.pick(ATOMS)) + random.pick(QUANTIFIERS)
      );
    }).join('');
  const subject = orStray(() => textOf([...'aaaabbABéÉσ😀1 \n.]_$'], 7));
  const pattern = orStray(() => literal(patternOf()));
  const REPLACEMENTS = words(String.raw`x é - $0 $0 $1 $1 $2 $$ $n \n \\ \$ \1 $ \q`).concat(
    ['{1}', '{n}'].map((name) => `$${name}`),
  );

  it.each([
    ['regexp_like', () => ''],
    ['regexp_substr', () => ''],
    ['regexp_capture', () => `, ${random.pick(words("0 1 1 1 2 3 -1 '1'"))}`],
  ])('%s', (name, rest) =>
    expectSame(generated(1_500, () => shown(`${name}(${subject()}, ${pattern()}${rest()})`))),
  );

  it('regexp_replace, which refuses a replacement only if SQLean ignores it', () => {
    const replacement = orStray(() => textOf(REPLACEMENTS, 3));
    const isRefused = (sql: string): boolean => {
      try {
        ours.query(sql);
        return false;
      } catch (error) {
        return String(error).includes('the replacement ');
      }
    };
    const calls = generated(1_500, subject).map((text) => ({
      text,
      sql: shown(`regexp_replace(${text}, ${pattern()}, ${replacement()})`),
    }));
    const refused = calls.filter(({ sql }) => isRefused(sql));
    for (const { text, sql } of refused)
      expect(theirs.selectArrays(sql), sql).toEqual(
        theirs.selectArrays(shown(`regexp_replace(${text}, 'no match', '')`)),
      );
    expectSame(calls.filter((call) => !refused.includes(call)).map(({ sql }) => sql));
  });
});

describe('where SQLean has a fault', () => {
  it.each([
    ["text_upper('straße ıſ') || text_lower('İẞȺ')", 'STRAßE ISißⱥ'],
    ["jaro_winkler('a', 'a')", 1],
    ["encode('ς Σ', 'base85')", 'c[m:bUA'],
    ["osa_distance('ab', 'ba')", 1n],
    ["osa_distance('receive', 'recieve')", 1n],
    ["length(regexp_replace('abc', 'b', hex(zeroblob(1000))))", 2_002n],
    ["encode(x'610062', 'url') || encode(zeroblob(6), 'base85')", 'a%00bz!!!'],
    ['count(*) FROM generate_series(8, 6, -5)', 0n],
  ])('%s is right', (expression, value) => expect(ours.query(`SELECT ${expression}`)).toEqual([[value]]));

  it.each([
    [String.raw`'^(.).*', '\1***'`, 'write $1 for a group'],
    ["'^(.).*', '$name'", 'invalid $name'],
    ["'^(x)?.*', '$1***'", 'names group 1'],
  ])('regexp_replace with %s is an error', (rest, message) =>
    expect(() => ours.query(`SELECT regexp_replace('ana@example.com', ${rest})`)).toThrow(message),
  );

  it('an invalid encoding is an error', () => {
    for (const input of [
      "'ff', 'base32'",
      "'A', 'base32'",
      "'Y!Q=', 'base64'",
      "'a~', 'base85'",
      "'uuuuu', 'base85'",
    ])
      expect(() => ours.query(`SELECT decode(${input})`), input).toThrow('not valid');
  });

  it("text_like is SQLite's LIKE on folded text", () => {
    for (const pair of generated(
      3_000,
      () => `${textOf([...'aAbÉ%%_'], 5)} AS p, ${textOf([...'aabé😀'], 5)} AS t`,
    ))
      expect(
        ours.query(`SELECT text_like(p, t) = (text_casefold(t) LIKE text_casefold(p)) FROM (SELECT ${pair})`),
        pair,
      ).toEqual([[1n]]);
  });

  it('osa_distance follows its definition', () => {
    const distance = (a: string, b: string): number => {
      if (a === '' || b === '') return a.length + b.length;
      const isSwap = a.length > 1 && a[0] === b[1] && a[1] === b[0];
      const [restOfA, restOfB] = [a.slice(1), b.slice(1)];
      const edits = [
        distance(restOfA, b),
        distance(a, restOfB),
        isSwap ? distance(a.slice(2), b.slice(2)) : 99,
      ];
      return Math.min(1 + Math.min(...edits), distance(restOfA, restOfB) + Number(a[0] !== b[0]));
    };
    for (let i = 0; i < scaledRuns(1_000); i += 1) {
      const [a = '', b = ''] = [0, 1].map(() => some(5, () => random.pick([...'abc'])).join(''));
      expect(ours.query('SELECT osa_distance(?, ?)', [a, b]), `${a} ${b}`).toEqual([
        [BigInt(distance(a, b))],
      ]);
    }
  });
});

/** SQLean changes the case in place, and garbles a text or crashes if a character's size changes. It also maps three Greek letters to unassigned code points. */
function resizedAmong(codes: string): string {
  const isResized = words('lower upper casefold').map(
    (to) => `text_size(text_${to}(char(value))) <> text_size(char(value))`,
  );
  return ours
    .query(
      `SELECT value FROM (${codes}) WHERE instr('ßὒὔὖ' || char(8026, 8028, 8030), char(value)) OR ${isResized.join(' OR ')}`,
    )
    .join();
}

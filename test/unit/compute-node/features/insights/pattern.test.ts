import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { lineOf } from '../../../../../cli/reports/statements-report.ts';
import { fingerprintOf } from '../../../../../compute-node/features/insights/fingerprint.ts';
import { MAX_READ_CHARACTERS, patternOf } from '../../../../../compute-node/features/insights/pattern.ts';

function pattern(sql: string, known: readonly string[] = []): string {
  return patternOf(sql, new Set(known));
}

describe('a pattern', () => {
  it.each([
    ["SELECT * FROM t WHERE a = 'secret' AND b=5", 'SELECT * FROM t WHERE a = ? AND b=?'],
    ['select a-100, -1.5, .5, 1e5, 0xff from t;', 'select a-?, -?, … from t'],
    ["select x'abcd', X'00' , true, null", 'select ?, …, null'],
    ['select 1 -- the secret\n + /* secret */ 2', 'select ? + ?'],
    ['INSERT INTO t VALUES (1, ?2), (:a, $b), (1,2)', 'INSERT INTO t VALUES (?, …), …'],
    ["select 'it''s secret' || 'a", 'select ? || …'],
    [
      'select a, 5 from t group by 1 order by 2 desc, 1 limit 3, 4',
      'select a, ? from t group by 1 order by 2 desc, 1 limit ?, …',
    ],
    ['select * from t order by 7 + a, a in (5, 6), 123456', 'select * from t order by ? + a, a in (?, …), ?'],
    ['select (select a from t order by 1), 7', 'select (select a from t order by 1), ?'],
    ['select `a`, [b c] from t', 'select `a`, [b c] from t'],
  ])('of %s is %s', (sql, expected) => expect(pattern(sql)).toBe(expected));

  it('has names in double quotes only where they are names', () => {
    const insert = 'insert into "users" ("id", "name") values (null, ?) returning "id"';
    expect(pattern(insert)).toBe(insert);
    const select = 'select "users"."id" from "users" where "users"."id" = ?';
    expect(pattern(select)).toBe(select);
    const update = 'update "users" set "name" = ?, "mail" = ? where "users"."id" = ?';
    expect(pattern(update)).toBe(update);
    expect(pattern('select * from t where name = "secret"')).toBe('select * from t where name = ?');
    expect(pattern('select a is distinct from "secret"')).toBe('select a is distinct from ?');
    expect(pattern('insert into t values ("secret")')).toBe('insert into t values (?)');
    expect(pattern('select "id" from t', ['id'])).toBe('select "id" from t');
  });

  it.each([8, 60, 400])("keeps the table of an ORM's SELECT of %i columns, also in one line", (count) => {
    const columns = Array.from({ length: count }, (_, i) => `"main"."User"."column_${i}"`).join(', ');
    const shown = pattern(`SELECT ${columns} FROM "main"."User" WHERE "main"."User"."id" = 1`);
    for (const text of [shown, lineOf(shown)])
      expect(text).toMatch(/^SELECT "main"."User"."column_0", .*FROM "main"."User" WHERE/);
  });

  it.each([
    ['select a, LIST from t', 'select a, … from t'],
    ['select LIST from (select distinct a, LIST from t) x', 'select … from (select distinct a, … from t) x'],
    ['select (select a from u), LIST is distinct from b from t', 'select (select a from u), … from t'],
    ['with c as (select LIST from t) select a from c', 'with c as (select … from t) select a from c'],
    ['select LIST union select a from t', expect.stringMatching(/^select x+…$/)],
  ])('in one line, of %s, is %s', (sql, line) =>
    expect(lineOf(sql.replaceAll('LIST', 'x'.repeat(90)))).toEqual(line),
  );

  it('has one fingerprint for all strings, numbers and comments', () => {
    const sql = (text: string, n: number) =>
      `select t1.a /* ${text} */, '${text}', ${n}.${n} -- ${text}\nfrom t1`;
    expect(fingerprintOf(sql('a', 1))).toBe(fingerprintOf(sql(`it''s "long`, 4_711)));
  });

  it.each(['order by N', 'GROUP BY\n/* c */ N', 'order by(a),N desc', 'order by a -- c\n, 1N'])(
    'has a fingerprint for each position in %j',
    (terms) => {
      const [first, second] = ['1', '2'].map((n) => `select * from t ${terms.replace('N', n)}`);
      expect(pattern(first!)).not.toBe(pattern(second!));
      expect(fingerprintOf(first!)).not.toBe(fingerprintOf(second!));
    },
  );

  it('shares its fingerprint with no other pattern', () => {
    const names = [
      't1',
      't2',
      '"1"',
      '"2"',
      `"a'"`,
      '"a""1"',
      '[--1]',
      '[--2]',
      '`/*`',
      'é1',
      'é2',
      '_1',
      '_2',
    ];
    const others = [
      "'a'",
      `'"'`,
      "'",
      '"',
      '1',
      '22',
      '?',
      ' ',
      '.',
      '-',
      '/',
      '*',
      "/* ' */",
      '-- "\n',
      '/*/',
    ];
    const parts = [...names, ...others];
    const patterns = new Map<number, string>();
    for (const sql of parts.flatMap((a) => parts.flatMap((b) => parts.map((c) => `${a}${b} ${c};`)))) {
      const shown = pattern(sql, ['1', '2', "a'"]);
      expect(patterns.get(fingerprintOf(sql)) ?? shown, sql).toBe(shown);
      patterns.set(fingerprintOf(sql), shown);
    }
  });

  it('never contains a literal, even if the text is long or incomplete', async () => {
    const secret = fc.stringMatching(/^[0-9]{9}$|^[a-z]{3}[0-9]{9}[a-z]{3}$/);
    const quoted = fc
      .constantFrom("'", '"')
      .chain((quote) => secret.map((text) => `${quote}${text}${quote}`));
    const number = fc.integer({ min: 100_000_000, max: 999_999_999 }).map(String);
    const literal = fc.oneof(
      quoted,
      number,
      number.map((text) => `a-${text}`),
      number.map((text) => `1.${text}e-${text}`),
    );
    const words = fc.constantFrom(
      'select',
      'from',
      ',',
      '(',
      ')',
      '=',
      't',
      'is distinct from',
      'values',
      '||',
      'set',
      'x ,',
    );
    const sql = fc.tuple(
      fc.array(fc.tuple(words, literal), { maxLength: 20 }),
      fc.nat(MAX_READ_CHARACTERS + 2_000),
    );
    await fc.assert(
      fc.property(sql, ([parts, pad]) => {
        // After FROM and SET a text in double quotes is a name to SQLite, too.
        const safe = parts.map(([word, text]) => [/^(?:from|set)$/.test(word) ? '=' : word, text].join(' '));
        const text = `select ${' '.repeat(pad)}${safe.filter((part) => !/\($|" *\./.test(part)).join(' ')}`;
        expect(pattern(text)).not.toMatch(/\d{4}/);
      }),
    );
  });
});

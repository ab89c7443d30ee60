import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { patternOf } from '../../../../compute-node/insights/pattern.ts';

function pattern(sql: string, known: readonly string[] = []): string {
  return patternOf(sql, new Set(known)).sql;
}

describe('a pattern', () => {
  it.each([
    ["SELECT * FROM t WHERE a = 'secret' AND b=5", 'SELECT * FROM t WHERE a = ? AND b=?'],
    ['select a-100, -1.5, .5, 1e5, 0xff from t;', 'select a-?, -?, … from t'],
    ["select x'abcd', X'00' , true, null", 'select ?, …, null'],
    ['select 1 -- the secret\n + /* secret */ 2', 'select ? + ?'],
    ['INSERT INTO t VALUES (1, ?2), (:a, $b), (1,2)', 'INSERT INTO t VALUES (?, …), …'],
    ["select 'it''s secret' || 'a", 'select ? || …'],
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

  it('says whether its text may be kept', () => {
    const isWhole = (sql: string): boolean => patternOf(sql, new Set()).isWhole;
    expect(isWhole('select a from t where b = ? and c = :c')).toBe(true);
    expect(isWhole('update t set n = n + 1 where gone = 0')).toBe(true);
    for (const sql of [
      'select 2',
      'select 10',
      "select '1'",
      "select 'a'",
      'select a /* b */',
      'select "a"',
      `select a${' '.repeat(9_999)}`,
    ])
      expect(isWhole(sql), sql).toBe(false);
  });

  it('never contains a literal, even if the text is long or incomplete', () => {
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
    const sql = fc.tuple(fc.array(fc.tuple(words, literal), { maxLength: 20 }), fc.nat(6_000));
    fc.assert(
      fc.property(sql, ([parts, pad]) => {
        // After FROM and SET a text in double quotes is a name to SQLite, too.
        const safe = parts.map(([word, text]) => [/^(?:from|set)$/.test(word) ? '=' : word, text].join(' '));
        const text = `select ${' '.repeat(pad)}${safe.filter((part) => !/\($|" *\./.test(part)).join(' ')}`;
        expect(pattern(text)).not.toMatch(/\d{4}/);
      }),
    );
  });
});

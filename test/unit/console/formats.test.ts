import { describe, expect, it } from 'vitest';
import { integer, text } from '../../../console/api/value.ts';
import { compactJson, indentJson } from '../../../console/screens/data/json-text.ts';
import { typedValue } from '../../../console/screens/data/paging.ts';
import { formatRows, tabSeparated } from '../../../console/transfer/formats.ts';

describe('exported rows', () => {
  it.each(['=1+1', '+1', '-x', '@SUM(A1)', ' =1', '\tx', '007', '1e5', '1/2', 'TRUE'])(
    'keep %j as text in a spreadsheet',
    (value) => {
      expect(formatRows('csv', [value], [[text(value)]])).toBe(`\ufeff"'${value}"\r\n"'${value}"\r\n`);
      expect(formatRows('raw-csv', ['a'], [[text(value)]])).toBe(`"a"\r\n"${value}"\r\n`);
    },
  );

  it('keep numbers as numbers, and NULL apart from empty text', () => {
    const row = [
      integer(-5),
      { type: 'float', value: 2 },
      { type: 'null' },
      text(''),
      text('e "x"'),
    ] as const;
    expect(formatRows('csv', [], [row])).toBe('\ufeff\r\n-5,2.0,,"","e ""x"""\r\n');
  });

  it('keep columns of the same name in JSON', () => {
    const json = formatRows('json', ['id', 'id', 'id_2'], [[integer(1), integer(2), integer(3)]]);
    expect(JSON.parse(json)).toEqual([{ id: 1, id_3: 2, id_2: 3 }]);
    expect(JSON.parse(formatRows('json', ['id'], []))).toEqual([]);
  });

  it('are quoted on the clipboard where a value has a tab or a line break', () => {
    expect(
      tabSeparated([
        [text('a\tb'), text('c')],
        [text('d\ne'), { type: 'null' }],
      ]),
    ).toBe('"a\tb"\tc\n"d\ne"\t');
  });
});

it('changes only the whitespace of JSON', () => {
  const json = '{"2":9007199254740993,"1":[1.10,{},"a, \\"b\\": {"]}';
  expect(indentJson(json)).toBe(
    '{\n  "2": 9007199254740993,\n  "1": [\n    1.10,\n    {},\n    "a, \\"b\\": {"\n  ]\n}',
  );
  expect(compactJson(indentJson(json))).toBe(json);
});

it('reads every 64-bit integer exactly', () => {
  expect(typedValue('9223372036854775807', 'INTEGER')).toEqual(integer('9223372036854775807'));
  expect(typedValue('9223372036854775808', 'INTEGER').type).toBe('float');
});

/** Tests each output mode, and that CSV output reads back unchanged. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { CsvParser } from '../../../../../cli/features/import/text/csv.ts';
import { createRenderer } from '../../../../../cli/shell/render/create.ts';
import { MODES, type Mode } from '../../../../../cli/shell/render/renderer.ts';
import { PLAIN } from '../../../../../cli/terminal/style.ts';
import type { SqlValue } from '../../../../../compute-node/engine/api.ts';

async function render(
  mode: Mode,
  names: readonly string[],
  pieces: readonly (readonly (readonly SqlValue[])[])[],
  options: { headers?: boolean; nullText?: string | null; showRowCount?: boolean } = {},
): Promise<string> {
  let text = '';
  const renderer = createRenderer(
    mode,
    (piece) => {
      text += piece;
    },
    { headers: true, nullText: null, separator: '|', style: PLAIN, showRowCount: false, ...options },
  );
  await renderer.begin(names.map((name) => ({ name, declaredType: null })));
  for (const rows of pieces) await renderer.rows(rows);
  await renderer.end(true);
  return text;
}

const ROWS: readonly (readonly SqlValue[])[] = [
  [1n, 'Zürich', null],
  [200n, '東京', 1.5],
  [-3n, 'two\nlines', new Uint8Array([1, 255])],
];
const NAMES = ['id', 'name', 'x'];

describe('modes', () => {
  it('table aligns by display width', async () => {
    expect(await render('table', NAMES, [ROWS], { showRowCount: true })).toBe(
      [
        ' id  │ name   │ x',
        '─────┼────────┼─────────',
        '   1 │ Zürich │ NULL',
        ' 200 │ 東京   │     1.5',
        "  -3 │ two    │ x'01ff'",
        '     │ lines  │',
        '(3 rows)',
        '',
      ].join('\n'),
    );
  });

  it('table shows columns of a result without rows', async () => {
    expect(await render('table', ['a', 'b'], [], { showRowCount: true })).toBe(' a │ b\n───┼───\n(0 rows)\n');
  });

  it('table keeps its column widths throughout a long result', async () => {
    const many = Array.from({ length: 5_000 }, (_, i) => [BigInt(i), 'x'] as const);
    const text = await render('table', ['n', 't'], [many.slice(0, 3_000), many.slice(3_000)]);
    const lines = text.split('\n');
    expect(lines.length).toBe(5_003);
    expect(lines[2]).toBe('    0 │ x');
    expect(lines[5_001]).toBe(' 4999 │ x');
  });

  it('json preserves digits and distinguishes columns with the same name', async () => {
    const text = await render(
      'json',
      ['a', 'a', 'b'],
      [
        [
          [9007199254740993n, null, 1],
          ['"\n', 2.5, new Uint8Array([255])],
        ],
      ],
    );
    expect(text).toBe('[{"a":9007199254740993,"a:1":null,"b":1.0},\n{"a":"\\"\\n","a:1":2.5,"b":"/w=="}]\n');
    expect(await render('json', ['a'], [])).toBe('[]\n');
  });

  it('line, list, column and markdown', async () => {
    expect(await render('line', NAMES, [ROWS.slice(0, 2)])).toBe(
      '  id = 1\nname = Zürich\n   x = NULL\n\n  id = 200\nname = 東京\n   x = 1.5\n',
    );
    expect(await render('list', NAMES, [ROWS.slice(0, 2)])).toBe('id|name|x\n1|Zürich|\n200|東京|1.5\n');
    expect(await render('column', ['a', 'b'], [[[1n, 'x']]])).toBe('a  b\n-  -\n1  x\n');
    expect(await render('markdown', ['a'], [[['p|q\nr']]])).toBe(
      '| a         |\n| --------- |\n| p\\|q<br>r |\n',
    );
  });

  it('all can omit headers and use another text for NULL', async () => {
    for (const mode of MODES) {
      const text = await render(mode, ['col'], [[[null], ['v']]], { headers: false, nullText: '~' });
      if (mode !== 'json' && mode !== 'line') expect(text).not.toContain('col');
      if (mode !== 'json') expect(text).toContain('~');
    }
  });
});

it('no human-readable mode sends control characters in names or values to the terminal', async () => {
  for (const mode of MODES) {
    if (mode === 'csv') continue;
    expect(await render(mode, ['a\u001b[31m'], [[['b\u001b[2J']]]), mode).not.toContain('\u001b');
  }
});

describe('csv', () => {
  it('reads back what it wrote, however the input is split', async () => {
    const field = fc.option(fc.string({ unit: fc.constantFrom('a', ',', '"', '\n', '\r', ' ', 'é') }), {
      nil: null,
    });
    const table = fc
      .integer({ min: 2, max: 4 })
      .chain((width) => fc.array(fc.array(field, { minLength: width, maxLength: width }), { maxLength: 6 }));
    await fc.assert(
      fc.property(table, fc.integer({ min: 1, max: 7 }), async (rows, step) => {
        const text = await render('csv', [], [rows], { headers: false });
        const parser = new CsvParser();
        const read = [];
        for (let i = 0; i < text.length; i += step) read.push(...parser.push(text.slice(i, i + step)));
        read.push(...parser.end());
        expect(read.map(({ fields }) => fields)).toEqual(rows);
      }),
    );
  });

  it('reads what others write', () => {
    const parser = new CsvParser();
    const rows = [...parser.push('a,b\r\n"x ""y""",\r\n\r\n"1\r\n2",3'), ...parser.end()];
    expect(rows).toEqual([
      { fields: ['a', 'b'], line: 1 },
      { fields: ['x "y"', null], line: 2 },
      { fields: ['1\r\n2', '3'], line: 4 },
    ]);
  });

  it('refuses malformed input, and names the line', () => {
    expect(() => new CsvParser().push('a\n"b"c\n')).toThrow(/line 2/);
    const open = new CsvParser();
    open.push('a\n"b\n');
    expect(() => open.end()).toThrow(/line 2 is not closed/);
  });
});

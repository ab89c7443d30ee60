/**
 * Files from spreadsheets, reports and people either read like the clean file or raise a question that names
 * the ambiguity.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { layoutOf } from '../../../../../../cli/features/import/text/layout.ts';
import { type ImportOptions, parseImport } from '../../../../../../cli/features/import/text/options.ts';
import { ImportQuestion } from '../../../../../../cli/features/import/text/question.ts';
import { readRows } from '../../../../../../cli/features/import/text/records.ts';
import { textOfFile } from '../../../../../../client/text/text-file.ts';

const folder = mkdtempSync(join(tmpdir(), 'tidemark-test-'));
afterAll(() => rmSync(folder, { recursive: true }));

interface Given {
  readonly name?: string;
  readonly separator?: string;
  readonly columns?: readonly string[];
  readonly words?: string;
}

/** Returns all rows, preceded by the column names if there are any. */
async function rowsOf(content: string, given: Given = {}): Promise<unknown[]> {
  const path = join(folder, given.name ?? 'a.csv');
  writeFileSync(path, content);
  const options: ImportOptions = parseImport([path, 't', ...(given.words?.split(' ') ?? [])], null)!.options;
  const target = { name: 't', columns: given.columns ?? [] };
  const read = textOfFile(path);
  const layout = await layoutOf({ path, read, options, separator: given.separator ?? null, target });
  const rows: unknown[] = layout.kind === 'table' && !layout.hasNames ? ['no names'] : [];
  for await (const piece of readRows(read, layout, null))
    rows.push(...piece.rows.map(({ values }) => values));
  return rows;
}

async function questionOf(content: string, given: Given = {}): Promise<ImportQuestion> {
  const error = await rowsOf(content, given).catch((thrown: unknown) => thrown);
  expect(error).toBeInstanceOf(ImportQuestion);
  return error as ImportQuestion;
}

const CLEAN = [
  ['id', 'name', 'note'],
  ['1', 'Anna, B', null],
  ['2', 'Bob', 'x; y'],
];
const CSV = 'id,name,note\n1,"Anna, B",\n2,Bob,x; y\n';

describe('the same table', () => {
  it.each([
    ['clean', CSV],
    ['with semicolons', 'id;name;note\n1;Anna, B;\n2;Bob;"x; y"\n'],
    ['with tabs', 'id\tname\tnote\n1\tAnna, B\t\n2\tBob\tx; y\n'],
    ['with bars', 'id|name|note\n1|Anna, B|\n2|Bob|x; y\n'],
    ['with all fields quoted', '"id","name","note"\n"1","Anna, B",\n"2","Bob","x; y"\n'],
    ['with blanks behind separators', 'id, name, note\n1, "Anna, B",\n2, Bob, x; y\n'],
    ['with lines of Windows', CSV.replaceAll('\n', '\r\n')],
    ['with lines of old Macs', CSV.replaceAll('\n', '\r')],
    ['with lines of both kinds', CSV.replace('\n', '\r\n')],
    ['without a last newline', CSV.slice(0, -1)],
    ['with empty lines and blanks', 'id,name,note\n\n1,"Anna, B",\n   \n2,Bob,x; y\n\n\n'],
    ['with a word for Excel', `sep=;\n${'id;name;note\n1;Anna, B;\n2;Bob;"x; y"\n'}`],
    ['below a title and an empty line', `Sales, 2024\n\n${CSV}`],
    ['below a title in a spreadsheet', `Sales,,\n,,\n${CSV}`],
    ['below comments', `# from: sales\n# on: Monday\n${CSV}`],
    ['below a title without an empty line', `Sales of the year\n${CSV}`],
  ])('%s', async (_name, content) => {
    expect(await rowsOf(content)).toEqual(CLEAN);
  });

  it('in other files', async () => {
    const tabs = 'id\tname\tnote\n1\tAnna, B\t\n2\tBob\tx; y\n';
    expect(await rowsOf(tabs, { name: 'a.txt' })).toEqual(CLEAN);
    expect(await rowsOf(CSV, { name: 'a.tsv' })).toEqual(CLEAN);
    expect(await rowsOf('[{"id":1}]', { name: 'a.txt' })).toEqual([[1n]]);
    await expect(rowsOf('one\ntwo\n', { name: 'a.txt' })).rejects.toThrow('no field separator was found');
    expect(await rowsOf('one\ntwo\n', { name: 'a.txt', words: '--csv' })).toEqual([['one'], ['two']]);
  });

  it('with an explicit separator', async () => {
    expect(await rowsOf('a:b\n1:2\n', { words: '--separator :' })).toEqual([
      ['a', 'b'],
      ['1', '2'],
    ]);
    expect(await rowsOf('a:b\n1:2\n', { separator: ':' })).toHaveLength(2);
    expect(await rowsOf('1;2,5\n2;3,5\n', { separator: ';', words: '--header' })).toEqual([
      ['1', '2,5'],
      ['2', '3,5'],
    ]);
    // The shell's output separator is ignored for a file in which it separates nothing.
    expect(await rowsOf(CSV, { separator: '|' })).toEqual(CLEAN);
  });
});

describe('one column', () => {
  it('keeps rows without a value', async () => {
    expect(await rowsOf('name\nAnna\n\nBob\n\n')).toEqual([['name'], ['Anna'], [null], ['Bob'], [null]]);
    expect(await rowsOf('name\r\n\r\n   \r\n""')).toEqual([['name'], [null], ['   '], ['']]);
  });

  it('is not mistaken for a title above another table', async () => {
    expect(await rowsOf('town\n"a;b"\n"c;d"\n')).toEqual([['town'], ['a;b'], ['c;d']]);
  });
});

describe('names of columns', () => {
  const columns = ['name', 'age'];

  it('are recognised by the table', async () => {
    expect(await rowsOf('AGE, Name \n3,Anna\n', { columns })).toHaveLength(2);
    expect(await rowsOf('Anna,3\nBob,4\n', { columns })).toEqual(['no names', ['Anna', '3'], ['Bob', '4']]);
    expect(await rowsOf('People\n\nname,age\nAnna,3\n', { columns })).toEqual([
      ['name', 'age'],
      ['Anna', '3'],
    ]);
    expect(await rowsOf('name,age\nAnna,3\n', { columns, words: '--no-header' })).toHaveLength(3);
  });

  it('raise a question if the table has only some of them', async () => {
    const { message, nextStep, choices } = await questionOf('name,years\nAnna,3\n', { columns });
    expect(message).toBe('line 1 names some columns of t, but "years" is not among its columns');
    expect(nextStep).toContain(
      '--no-header --skip 1 (it is a header with different names; load the fields into name, age)',
    );
    expect(choices).toHaveLength(3);
    expect(await rowsOf('name,years\nAnna,3\n', { columns, words: '--skip 1 --no-header' })).toEqual([
      'no names',
      ['Anna', '3'],
    ]);
  });
});

describe('questions', () => {
  it.each([
    ['1;2,5\n2;3,5\n', 'the field separator could be "," or ";"', "--separator ';'"],
    [
      'Details,,,Values,\nid,name,town,price,tax\n1,Anna,Wien,2,3\n',
      'line 1 or line 2 could be the header',
      '--skip 1',
    ],
    ['address\nMain St,Springfield\nOak Ave,Shelbyville\n', 'line 1 could be a title', '--header'],
  ])('%j', async (content, message, way) => {
    const question = await questionOf(content);
    expect(question.message).toContain(message);
    expect(question.nextStep).toContain(way);
  });

  it('do not arise from ordinary tables', async () => {
    // The cases: an unnamed index column (as pandas and R write it), gaps in the first rows, and lists in a
    // field.
    expect(await rowsOf(',a,b\n0,x,y\n')).toEqual([
      [null, 'a', 'b'],
      ['0', 'x', 'y'],
    ]);
    expect(await rowsOf('a,b,c\nx,,\n,y,\n')).toHaveLength(3);
    expect(await rowsOf('name,tags\nAnna,x;y\nBob,z;w\n')).toHaveLength(3);
    expect(await rowsOf('a,b\n')).toEqual([['a', 'b']]);
  });
});

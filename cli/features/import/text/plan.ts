/**
 * Plans an import. It maps the file's columns to those of an existing table, by name or position, or defines
 * a new table whose types preserve the values. It also chooses how each value is converted.
 */
import type { SqlValue } from '../../../../compute-node/engine/api.ts';
import { isSameName } from '../../../../compute-node/engine/sql/names.ts';
import { badRequest } from '../../../../src/base/errors.ts';
import { quoteName } from '../../../../compute-node/sql-client/literals.ts';
import { type BlobEncoding, decodeBlob, isBlobType, isVectorType } from './blobs.ts';
import { unescaped } from './export-format.ts';
import type { Layout } from './layout.ts';
import { type ColumnValues, quoted } from './column-values.ts';
import { type Mark, NUMERIC_TYPE, readNumber } from './numbers.ts';
import type { ImportOptions, ImportWords } from './options.ts';
import { isListed } from './options-text.ts';
import { isExact, type Reading, readingsOf, TRUTH } from './readings.ts';
import { ImportQuestion } from './question.ts';
import type { FileRow } from './records.ts';
import type { InsertableColumn } from '../../../../compute-node/sql-client/tables.ts';
import type { FileColumn, Survey } from './survey.ts';

interface PlannedColumn {
  /** The column's name in the table. */
  readonly name: string;
  readonly from: FileColumn;
  /** The conversion for each value, or null to insert values unchanged. */
  readonly convert: ((value: SqlValue) => SqlValue) | null;
}

export interface Plan {
  readonly columns: readonly PlannedColumn[];
  /** The CREATE TABLE statement, or null if the table exists. */
  readonly create: string | null;
}

interface PlanRequest extends ImportWords {
  /** The columns of the existing table, or an empty list if the table will be created. */
  readonly existing: readonly InsertableColumn[];
  /** The columns that the existing table computes. The file's values for them are left out. */
  readonly generated?: readonly string[];
  readonly layout: Layout;
  readonly survey: Survey;
}

/** SQLite's limit. */
const MAX_COLUMNS = 2_000;

/** Throws an ImportQuestion if the values could be read in several ways. */
export function planImport(request: PlanRequest): Plan {
  if (request.layout.exported !== undefined) return exportPlan(request);
  const escaped = escapedColumns(request);
  const plan = request.existing.length === 0 ? newTable(request, escaped) : existingTable(request, escaped);
  const convert = (value: SqlValue): SqlValue => (typeof value === 'string' ? unescaped(value) : value);
  return {
    ...plan,
    columns: plan.columns.map((one) => (escaped.includes(one.from) ? { ...one, convert } : one)),
  };
}

/** An export's values are inserted as they are. A new column has a type only if all its values have that type. */
function exportPlan(request: PlanRequest): Plan {
  if (request.existing.length > 0) {
    const columns = byName(request).map(({ from, to }) => ({ from, name: to.name, convert: null }));
    return { columns, create: null };
  }
  const columns = request.survey.columns.map((from) => ({ from, name: from.name ?? '', convert: null }));
  const typeOfAll = ({ types }: ColumnValues): string => (types.size === 1 ? [...types].join() : '');
  const typed = columns.map(({ name, from }) => ({ name, type: typeOfAll(from.values) }));
  return { columns, create: createSql(request.table, typed) };
}

function createSql(table: string, columns: readonly InsertableColumn[]): string {
  const lines = columns.map(({ name, type }) => `  ${quoteName(name)}${type === '' ? '' : ` ${type}`}`);
  return `CREATE TABLE ${quoteName(table)} (\n${lines.join(',\n')}\n)`;
}

/**
 * Returns the columns that lose the apostrophes of CSV for spreadsheets. Once a spreadsheet has saved such an export,
 * it no longer shows whether they are data, so that is an ImportQuestion.
 */
function escapedColumns({ layout, survey, options }: PlanRequest): readonly FileColumn[] {
  const columns = survey.columns.filter(({ values }) => values.escaped !== null);
  if (options.apostrophes !== null) return options.apostrophes === 'remove' ? columns : [];
  const example = columns[0]?.values.escaped;
  const isData = layout.kind === 'json' || survey.columns.some(({ values }) => values.hasOwnApostrophe);
  if (isData || !example) return [];
  throw new ImportQuestion(`values like ${quoted(example)} begin with an apostrophe`, [
    { label: 'it only protects text in a spreadsheet; remove it', options: { apostrophes: 'remove' } },
    { label: 'it is part of the text', options: { apostrophes: 'keep' } },
  ]);
}

/** Returns a row's converted values in the order of the planned columns. */
export function valuesOf({ names, values }: FileRow, columns: readonly PlannedColumn[]): SqlValue[] {
  const given = names === null ? null : new Map(names.map((name, i) => [name, values[i] ?? null]));
  return columns.map(({ from, convert }) => {
    const value = given === null ? (values[from.index] ?? null) : (given.get(from.name!) ?? null);
    return convert === null || value === null ? value : convert(value);
  });
}

function newTable(
  { path, table, layout, survey, options }: PlanRequest,
  escaped: readonly FileColumn[],
): Plan {
  if (survey.columns.length > MAX_COLUMNS) {
    throw badRequest(
      `${path} has ${survey.columns.length} columns, but a table can have at most ${MAX_COLUMNS}`,
      { nextStep: 'Create a table with the columns that you need, and import with --skip-unknown.' },
    );
  }
  const named = survey.columns.map((from, i) => ({ from, name: from.name || `column${i + 1}` }));
  const names = named.map(({ name }) => name);
  const blobs = namedBlobs(options.blobs ?? [], names);
  const plain = named.filter(({ from, name }) => !blobs.has(name) && !escaped.includes(from));
  const readings = readingsOf(
    plain.map(({ from, name }) => ({ name, values: from.values, declared: null })),
    layout,
    withTextColumns(options, names),
  );
  const readingOf = new Map(plain.map(({ from }, i) => [from, readings[i] ?? null]));
  const typed = named.map(({ from, name }) => ({
    name,
    type: blobs.has(name) ? 'BLOB' : typeOf(from.values, readingOf.get(from) ?? null),
  }));
  return {
    columns: named.map(({ from, name }) =>
      blobs.has(name)
        ? blobColumn(from, name, layout)
        : readColumn(from, name, readingOf.get(from) ?? null, options),
    ),
    create: createSql(table, typed),
  };
}

function existingTable(request: PlanRequest, escaped: readonly FileColumn[]): Plan {
  const { layout, survey, options } = request;
  const isNamed = layout.kind === 'json' || layout.hasNames;
  const matched = isNamed ? byName(request) : inOrder(request);
  if (!isNamed && layout.isHeadGuessed) refuseLikelyNames(survey.columns, request);
  const names = matched.map(({ to }) => to.name);
  const blobs = options.blobs === null ? declaredBlobs(matched, layout) : namedBlobs(options.blobs, names);
  const numeric = matched.filter(
    ({ from, to }) =>
      !escaped.includes(from) && !blobs.has(to.name) && !isVectorType(to.type) && NUMERIC_TYPE.test(to.type),
  );
  const readings = readingsOf(
    numeric.map(({ from, to }) => ({ name: to.name, values: from.values, declared: to.type })),
    layout,
    withTextColumns(options, names),
  );
  const readingOf = new Map(numeric.map(({ from }, i) => [from, readings[i] ?? null]));
  const columns = matched.map(({ from, to }) =>
    blobs.has(to.name)
      ? blobColumn(from, to.name, layout)
      : readColumn(from, to.name, readingOf.get(from) ?? null, options),
  );
  return { columns, create: null };
}

function readColumn(from: FileColumn, name: string, mark: Reading, { nulls }: ImportOptions): PlannedColumn {
  if (mark === null) return { from, name, convert: null };
  return {
    from,
    name,
    convert: (value) => (typeof value === 'string' ? numberOf(value, mark, nulls) : value),
  };
}

/** `readingsOf` has made sure that any other word stands for a missing value. */
function numberOf(text: string, mark: Mark, nulls: readonly string[]): SqlValue {
  if (nulls.length > 0 && isListed(nulls, text)) return null;
  return readNumber(text, mark)?.value ?? (TRUTH.test(text) ? BigInt(/^t/i.test(text)) : null);
}

/** Returns the type that preserves a column's values, or '' for no affinity. */
function typeOf(values: ColumnValues, mark: Reading): string {
  const isNative = values.find('native') !== undefined;
  const hasText = mark === null && (values.wordCount > 0 || values.find('string') !== undefined);
  if (hasText || values.isEmpty) return isNative ? '' : 'TEXT';
  if (!values.find('real', mark ?? '.')) return 'INTEGER';
  // REAL makes 3.00 / 2 equal 1.5, but it would round a large integer, and turn 2 into 2.0.
  if (values.find('large', mark ?? '.')) return isNative ? '' : 'NUMERIC';
  return !isNative && values.find('integer') && isExact(values, mark ?? '.') ? 'NUMERIC' : 'REAL';
}

/** Gives the columns of `--text` their own spelling. A name with a comma arrives in pieces. */
function withTextColumns(options: ImportOptions, columns: readonly string[]): ImportOptions {
  const listed = options.text.length === 0 ? [] : columns.filter((name) => isListed(options.text, name));
  const others = options.text.filter((name) => !isListed(listed, name));
  return {
    ...options,
    text: [...listed, ...others.map((name) => namedColumn('--text', name, others, columns))],
  };
}

interface Match {
  readonly from: FileColumn;
  readonly to: InsertableColumn;
}

function encodingOf(layout: Layout): BlobEncoding {
  return layout.kind === 'json' ? 'base64' : 'hexadecimal';
}

function blobColumn(from: FileColumn, name: string, layout: Layout): PlannedColumn {
  const encoding = encodingOf(layout);
  return { from, name, convert: (value) => decodeBlob(value, encoding) };
}

/** Returns those of `columns` that `--blobs` names. */
function namedBlobs(names: readonly string[], columns: readonly string[]): ReadonlySet<string> {
  return new Set(names.map((name) => namedColumn('--blobs', name, names, columns)));
}

function namedColumn(
  option: string,
  name: string,
  names: readonly string[],
  columns: readonly string[],
): string {
  const column = columns[indexOfName(columns, name, names)];
  if (column !== undefined) return column;
  throw badRequest(`${option} names "${name}", which is not an imported column`, {
    nextStep: `The columns are ${columns.join(', ')}.`,
  });
}

/**
 * Returns the columns that are declared as blobs, unless the file has only other text for them. Throws an
 * ImportQuestion for a mixture, in which `cafe` may be a word as well as two bytes.
 */
function declaredBlobs(matched: readonly Match[], layout: Layout): ReadonlySet<string> {
  const declared = matched.filter(
    ({ from, to }) => isBlobType(to.type) && (from.hasBlobForm || from.firstNonBlob === null),
  );
  const names = declared.map(({ to }) => to.name);
  const encoding = encodingOf(layout);
  for (const { from, to } of declared) {
    const other = isVectorType(to.type) ? from.firstNonVector : from.firstNonBlob;
    if (other === null) continue;
    const rest = names.filter((name) => name !== to.name);
    throw new ImportQuestion(
      `${to.name} is ${to.type}, and has ${encoding} values but also ${quoted(other)}`,
      [
        { label: `blobs where a value is ${encoding}, and text elsewhere`, options: { blobs: names } },
        { label: 'text, as written', options: { blobs: rest } },
      ],
    );
  }
  return new Set(names);
}

/**
 * Finds the column that SQLite would take for `name`. Failing that, the case of other letters than ASCII's is
 * ignored too, if no other column and no other of the `wanted` names would then match.
 */
function indexOfName(columns: readonly string[], name: string, wanted: readonly string[]): number {
  if (columns.includes(name)) return columns.indexOf(name);
  const exact = columns.findIndex((column) => isSameName(column, name));
  if (exact >= 0) return exact;
  const isAlike = (other: string): boolean => other.toLowerCase() === name.toLowerCase();
  return [columns, wanted].every((list) => list.filter(isAlike).length === 1)
    ? columns.findIndex(isAlike)
    : -1;
}

function byName({ survey, existing, generated = [], table, options }: PlanRequest): Match[] {
  const [own, wanted] = [existing, survey.columns].map((list) => list.map(({ name }) => name ?? '')) as [
    string[],
    string[],
  ];
  const columnFor = (name: string | null) => existing[indexOfName(own, name ?? '', wanted)];
  const filled = survey.columns.filter(({ name, values }) =>
    name === null ? !values.isEmpty : !generated.some((other) => isSameName(other, name)),
  );
  const matched = filled.flatMap((from) => {
    const to = columnFor(from.name);
    return to === undefined ? [] : [{ from, to }];
  });
  if (matched.length > 0 && (matched.length === filled.length || options.skipUnknown)) return matched;
  const names = filled
    .filter(({ name }) => columnFor(name) === undefined)
    .map(({ name, index }) => (name === null ? `for field ${index + 1}, which has no name` : `"${name}"`));
  throw badRequest(`table ${table} has no column ${names.join(', ')}`, {
    nextStep: `Its columns are ${existing.map(({ name }) => name).join(', ')}. Add --skip-unknown to ignore other fields.`,
  });
}

function inOrder({ path, survey, existing, table, options }: PlanRequest): Match[] {
  // Rows may end with a separator.
  const last = survey.columns.findLastIndex(({ values }, i) => !values.isEmpty || i < existing.length);
  const columns = survey.columns.slice(0, last + 1);
  const isShort = columns.length < existing.length;
  if (columns.length === existing.length || (isShort && options.keepRows.includes('short')))
    return columns.map((from, i) => ({ from, to: existing[i]! }));
  const ifShort = isShort ? ' To fill only the first columns, add --keep-rows short.' : '';
  throw badRequest(
    `${path} has ${columns.length} fields per row, but table ${table} has ${existing.length} columns`,
    { nextStep: `Name the columns in a header row, or import into a new table.${ifShort}` },
  );
}

/**
 * Throws an ImportQuestion if the first row is all text and one of its columns has only numbers below it.
 * That row is probably a header whose names differ from the table's.
 */
function refuseLikelyNames(columns: readonly FileColumn[], { table, existing, layout }: PlanRequest): void {
  if (layout.kind === 'json') return;
  const firsts = columns.map(({ values }) =>
    [...values.words.values()].find(({ line }) => line === layout.firstLine),
  );
  const isAlone = columns.some(({ values }) => values.numberCount > 0 && values.wordCount === 1);
  if (firsts.includes(undefined) || !isAlone) return;
  const words = firsts.map((word) => `"${word?.value}"`).join(', ');
  throw new ImportQuestion(
    `line ${layout.firstLine} looks like a header, but ${table} has none of the columns ${words}`,
    [
      {
        label: `it is a header with different names; load the fields into ${existing.map(({ name }) => name).join(', ')}`,
        options: { skip: layout.firstLine, header: false },
      },
      { label: 'it is a data row', options: { header: false } },
    ],
  );
}

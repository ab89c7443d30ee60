/**
 * Plans an import. It maps the file's columns to those of an existing table, by name or position, or defines
 * a new table whose types preserve the values. It also chooses how each value is converted.
 */
import type { SqlValue } from '../../../compute-node/engine/api.ts';
import { isSameName } from '../../../compute-node/engine/sql/names.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { quoteName, realText } from '../../../compute-node/features/dump/literals.ts';
import { type BlobEncoding, decodeBlob, isBlobType, isVectorType } from './blobs.ts';
import type { Layout } from './layout.ts';
import { type Kind, kindOf, numberIn, withPoint } from './numbers.ts';
import { likelyNumber, quoted, nonNumericNote, textNote, thousandsNote } from './notes.ts';
import type { ImportOptions } from './options.ts';
import { type Choice, ImportQuestion } from './question.ts';
import type { FileRow } from './records.ts';
import type { InsertableColumn } from '../../../compute-node/features/dump/tables.ts';
import type { FileColumn, Survey } from './survey.ts';

interface PlannedColumn {
  /** The column's name in the table. */
  readonly name: string;
  readonly from: FileColumn;
  /** The conversion for each value, or null to insert values unchanged. */
  readonly convert: ((text: string) => SqlValue) | null;
}

export interface Plan {
  readonly columns: readonly PlannedColumn[];
  /** The CREATE TABLE statement, or null if the table exists. */
  readonly create: string | null;
  readonly notes: readonly string[];
}

interface PlanRequest {
  readonly path: string;
  readonly table: string;
  /** The columns of the existing table, or an empty list if the table will be created. */
  readonly existing: readonly InsertableColumn[];
  readonly layout: Layout;
  readonly survey: Survey;
  readonly options: ImportOptions;
  readonly canAsk: boolean;
}

export function planImport(request: PlanRequest): Plan {
  return request.existing.length === 0 ? newTable(request) : existingTable(request);
}

/** Returns a row's converted values in the order of the planned columns. */
export function valuesOf({ names, values }: FileRow, columns: readonly PlannedColumn[]): SqlValue[] {
  const given = names === null ? null : new Map(names.map((name, i) => [name, values[i] ?? null]));
  return columns.map(({ from, convert }) => {
    const value = given === null ? (values[from.index] ?? null) : (given.get(from.name!) ?? null);
    return convert === null || value === null ? value : convert(value as string);
  });
}

function newTable({ table, layout, survey, options, canAsk }: PlanRequest): Plan {
  const isJson = layout.kind === 'json';
  const named = survey.columns.map((from, i) => ({ from, name: from.name || `column${i + 1}` }));
  const blobs = namedBlobs(
    options.blobs ?? [],
    named.map(({ name }) => name),
  );
  const typed = named.map(({ from, name }) => ({
    from,
    name,
    type: blobs.has(name) ? 'BLOB' : isJson ? jsonType(from) : textType(from, options),
  }));
  const texts = isJson ? [] : typed.filter(({ type }) => type === 'TEXT');
  const hasCommas = options.decimal === null && survey.columns.some(({ seen }) => seen.has('comma'));
  const doubtful = hasCommas ? typed.filter(({ type }) => type !== 'TEXT' && type !== 'BLOB') : [];
  if (canAsk) for (const { from, name } of texts) askAboutNumbers(from, name, options);
  const lines = typed.map(({ name, type }) => `  ${quoteName(name)}${type === '' ? '' : ` ${type}`}`);
  return {
    columns: typed.map(({ from, name, type }) =>
      type === 'BLOB'
        ? blobColumn(from, name, layout)
        : { from, name, convert: isJson || type === 'TEXT' ? null : converterOf(type, options) },
    ),
    create: `CREATE TABLE ${quoteName(table)} (\n${lines.join(',\n')}\n)`,
    notes: [
      ...texts.flatMap(({ from, name }) => textNote(from, name, options)),
      ...doubtful.flatMap(({ from, name }) => thousandsNote(from, name)),
    ],
  };
}

function converterOf(type: string, { numbers, decimal }: ImportOptions): (text: string) => SqlValue {
  if (numbers === true) return (text) => numberIn(text, decimal) ?? text;
  return decimal === ',' && type === 'REAL' ? withPoint : numberOf;
}

/** Throws an ImportQuestion for values that only the user can judge: 12.50 may be a price, 1.10 a version. */
function askAboutNumbers(column: FileColumn, name: string, { numbers, decimal }: ImportOptions): void {
  if (numbers === false) return;
  const asText = {
    label: 'text, as written; it compares and sorts as text',
    options: { numbers: false },
  };
  const comma = decimal === null && !column.seen.has('text') ? column.seen.get('comma') : undefined;
  const example = comma ?? (numbers === null ? likelyNumber(column) : undefined);
  if (example === undefined) return;
  const choices: Choice[] = [];
  for (const mark of comma === undefined ? [decimal] : ([',', '.'] as const)) {
    const value = numberIn(example.value, mark);
    if (value !== null)
      choices.push({ label: `numbers, such as ${value}`, options: { numbers: true, decimal: mark } });
  }
  if (choices.length > 0)
    throw new ImportQuestion(`${name} has values like ${quoted(example)}`, [...choices, asText]);
}

function existingTable(request: PlanRequest): Plan {
  const { layout, survey, options } = request;
  const isNamed = layout.kind === 'json' || layout.hasNames;
  const matched = isNamed ? byName(request) : inOrder(request);
  if (!isNamed && layout.isHeadGuessed) refuseLikelyNames(survey.columns, request);
  const blobs =
    options.blobs === null
      ? declaredBlobs(matched, layout)
      : namedBlobs(
          options.blobs,
          matched.map(({ to }) => to.name),
        );
  const notes: string[] = [];
  const columns = matched.map(({ from, to }) => {
    if (blobs.has(to.name)) return blobColumn(from, to.name, layout);
    if (layout.kind === 'json' || isVectorType(to.type)) return { from, name: to.name, convert: null };
    const affinity = affinityOf(to.type);
    const isNumeric = affinity !== 'TEXT' && affinity !== 'BLOB';
    if (isNumeric) {
      refuseDecimalComma(from, to, options);
      if (options.numbers !== true || from.firstNonNumber !== null) notes.push(...nonNumericNote(from, to));
    }
    return {
      from,
      name: to.name,
      convert: isNumeric ? (text: string) => exactNumber(text, affinity, options) : null,
    };
  });
  return { columns, create: null, notes };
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
  return new Set(
    names.map((name) => {
      const column = columns[indexOfName(columns, name, names)];
      if (column !== undefined) return column;
      throw new TidemarkError('BAD_REQUEST', `--blobs names "${name}", which is not an imported column`, {
        nextStep: `The columns are ${columns.join(', ')}.`,
      });
    }),
  );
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
  const exact = columns.findIndex((column) => isSameName(column, name));
  if (exact >= 0) return exact;
  const isAlike = (other: string): boolean => other.toLowerCase() === name.toLowerCase();
  return [columns, wanted].every((list) => list.filter(isAlike).length === 1)
    ? columns.findIndex(isAlike)
    : -1;
}

function byName({ survey, existing, table, options }: PlanRequest): Match[] {
  const [own, wanted] = [existing, survey.columns].map((list) => list.map(({ name }) => name ?? '')) as [
    string[],
    string[],
  ];
  const columnFor = (name: string | null) => existing[indexOfName(own, name ?? '', wanted)];
  const filled = survey.columns.filter(({ name, seen }) => name !== null || seen.size > 0);
  const matched = filled.flatMap((from) => {
    const to = columnFor(from.name);
    return to === undefined ? [] : [{ from, to }];
  });
  if (matched.length > 0 && (matched.length === filled.length || options.skipUnknown)) return matched;
  const names = filled
    .filter(({ name }) => columnFor(name) === undefined)
    .map(({ name, index }) => (name === null ? `for field ${index + 1}, which has no name` : `"${name}"`));
  throw new TidemarkError('BAD_REQUEST', `table ${table} has no column ${names.join(', ')}`, {
    nextStep: `Its columns are ${existing.map(({ name }) => name).join(', ')}. Add --skip-unknown to ignore other fields.`,
  });
}

function inOrder({ path, survey, existing, table }: PlanRequest): Match[] {
  // Rows may end with a separator.
  const last = survey.columns.findLastIndex(({ seen }, i) => seen.size > 0 || i < existing.length);
  const columns = survey.columns.slice(0, last + 1);
  if (columns.length === existing.length) return columns.map((from, i) => ({ from, to: existing[i]! }));
  throw new TidemarkError(
    'BAD_REQUEST',
    `${path} has ${columns.length} fields per row, but table ${table} has ${existing.length} columns`,
    { nextStep: 'Name the columns in a header row, or import into a new table.' },
  );
}

/**
 * Throws an ImportQuestion if the first row is all text and one of its columns has only numbers below it.
 * That row is probably a header whose names differ from the table's.
 */
function refuseLikelyNames(columns: readonly FileColumn[], { table, existing, layout }: PlanRequest): void {
  const isAllText = columns.every(({ first }) => first === 'text');
  const isAlone = columns.some(
    ({ seen }) => seen.size > 1 && seen.get('text')?.count === 1 && !seen.has('comma'),
  );
  if (!isAllText || !isAlone || layout.kind === 'json') return;
  const words = columns.map(({ seen }) => `"${seen.get('text')?.value}"`).join(', ');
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

function refuseDecimalComma(
  { seen }: FileColumn,
  { name, type }: InsertableColumn,
  { decimal }: ImportOptions,
): void {
  const comma = seen.get('comma');
  if (comma === undefined || decimal !== null) return;
  throw new ImportQuestion(
    `${name} is ${type}, and ${comma.value} (line ${comma.line}) has a decimal comma`,
    [
      { label: `the number ${withPoint(comma.value)}`, options: { decimal: ',' } },
      { label: 'text, as written', options: { decimal: '.' } },
    ],
  );
}

type Affinity = 'INTEGER' | 'TEXT' | 'BLOB' | 'REAL' | 'NUMERIC';

/** Returns the affinity of a declared type by applying SQLite's rules in order. */
function affinityOf(type: string): Affinity {
  if (/int/i.test(type)) return 'INTEGER';
  if (/char|clob|text/i.test(type)) return 'TEXT';
  // In a STRICT table ANY keeps text as it is.
  if (/blob|^any$/i.test(type) || type === '') return 'BLOB';
  return /real|floa|doub/i.test(type) ? 'REAL' : 'NUMERIC';
}

/**
 * Converts text for a numeric column. SQLite would do that itself, but it rounds some very long numbers
 * differently from how they were written. `Inf` is what the shell's csv mode writes for infinity.
 */
function exactNumber(text: string, affinity: Affinity, { decimal, numbers }: ImportOptions): SqlValue {
  const number = numbers === true ? numberIn(text, decimal) : null;
  if (number !== null) return number;
  if (decimal === ',' && /^(?:comma|grouped)$/.test(kindOf(text, decimal))) return withPoint(text);
  if (affinity === 'REAL' && /^-?Inf$/.test(text))
    return text === 'Inf' ? Number.POSITIVE_INFINITY : Number.NEGATIVE_INFINITY;
  const isReal = /^-?\d[\d.]*(?:e[+-]\d+)?$/.test(text) && /[.e]/.test(text);
  return isReal && realText(Number(text)) === text ? Number(text) : text;
}

/** Returns the type that preserves all of a JSON column's values, or '' for no affinity. */
function jsonType({ seen }: FileColumn): string {
  const has = (...kinds: readonly Kind[]): boolean => kinds.some((kind) => seen.has(kind));
  if (!has('integer', 'number-like', 'real', 'whole-real')) return 'TEXT';
  if (has('text')) return '';
  if (!has('real', 'whole-real')) return 'INTEGER';
  return has('number-like') ? '' : 'REAL';
}

function textType(column: FileColumn, options: ImportOptions): string {
  const type = exactType(column, options.decimal);
  const isNumbers = options.numbers === true && column.seen.size > 0 && column.firstNonNumber === null;
  if (type !== 'TEXT' || !isNumbers) return type;
  // REAL makes 3.00 / 2 equal 1.5, but it would round a large integer.
  return column.hasLargeInteger ? 'NUMERIC' : 'REAL';
}

/** Returns the type with which every value reads back exactly as written. */
function exactType({ seen }: FileColumn, decimal: ImportOptions['decimal']): string {
  const has = (kind: Kind): boolean => seen.has(kind);
  if (seen.size === 0 || has('text') || has('number-like')) return 'TEXT';
  if (has('comma')) return decimal === ',' ? 'REAL' : 'TEXT';
  if (has('grouped')) return 'TEXT';
  if (!has('integer')) return 'REAL';
  if (!has('real') && !has('whole-real')) return 'INTEGER';
  // NUMERIC preserves both integers and fractions, but it would turn 2.0 into an integer.
  return has('whole-real') ? 'TEXT' : 'NUMERIC';
}

function numberOf(text: string): SqlValue {
  return text.includes('.') ? Number(text) : BigInt(text);
}

/**
 * The first pass of an import, which finds out what each column holds. It examines every row, because a
 * column's affinity would silently rewrite a value that a sample had missed ('007' in an INTEGER column).
 */
import type { SqlValue } from '../../../../compute-node/engine/api.ts';
import { foldName } from '../../../../compute-node/engine/sql/names.ts';
import { badRequest, type TidemarkError } from '../../../../src/base/errors.ts';
import type { ReadText } from '../../../../client/text/text-reader.ts';
import { isEncodedBlob } from './blobs.ts';
import { ColumnValues, type Example } from './column-values.ts';
import type { Layout } from './layout.ts';
import { type OddRow, OddRows, rowsToSkip, type SurveyedRow } from './odd-rows.ts';
import type { ImportOptions } from './options.ts';
import { type FileRow, readRows } from './records.ts';

export interface FileColumn {
  /** The name from the CSV header or the JSON key, or null if there is none. */
  readonly name: string | null;
  /** The column's position in a CSV row. */
  readonly index: number;
  readonly values: ColumnValues;
  /** True if a value that is not empty has the form of a blob (blobs.ts). */
  readonly hasBlobForm: boolean;
  /** The first text that does not have that form, and the first such text that is no JSON array either. */
  readonly firstNonBlob: Example | null;
  readonly firstNonVector: Example | null;
}

export interface Survey {
  readonly columns: readonly FileColumn[];
  /** The number of rows to import. */
  readonly rowCount: number;
  /** The rows that are not imported, by their places among the rows that `readRows` yields. The header is one. */
  readonly skipped: ReadonlySet<number>;
  readonly notes: readonly string[];
}

type Column = { -readonly [Key in keyof FileColumn]: FileColumn[Key] };

export interface SurveyOptions {
  readonly path: string;
  readonly read: ReadText;
  readonly layout: Layout;
  readonly options: ImportOptions;
  readonly onProgress: (doneBytes: number) => void;
}

/** Throws an ImportQuestion about rows that may not be data. A file with rows to leave out is read again without them. */
export async function surveyFile(request: SurveyOptions): Promise<Survey> {
  const { layout, options } = request;
  const header = layout.kind === 'table' && layout.hasNames ? [0] : [];
  const { oddRows, ...whole } = await pass(request, new Set(header));
  const left = rowsToSkip(oddRows, options);
  if (left.length === 0) return { ...whole, notes: [] };
  const { columns, rowCount, skipped } = await pass(
    request,
    new Set([...header, ...left.map(({ index }) => index)]),
  );
  const others = left.length === 1 ? 'was' : `and ${left.length - 1} more were`;
  return { columns, rowCount, skipped, notes: [`line ${left[0]?.line} ${others} left out`] };
}

async function pass(
  { path, read, layout, options, onProgress }: SurveyOptions,
  skipped: ReadonlySet<number>,
): Promise<Omit<Survey, 'notes'> & { readonly oddRows: readonly OddRow[] }> {
  const columns = new ColumnList(layout.exported !== undefined);
  const hasNames = layout.kind === 'table' && layout.hasNames;
  if (layout.kind === 'json') columns.begin({ line: 1, names: null, values: layout.names ?? [] }, true);
  let oddRows = new OddRows(null);
  let index = -1;
  for await (const { rows, doneBytes } of readRows(read, layout, options.encoding)) {
    for (const row of rows) {
      index++;
      if (index === 0 && row.names === null) columns.begin(row, hasNames);
      if (index === 0 && hasNames) oddRows = new OddRows(row.values);
      if (skipped.has(index)) continue;
      if (row.names === null && !hasNames && options.keepRows.includes('short')) columns.widenFor(row);
      if (row.names === null && !columns.fits(row)) throw ragged(row, columns.count, path, hasNames);
      const surveyed = columns.add(row, index);
      if (layout.exported === undefined) oddRows.add(surveyed);
    }
    if (doneBytes > 0) onProgress(doneBytes);
  }
  if (columns.count === 0) {
    throw badRequest(`${path} contains no rows`, {
      nextStep: 'Nothing was changed. The file names no columns either, so it cannot define a table.',
    });
  }
  const filled = columns.filled();
  const rowCount = index + 1 - skipped.size;
  return { columns: filled, rowCount, skipped, oddRows: oddRows.end(filled.map(({ values }) => values)) };
}

class ColumnList {
  readonly #columns: Column[] = [];
  readonly #byName = new Map<string, Column>();
  readonly #folded = new Set<string>();
  readonly #isExport: boolean;

  constructor(isExport: boolean) {
    this.#isExport = isExport;
  }

  get count(): number {
    return this.#columns.length;
  }

  /** Creates the columns from the first row of a CSV file. */
  begin({ values, line }: FileRow, hasNames: boolean): void {
    for (const value of values) {
      const written = hasNames && value !== null ? String(value) : null;
      const name = this.#isExport ? written : (written?.trim() ?? null);
      if (name && this.#folded.has(foldName(name))) {
        throw badRequest(`line ${line}: the header names "${name}" twice`, {
          nextStep: 'Rename one of them, or use --no-header.',
        });
      }
      this.#new(name);
    }
  }

  /** Without a header, the first row may be one of the short ones. */
  widenFor({ values }: FileRow): void {
    while (this.count < values.length) this.#new(null);
  }

  /** A row of a CSV file may be short, or end with surplus separators. An export has neither. */
  fits({ values }: FileRow): boolean {
    if (values.length === this.count) return true;
    return !this.#isExport && values.slice(this.count).every((value) => value === null);
  }

  add(row: FileRow, index: number): SurveyedRow {
    const { line, names } = row;
    const columns = names?.map((name) => this.#byName.get(name) ?? this.#newKey(name, line)) ?? this.#columns;
    const values = Array<SqlValue>(this.count).fill(null);
    const numbers = Array<number>(this.count).fill(Number.NaN);
    for (const [i, value] of row.values.entries()) {
      if (value === null) continue;
      const column = columns[i] as Column;
      if (this.#isExport) {
        column.values.addExported(value);
        continue;
      }
      values[column.index] = value;
      numbers[column.index] = column.values.add(value, line);
      if (typeof value === 'string') noteBlobForm(column, value, row);
    }
    return { index, line, values, numbers, isShort: names === null && row.values.length < this.count };
  }

  /** Returns the columns, without the unnamed empty ones that trailing separators produce. */
  filled(): readonly FileColumn[] {
    if (this.#columns.every(({ name }) => name === null)) return this.#columns;
    const last = this.#columns.findLastIndex(({ name, values }) => name !== null || !values.isEmpty);
    return this.#columns.slice(0, last + 1);
  }

  #newKey(name: string, line: number): Column {
    if (!this.#folded.has(foldName(name))) return this.#new(name);
    throw badRequest(`line ${line}: the key "${name}" differs from another only in case`, {
      nextStep: 'Both would name one column. Spell them alike, or rename one of them.',
    });
  }

  #new(name: string | null): Column {
    const column: Column = {
      name,
      index: this.#columns.length,
      values: new ColumnValues(),
      hasBlobForm: false,
      firstNonBlob: null,
      firstNonVector: null,
    };
    if (name !== null) this.#byName.set(name, column);
    if (name !== null) this.#folded.add(foldName(name));
    this.#columns.push(column);
    return column;
  }
}

function noteBlobForm(column: Column, value: string, { line, names }: FileRow): void {
  if (isEncodedBlob(value, names === null ? 'hexadecimal' : 'base64')) {
    column.hasBlobForm ||= value !== '';
    return;
  }
  column.firstNonBlob ??= { line, value };
  if (column.firstNonVector === null && !/^\s*\[/.test(value)) column.firstNonVector = { line, value };
}

function ragged({ line, values }: FileRow, expected: number, path: string, hasNames: boolean): TidemarkError {
  const text = values.join(' ').replaceAll(/\s+/g, ' ').trim();
  const shown = text.length <= 40 ? text : `${text.slice(0, 39)}…`;
  const ifShort = hasNames ? '' : ' If the first row omits its last fields, add --keep-rows short.';
  return badRequest(
    `${path}:${line}: the row has ${values.length} fields, but the first row has ${expected}: ${shown}`,
    {
      nextStep: `Nothing was imported. Fix that row, or specify the separator with --separator TEXT.${ifShort}`,
    },
  );
}

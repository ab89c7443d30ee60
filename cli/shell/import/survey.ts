/**
 * The first pass of an import, which finds out what each column holds. It examines every row, because a
 * column's affinity would silently rewrite a value that a sample had missed ('007' in an INTEGER column).
 */
import type { SqlValue } from '../../../compute-node/engine/api.ts';
import { foldName } from '../../../compute-node/engine/sql/names.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { ReadText } from '../../../client/text/text-reader.ts';
import { isEncodedBlob } from './blobs.ts';
import type { Layout } from './layout.ts';
import { type Kind, kindOf, numberIn, REAL_DIGITS } from './numbers.ts';
import { OddRows } from './odd-rows.ts';
import type { ImportOptions } from './options.ts';
import { type FileRow, readRows } from './records.ts';

export interface Seen {
  readonly count: number;
  /** The line and the value of the first occurrence. */
  readonly line: number;
  readonly value: string;
  /** True if every occurrence has that value. */
  readonly isUniform?: boolean;
}

export interface FileColumn {
  /** The name from the CSV header or the JSON key, or null if there is none. */
  readonly name: string | null;
  /** The column's position in a CSV row. */
  readonly index: number;
  readonly seen: ReadonlyMap<Kind, Seen>;
  /** The kind of the value in the first row. */
  readonly first: Kind | null;
  /** The first value that is not a number even with `--numbers`. */
  readonly firstNonNumber: Seen | null;
  /** True if the column has an integer that a REAL may not represent exactly. */
  readonly hasLargeInteger: boolean;
  /** True if a value that is not empty has the form of a blob (blobs.ts). */
  readonly hasBlobForm: boolean;
  /** The first text that does not have that form, and the first such text that is no JSON array either. */
  readonly firstNonBlob: Seen | null;
  readonly firstNonVector: Seen | null;
}

export interface Survey {
  readonly columns: readonly FileColumn[];
  /** The number of rows, excluding the header. */
  readonly rowCount: number;
  /** The number of trailing rows in which no field has a value. */
  readonly emptyAtEnd: number;
  /** Warnings about rows that do not look like data. */
  readonly notes: readonly string[];
}

interface Column extends FileColumn {
  readonly seen: Map<
    Kind,
    { count: number; readonly line: number; readonly value: string; isUniform: boolean }
  >;
  first: Kind | null;
  firstNonNumber: Seen | null;
  hasLargeInteger: boolean;
  hasBlobForm: boolean;
  firstNonBlob: Seen | null;
  firstNonVector: Seen | null;
}

export interface SurveyOptions {
  readonly path: string;
  readonly read: ReadText;
  readonly layout: Layout;
  readonly options: ImportOptions;
  readonly onProgress: (doneBytes: number) => void;
}

export async function surveyFile({
  path,
  read,
  layout,
  options,
  onProgress,
}: SurveyOptions): Promise<Survey> {
  const columns = new ColumnList(options.decimal);
  const oddRows = new OddRows();
  let rowCount = 0;
  let emptyAtEnd = 0;
  let isFirst = true;
  for await (const { rows, doneBytes } of readRows(read, layout, options.encoding)) {
    for (const row of rows) {
      if (isFirst && row.names === null) {
        columns.begin(row, layout.kind === 'table' && layout.hasNames);
        isFirst = false;
        if (layout.kind === 'table' && layout.hasNames) continue;
      }
      if (row.names === null && row.values.length !== columns.count) throw ragged(row, columns.count, path);
      const isEmpty = columns.add(row);
      if (!isEmpty && row.names === null) oddRows.add(row);
      rowCount++;
      emptyAtEnd = isEmpty ? emptyAtEnd + 1 : 0;
    }
    if (doneBytes > 0) onProgress(doneBytes);
  }
  if (columns.count === 0) {
    throw new TidemarkError('BAD_REQUEST', `${path} contains no rows`, { nextStep: 'Nothing was changed.' });
  }
  const filled = columns.filled();
  return {
    columns: filled,
    rowCount,
    emptyAtEnd,
    notes: oddRows.notes(filled),
  };
}

class ColumnList {
  readonly #columns: Column[] = [];
  readonly #byName = new Map<string, Column>();
  readonly #decimal: ImportOptions['decimal'];
  #rows = 0;

  constructor(decimal: ImportOptions['decimal']) {
    this.#decimal = decimal;
  }

  get count(): number {
    return this.#columns.length;
  }

  /** Creates the columns from the first row of a CSV file. */
  begin({ values, line }: FileRow, hasNames: boolean): void {
    const taken = new Set<string>();
    for (const value of values) {
      const name = hasNames && value !== null ? String(value).trim() : null;
      if (name !== null && name !== '' && taken.has(foldName(name))) {
        throw new TidemarkError('BAD_REQUEST', `line ${line}: the header names "${name}" twice`, {
          nextStep: 'Rename one of them, or use --no-header.',
        });
      }
      taken.add(foldName(name ?? ''));
      this.#new(name);
    }
  }

  /** Records a row. Returns true if it holds no value. */
  add(row: FileRow): boolean {
    let isEmpty = true;
    for (const [i, value] of row.values.entries()) {
      const name = row.names?.[i];
      const column = name === undefined ? this.#columns[i]! : (this.#byName.get(name) ?? this.#new(name));
      if (value === null) continue;
      isEmpty = false;
      const kind = row.names === null ? kindOf(value as string, this.#decimal) : kindOfValue(value);
      if (this.#rows === 0) column.first = kind;
      const isPlain = kind === 'integer' || kind === 'real' || typeof value !== 'string';
      if (!isPlain && column.firstNonNumber === null && numberIn(value, this.#decimal) === null)
        column.firstNonNumber = { count: 1, line: row.line, value };
      if (typeof value === 'string' && value.length > REAL_DIGITS && column.firstNonNumber === null)
        column.hasLargeInteger ||= typeof numberIn(value, this.#decimal) === 'bigint';
      if (typeof value === 'string') noteBlobForm(column, value, row);
      const seen = column.seen.get(kind);
      if (seen === undefined)
        column.seen.set(kind, { count: 1, line: row.line, value: String(value), isUniform: true });
      else {
        seen.count++;
        seen.isUniform &&= seen.value === value;
      }
    }
    this.#rows++;
    return isEmpty;
  }

  /** Returns the columns, without the unnamed empty ones that trailing separators produce. */
  filled(): readonly FileColumn[] {
    if (this.#columns.every(({ name }) => name === null)) return this.#columns;
    const last = this.#columns.findLastIndex(({ name, seen }) => name !== null || seen.size > 0);
    return this.#columns.slice(0, last + 1);
  }

  #new(name: string | null): Column {
    const column: Column = {
      name,
      index: this.#columns.length,
      seen: new Map(),
      first: null,
      firstNonNumber: null,
      hasLargeInteger: false,
      hasBlobForm: false,
      firstNonBlob: null,
      firstNonVector: null,
    };
    if (name !== null) this.#byName.set(name, column);
    this.#columns.push(column);
    return column;
  }
}

function noteBlobForm(column: Column, value: string, { line, names }: FileRow): void {
  if (isEncodedBlob(value, names === null ? 'hexadecimal' : 'base64')) {
    column.hasBlobForm ||= value !== '';
    return;
  }
  column.firstNonBlob ??= { count: 1, line, value };
  if (column.firstNonVector === null && !/^\s*\[/.test(value))
    column.firstNonVector = { count: 1, line, value };
}

/** Classifies a JSON value. An integer that a REAL column would round is `number-like`. */
function kindOfValue(value: Exclude<SqlValue, null>): Kind {
  if (typeof value === 'bigint') return Number.isSafeInteger(Number(value)) ? 'integer' : 'number-like';
  if (typeof value === 'number') return Number.isInteger(value) ? 'whole-real' : 'real';
  return 'text';
}

function ragged({ line, values }: FileRow, expected: number, path: string): TidemarkError {
  const text = values.join(' ').replaceAll(/\s+/g, ' ').trim();
  const shown = text.length <= 40 ? text : `${text.slice(0, 39)}…`;
  return new TidemarkError(
    'BAD_REQUEST',
    `${path}:${line}: the row has ${values.length} fields, but the first row has ${expected}: ${shown}`,
    { nextStep: 'Nothing was imported. Fix that row, or specify the separator with --separator TEXT.' },
  );
}

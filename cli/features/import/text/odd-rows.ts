/** Finds the rows that spreadsheets and reports put around their data: totals, units, notes and the like. */
import { type ColumnValues, isPlaceholder } from './column-values.ts';
import type { ImportOptions, RowKind } from './options.ts';
import { ImportQuestion } from './question.ts';
import type { FileRow } from './records.ts';

/** A row's values and numbers by column. The number of any other value is NaN. */
export interface SurveyedRow {
  /** The row's place among the rows of the file, from 0. */
  readonly index: number;
  readonly line: number;
  readonly values: FileRow['values'];
  readonly numbers: readonly number[];
  /** True if the file omits its last fields, which are then NULL. */
  readonly isShort: boolean;
}

export interface OddRow {
  readonly kind: RowKind;
  readonly index: number;
  readonly line: number;
}

const TOTAL_WORD =
  '(?:grand |sub-?)?totals?|totale|totaal|sum|summe|suma|somme|gesamt(?:summe)?|итого|合计|合計';
const TOTAL = new RegExp(String.raw`^\s*(?:${TOTAL_WORD})\s*:?\s*$`, 'i');
const HAS_TOTAL = new RegExp(String.raw`(?:^|\s)(?:${TOTAL_WORD})(?:$|[\s:])`, 'i');
/** With fewer rows or a smaller sum, a value is too easily the sum of the others. */
const MIN_SUMMED_ROWS = 3;
const MIN_UNMARKED_SUM = 100;

const LOOKS: Readonly<Record<RowKind, string>> = {
  totals: 'looks like a total',
  units: 'looks like a row of units',
  headers: 'repeats the header',
  notes: 'looks like a note below the table',
  empty: 'has no values',
  short: 'lacks the last fields of a row',
};

export class OddRows {
  readonly #found: OddRow[] = [];
  readonly #short: OddRow[] = [];
  readonly #header: FileRow['values'] | null;
  #first: SurveyedRow | null = null;
  /** The latest row with several values, which is not yet in the sums, and the rows after it. */
  #last: SurveyedRow | null = null;
  #trailing: SurveyedRow[] = [];
  /** For each column, the sum of all rows and of those since the last total, and how many numbers and values it has. */
  readonly #columns: { sum: number; subtotal: number; addends: number; count: number }[] = [];
  #rowCount = 0;

  constructor(header: FileRow['values'] | null) {
    this.#header = header;
  }

  add(row: SurveyedRow): void {
    const { values } = row;
    const filled = values.filter((value) => value !== null && value !== '').length;
    if (row.isShort && filled > 0) this.#short.push({ kind: 'short', index: row.index, line: row.line });
    if (filled === 0 && values.length > 1) this.#note('empty', row);
    else if (filled > 1 && this.#header?.every((name, i) => name === values[i])) this.#note('headers', row);
    else {
      if (filled > 0) this.#first ??= row;
      const mayBeNote =
        values.length > 2 && filled === 1 && values[0] !== null && Number.isNaN(row.numbers[0]);
      if (filled === 0 || mayBeNote) this.#trailing.push(row);
      else this.#advanceTo(row);
    }
  }

  #advanceTo(row: SurveyedRow): void {
    if (this.#last !== null) this.#count(this.#last);
    for (const each of this.#trailing) this.#count(each);
    this.#trailing = [];
    this.#last = row;
  }

  /** Returns the odd rows in the order of the file. Call it once, after the last row. */
  end(columns: readonly ColumnValues[]): readonly OddRow[] {
    const [first, last] = [this.#first, this.#last];
    if (first === null || last === null) return this.#short;
    if (this.#header !== null && isUnitsRow(first, columns)) this.#note('units', first);
    if (this.#rowCount > 0 && this.#isLastTotal(last)) this.#note('totals', last);
    const hasOnlyNumbers = columns[0]?.wordCount === this.#trailing.length;
    const isApart = (this.#trailing[0]?.line ?? 0) > last.line + 1;
    for (const row of this.#trailing) {
      if (row.values[0] === null) this.#note('empty', row);
      else if (row.values.length > 1 && (hasOnlyNumbers || isApart)) this.#note('notes', row);
    }
    // A total or a note is often short, and needs no second question.
    const known = new Set(this.#found.map(({ index }) => index));
    const short = this.#short.filter(({ index }) => !known.has(index));
    return [...this.#found, ...short].sort((a, b) => a.index - b.index);
  }

  #note(kind: RowKind, { index, line }: SurveyedRow): void {
    this.#found.push({ kind, index, line });
  }

  #count(row: SurveyedRow): void {
    if (this.#isLabelledSum(row)) {
      this.#note('totals', row);
      for (const column of this.#columns) if (column) column.subtotal = 0;
      return;
    }
    this.#rowCount++;
    for (const [i, value] of row.values.entries()) {
      this.#columns[i] ??= { sum: 0, subtotal: 0, addends: 0, count: 0 };
      const column = this.#columns[i];
      const number = row.numbers[i] || 0;
      column.sum += number;
      column.subtotal += number;
      column.addends += Number(number !== 0);
      column.count += Number(value !== null);
    }
  }

  /** Returns the columns in which the row has the sum of the rows above it. */
  #summed({ numbers }: SurveyedRow): readonly { readonly sum: number; readonly addends: number }[] {
    const isNear = (number: number | undefined, sum: number): boolean =>
      number !== undefined && Math.abs(number / sum - 1) < 1e-9;
    return this.#columns.filter(
      ({ sum, subtotal }, i) => isNear(numbers[i], sum) || isNear(numbers[i], subtotal),
    );
  }

  #isLabelledSum(row: SurveyedRow): boolean {
    return this.#summed(row).length > 0 && hasText(row, HAS_TOTAL);
  }

  #isLastTotal(row: SurveyedRow): boolean {
    const numberCount = row.numbers.filter((number) => !Number.isNaN(number)).length;
    if (hasText(row, TOTAL) ? numberCount > 0 : this.#isLabelledSum(row)) return true;
    // Without a known label, a total has large sums, or a gap in a column that is otherwise full.
    const hasGap = this.#columns.some(
      ({ count }, i) => count === this.#rowCount && (row.values[i] ?? '') === '',
    );
    const sums = this.#summed(row).filter(
      ({ sum, addends }) => addends >= MIN_SUMMED_ROWS && (hasGap || Math.abs(sum) >= MIN_UNMARKED_SUM),
    );
    return sums.length > 0 && 2 * sums.length >= numberCount;
  }
}

/** Returns the rows that the options skip. Throws an ImportQuestion if they leave a kind of row undecided. */
export function rowsToSkip(
  rows: readonly OddRow[],
  { skipRows, keepRows }: ImportOptions,
): readonly OddRow[] {
  const open = rows.find(({ kind }) => !skipRows.includes(kind) && !keepRows.includes(kind));
  if (open === undefined) return rows.filter(({ kind }) => skipRows.includes(kind));
  const { kind, line } = open;
  const more = rows.filter((row) => row.kind === kind).length - 1;
  const them = more === 0 ? 'it' : 'them';
  throw new ImportQuestion(`line ${line} ${LOOKS[kind]}${more === 0 ? '' : `, like ${more} more`}`, [
    { label: `leave ${them} out`, options: { skipRows: [...skipRows, kind] } },
    {
      label: `import ${them} ${kind === 'short' ? 'with NULL for those fields' : 'as data'}`,
      options: { keepRows: [...keepRows, kind] },
    },
  ]);
}

function hasText({ values }: SurveyedRow, pattern: RegExp): boolean {
  return values.some((value) => typeof value === 'string' && pattern.test(value));
}

/** Returns true if the row holds no number, and has the only word in a column of numbers. */
function isUnitsRow({ values, numbers }: SurveyedRow, columns: readonly ColumnValues[]): boolean {
  const isUnit = (value: unknown, i: number): boolean =>
    typeof value === 'string' &&
    !isPlaceholder(value) &&
    !/^\s*\d/.test(value) &&
    columns[i]?.words.get(value)?.count === 1 &&
    columns[i].numberCount > columns[i].wordCount &&
    [...columns[i].words.keys()].every((word) => word === value || isPlaceholder(word));
  return numbers.every(Number.isNaN) && values.some(isUnit);
}

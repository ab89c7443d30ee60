/** Detects rows that spreadsheets put around their data: units below the header, totals at the end. */
import type { Kind } from './numbers.ts';
import type { FileRow } from './records.ts';

/** The kinds of values that the survey found in a column, each with its count and its first line. */
interface ColumnKinds {
  readonly seen: ReadonlyMap<Kind, { readonly count: number; readonly line: number }>;
}

const TOTAL =
  /^\s*(?:(?:grand |sub-?)?totals?|totale|totaal|sum|summe|suma|somme|gesamt(?:summe)?|итого|合计|合計)\s*:?\s*$/i;
const BEGINS_AS_NUMBER = /^[\s+\-.$€£¥]*\d/;
/** With fewer rows, one value is too easily the sum of the others. */
const MIN_SUMMED_ROWS = 3;

/** Watches the rows of a CSV file and warns about suspicious ones, which are still imported. */
export class OddRows {
  #first: FileRow | null = null;
  #last: FileRow | null = null;
  /** The sum and the count of values in each column, over all rows but the last. */
  readonly #sums: number[] = [];
  readonly #counts: number[] = [];
  #rowsBefore = 0;

  /** Records a row, which must have at least one value. */
  add(row: FileRow): void {
    this.#first ??= row;
    if (this.#last !== null) {
      this.#rowsBefore += 1;
      for (const [i, value] of this.#last.values.entries()) {
        if (value === null) continue;
        this.#sums[i] = (this.#sums[i] ?? 0) + amountOf(value as string);
        this.#counts[i] = (this.#counts[i] ?? 0) + 1;
      }
    }
    this.#last = row;
  }

  notes(columns: readonly ColumnKinds[]): string[] {
    if (this.#first === null || this.#last === null || this.#rowsBefore === 0) return [];
    const notes: string[] = [];
    if (isUnitsRow(this.#first, columns)) {
      notes.push(
        `line ${this.#first.line} looks like a row of units, and was imported as data: remove it from the file and import again to get numeric columns`,
      );
    }
    if (this.#isTotalRow(this.#last)) {
      notes.push(
        `line ${this.#last.line} looks like a total, and was imported as data: delete that row, or sums will count it too`,
      );
    }
    return notes;
  }

  #isTotalRow({ values }: FileRow): boolean {
    const texts = values.filter((value) => typeof value === 'string');
    if (texts.some((text) => TOTAL.test(text))) return texts.some((text) => /\d/.test(text));
    // An unlabelled total row has a column's sum, and a gap in a column that is otherwise full.
    const hasGap = values.some((value, i) => value === null && this.#counts[i] === this.#rowsBefore);
    const hasSum = values.some((value, i) => {
      const sum = this.#sums[i] ?? 0;
      return typeof value === 'string' && sum !== 0 && Math.abs(amountOf(value) / sum - 1) < 1e-9;
    });
    return hasGap && hasSum && this.#rowsBefore >= MIN_SUMMED_ROWS;
  }
}

/** Returns true if the row holds no number and some column has only numbers below it. */
function isUnitsRow({ values, line }: FileRow, columns: readonly ColumnKinds[]): boolean {
  const hasOnlyText = values.every((value) => value === null || !BEGINS_AS_NUMBER.test(value as string));
  const isAboveNumbers = ({ seen }: ColumnKinds): boolean =>
    seen.size > 1 && seen.get('text')?.count === 1 && seen.get('text')?.line === line;
  return hasOnlyText && columns.some(isAboveNumbers);
}

/** Parses an amount, or returns NaN for text. */
function amountOf(text: string): number {
  return text.charCodeAt(0) > 0x39 ? Number.NaN : Number(text.replace(',', '.'));
}

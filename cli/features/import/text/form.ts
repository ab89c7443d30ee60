/**
 * Detects the dialect of a CSV file from its first rows: the separator, the line ending, and whether spaces
 * follow separators. The right separator splits every row into the same number of fields. If two do and the
 * result is ambiguous, the user must choose.
 */
import { type CsvForm, CsvParser, type CsvRow } from './csv.ts';
import { ImportQuestion } from './question.ts';

export const SEPARATORS = [',', ';', '\t', '|'] as const;

/** The number of characters that detection examines. */
export const SAMPLE_CHARS = 64 * 1024;

export interface Sample {
  /** The text, starting after any skipped lines. */
  readonly text: string;
  readonly firstLine: number;
  readonly newline: '\n' | '\r';
  /** True if the file continues after the sample. */
  readonly isCut: boolean;
}

export interface Found {
  readonly form: CsvForm;
  /** The rows of the sample. */
  readonly rows: readonly CsvRow[];
  /** The most common number of fields per row. */
  readonly columnCount: number;
}

interface Cut extends Found {
  /** The number of rows before the first row that has `columnCount` fields. */
  readonly above: number;
  /** The share of the remaining rows that have `columnCount` fields. */
  readonly regular: number;
}

/** Detects the dialect. `only` forces a separator, and `first` is tried before the others. */
export function findForm(
  sample: Sample,
  { only, first }: { readonly only: string | null; readonly first: string | null },
): Found {
  if (only !== null) return cut(sample, only);
  const cuts = [...new Set([...(first === null ? [] : [first]), ...SEPARATORS])].map((separator) =>
    cut(sample, separator),
  );
  const several = cuts.filter(({ columnCount }) => columnCount > 1);
  const even = several.filter(({ above, regular }) => above === 0 && regular === 1);
  if (even.length > 0) {
    const best = even.find(({ form }) => form.separator === first) ?? even[0]!;
    if (best.form.separator !== first) refuseAmbiguity(best, even);
    return best;
  }
  // No separator fits every row. Use the one that fits most, or one that leaves only short rows, or else the comma.
  const comma = cuts.find(({ form }) => form.separator === ',')!;
  const [uneven] = several.filter(({ regular }) => regular > 0.5).sort((a, b) => b.regular - a.regular);
  return uneven ?? cuts.map(withShortRows).find((one) => one !== null) ?? comma;
}

/** Returns the cut as a table whose rows may omit their last fields, or null if it is none. */
function withShortRows({ form, rows }: Cut): Found | null {
  const [columnCount = 0, ...counts] = rows.map(({ fields }) => fields.length);
  if (!counts.some((count) => count > 1) || counts.some((count) => count > columnCount)) return null;
  return { form: { ...form, hasOneColumn: false }, rows, columnCount };
}

/** Throws an ImportQuestion for rows like `1;2,5`, whose comma may be a decimal comma or a separator. */
function refuseAmbiguity(best: Cut, even: readonly Cut[]): void {
  const other = even.find((candidate) => candidate !== best);
  if (other === undefined || best.form.separator !== ',') return;
  const data = best.rows.slice(1).length === 0 ? best.rows : best.rows.slice(1);
  const isDecimal = data.every(({ fields }) =>
    fields.every((field, i) => i === 0 || (/^\d/.test(field ?? '') && /\d$/.test(fields[i - 1] ?? ''))),
  );
  if (!isDecimal) return;
  const name = separatorName(other.form.separator);
  throw new ImportQuestion(`the field separator could be "," or ${name}`, [
    {
      label: `${name} is the separator, "," is a decimal comma`,
      options: { separator: other.form.separator },
    },
    { label: '"," is the separator', options: { separator: ',' } },
  ]);
}

export function separatorName(separator: string): string {
  return separator === '\t' ? 'tabs' : `"${separator}"`;
}

function cut({ text, firstLine, newline, isCut }: Sample, separator: string): Cut {
  const parser = new CsvParser({ separator, newline, skipsBlanks: true, hasOneColumn: false }, firstLine);
  const rows: CsvRow[] = [];
  let isBroken = false;
  try {
    for (const line of text.split(newline)) rows.push(...parser.push(`${line}${newline}`));
    if (!isCut) rows.push(...parser.end());
    // The last line may be cut off by the end of the sample.
    else if (rows.length > 1) rows.pop();
  } catch {
    // A quote is misplaced, so only the rows before it are used.
    isBroken = true;
  }
  const columnCount = mostFrequent(rows.map(({ fields }) => fields.length));
  const above = rows.findIndex(({ fields }) => fields.length === columnCount);
  const counted = rows.slice(Math.max(0, above));
  const even = counted.filter(({ fields }) => fields.length === columnCount).length;
  const { blank, plain, blankQuote } = parser.leads;
  return {
    form: {
      separator,
      newline,
      skipsBlanks: blankQuote > 0 || (blank > 0 && plain === 0),
      hasOneColumn: columnCount === 1,
    },
    rows,
    columnCount,
    above,
    regular: even / Math.max(1, counted.length + (isBroken ? 1 : 0)),
  };
}

/** Returns the most frequent value, the largest in a tie, or 1 for an empty list. */
function mostFrequent(counts: readonly number[]): number {
  const times = new Map<number, number>();
  for (const count of counts) times.set(count, (times.get(count) ?? 0) + 1);
  return [...times].sort(([a, timesA], [b, timesB]) => timesB - timesA || b - a)[0]?.[0] ?? 1;
}

/** Detects the line ending (classic Mac OS uses a lone `\r`). Line breaks in quoted fields may differ. */
export function newlineOf(text: string): '\n' | '\r' {
  let isQuoted = false;
  let hasReturn = false;
  for (let at = 0; at < text.length; at++) {
    const char = text[at];
    if (char === '"') isQuoted = !isQuoted;
    else if (isQuoted) continue;
    else if (char === '\n') return '\n';
    else if (char === '\r') hasReturn = true;
  }
  return hasReturn ? '\r' : '\n';
}

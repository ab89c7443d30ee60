/**
 * Finds where the table in a CSV file begins and whether its first row is a header. Spreadsheets and reports
 * often put titles above it. Clear cases are detected, and ambiguous ones become a question to the user.
 */
import type { CsvRow } from './csv.ts';
import { readNumber } from './numbers.ts';
import { ImportQuestion } from './question.ts';

export interface Head {
  /** The line of the table's first row, which may be the header. */
  readonly line: number;
  readonly hasNames: boolean;
  /** The skipped text above the table, or null if there is none. */
  readonly title: string | null;
}

interface Sampled {
  readonly rows: readonly CsvRow[];
  /** The most common number of fields per row. */
  readonly columnCount: number;
}

export interface Target {
  readonly name: string;
  /** The columns of the existing table, or an empty list if the table will be created. */
  readonly columns: readonly string[];
  /** The columns that the table computes. A file may name them, but their values are not imported. */
  readonly generated?: readonly string[];
}

export function isColumnOf({ columns, generated = [] }: Target, name: string): boolean {
  return [...columns, ...generated].some((column) => column.toLowerCase() === name.toLowerCase());
}

type Fields = CsvRow['fields'];

/** The number of rows that are searched for the start of the table. */
const MAX_ROWS_ABOVE = 20;

export function findHead(sampled: Sampled, target: Target): Head {
  const { rows, columnCount } = sampled;
  const first: Head = { line: rows[0]?.line ?? 1, hasNames: true, title: null };
  // With a single column, any row could be a title, so none is skipped.
  const from =
    columnCount === 1 ? 0 : rows.slice(0, MAX_ROWS_ABOVE).findIndex((row) => !isTitle(row, columnCount));
  if (target.columns.length > 0)
    return headFor(rows, Math.max(0, from), target) ?? { ...first, hasNames: false };
  if (from > 0 && looksLikeNames(rows[from]!.fields)) {
    if (!isSurelyAbove(rows, from)) {
      throw new ImportQuestion(`line ${rows[0]!.line} could be a title or the header: ${shown(rows[0]!)}`, [
        {
          label: `it is a title, and line ${rows[from]!.line} is the header`,
          options: { skip: rows[from]!.line - 1 },
        },
        { label: 'it is the header', options: { header: true } },
      ]);
    }
    return { line: rows[from]!.line, hasNames: true, title: titleOf(rows[0]!) };
  }
  refuseTwoRowsOfNames(rows);
  refuseNumbersAsNames(rows);
  return first;
}

/** Finds the header row for an existing table. Returns null if no row names its columns. */
function headFor(rows: readonly CsvRow[], from: number, target: Target): Head | null {
  const isKnown = (name: string): boolean => isColumnOf(target, name);
  const at = rows
    .slice(0, MAX_ROWS_ABOVE)
    .findIndex((row) => namesIn(row).length > 0 && namesIn(row).every(isKnown));
  if (at >= 0 && at <= from)
    return { line: rows[at]!.line, hasNames: true, title: at === 0 ? null : titleOf(rows[0]!) };
  if (at > 0 && namesIn(rows[at]!).length > 1) {
    throw new ImportQuestion(
      `line ${rows[at]!.line} looks like the header, but there are other rows above it: ${shown(rows[0]!)}`,
      [
        { label: 'skip the rows above it', options: { skip: rows[at]!.line - 1 } },
        { label: 'all rows are data', options: { header: false } },
      ],
    );
  }
  const row = rows[from];
  if (row !== undefined && namesIn(row).some(isKnown)) refuseUnknownColumns(row, from > 0, isKnown, target);
  return null;
}

function namesIn({ fields }: CsvRow): readonly string[] {
  return fields.flatMap((field) => (field === null ? [] : [field.trim()]));
}

function refuseUnknownColumns(
  row: CsvRow,
  isBelowTitle: boolean,
  isKnown: (name: string) => boolean,
  { name, columns }: Target,
): void {
  const strange = namesIn(row).filter((field) => !isKnown(field));
  const list = strange.map((field) => `"${field}"`).join(', ');
  const isSameCount = row.fields.length === columns.length;
  throw new ImportQuestion(
    `line ${row.line} names some columns of ${name}, but ${list} ${strange.length === 1 ? 'is' : 'are'} not among its columns`,
    [
      ...(isSameCount
        ? [
            {
              label: `it is a header with different names; load the fields into ${columns.join(', ')}`,
              options: { skip: row.line, header: false },
            },
          ]
        : []),
      {
        label: `skip ${list}`,
        options: { ...(isBelowTitle ? { skip: row.line - 1 } : {}), header: true, skipUnknown: true },
      },
      { label: 'it is a data row', options: { header: false } },
    ],
  );
}

function isTitle({ fields }: CsvRow, columnCount: number): boolean {
  return fields.length < columnCount || fields.filter((field) => field !== null).length <= 1;
}

/** Returns true if the rows before `from` must be a title, given a blank line, a `#` or a numeric column. */
function isSurelyAbove(rows: readonly CsvRow[], from: number): boolean {
  const above = rows.slice(0, from);
  const [names, ...data] = rows.slice(from, from + 50);
  return (
    names!.line - above.at(-1)!.line > 1 ||
    above.some(({ fields }) => fields.every((field) => field === null)) ||
    above[0]!.fields[0]?.startsWith('#') === true ||
    names!.fields.some(
      (_, i) => data.length > 0 && data.every(({ fields }) => /^[+-]?\d/.test(fields[i] ?? '')),
    )
  );
}

/** Throws an ImportQuestion if the header may have a row of groups above it, like `Details,,,Values,,`. */
function refuseTwoRowsOfNames([groups, names]: readonly CsvRow[]): void {
  if (groups === undefined || names === undefined || !looksLikeNames(names.fields)) return;
  const gaps = groups.fields.filter((field) => field === null).length;
  if (gaps < 2 || gaps <= names.fields.filter((field) => field === null).length) return;
  throw new ImportQuestion(
    `line ${groups.line} or line ${names.line} could be the header: ${shown(groups)}`,
    [
      { label: `line ${names.line} is the header`, options: { skip: names.line - 1 } },
      { label: `line ${groups.line} is the header`, options: { header: true } },
    ],
  );
}

/** Throws an ImportQuestion if the first row has numbers wherever the second has, other than years or 0, 1, 2. */
function refuseNumbersAsNames([first, second]: readonly CsvRow[]): void {
  if (first === undefined || second === undefined) return;
  const isNumber = (field: string | null | undefined): boolean =>
    (readNumber(field ?? '', '.') ?? readNumber(field ?? '', ',')) !== null;
  const above = first.fields.filter((field, i) => field !== null && isNumber(second.fields[i]));
  if (above.length === 0 || !above.every(isNumber)) return;
  const areYears = above.every((field) => /^(?:19|20)\d\d$/.test(field ?? ''));
  if (areYears || (above.length > 1 && above.every((field, i) => field === String(i)))) return;
  throw new ImportQuestion(`line ${first.line} could be the header or a data row: ${shown(first)}`, [
    { label: 'it is a data row', options: { header: false } },
    { label: 'it is the header', options: { header: true } },
  ]);
}

/** Returns true if there are several fields, all distinct, and none begins like a number. */
function looksLikeNames(fields: Fields): boolean {
  const last = fields.findLastIndex((field) => field !== null);
  const names = fields.slice(0, last + 1).map((field) => field?.trim().toLowerCase() ?? '');
  return (
    names.length > 1 && names.every((name) => /^[^\d+.-]/.test(name)) && new Set(names).size === names.length
  );
}

function titleOf({ fields }: CsvRow): string {
  return fields.find((field) => field !== null) ?? '';
}

function shown({ fields }: CsvRow): string {
  const text = fields.join(',').replaceAll(/\s+/g, ' ');
  return text.length <= 60 ? text : `${text.slice(0, 59)}…`;
}

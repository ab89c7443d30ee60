/**
 * Collects the values that a mask has removed, within a budget of memory. Beyond the budget, the column that takes the
 * most keeps one share of them, so a large table never displaces the few values of a small one. Later passes collect the rest.
 */
import type { SqlValue } from '../../engine/api.ts';
import type { PlainDatabase } from '../../engine/worker/sqlite/plain-database.ts';
import { type PairedColumn, readCells, sharedKey, type PairedTable } from './table-pairs.ts';
import { hashOf, MAX_PATTERN_BYTES, MIN_INFIX_BYTES, patternOf, searchForm } from './value-search.ts';

/** What a value takes besides its bytes, here and in the search. */
const ENTRY_BYTES = 256;
const EXCERPT_BYTES = 128;
/** Smaller numbers are too often a key, a count or an amount elsewhere. */
const MIN_NUMBER_CHARS = 8;
const DATE_AND_TIME = /^\d{4}-\d\d-\d\d[ T]\d\d[\d:.Z +-]*$/i;
/** Matches the seconds or milliseconds of the years 2014 to 2039. */
const UNIX_TIME = /^(?:1[4-9]|2[01])\d{8}(?:\d{3})?$/;
/** A time counts as the present within this distance, which allows for time zones and for a slow mask. */
const PRESENT_MS = 48 * 3_600_000;
const JSON_START = /^\s*[[{]/;
/** Matches a JSON string. The colon marks the name of a member. */
const JSON_STRING = /("(?:[^"\\]|\\.){0,65536}")(\s*:)?/g;
const WORD = /[\w.+@-]{8,}/g;
/** Nine digits are more than a date has. */
const ADDRESS_OR_NUMBER = /.@.|(?:\d-?){9}/;
/** Matches a single address or number, or plain words. Most values are such, and have no parts. */
const INDIVISIBLE = /^(?:[\w.+@-]*\w|[a-z][a-z ]*[a-z])$/;
const PADDING = /^(.)\1{16,}$/s;

export interface RemovedValue {
  readonly source: SourceColumn;
  readonly pattern: string;
  /** A part is a JSON string, an address or a long number inside a text. An excerpt stands for a long value. */
  kind: 'whole' | 'part' | 'excerpt';
  readonly isShort: boolean;
  isTime: boolean;
  /** True if the mask has aimed at the value itself, and has not just deleted its row. */
  isReplaced: boolean;
  /** True if the same row has another value now. Otherwise the row may only have moved. */
  isCertain: boolean;
  /** The numbers of cells of its column that have lost, kept and gained the value. */
  lost: number;
  kept: number;
  gained: number;
}

/** A column from before the mask that has lost values. */
export interface SourceColumn {
  readonly name: string;
  readonly table: PairedTable;
  readonly column: PairedColumn;
  readonly values: Map<string, RemovedValue>;
  sizeBytes: number;
  /** A share has the values whose hashes begin with the same bits, and this is their number. */
  halvings: number;
}

export class RemovedValues {
  readonly sources = new Map<PairedColumn, SourceColumn>();
  #freeBytes: number;
  #share = 0;
  /** The columns that have the share, or null for all. */
  #wanted: ReadonlySet<PairedColumn> | null = null;

  constructor(budgetBytes: number) {
    this.#freeBytes = budgetBytes;
  }

  /** Forgets all values, and collects another share of some sources. Shares are of about the same size. */
  beginShare(share: number, sources: readonly SourceColumn[]): void {
    for (const { values } of this.sources.values()) values.clear();
    this.#freeBytes = Number.POSITIVE_INFINITY;
    this.#share = share;
    this.#wanted = new Set(sources.map(({ column }) => column));
  }

  /** `table` is from before the mask. */
  collect(db: PlainDatabase, table: PairedTable): void {
    const hasKey = sharedKey(table).length > 0;
    let addedRows: number | undefined;
    readCells(db, table, 'changed', ({ column, value, other, hasTwinRow }) => {
      if (this.#wanted?.has(column) === false) return;
      // Dropping a generated column removes nothing, because its inputs remain or are collected themselves.
      if (column.isGenerated && column.twin === null && table.twin !== null) return;
      const [form, replacement] = [searchForm(value), searchForm(other)];
      if (form === '' || (form === replacement && typeof value !== typeof other)) return;
      addedRows ??= rowCount(db, table.twin) - rowCount(db, table);
      const hasShrunk = addedRows < 0;
      // The value of a foreign key belongs to its parent, and is collected there if that loses it.
      if (column.isForeignKey && !hasTwinRow && hasShrunk) return;
      const source = this.#sourceOf(table, column);
      const isNumber = typeof value === 'bigint' || typeof value === 'number';
      const whole = this.#add(
        source,
        patternOf(form),
        'whole',
        form.length < (isNumber ? MIN_NUMBER_CHARS : MIN_INFIX_BYTES),
      );
      if (whole !== null) {
        whole.kind = 'whole';
        whole.isTime = timeOf(value) !== null;
        // A trigger that advances a column such as `updated_at` hides nothing.
        const isTouched = whole.isTime && isPresent(other);
        whole.isReplaced ||= (hasTwinRow || !hasShrunk) && !isTouched;
        // In a table that has grown, the other row with the value may be a copy.
        whole.isCertain ||= hasTwinRow && (hasKey || addedRows > 0);
      }
      for (const [kind, piece] of piecesOf(value, form, other, replacement)) {
        // An excerpt is common only if different values share it.
        if (kind === 'part' || (whole?.lost ?? 1) === 1) this.#add(source, piece, kind, false);
      }
    });
  }

  #sourceOf(table: PairedTable, column: PairedColumn): SourceColumn {
    const source = this.sources.get(column) ?? {
      name: `${table.name}.${column.name}`,
      table,
      column,
      values: new Map(),
      sizeBytes: 0,
      halvings: 0,
    };
    this.sources.set(column, source);
    return source;
  }

  #add(
    source: SourceColumn,
    text: string,
    kind: RemovedValue['kind'],
    isShort: boolean,
  ): RemovedValue | null {
    // A small key says nothing about its row, and other tables have the same numbers.
    if (shareOf(source, text) !== this.#share || (isShort && isNumericKey(source.column, text))) return null;
    if (PADDING.test(text)) return null;
    let value = source.values.get(text);
    if (value === undefined) {
      // A slice of a string would keep the whole string in memory.
      const pattern = kind === 'whole' ? text : Buffer.from(text, 'latin1').toString('latin1');
      value = {
        source,
        pattern,
        kind,
        isShort,
        isTime: DATE_AND_TIME.test(text),
        isReplaced: false,
        isCertain: false,
        lost: 0,
        kept: 0,
        gained: 0,
      };
      source.values.set(pattern, value);
      this.#charge(source, ENTRY_BYTES + pattern.length);
      while (this.#freeBytes < 0) this.#halveLargest();
    }
    value.lost += 1;
    return value;
  }

  #halveLargest(): void {
    const source = [...this.sources.values()].reduce((a, b) => (b.sizeBytes > a.sizeBytes ? b : a));
    source.halvings += 1;
    for (const pattern of source.values.keys()) {
      if (shareOf(source, pattern) === 0) continue;
      source.values.delete(pattern);
      this.#charge(source, -(ENTRY_BYTES + pattern.length));
    }
  }

  #charge(source: SourceColumn, bytes: number): void {
    source.sizeBytes += bytes;
    this.#freeBytes -= bytes;
  }
}

export function isNumericKey({ isPrimaryKey, isForeignKey }: PairedColumn, form: string): boolean {
  return (isPrimaryKey || isForeignKey) && /^\d+$/.test(form);
}

function shareOf({ halvings }: SourceColumn, pattern: string): number {
  // The suffix makes this hash independent of the one in the search's filters.
  return halvings === 0 ? 0 : Math.floor((hashOf(`${pattern}..`) >>> 0) / 2 ** (32 - halvings));
}

/** Returns the milliseconds of a value that looks like a timestamp, or null. */
export function timeOf(value: SqlValue): number | null {
  if (typeof value === 'string') return DATE_AND_TIME.test(value) ? Date.parse(value) : null;
  return typeof value === 'bigint' && UNIX_TIME.test(String(value))
    ? Number(String(value).padEnd(13, '0'))
    : null;
}

export function isPresent(value: SqlValue): boolean {
  return Math.abs((timeOf(value) ?? 0) - Date.now()) < PRESENT_MS;
}

function rowCount(db: PlainDatabase, table: PairedTable | null): number {
  return table === null ? 0 : Number(db.query(`SELECT count(*) FROM ${table.sqlName} NOT INDEXED`)[0]?.[0]);
}

/** Yields the parts and excerpts of a value that its replacement lacks. */
function* piecesOf(
  value: SqlValue,
  form: string,
  other: SqlValue,
  replacement: string,
): Generator<readonly ['part' | 'excerpt', string]> {
  if (form.length <= MAX_PATTERN_BYTES && INDIVISIBLE.test(form)) return;
  const parts = partsOf(value);
  parts.delete(form);
  if (parts.size > 0) for (const part of partsOf(other)) parts.delete(part);
  parts.delete(replacement);
  for (const part of parts) yield ['part', part];
  if (form.length <= MAX_PATTERN_BYTES) return;
  const last = form.length - EXCERPT_BYTES;
  let firstDifference = 0;
  while (firstDifference < last && form[firstDifference] === replacement[firstDifference])
    firstDifference += 1;
  const excerpts = [firstDifference, last >>> 1, last].map((at) => form.slice(at, at + EXCERPT_BYTES));
  for (const excerpt of new Set(excerpts)) if (!replacement.includes(excerpt)) yield ['excerpt', excerpt];
}

function partsOf(value: SqlValue): Set<string> {
  const parts = new Set<string>();
  if (typeof value !== 'string') return parts;
  const add = (part: string): void => {
    const form = searchForm(part);
    if (form.length >= MIN_INFIX_BYTES) parts.add(form.slice(0, MAX_PATTERN_BYTES));
  };
  if (value.length <= MAX_PATTERN_BYTES && value.trim() !== value) add(value.trim());
  for (const word of value.match(WORD) ?? [])
    if (ADDRESS_OR_NUMBER.test(word) && !UNIX_TIME.test(word)) add(word.replace(/\.$/, ''));
  if (!JSON_START.test(value)) return parts;
  try {
    for (const [, string = '', colon] of value.matchAll(JSON_STRING))
      if (colon === undefined) add(JSON.parse(string));
  } catch (error) {
    // The text only began like JSON.
    if (!(error instanceof SyntaxError)) throw error;
  }
  return parts;
}

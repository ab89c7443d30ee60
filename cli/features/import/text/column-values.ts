/** Records which forms of numbers and text a column of a file has, with an example of each. */
import type { SqlValue } from '../../../../compute-node/engine/api.ts';
import { realText } from '../../../../compute-node/sql-client/literals.ts';
import { unescaped } from './export-format.ts';
import { type Mark, readNumber, type WrittenNumber } from './numbers.ts';
import { Spellings } from './spellings.ts';

export interface Example {
  readonly line: number;
  readonly value: string;
}

/** What a number can show about its column. */
export type Trait =
  | 'integer'
  /** An integer that a REAL would round. */
  | 'large'
  | 'real'
  | 'whole-real'
  | 'negative'
  /** It is a string, as every value of a CSV file is, or it is a number in JSON. */
  | 'string'
  | 'native'
  /** It would read back in another form. */
  | 'inexact'
  | 'fraction'
  /** Its fraction is like that of 1.5, like that of 1.10, or like that of no version: 1.05, 1.125. */
  | 'tenths'
  | 'padded'
  | 'decimal'
  /** It is a number only with the other decimal mark, or a different one. */
  | 'misfit'
  | 'two-ways'
  | 'code'
  | 'maybe-code'
  | 'rounded'
  | 'unit';

/** What programs and people write for a missing value. */
const PLACEHOLDER =
  /^\s*(?:|n\.?\/?a\.?|nan|null|nil|none|unknown|missing|tbd|\\N|[-–—?.]+|#[A-Z/0]+[!?]?)\s*$/i;
/** The most different words that are remembered for a column. */
const MAX_WORDS = 8;

export function isPlaceholder(text: string): boolean {
  return PLACEHOLDER.test(text);
}

export function quoted({ value, line }: Example): string {
  return `"${value.length <= 30 ? value : `${value.slice(0, 29)}…`}" (line ${line})`;
}

export class ColumnValues {
  numberCount = 0;
  wordCount = 0;
  /** The first values that are no numbers, with how often each occurs. */
  readonly words = new Map<string, Example & { count: number }>();
  readonly units = new Set<string>();
  /** How its numbers are written, if the point is the decimal mark. */
  readonly spellings = new Spellings();
  /** The types of the values of an export, of which nothing else is recorded. */
  readonly types = new Set<'INTEGER' | 'REAL' | 'TEXT' | 'BLOB'>();
  /** The first text with an apostrophe like those of CSV for spreadsheets, and whether text has any other in front. */
  escaped: Example | null = null;
  hasOwnApostrophe = false;
  /** The traits of numbers without a point or a comma, and those of the others under each decimal mark. */
  readonly #traits: Readonly<Record<Mark | 'any', Map<Trait, Example>>> = {
    any: new Map(),
    '.': new Map(),
    ',': new Map(),
  };

  get isEmpty(): boolean {
    return this.numberCount + this.wordCount === 0;
  }

  /** Returns a number that has the trait if `mark` is the decimal mark. */
  find(trait: Trait, mark: Mark = '.'): Example | undefined {
    return this.#traits[mark].get(trait) ?? this.#traits.any.get(trait);
  }

  /** Records a value. Returns the number that it most likely is, or NaN. */
  add(value: Exclude<SqlValue, null>, line: number): number {
    const example = { line, value: String(value) };
    if (typeof value !== 'string') {
      this.numberCount++;
      this.#note('any', 'native', example);
      this.#noteValue('any', value as bigint | number, example);
      return Number(value);
    }
    const point = readNumber(value, '.');
    const hasMark = /[.,]/.test(value);
    const comma = hasMark && (point === null || !this.find('misfit', ',')) ? readNumber(value, ',') : null;
    const number = point ?? comma;
    if (number === null) {
      this.#addWord(example);
      return Number.NaN;
    }
    this.numberCount++;
    this.#note('any', 'string', example);
    if (point !== null && comma !== null) this.#note('any', 'two-ways', example);
    this.#noteNumber(hasMark ? '.' : 'any', point, example);
    if (hasMark) this.#noteNumber(',', comma, example);
    if (point !== null && !/e/i.test(value)) this.spellings.add(Number(point.value), point.fraction, example);
    return Number(number.value);
  }

  addExported(value: Exclude<SqlValue, null>): void {
    if (value instanceof Uint8Array) this.types.add('BLOB');
    else this.types.add(typeof value === 'string' ? 'TEXT' : typeof value === 'bigint' ? 'INTEGER' : 'REAL');
  }

  #addWord(example: Example): void {
    if (unescaped(example.value) !== example.value) this.escaped ??= example;
    else this.hasOwnApostrophe ||= example.value.startsWith("'");
    this.wordCount++;
    const word = this.words.get(example.value);
    if (word !== undefined) word.count++;
    else if (this.words.size < MAX_WORDS) this.words.set(example.value, { ...example, count: 1 });
  }

  #noteNumber(mark: Mark | 'any', number: WrittenNumber | null, example: Example): void {
    const note = (trait: Trait): void => this.#note(mark, trait, example);
    if (number === null) {
      note('misfit');
      return;
    }
    const { value, fraction, unit } = number;
    this.#noteValue(mark, value, example);
    if (!this.#traits[mark].has('inexact')) {
      // A REAL column keeps whole numbers as integers, which have no negative zero.
      const shown = typeof value === 'bigint' ? String(value) : realText(value + 0);
      if (shown !== example.value) note('inexact');
    }
    if (fraction !== '') note('fraction');
    if (fraction.length === 1) note('tenths');
    else if (/^[1-9]0$/.test(fraction)) note('padded');
    else if (fraction.length > 2 || fraction.startsWith('0')) note('decimal');
    if (number.isCode) note('code');
    if (number.mayBeCode) note('maybe-code');
    if (number.isRounded) note('rounded');
    if (unit !== '') note('unit');
    if (unit !== '' && unit !== '-') this.units.add(unit);
  }

  #noteValue(mark: Mark | 'any', value: bigint | number, example: Example): void {
    const isInteger = typeof value === 'bigint';
    this.#note(mark, isInteger ? 'integer' : 'real', example);
    if (value < 0) this.#note(mark, 'negative', example);
    if (isInteger && !Number.isSafeInteger(Number(value))) this.#note(mark, 'large', example);
    if (Number.isInteger(value)) this.#note(mark, 'whole-real', example);
  }

  #note(mark: Mark | 'any', trait: Trait, example: Example): void {
    if (!this.#traits[mark].has(trait)) this.#traits[mark].set(trait, example);
  }
}

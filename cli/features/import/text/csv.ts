/**
 * A streaming parser for CSV (RFC 4180 and its common variants). An unquoted empty field is null and a quoted
 * one is the empty string, so that the output of the shell's csv mode round-trips.
 */
import { badRequest } from '../../../../src/base/errors.ts';

export interface CsvRow {
  readonly fields: readonly (string | null)[];
  /** The 1-based line on which the row begins. */
  readonly line: number;
}

export interface CsvForm {
  readonly separator: string;
  /**
   * The row terminator. `\n` also consumes a preceding `\r`. A lone `\r` is the classic Mac OS line ending,
   * and is converted to `\n` inside quoted fields.
   */
  readonly newline: '\n' | '\r';
  /** True if spaces before a field are skipped as part of the separator. */
  readonly skipsBlanks: boolean;
  /** True for a one-column table, where an empty line is a row. In other tables, empty lines are skipped. */
  readonly hasOneColumn: boolean;
  /** True if a quoted field keeps its opening quote, with which no other field can begin. */
  readonly marksQuotes?: boolean;
}

const PLAIN_CSV: CsvForm = { separator: ',', newline: '\n', skipsBlanks: false, hasOneColumn: false };

/** Counts how the fields that follow a separator begin. */
interface Leads {
  /** Unquoted fields that begin with a space (`blank`) or without one (`plain`). */
  blank: number;
  plain: number;
  /** Quoted fields that have a space before the quote. */
  blankQuote: number;
}

type Where = 'field-start' | 'bare' | 'quoted' | 'quote-in-quoted' | 'behind-quote';

export class CsvParser {
  readonly leads: Leads = { blank: 0, plain: 0, blankQuote: 0 };
  readonly #form: CsvForm;
  #where: Where = 'field-start';
  #fields: (string | null)[] = [];
  #text = '';
  #line: number;
  #rowLine: number;
  #hasQuotes = false;
  #hasLead = false;

  /** `line` is the number of the first line that will be pushed. */
  constructor(form: CsvForm = PLAIN_CSV, line = 1) {
    this.#form = form;
    this.#line = line;
    this.#rowLine = line;
  }

  push(chunk: string): CsvRow[] {
    const rows: CsvRow[] = [];
    let at = 0;
    while (at < chunk.length) at = this.#step(chunk, at, rows);
    return rows;
  }

  /** Ends the input and returns the last row if it had no trailing newline. */
  end(): CsvRow[] {
    if (this.#where === 'quoted') {
      throw badRequest(`a quoted field in the row at line ${this.#rowLine} is not closed`, {
        nextStep: 'Close the field with ", and double every " inside it.',
      });
    }
    const rows: CsvRow[] = [];
    if (this.#fields.length > 0 || this.#text !== '' || this.#where !== 'field-start') {
      if (this.#where === 'bare' && this.#text.endsWith('\r')) this.#text = this.#text.slice(0, -1);
      const isQuoted = this.#where === 'quote-in-quoted' || this.#where === 'behind-quote';
      this.#fields.push(isQuoted || this.#text !== '' ? this.#text : null);
      this.#emit(rows);
    }
    return rows;
  }

  #step(input: string, at: number, rows: CsvRow[]): number {
    const char = input[at]!;
    switch (this.#where) {
      case 'field-start':
        return this.#begin(char, at);
      case 'bare':
        return this.#bare(input, at, rows);
      case 'quoted': {
        const end = input.indexOf('"', at);
        this.#quoted(input.slice(at, end < 0 ? input.length : end));
        if (end < 0) return input.length;
        this.#where = 'quote-in-quoted';
        return end + 1;
      }
      case 'quote-in-quoted':
        if (char === '"') {
          this.#text += '"';
          this.#where = 'quoted';
          return at + 1;
        }
        this.#where = 'behind-quote';
        return at;
      case 'behind-quote':
        if (char === this.#form.separator || char === this.#form.newline)
          return this.#delimiter(char, at, rows, this.#text);
        if (char === '\r' || char === ' ') return at + 1;
        throw badRequest(`line ${this.#line}: unexpected "${char}" after a closing quote`, {
          nextStep: 'Double every " inside a quoted field.',
        });
    }
  }

  #begin(char: string, at: number): number {
    if (char === ' ' && this.#form.skipsBlanks) {
      this.#hasLead = true;
      return at + 1;
    }
    if (
      this.#fields.length > 0 &&
      char !== this.#form.separator &&
      char !== this.#form.newline &&
      char !== '\r'
    ) {
      if (!this.#hasLead) this.leads.plain += char === '"' ? 0 : 1;
      else if (char === '"') this.leads.blankQuote++;
      else this.leads.blank++;
    }
    if (char !== '"') {
      this.#where = 'bare';
      return at;
    }
    this.#hasQuotes = true;
    if (this.#form.marksQuotes) this.#text = '"';
    this.#where = 'quoted';
    return at + 1;
  }

  #quoted(piece: string): void {
    const text = this.#form.newline === '\r' ? piece.replaceAll('\r', '\n') : piece;
    this.#text += text;
    for (let i = text.indexOf('\n'); i >= 0; i = text.indexOf('\n', i + 1)) this.#line++;
  }

  #bare(input: string, at: number, rows: CsvRow[]): number {
    const { separator, newline } = this.#form;
    let end = at;
    while (end < input.length && input[end] !== separator && input[end] !== newline) end++;
    this.#text += input.slice(at, end);
    if (end === input.length) return end;
    const char = input[end]!;
    if (char === '\n' && this.#text.endsWith('\r')) this.#text = this.#text.slice(0, -1);
    return this.#delimiter(char, end, rows, this.#text === '' ? null : this.#text);
  }

  #delimiter(char: string, at: number, rows: CsvRow[], field: string | null): number {
    this.#fields.push(field);
    this.#text = '';
    this.#where = 'field-start';
    this.#hasLead = false;
    if (char === this.#form.newline) {
      this.#emit(rows);
      this.#line++;
      this.#rowLine = this.#line;
    }
    return at + 1;
  }

  #emit(rows: CsvRow[]): void {
    const [only] = this.#fields;
    const isBlank = this.#fields.length === 1 && !this.#hasQuotes && (only === null || only!.trim() === '');
    if (!isBlank || this.#form.hasOneColumn) rows.push({ fields: this.#fields, line: this.#rowLine });
    this.#fields = [];
    this.#hasQuotes = false;
  }
}

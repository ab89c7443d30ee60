/** Renders the machine-readable modes and `line` mode, which all write each row as it arrives. */
import type { Column, SqlValue } from '../../../compute-node/engine/api.ts';
import { padStart, printable, printableJson } from '../../terminal/width.ts';
import { realText } from '../../../compute-node/sql-client/literals.ts';
import { cellText, rawText } from './values.ts';
import type { Renderer, RenderOptions, Write } from './renderer.ts';

type Row = readonly SqlValue[];

/** The base class for modes that write a header, one piece of text per row, and a footer. */
abstract class RowByRow implements Renderer {
  protected readonly write: Write;
  protected readonly options: RenderOptions;
  protected names: readonly string[] = [];
  #rowsWritten = 0;

  constructor(write: Write, options: RenderOptions) {
    this.write = write;
    this.options = options;
  }

  begin(columns: readonly Column[]): void | Promise<void> {
    this.names = columns.map((column) => column.name);
    this.#rowsWritten = 0;
    const text = this.head();
    if (text !== '') return this.write(text);
  }

  rows(rows: readonly Row[]): void | Promise<void> {
    let text = '';
    for (const row of rows) text += this.row(row, this.#rowsWritten++);
    if (text !== '') return this.write(text);
  }

  end(_isComplete: boolean): void | Promise<void> {
    const text = this.tail(this.#rowsWritten);
    if (text !== '') return this.write(text);
  }

  protected head(): string {
    return '';
  }
  protected abstract row(row: Row, index: number): string;
  protected tail(_rowCount: number): string {
    return '';
  }
}

export class ListRenderer extends RowByRow {
  protected override head(): string {
    return this.options.headers ? `${this.names.map(printable).join(this.options.separator)}\n` : '';
  }

  protected row(row: Row): string {
    const parts = row.map((value) =>
      value === null ? (this.options.nullText ?? '') : printable(rawText(value)),
    );
    return `${parts.join(this.options.separator)}\n`;
  }
}

/** Writes RFC 4180 CSV with `\n` line endings. An empty string is written as `""`, and NULL as nothing. */
export class CsvRenderer extends RowByRow {
  readonly #separator: string;

  constructor(write: Write, options: RenderOptions) {
    super(write, options);
    this.#separator = options.csvSeparator ?? ',';
  }

  protected override head(): string {
    return this.options.headers
      ? `${this.names.map((name) => this.#field(name)).join(this.#separator)}\n`
      : '';
  }

  protected row(row: Row): string {
    const parts = row.map((value) =>
      value === null ? (this.options.nullText ?? '') : this.#field(rawText(value)),
    );
    return `${parts.join(this.#separator)}\n`;
  }

  /** Quotes a field that contains any common separator, so that readers can detect the one in use, or a NUL. */
  #field(text: string): string {
    const isPlain = text !== '' && !/[",;\t|\r\n\0]|^\s|\s$/.test(text) && !text.includes(this.#separator);
    return isPlain ? text : `"${text.replaceAll('"', '""')}"`;
  }
}

/**
 * Writes one JSON array of objects per result, or `[]` if it has no rows. Integers keep all their digits, and
 * blobs are base64.
 */
export class JsonRenderer extends RowByRow {
  #keys: readonly string[] = [];

  override begin(columns: readonly Column[]): void | Promise<void> {
    this.changeColumns(columns);
    return super.begin(columns);
  }

  changeColumns(columns: readonly Column[]): void {
    this.#keys = distinct(columns.map((column) => column.name)).map((name) => printableJson(name));
  }

  protected row(row: Row, index: number): string {
    const members = row.map((value, i) => `${this.#keys[i]}:${jsonValue(value)}`);
    return `${index === 0 ? '[' : ',\n'}{${members.join(',')}}`;
  }

  protected override tail(rowCount: number): string {
    return rowCount === 0 ? '[]\n' : ']\n';
  }
}

function jsonValue(value: SqlValue): string {
  if (value === null) return 'null';
  if (typeof value === 'bigint') return value.toString();
  if (typeof value === 'string') return printableJson(value);
  if (value instanceof Uint8Array) return JSON.stringify(value.toBase64());
  // JSON has no infinity; this overflows to it in every parser.
  if (!Number.isFinite(value)) return value > 0 ? '1e999' : '-1e999';
  return realText(value);
}

/** Renames duplicate names, which would hide each other as keys. The second `a` becomes `a:1`. */
export function distinct(names: readonly string[]): string[] {
  const taken = new Set<string>();
  return names.map((name) => {
    let unique = name;
    for (let i = 1; taken.has(unique); i++) unique = `${name}:${i}`;
    taken.add(unique);
    return unique;
  });
}

/** Writes one `name = value` line per column. */
export class LineRenderer extends RowByRow {
  changeColumns(columns: readonly Column[]): void {
    this.names = columns.map((column) => column.name);
  }

  protected row(row: Row, index: number): string {
    const width = Math.max(...this.names.map((name) => name.length));
    let text = index === 0 ? '' : '\n';
    for (const [i, value] of row.entries()) {
      const shown = cellText(value, this.options.nullText ?? 'NULL');
      const { bold, dim } = this.options.style;
      text += `${bold(padStart(printable(this.names[i] ?? ''), width))} = ${value === null ? dim(shown) : shown}\n`;
    }
    return text;
  }
}

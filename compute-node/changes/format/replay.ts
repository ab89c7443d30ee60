/**
 * The format in which a deployment's applier receives changes. Unlike the public formats, it identifies rows
 * as their table's b-tree does, includes shadow tables and rowids, and preserves the type of every value.
 */
import type { SqlValue } from '../../engine/api.ts';
import type { ChangeEncoder, DecodedChange, DecodedRow, StreamedTable } from './encoder.ts';
import type { NumberEvent, SchemaEvent } from './events.ts';
import { parseLines } from './parse-lines.ts';

/** The values of a table's ordinary columns, followed by the rowid, or by null if the table has none. */
export type ReplayRow = readonly SqlValue[];

export type ReplayChange =
  | {
      readonly kind: 'row';
      readonly table: string;
      readonly before: ReplayRow | null;
      readonly after: ReplayRow | null;
    }
  /** Precedes the first row of each table. */
  | { readonly kind: 'columns'; readonly table: string; readonly columns: readonly string[] }
  | SchemaEvent
  | NumberEvent;

/** A bare number is an integer. */
type Encoded = null | string | number | readonly ['integer' | 'real' | 'blob', string];
type RowLine = readonly [table: string, before: readonly Encoded[] | null, after: readonly Encoded[] | null];

export class ReplayEncoder implements ChangeEncoder {
  readonly problem = null;
  #table: StreamedTable | null = null;

  begin(): void {
    this.#table = null;
  }

  change(change: DecodedChange): string {
    if (change.kind !== 'row') return `${JSON.stringify(change)}\n`;
    const { table } = (change.after ?? change.before) as DecodedRow;
    const line = `${JSON.stringify([table.name, encodeRow(change.before), encodeRow(change.after)])}\n`;
    if (table.name === this.#table?.name) return line;
    this.#table = table;
    const columns = table.columns.map(({ name }) => name);
    return `${JSON.stringify({ kind: 'columns', table: table.name, columns })}\n${line}`;
  }

  end(): string {
    return '';
  }
}

export function parseReplay(chunk: Uint8Array): readonly ReplayChange[] {
  return Array.from(parseLines<RowLine | Exclude<ReplayChange, { kind: 'row' }>>(chunk), (line) => {
    if ('kind' in line) return line;
    const [table, before, after] = line;
    return { kind: 'row', table, before: before?.map(decode) ?? null, after: after?.map(decode) ?? null };
  });
}

function encodeRow(row: DecodedRow | null): readonly Encoded[] | null {
  return row === null ? null : [...row.values, row.rowid].map(encode);
}

function encode(value: SqlValue): Encoded {
  if (typeof value === 'bigint')
    return Number.isSafeInteger(Number(value)) ? Number(value) : ['integer', String(value)];
  if (typeof value === 'number') return ['real', Object.is(value, -0) ? '-0' : String(value)];
  return value instanceof Uint8Array ? ['blob', Buffer.from(value).toString('base64')] : value;
}

function decode(value: Encoded): SqlValue {
  if (typeof value === 'number') return BigInt(value);
  if (value === null || typeof value === 'string') return value;
  const [type, text] = value;
  if (type === 'blob') return new Uint8Array(Buffer.from(text, 'base64'));
  return type === 'real' ? Number(text) : BigInt(text);
}

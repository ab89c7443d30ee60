/**
 * Converts diffs, merges and row restores to the JSON of the admin API. An integer that a JSON number cannot
 * hold exactly becomes `{"integer": "…"}`, and a blob becomes `{"blob": "base64"}`. A real that JSON cannot
 * represent or would change becomes, for example, `{"real": "Infinity"}`. Text that is not UTF-8 becomes
 * `{"blob": "base64", "isText": true}`.
 */
import type { SqlValue } from '../engine/api.ts';
import { encodeExactText, hasEscapedBytes } from '../engine/exact-text.ts';
import type { DiffEvent } from './diff.ts';
import type { NumberChange } from './numbers.ts';
import type { Row } from './side.ts';

export type ToldValue =
  | null
  | number
  | string
  | { readonly integer: string }
  | { readonly real: string }
  | { readonly blob: string; readonly isText?: true };

export type ToldRow = readonly ToldValue[];

/** A change of `user_version`, `application_id` or a table's `autoincrement` counter. */
export interface ToldNumber extends Pick<NumberChange, 'name' | 'table'> {
  readonly before: ToldValue;
  readonly after: ToldValue;
}

export type ToldDiffEvent =
  | {
      readonly kind: 'schema';
      readonly change: 'created' | 'dropped' | 'altered';
      readonly type: string;
      readonly name: string;
      readonly sql: string;
      /** The previous SQL of an altered object, otherwise null. */
      readonly before: string | null;
    }
  | ({ readonly kind: 'number' } & ToldNumber)
  | {
      readonly kind: 'table';
      readonly table: string;
      readonly columns: readonly string[];
      /** The names of the primary key's columns. Empty if rows are identified by rowid. */
      readonly keyColumns: readonly string[];
    }
  | {
      readonly kind: 'insert' | 'update' | 'delete';
      readonly table: string;
      readonly key: ToldRow;
      readonly before: ToldRow | null;
      readonly after: ToldRow | null;
    }
  | Extract<DiffEvent, { kind: 'end' }>;

export function toldDiffEvent(event: DiffEvent): ToldDiffEvent {
  switch (event.kind) {
    case 'schema': {
      const { kind, object } = event.change;
      const before = event.change.kind === 'altered' ? event.change.before.sql.toWellFormed() : null;
      return {
        kind: 'schema',
        change: kind,
        type: object.type,
        name: object.name.toWellFormed(),
        sql: object.sql.toWellFormed(),
        before,
      };
    }
    case 'number':
      return { kind: 'number', ...toldNumber(event.change) };
    case 'table': {
      const { name, columns, keyColumns } = event.table;
      return { kind: 'table', table: name, columns, keyColumns };
    }
    case 'row': {
      const { kind, key, before, after } = event.change;
      const table = event.table.name;
      return {
        kind,
        table,
        key: toldRow(key),
        before: before && toldRow(before),
        after: after && toldRow(after),
      };
    }
    case 'end':
      return event;
  }
}

export function toldNumber({ name, table, before, after }: NumberChange): ToldNumber {
  return { name, table, before: toldValue(before), after: toldValue(after) };
}

export function toldRow(row: Row): ToldRow {
  return row.map(toldValue);
}

function toldValue(value: SqlValue): ToldValue {
  if (typeof value === 'bigint') {
    const number = Number(value);
    return Number.isSafeInteger(number) ? number : { integer: String(value) };
  }
  if (typeof value === 'number') {
    if (Object.is(value, -0)) return { real: '-0' };
    return Number.isFinite(value) ? value : { real: String(value) };
  }
  if (typeof value === 'string' && hasEscapedBytes(value))
    return { blob: Buffer.from(encodeExactText(value)).toString('base64'), isText: true };
  return value instanceof Uint8Array ? { blob: Buffer.from(value).toString('base64') } : value;
}

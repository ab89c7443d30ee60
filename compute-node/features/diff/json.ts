/**
 * Converts diffs, merges and row restores to the JSON of the admin API. An integer that a JSON number cannot
 * hold exactly becomes `{"integer": "…"}`, and a blob becomes `{"blob": "base64"}`. A real that JSON cannot
 * represent or would change becomes, for example, `{"real": "Infinity"}`. Text that is not UTF-8 becomes
 * `{"blob": "base64", "isText": true}`. In a column without a type, which keeps 5 and 5.0 apart, a whole real
 * becomes `{"real": "5.0"}`.
 */
import type { SqlValue } from '../../engine/api.ts';
import { encodeExactText, hasEscapedBytes } from '../../engine/exact-text.ts';
import { affinityOf } from '../../engine/worker/sqlite/table-layout.ts';
import type { DiffEvent } from './diff.ts';
import type { NumberChange } from './numbers.ts';
import type { ComparedTable } from './rows.ts';
import type { Row } from './side.ts';

export type ValueJson =
  | null
  | number
  | string
  | { readonly integer: string }
  | { readonly real: string }
  | { readonly blob: string; readonly isText?: true };

export type RowJson = readonly ValueJson[];

/** A change of `user_version`, `application_id` or a table's `autoincrement` counter. */
export interface NumberJson extends Pick<NumberChange, 'name' | 'table'> {
  readonly before: ValueJson;
  readonly after: ValueJson;
}

export type DiffEventJson =
  | {
      readonly kind: 'schema';
      readonly change: 'created' | 'dropped' | 'altered';
      readonly type: string;
      readonly name: string;
      readonly sql: string;
      /** The previous SQL of an altered object, otherwise null. */
      readonly before: string | null;
    }
  | ({ readonly kind: 'number' } & NumberJson)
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
      readonly key: RowJson;
      readonly before: RowJson | null;
      readonly after: RowJson | null;
    }
  | Extract<DiffEvent, { kind: 'end' }>;

export function diffEventToJson(event: DiffEvent): DiffEventJson {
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
      return { kind: 'number', ...numberToJson(event.change) };
    case 'table': {
      const { name, columns, keyColumns } = event.table;
      return { kind: 'table', table: name, columns, keyColumns };
    }
    case 'row': {
      const { kind, key, before, after } = event.change;
      const { name, columns, keyColumns } = event.table;
      const untyped = untypedColumns(event.table);
      const toJson = (row: Row, names: readonly string[]): RowJson =>
        row.map((value, i) => (untyped.has(names[i] ?? '') ? untypedToJson(value) : valueToJson(value)));
      return {
        kind,
        table: name,
        key: toJson(key, keyColumns),
        before: before && toJson(before, columns),
        after: after && toJson(after, columns),
      };
    }
    case 'end':
      return event;
  }
}

export function numberToJson({ name, table, before, after }: NumberChange): NumberJson {
  return { name, table, before: valueToJson(before), after: valueToJson(after) };
}

export function rowToJson(row: Row): RowJson {
  return row.map(valueToJson);
}

const UNTYPED = new WeakMap<ComparedTable, ReadonlySet<string>>();

/** Returns the columns that have no affinity on at least one side. */
function untypedColumns(table: ComparedTable): ReadonlySet<string> {
  return UNTYPED.getOrInsertComputed(table, () => {
    const columns = table.shapes.flatMap(
      (shape) =>
        shape?.columns.filter(({ declaredType }) => affinityOf(declaredType, shape.isStrict) === 'none') ??
        [],
    );
    return new Set(columns.map(({ name }) => name));
  });
}

/** Converts a value of a column without affinity, whose declaration does not tell a real from an integer. */
export function untypedToJson(value: SqlValue): ValueJson {
  const json = valueToJson(value);
  return typeof value === 'number' && typeof json === 'number' && Number.isInteger(value)
    ? { real: realJson(value) }
    : json;
}

/** Returns the JSON of a finite real, which never looks like an integer. */
export function realJson(value: number): string {
  const text = String(value);
  return /[.e]/.test(text) ? text : `${text}.0`;
}

export function valueToJson(value: SqlValue): ValueJson {
  if (typeof value === 'bigint') {
    const number = Number(value);
    return Number.isSafeInteger(number) ? number : { integer: String(value) };
  }
  if (typeof value === 'number') {
    if (Object.is(value, -0)) return { real: '-0' };
    return Number.isFinite(value) ? value : { real: String(value) };
  }
  if (typeof value === 'string' && hasEscapedBytes(value))
    return { blob: encodeExactText(value).toBase64(), isText: true };
  return value instanceof Uint8Array ? { blob: value.toBase64() } : value;
}

/** Compares the schemas and the metadata numbers of two states. */
import type { SchemaObject } from '../../diff/schema.ts';
import { u32 } from '../../../engine/database-file/sqlite-header.ts';
import type { NumberEvent, SchemaEvent } from '../format/events.ts';
import { changeValue, columnValue } from '../format/tidemark.ts';
import type { Catalog, StoredTable } from './catalog.ts';
import { haveSameKey } from './changed-rows.ts';
import type { StatePages } from './pages.ts';
import { decodeRow } from './records.ts';
import { allCells } from './tree-cursor.ts';

export const SEQUENCES = 'sqlite_sequence';
const HEADER_NUMBERS = [
  ['user_version', 60],
  ['application_id', 68],
] as const;

/** A state's schema, limited to what the stream includes. */
export interface StreamedSchema {
  readonly catalog: Catalog;
  readonly objects: readonly SchemaObject[];
  /** The tables whose rows are streamed, ordered by name. */
  readonly tables: ReadonlyMap<string, StoredTable>;
}

/** Dropped objects come first. A table with a new name or another key counts as dropped and created. */
export function schemaEvents(before: StreamedSchema, after: StreamedSchema): readonly SchemaEvent[] {
  const byName = ({ objects }: StreamedSchema) =>
    new Map(objects.map((object) => [`${object.type} ${object.name}`, object]));
  const [old, now] = [byName(before), byName(after)];
  const isReplaced = ({ table }: SchemaObject): boolean => {
    const [a, b] = [before.tables.get(table), after.tables.get(table)];
    return a !== undefined && b !== undefined ? !haveSameKey(a, b) : a !== b;
  };
  const events: SchemaEvent[] = [];
  for (const [name, object] of [...old].reverse())
    if (!now.has(name) || isReplaced(object)) events.push(schemaEvent('dropped', object, null, before));
  for (const [name, object] of now) {
    const was = old.get(name);
    if (was === undefined || isReplaced(object)) events.push(schemaEvent('created', object, null, after));
    else if (was.sql !== object.sql) events.push(schemaEvent('altered', object, was.sql, after));
  }
  return events;
}

function schemaEvent(
  change: SchemaEvent['change'],
  { type, name, table, sql }: SchemaObject,
  before: string | null,
  { tables }: StreamedSchema,
): SchemaEvent {
  const event: SchemaEvent = { kind: 'schema', change, type, name, table, sql, before };
  const stored = type === 'table' ? tables.get(name) : undefined;
  if (stored === undefined) return event;
  const columns = stored.columns.map((column) => ({
    name: column.name,
    type: column.declaredType,
    default: columnValue(column.initial, column),
  }));
  return { ...event, columns, keyColumns: stored.key.flatMap((index) => columns[index]?.name ?? []) };
}

export function* headerEvents(before: Uint8Array, after: Uint8Array): Generator<NumberEvent> {
  for (const [name, at] of HEADER_NUMBERS) {
    const [old, now] = [u32(before, at) | 0, u32(after, at) | 0];
    if (old !== now) yield { kind: 'number', name, table: null, before: old, after: now };
  }
}

/** Returns the AUTOINCREMENT counters of the streamed tables. */
export function readCounters(
  pages: StatePages,
  { catalog, tables }: StreamedSchema,
): ReadonlyMap<string, bigint> {
  const counters = new Map<string, bigint>();
  const sequences = catalog.tables.get(SEQUENCES);
  if (sequences === undefined) return counters;
  for (const cell of allCells(pages, sequences.tree.rootPage)) {
    const [table, value] = decodeRow(pages, sequences, cell).values;
    if (typeof table === 'string' && typeof value === 'bigint' && tables.has(table))
      counters.set(table, value);
  }
  return counters;
}

export function* counterEvents(
  before: ReadonlyMap<string, bigint>,
  after: ReadonlyMap<string, bigint>,
): Generator<NumberEvent> {
  for (const table of new Set([...before.keys(), ...after.keys()])) {
    const [old, now] = [before.get(table) ?? null, after.get(table) ?? null];
    if (old !== now)
      yield {
        kind: 'number',
        name: 'autoincrement',
        table,
        before: changeValue(old),
        after: changeValue(now),
      };
  }
}

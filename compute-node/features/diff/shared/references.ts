/** Finds the rows to which a row refers by their primary key. */
import { type ComparedTable, textOfRow } from '../rows.ts';
import type { Schema } from '../schema.ts';
import type { Row } from '../side.ts';

export interface Reference {
  readonly parent: string;
  /** Returns the text of the parent's key. */
  keyIn(row: Row): string;
}

export function referencesOf(schema: Schema, { name, columns }: ComparedTable): readonly Reference[] {
  return schema.foreignKeys.flatMap(({ child, parent, from, to }): Reference[] => {
    const key = child === name ? (schema.tables.get(parent)?.keyColumns ?? []) : [];
    const places = key.map((column) => columns.indexOf(from[to.indexOf(column)] ?? ''));
    if (places.length === 0 || places.includes(-1)) return [];
    return [{ parent, keyIn: (row) => textOfRow(places.map((at) => row[at] ?? null)) }];
  });
}

/** Finds a virtual table's shadow tables, and the ordinary tables whose rows it indexes. */
import { isSameName } from '../../../engine/sql/names.ts';
import { shadowOwners, virtualTableOf } from '../../../engine/sql/virtual-table-definition.ts';
import type { Schema, SchemaObject, TableShape } from '../schema.ts';
import { mentions } from '../definitions.ts';

export function shadowsOf({ tables, objects }: Schema, owner: string): readonly TableShape[] {
  const ownerOf = shadowOwners(objects.filter(({ name }) => isSameName(name, owner)));
  return [...tables.values()].filter(({ name }) => ownerOf(name) !== null);
}

/** Returns the table or view from which a full-text index reads its text, or null if there is none. */
export function externalContentOf({ sql }: SchemaObject): string | null {
  return virtualTableOf(sql).options.content || null;
}

/** Returns the triggers that use the virtual table. */
export function triggersOf({ objects }: Schema, { name }: SchemaObject): readonly SchemaObject[] {
  return objects.filter(({ type, sql }) => type === 'trigger' && mentions(sql, name));
}

/** Returns the names of the tables that the virtual table is declared to follow, by its content or by triggers. */
export function indexedTablesOf(schema: Schema, virtual: SchemaObject): readonly string[] {
  const content = externalContentOf(virtual) ?? '';
  const view = schema.objects.find(({ type, name }) => type === 'view' && isSameName(name, content));
  const triggers = triggersOf(schema, virtual);
  return [...schema.tables.keys()].filter(
    (name) =>
      isSameName(name, content) ||
      mentions(view?.sql ?? '', name) ||
      triggers.some(({ table }) => isSameName(table, name)),
  );
}

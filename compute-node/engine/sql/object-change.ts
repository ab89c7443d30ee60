/** Says which table, view or trigger a statement creates, renames or drops. */
import { foldName } from './names.ts';
import { schemaStatementOf } from './schema-statement.ts';
import { triggerOf } from './trigger-definition.ts';

export interface ObjectChange {
  readonly verb: 'CREATE' | 'ALTER' | 'DROP';
  readonly type: 'TABLE' | 'VIEW' | 'TRIGGER';
  /** In lower case, or null if the statement names none. CREATE TEMP names `temp`. */
  readonly schema: string | null;
  readonly name: string;
  /** The name after RENAME TO. */
  readonly newName: string | null;
  /** The table of a new trigger, after its schema if the statement names one. */
  readonly table: readonly string[] | null;
}

/** Returns null for any other statement. */
export function objectChangeOf(sql: string): ObjectChange | null {
  const statement = schemaStatementOf(sql);
  if (statement === null) return null;
  const { verb, type, schema, name, alteration } = statement;
  const newName = alteration?.kind === 'rename-table' ? alteration.newName : null;
  if (type === 'INDEX' || (verb === 'ALTER' && newName === null)) return null;
  const on = verb === 'CREATE' && type === 'TRIGGER' ? triggerOf(sql).on : null;
  const table = on && [on.schema, on.name].filter((part) => part !== null);
  return { verb, type, schema: schema && foldName(schema), name, newName, table };
}

/**
 * Decides which of the standby's triggers fire while it follows. The effects of the live volume's triggers
 * arrive as changes, so those must not fire again. A trigger that only the standby has runs as a TEMP trigger,
 * which keeps a new full-text index current. It sees an update as a delete and an insert, so it may write only
 * to new virtual tables.
 */
import type { SchemaObject } from '../diff/schema.ts';
import { isSameName } from '../engine/sql/names.ts';
import { tokensOf } from '../engine/sql/tokens.ts';
import { cannotFollow, keywordOf } from './sql.ts';

export interface TriggerRequest {
  readonly source: readonly SchemaObject[];
  readonly target: readonly SchemaObject[];
  /** The target's tables that the applier writes, and its virtual tables that the source lacks. */
  readonly followed: readonly string[];
  readonly newVirtualTables: readonly string[];
  /** If true, a trigger that cannot run is skipped instead of refused. */
  readonly isLenient: boolean;
}

export interface TempTrigger {
  readonly name: string;
  readonly sql: string;
}

export function tempTriggers(request: TriggerRequest): readonly TempTrigger[] {
  const { source, target, followed, newVirtualTables, isLenient } = request;
  const isNewVirtual = (table: string): boolean => newVirtualTables.some((name) => isSameName(name, table));
  const arrivesAsChanges = (table: string): boolean =>
    !isNewVirtual(table) &&
    [...followed, ...source.map(({ name }) => name)].some((name) => isSameName(name, table));
  return target.flatMap(({ type, name, table, sql }) => {
    if (type !== 'trigger' || !followed.some((other) => isSameName(other, table))) return [];
    const { event, written } = inspect(sql);
    const isShared = source.some((object) => object.type === 'trigger' && isSameName(object.name, name));
    if (isShared && written.every(arrivesAsChanges)) return [];
    const other = written.find((one) => !isNewVirtual(one));
    if (other !== undefined && !isLenient) {
      throw cannotFollow(
        `green's trigger '${name}' writes to '${other}', and a new trigger may write only to new virtual tables`,
        'Drop the trigger from green, and create it after the deployment has finished.',
      );
    }
    // A trigger that only forbids deletes would forbid updates too.
    if (other !== undefined || (written.length === 0 && event === 'DELETE')) return [];
    return [{ name, sql: sql.replace(/^CREATE\s+TRIGGER/i, 'CREATE TEMP TRIGGER') }];
  });
}

/** Returns the kind of statement that fires the trigger, and the tables that its body writes. */
function inspect(sql: string): { readonly event: string; readonly written: readonly string[] } {
  const tokens = tokensOf(sql);
  const words = tokens.map(keywordOf);
  const eventAt = words.findIndex((word) => word === 'INSERT' || word === 'UPDATE' || word === 'DELETE');
  const written = words.flatMap((word, at) => {
    if (at <= eventAt) return [];
    if (word === 'INTO' || (word === 'FROM' && words[at - 1] === 'DELETE')) return tokens[at + 1]?.text ?? [];
    if (word !== 'UPDATE' || words[at - 1] === 'DO') return [];
    return tokens[words[at + 1] === 'OR' ? at + 3 : at + 1]?.text ?? [];
  });
  return { event: words[eventAt] ?? '', written };
}

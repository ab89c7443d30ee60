/** Lists a schema's triggers in parts, so that the applier can run some of their statements without the others. */
import type { Schema } from '../../diff/schema.ts';
import { isSameName, quoted } from '../../../engine/sql/names.ts';
import {
  type TriggerDefinition,
  type TriggerStatement,
  triggerOf,
} from '../../../engine/sql/trigger-definition.ts';

export interface Trigger extends TriggerDefinition {
  readonly name: string;
  readonly table: string;
}

export function triggersOf({ objects }: Schema): readonly Trigger[] {
  return objects
    .filter(({ type }) => type === 'trigger')
    .map(({ name, table, sql }) => ({ name, table, ...triggerOf(sql) }));
}

export function writes({ written }: TriggerStatement, table: string): boolean {
  return written !== null && isSameName(written, table);
}

/** Only TEMP triggers fire on the applier's connection. */
export function tempTrigger(name: string, when: string, statements: readonly string[]): string {
  return `CREATE TEMP TRIGGER ${quoted(name)} ${when}\nBEGIN ${statements.map((sql) => `${sql};`).join('\n')} END`;
}

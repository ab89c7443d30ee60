/**
 * Decides which statements of the standby's triggers run while it follows. Most do not: the effects of the live
 * volume's triggers arrive as changes, and a new trigger takes effect with the switch, as if the migration had run
 * then. Two kinds do run: statements that write to an index which the standby maintains, and the checks in new
 * INSERT triggers.
 */
import type { Schema } from '../../diff/schema.ts';
import { isSameName } from '../../../engine/sql/names.ts';
import { keywordOf, namesIn } from '../../../engine/sql/syntax.ts';
import { raisesIn, tokensIn, type TriggerStatement } from '../../../engine/sql/trigger-definition.ts';
import { contentTriggers, type PlannedIndex } from './indexes.ts';
import { findTable } from './inspect.ts';
import { cannotFollow, hasName, ownOption } from './sql.ts';
import type { FollowedTable } from './table-plan.ts';
import { type Trigger, tempTrigger, triggersOf, writes } from './trigger-syntax.ts';

export interface TriggerRequest {
  readonly source: Schema;
  readonly target: Schema;
  readonly tables: readonly FollowedTable[];
  readonly indexes: readonly PlannedIndex[];
}

export interface TriggerPlan {
  /** The names of the target's triggers that take effect while it follows. */
  readonly fired: readonly string[];
  /** The statements that create the applier's triggers. */
  readonly setup: readonly string[];
  /** The followed tables, each after those that its triggers read. */
  readonly ordered: readonly FollowedTable[];
}

export function planTriggers({ source, target, tables, indexes }: TriggerRequest): TriggerPlan {
  const writesIndex = (statement: TriggerStatement, way: PlannedIndex['follows']): boolean =>
    indexes.some(({ name, follows }) => follows === way && writes(statement, name));
  const known = triggersOf(source).map(({ name }) => name);
  const all = triggersOf(target).filter(({ table }) => findTable(target, table) !== undefined);
  const running = all.flatMap((trigger): readonly Trigger[] => {
    const isNewCheck = trigger.event === 'INSERT' && !hasName(known, trigger.name);
    const statements = trigger.statements.filter((statement) => {
      if (statement.written !== null) return writesIndex(statement, 'triggers');
      // RAISE(IGNORE) skips the rest of an AFTER trigger, but skips the row in a BEFORE trigger.
      const isSkip = raisesIn(statement.tokens).includes('IGNORE');
      return isSkip ? trigger.timing === 'AFTER' : isNewCheck;
    });
    return statements.length === 0 ? [] : [{ ...trigger, statements }];
  });
  const replaced = all.filter(({ statements }) => statements.some((one) => writesIndex(one, 'content')));
  return {
    fired: [...new Set([...running, ...replaced].map(({ name }) => name))],
    setup: [
      ...[...running, ...missingUpdateTriggers(running)].map(({ name, timing, event, scope, statements }) =>
        tempTrigger(
          name,
          `${timing} ${event} ${scope}`,
          statements.map(({ sql }) => sql),
        ),
      ),
      ...indexes.filter(({ follows }) => follows === 'content').flatMap(contentTriggers),
    ],
    ordered: inOrder(tables, running),
  };
}

/** If an index has triggers only for a table's deletes and inserts, an update runs both. */
function missingUpdateTriggers(triggers: readonly Trigger[]): readonly Trigger[] {
  return triggers.flatMap((trigger): readonly Trigger[] => {
    const has = (event: string, index: string): boolean =>
      triggers.some(
        (other) =>
          other.event === event &&
          isSameName(other.table, trigger.table) &&
          other.statements.some((statement) => writes(statement, index)),
      );
    const statements = trigger.statements.filter(
      ({ written }) =>
        written !== null && has('INSERT', written) && has('DELETE', written) && !has('UPDATE', written),
    );
    if (statements.length === 0) return [];
    const timing = trigger.event === 'DELETE' ? 'BEFORE' : 'AFTER';
    return [{ ...trigger, name: `_tidemark_as_update_${trigger.name}`, timing, event: 'UPDATE', statements }];
  });
}

function inOrder(tables: readonly FollowedTable[], triggers: readonly Trigger[]): readonly FollowedTable[] {
  const ordered: FollowedTable[] = [];
  const seen = new Set<FollowedTable>();
  const visit = (table: FollowedTable): void => {
    if (seen.has(table)) return;
    seen.add(table);
    const read = triggers
      .filter((trigger) => trigger.event === 'INSERT' && isSameName(trigger.table, table.target.name))
      .flatMap((trigger) => namesIn(tokensIn(trigger)));
    for (const other of read.length === 0 ? [] : tables) if (hasName(read, other.target.name)) visit(other);
    ordered.push(table);
  };
  for (const table of tables) visit(table);
  return ordered;
}

/** Throws if a trigger of green maintains data that only green has, because that data would silently go stale. */
export function refuseStaleData(
  green: Schema,
  tables: readonly FollowedTable[],
  declaredOwn: readonly string[],
): void {
  const followed = (name: string): FollowedTable | undefined =>
    tables.find(({ target }) => isSameName(target.name, name));
  for (const { name, table, statements } of triggersOf(green)) {
    if (followed(table) === undefined) continue;
    for (const { written, tokens } of statements) {
      if (written === null || isSameName(written, table) || hasName(declaredOwn, written)) continue;
      const other = followed(written);
      if (other === undefined && findTable(green, written) !== undefined) {
        throw cannotFollow(
          `green's trigger '${name}' writes to '${written}', but does not fire before the switch`,
          `Pass ${ownOption(written)} if that table may miss blue's writes until then, or compute it with --map.`,
        );
      }
      const isUpdate = tokens.some((token) => keywordOf(token) === 'UPDATE');
      const column = other?.unmapped.find((one) => isUpdate && hasName(namesIn(tokens), one));
      if (column === undefined) continue;
      throw cannotFollow(
        `green's trigger '${name}' writes to the new column '${column}' of '${written}', but does not fire before the switch`,
        'Compute the column with --map, or drop the trigger from green and create it after the deployment has finished.',
      );
    }
  }
}

/**
 * Refuses an index that green's triggers fill from rows whose changes they miss. The migration filled it from the
 * rows as they were, so it would differ from an index that was filled after blue's writes.
 */
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { TableShape } from '../../diff/schema.ts';
import { foldName, isSameName } from '../../../engine/sql/names.ts';
import { fillersOf, hasSameFillers, namesReadBy } from '../plan/indexes.ts';
import { columnNames, type SideSchema } from '../plan/inspect.ts';
import type { ApplyPlan } from '../plan/plan.ts';
import { hasName, OR_MIGRATE, ownOption } from '../plan/sql.ts';
import type { Trigger } from '../plan/trigger-syntax.ts';
import type { Migration } from './migration.ts';

export class StaleIndex extends TidemarkError {
  readonly index: string;

  constructor(index: string, table: string, missed: string) {
    super(
      'UNSUPPORTED',
      `green's index '${index}' is filled from table '${table}', but no trigger keeps it current when ${missed}`,
      {
        nextStep: `Create that trigger in green, or pass ${ownOption(index)} if the index may miss such changes. ${OR_MIGRATE}`,
      },
    );
    this.index = index;
  }
}

export function refuseStaleIndexes(
  { indexes, tables }: ApplyPlan,
  { blue, green }: Migration,
  declaredOwn: readonly string[],
): void {
  for (const { name, follows, mustMatchContent } of indexes) {
    if (follows !== 'triggers' || mustMatchContent || hasName(declaredOwn, name)) continue;
    // What these triggers miss, they miss in blue too.
    if (hasSameFillers(blue, green, name)) continue;
    const fillers = fillersOf(green, name);
    for (const { target } of tables) {
      const missed = missedChange(green, fillers, target);
      if (missed === null) continue;
      throw new StaleIndex(name, target.name, missed);
    }
  }
}

/** Describes a change of the table that affects the index's entries and fires no trigger for it, or returns null. */
function missedChange(green: SideSchema, fillers: readonly Trigger[], table: TableShape): string | null {
  const ofTable = (event: string): readonly Trigger[] =>
    fillers.filter((one) => one.event === event && isSameName(one.table, table.name));
  const readers = fillers
    .filter(({ event }) => event === 'INSERT')
    .filter(
      (one) => isSameName(one.table, table.name) || namesReadBy(green, [one]).has(foldName(table.name)),
    );
  const hasInsertTrigger = fillers.some(({ event }) => event === 'INSERT');
  if (!hasInsertTrigger && fillers.some((one) => isSameName(one.table, table.name)))
    return 'a row is inserted';
  if (readers.length === 0) return null;
  const [inserts, updates, deletes] = [ofTable('INSERT'), ofTable('UPDATE'), ofTable('DELETE')];
  if (inserts.length > 0 && deletes.length === 0) return 'a row is deleted';
  // The applier then runs both for an update (plan/triggers.ts).
  if (inserts.length > 0 && updates.length === 0) return null;
  const read = namesReadBy(green, readers);
  const column = columnNames(table).find(
    (name) =>
      read.has(foldName(name)) &&
      !table.keyColumns.includes(name) &&
      !updates.some((one) => firesFor(one, name) && namesReadBy(green, [one]).has(foldName(name))),
  );
  if (column !== undefined) return `column '${column}' changes`;
  // A joined row that refers to the indexed row arrives after it.
  const isChild = readers.some((one) => refersTo(green, table.name, one.table));
  return inserts.length === 0 && isChild ? 'a row is inserted' : null;
}

function firesFor({ columns }: Trigger, column: string): boolean {
  return columns === null || hasName(columns, column);
}

function refersTo({ foreignKeys }: SideSchema, child: string, parent: string): boolean {
  return foreignKeys.some((key) => isSameName(key.child, child) && isSameName(key.parent, parent));
}

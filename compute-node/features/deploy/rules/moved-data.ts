/** Refuses a plan under which green may miss blue's writes to data that the migration has moved or copied. */
import { declaredColumns, optionFor } from '../../diff/identity/declarations.ts';
import type { TableShape } from '../../diff/schema.ts';
import { storesData } from '../plan/indexes.ts';
import { columnNames, findTable } from '../plan/inspect.ts';
import type { ApplyPlan } from '../plan/plan.ts';
import { cannotFollow, hasName, mapOption, OR_MIGRATE, ownOption, shownName } from '../plan/sql.ts';
import type { FollowRequest } from './follow.ts';
import type { Migration } from './migration.ts';

/**
 * A new table without a map misses blue's later writes. If it replaces a dropped table or column, `finish` would
 * destroy the only copy of those writes. An empty table is refused too, because the old one may have been empty.
 */
export function refuseMovedData(
  { own, unread, tables }: ApplyPlan,
  { blue, green, moved }: Migration,
  request: FollowRequest,
): void {
  const undeclared = own.filter((name) => !hasName(request.own, name));
  for (const [old, name] of moved) {
    if (!undeclared.includes(name)) continue;
    throw cannotFollow(
      `blue's table '${old}' is named '${name}' in green, and another table has taken its name`,
      `Pass ${mapOption('--map', name, '*', old)} if '${name}' should get blue's writes, or ${ownOption(name)} if it should not. Add ${ownOption(old)} if the new '${old}' should not get them.`,
    );
  }
  const [name] = undeclared;
  if (name === undefined) return;
  const dropped = unread.flatMap((one) => findTable(blue, one) ?? []);
  const columns = columnNames(findTable(green, name) as TableShape).join();
  const old = dropped.find((table) => columnNames(table).join() === columns) ?? dropped[0];
  if (old !== undefined) {
    throw cannotFollow(
      `green has a new table '${name}' and lacks blue's table '${old.name}', which may be a renamed table`,
      `Pass ${mapOption('--map', name, '*', old.name)} if it is, or ${ownOption(name)} if it is not.`,
    );
  }
  for (const { source } of tables.filter((table) => !table.source.isShadow)) {
    const copied = tables.flatMap((table) => (table.source === source ? [...table.origins] : []));
    const column = columnNames(source).find(
      (one) =>
        !copied.some(([heir, { copyOf, reads }]) => copyOf === one || (heir === one && reads.includes(one))),
    );
    if (column === undefined) continue;
    throw cannotFollow(
      `green has a new table '${name}' and lacks column '${column}' of table '${source.name}', whose values may have moved there`,
      `Pass ${mapOption('--map', name, '…', source.name)} if they have, or ${ownOption(name)} if they have not. If no map can compute that table, run the migration with \`tidemark migrate\`.`,
    );
  }
}

/** The rows of a new table may have been computed from blue's, and would then miss blue's later writes. */
export async function refuseFilledTables(
  { own, indexes }: ApplyPlan,
  migration: Migration,
  request: FollowRequest,
): Promise<void> {
  const unfollowed = indexes.filter(
    (index) => index.follows === 'nothing' && !index.mustMatchContent && storesData(index),
  );
  for (const name of [...own, ...unfollowed.map((index) => index.name)]) {
    if (hasName(request.own, name) || !(await migration.hasFilled(name))) continue;
    const follow = own.includes(name)
      ? `Pass ${mapOption('--map', name, '…', 'TABLE')} if its rows are computed from one table of blue`
      : 'Create the triggers that keep it current';
    throw cannotFollow(
      `the migration has filled the new table '${name}', which would miss blue's later writes`,
      `${follow}, or pass ${ownOption(name)} if it does not depend on blue's rows. ${OR_MIGRATE}`,
    );
  }
}

/**
 * Refuses a column of a renamed table that may itself have been renamed. The schema history covers only tables that
 * kept their names, so the map must read the column, or `--drop` must name it.
 */
export function refuseRenamedColumns(
  { tables }: ApplyPlan,
  { blue, green }: Migration,
  { drops = [] }: FollowRequest,
): void {
  const dropped = declaredColumns({ renames: [], drops }, blue);
  for (const { source, target, unmapped } of tables) {
    const [added] = unmapped;
    if (added === undefined || findTable(green, source.name) !== undefined) continue;
    const origins = tables.flatMap((table) => (table.source === source ? [...table.origins.values()] : []));
    const column = columnNames(source).find(
      (name) =>
        !origins.some(({ reads }) => reads.includes(name)) &&
        !dropped.some((one) => one.table === source.name && one.column === name),
    );
    if (column === undefined) continue;
    throw cannotFollow(
      `no map reads column '${column}' of table '${source.name}', which may have been renamed to '${added}' in '${target.name}'`,
      `Add ${shownName(column)} AS ${shownName(added)} to the map if it was, or pass ${optionFor({ table: source.name, column, fate: null })} if it was dropped.`,
    );
  }
}

/** Finds out whether the standby has data that only it attaches to the rows of a table. */
import { defaultOf } from '../../diff/defaults.ts';
import { sqlSide } from '../../diff/engine-side.ts';
import { type DiffSide, queryOne } from '../../diff/side.ts';
import type { EngineConnection, SqlValue } from '../../../engine/api.ts';
import { isSameName, quoted } from '../../../engine/sql/names.ts';
import type { GuardedKey } from '../plan/guarded-keys.ts';
import { defaultedColumns, type FollowedTable, hasVolatileDefault } from '../plan/table-plan.ts';

/** That is a value which a new row would not get, or a reference from data that does not follow. It reads all rows. */
export async function hasOwnData(
  connection: EngineConnection,
  table: FollowedTable,
  foreignKeys: readonly GuardedKey[],
): Promise<boolean> {
  const side = sqlSide(connection);
  const { target, volatile } = table;
  const defaulted = defaultedColumns(table);
  if (volatile.length > 0 || defaulted.some(hasVolatileDefault)) return true;
  for (const column of defaulted) {
    const value = await defaultOf(side, target, column);
    if (await hasRow(side, target.name, `${quoted(column.name)} IS NOT ? COLLATE BINARY`, [value]))
      return true;
  }
  for (const { child, parent, from, isLocal } of foreignKeys) {
    const isSet = from.map((column) => `${quoted(column)} NOT NULL`).join(' AND ');
    if (isLocal && isSameName(parent, target.name) && (await hasRow(side, child, isSet, []))) return true;
  }
  return false;
}

async function hasRow(
  side: DiffSide,
  table: string,
  condition: string,
  args: readonly SqlValue[],
): Promise<boolean> {
  return (
    (await queryOne(side, `SELECT 1 FROM main.${quoted(table)} WHERE ${condition} LIMIT 1`, args)).length > 0
  );
}

/** Selects the standby's foreign keys that the applier must enforce itself (apply/foreign-keys.ts). */
import type { TableShape } from '../../diff/schema.ts';
import type { ForeignKey } from '../../../engine/sql/foreign-keys.ts';
import { isSameName } from '../../../engine/sql/names.ts';
import { columnNames, findTable, type SideSchema } from './inspect.ts';
import { hasName } from './sql.ts';
import { copiedColumn, type FollowedTable } from './table-plan.ts';

export interface GuardedKey extends ForeignKey {
  readonly childTable: TableShape;
  /** True if the referring values exist only in the standby. */
  readonly isLocal: boolean;
}

/** Returns the target's foreign keys, except those that an equivalent key of the source already guarantees. */
export function guardedKeys(
  source: SideSchema,
  target: SideSchema,
  tables: readonly FollowedTable[],
): readonly GuardedKey[] {
  const followed = (name: string): FollowedTable | undefined =>
    tables.find((table) => isSameName(table.target.name, name));
  const copies = (table: FollowedTable, columns: readonly string[], originals: readonly string[]): boolean =>
    columns.length === originals.length &&
    columns.every((column, at) => {
      const isGenerated = !hasName(columnNames(table.target), column);
      return isSameName((isGenerated ? column : copiedColumn(table, column)) ?? '', originals[at] ?? '');
    });
  return target.foreignKeys.flatMap((key): readonly GuardedKey[] => {
    const [child, parent] = [followed(key.child), followed(key.parent)];
    const childTable = findTable(target, key.child);
    const isInherited =
      child !== undefined &&
      parent !== undefined &&
      parent.map?.hasFilter !== true &&
      parent.missingRows + child.extraRows === 0 &&
      source.foreignKeys.some(
        (other) =>
          isSameName(other.child, child.source.name) &&
          isSameName(other.parent, parent.source.name) &&
          copies(child, key.from, other.from) &&
          copies(parent, key.to, other.to),
      );
    if (isInherited || childTable === undefined) return [];
    const isLocal = child === undefined || key.from.some((column) => hasName(child.unmapped, column));
    return [withoutForeignActions({ ...key, childTable, isLocal }, child)];
  });
}

/** Removes the ON DELETE and ON UPDATE actions that would delete or change data that comes from the source. */
function withoutForeignActions(key: GuardedKey, child: FollowedTable | undefined): GuardedKey {
  if (child === undefined) return key;
  if (!key.from.every((column) => hasName(child.unmapped, column)))
    return { ...key, onDelete: 'NO ACTION', onUpdate: 'NO ACTION' };
  return key.onDelete === 'CASCADE' ? { ...key, onDelete: 'NO ACTION' } : key;
}

/** Selects the live volume's foreign keys through which an update of one row changes the primary key of another. */
import type { TableShape } from '../../diff/schema.ts';
import { isSameName } from '../../engine/sql/names.ts';
import { findTable, type SideSchema } from './inspect.ts';
import { hasName } from './sql.ts';

export interface KeyReference {
  readonly child: string;
  readonly parent: string;
  /** The positions of the child's columns, and of the parent's columns to which they refer. */
  readonly from: readonly number[];
  readonly to: readonly number[];
}

export function keyReferences(source: SideSchema): readonly KeyReference[] {
  return source.foreignKeys.flatMap((key): readonly KeyReference[] => {
    const [child, parent] = [findTable(source, key.child), findTable(source, key.parent)];
    if (child === undefined || parent === undefined) return [];
    if (!key.from.some((name) => hasName(child.keyColumns, name))) return [];
    const [from, to] = [positionsIn(child, key.from), positionsIn(parent, key.to)];
    // A changed row does not include its generated columns.
    if (from.length !== to.length || [...from, ...to].includes(-1)) return [];
    return [{ child: child.name, parent: parent.name, from, to }];
  });
}

function positionsIn({ columns }: TableShape, names: readonly string[]): readonly number[] {
  return names.map((name) => columns.findIndex((column) => isSameName(column.name, name)));
}

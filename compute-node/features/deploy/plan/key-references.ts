/** Selects the live volume's foreign keys through which an update of one row changes the primary key of another. */
import { columnNames, findTable, type SideSchema } from './inspect.ts';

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
    if (!key.from.some((name) => child.keyColumns.includes(name))) return [];
    const from = key.from.map((name) => columnNames(child).indexOf(name));
    const to = key.to.map((name) => columnNames(parent).indexOf(name));
    // A changed row does not include its generated columns.
    if (from.length !== to.length || [...from, ...to].includes(-1)) return [];
    return [{ child: child.name, parent: parent.name, from, to }];
  });
}

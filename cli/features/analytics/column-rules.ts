/** Reads from a table's definition how SQLite compares the values of each column. */
import { definitionOf } from '../../../compute-node/engine/sql/table-definition.ts';
import { type Affinity, affinityOf } from '../../../compute-node/engine/worker/sqlite/table-layout.ts';

export interface ColumnRules {
  readonly affinity: Affinity;
  /** Its name in upper case. */
  readonly collation: string;
}

export function rulesReader(createTable: string): (name: string, declaredType: string) => ColumnRules {
  const { columns, isStrict } = definitionOf(createTable);
  return (name, declaredType) => ({
    affinity: affinityOf(declaredType, isStrict),
    collation: columns.find((column) => column.name === name)?.collation?.toUpperCase() ?? 'BINARY',
  });
}

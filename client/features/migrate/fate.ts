/** Follows a table and its columns through a migration's statements. */
import { foldName, isSameName, schemaStatementOf } from '../../../compute-node/engine/sql/api.ts';
import type { ObservedStatement } from './copied-columns.ts';

export interface Fate {
  /** The names under which the table's rows may be found, the likeliest first. A dropped table has none, unless it was copied. */
  readonly names: readonly string[];
  /** The new name of each column that was neither dropped nor left out of a rebuild's copy. */
  readonly columns: ReadonlyMap<string, string>;
  readonly isRebuilt: boolean;
}

export function fateOf(
  statements: readonly ObservedStatement[],
  table: string,
  columnNames: readonly string[],
): Fate {
  let names = [table];
  let isRebuilt = false;
  const columns = new Map(columnNames.map((name) => [name, name]));
  /** The columns that were read to fill another table. */
  const copied = new Set<string>();
  const isTable = (other: string): boolean => names.some((name) => isSameName(name, other));
  for (const { sql, reads } of statements) {
    for (const read of reads)
      if (names.some((name) => isSameName(name, read.table))) copied.add(foldName(read.column));
    const statement = schemaStatementOf(sql);
    if (statement?.type !== 'TABLE' || !isTable(statement.name)) continue;
    const { verb, alteration } = statement;
    if (alteration?.kind === 'rename-table') names = [alteration.newName];
    else if (alteration?.kind === 'rename-column' || alteration?.kind === 'drop-column') {
      const [old] = [...columns].find(([, name]) => isSameName(name, alteration.column)) ?? [];
      if (old === undefined) continue;
      if (alteration.kind === 'drop-column') columns.delete(old);
      else columns.set(old, alteration.newName);
    } else if (verb === 'DROP') {
      if (copied.size === 0) return { names: [], columns, isRebuilt };
      for (const [old, name] of columns) if (!copied.has(foldName(name))) columns.delete(old);
      names = [...new Set([...names, table])];
      copied.clear();
      isRebuilt = true;
    }
  }
  return { names, columns, isRebuilt };
}

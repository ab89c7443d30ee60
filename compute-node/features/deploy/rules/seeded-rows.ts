/** Finds the rows that a migration has added to tables that follow. Green keeps them if `--seeded` says so. */
import { isSameName } from '../../../engine/sql/names.ts';
import { cannotFollow, hasName, OR_MIGRATE, ownOption, seededOption } from '../plan/sql.ts';
import type { FollowedTable } from '../plan/table-plan.ts';
import type { Migration } from './migration.ts';

/** Returns the number of added rows by green's table. Throws UNSUPPORTED unless `declared` names those tables. */
export async function seededRows(
  tables: readonly FollowedTable[],
  migration: Migration,
  declared: readonly string[],
): Promise<Record<string, number>> {
  const unknown = declared.find((name) => !tables.some(({ target }) => isSameName(target.name, name)));
  if (unknown !== undefined)
    throw cannotFollow(
      `--seeded names '${unknown}', but no such table of green follows`,
      'Correct the name.',
    );
  const seeded = new Map<string, number>();
  for (const table of tables) {
    const count = await migration.addedRows(table);
    if (table.map?.recipe !== undefined) {
      // The rows that the statements have deleted may hide those that they have added.
      if (hasName(declared, table.target.name)) seeded.set(table.target.name, Math.max(1, count));
      continue;
    }
    if (count <= 0) continue;
    const { name, keyColumns } = table.target;
    const added = `the migration has added ${count === 1 ? 'a row' : `${count} rows`} to table '${name}'`;
    if (keyColumns.length === 0) {
      throw cannotFollow(
        `${added}, which has no primary key to tell them from blue's rows`,
        `Pass ${ownOption(name)} if blue does not write to that table. ${OR_MIGRATE}`,
      );
    }
    if (!hasName(declared, name)) {
      throw cannotFollow(
        `${added}, which blue lacks`,
        `Pass ${seededOption(name)} if what it added does not depend on other rows, or ${ownOption(name)} if blue does not write to that table. ${OR_MIGRATE}`,
      );
    }
    seeded.set(name, count);
  }
  return Object.fromEntries(seeded);
}

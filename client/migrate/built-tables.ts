/** Asks SQLite which tables a folder of migrations builds from nothing, by following it in an empty database. */
import { SqlFailure } from '../../compute-node/engine/api.ts';
import { foldName } from '../../compute-node/engine/sql/api.ts';
import { EmptyCopy } from '../../compute-node/features/deploy/online/api.ts';
import { closing } from '../../src/base/cleanup.ts';
import { writesRows } from './formats/effects.ts';
import type { Migration } from './formats/format.ts';
import { upEffectsOf } from './twins.ts';

const MISSING_TABLE = /^no such table: (?:main\.)?(.+)$/s;

/**
 * Maps the name of each table, in lower case, to the migration that first leaves it behind. A table that the folder
 * uses before it has created it is left out, because the folder then rebuilds a table that it expects to find.
 */
export async function builtTables(migrations: readonly Migration[]): Promise<ReadonlyMap<string, Migration>> {
  using copy = closing(await EmptyCopy.open([]));
  const built = new Map<string, Migration>();
  const expected = new Set<string>();
  for (const migration of migrations) {
    for (const effect of upEffectsOf(migration)) {
      try {
        if (writesRows(effect)) copy.accessesOf(effect.sql);
        else copy.change(effect.sql);
      } catch (error) {
        if (!(error instanceof SqlFailure)) throw error;
        const missing = MISSING_TABLE.exec(error.message)?.[1];
        if (missing !== undefined) expected.add(foldName(missing));
      }
    }
    for (const { id, name } of copy.tables()) {
      const table = foldName(name);
      if (id.startsWith('main.') && !expected.has(table)) built.getOrInsert(table, migration);
    }
  }
  return built;
}

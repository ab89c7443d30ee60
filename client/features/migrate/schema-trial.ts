/** Asks SQLite what migrations make of a schema, by following them in a database without rows. */
import { SqlFailure } from '../../../compute-node/engine/api.ts';
import { foldName } from '../../../compute-node/engine/sql/api.ts';
import { EmptyCopy, SCHEMA_QUERY } from '../../../compute-node/features/deploy/online/api.ts';
import { closing } from '../../../src/base/cleanup.ts';
import { queryOne, type Rows, type SqlConnection } from '../../remote/connection.ts';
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
    for (const failure of follow(copy, migration)) {
      const missing = MISSING_TABLE.exec(failure)?.[1];
      if (missing !== undefined) expected.add(foldName(missing));
    }
    for (const { id, name } of copy.tables()) {
      const table = foldName(name);
      if (id.startsWith('main.') && !expected.has(table)) built.getOrInsert(table, migration);
    }
  }
  return built;
}

/** Returns the result of a query on the schema that the volume would have after the migrations. */
export async function queryAfter(
  volume: SqlConnection,
  migrations: readonly Migration[],
  query: string,
): Promise<Rows> {
  using copy = closing(await EmptyCopy.open([]));
  // The shadow tables of a virtual table fail here, because they already exist.
  for (const [, sql] of await queryOne(volume, SCHEMA_QUERY)) failureOf(() => copy.change(String(sql)));
  for (const migration of migrations) follow(copy, migration);
  return copy.queryRows(query);
}

/** Changes the schema, and only prepares the statements that write rows. Returns the errors, which do not stop it. */
function follow(copy: EmptyCopy, migration: Migration): readonly string[] {
  return upEffectsOf(migration).flatMap(
    (effect) =>
      failureOf(() => (writesRows(effect) ? copy.accessesOf(effect.sql) : copy.change(effect.sql))) ?? [],
  );
}

function failureOf(work: () => unknown): string | null {
  try {
    work();
    return null;
  } catch (error) {
    if (error instanceof SqlFailure) return error.message;
    throw error;
  }
}

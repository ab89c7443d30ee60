/** Notices the foreign keys that a migration leaves without a parent table. SQLite accepts them, and fails later writes. */
import { foldName, verbOf } from '../../compute-node/engine/sql/api.ts';
import { queryOne, type SqlConnection } from './connection.ts';
import type { MigrationStatement } from './script.ts';

const DANGLING_KEYS = `SELECT DISTINCT s.name, k."table" FROM sqlite_schema s, pragma_foreign_key_list(s.name, 'main') k
  WHERE s.type = 'table' AND s.rootpage > 0 AND lower(k."table") NOT IN (SELECT lower(name) FROM sqlite_schema WHERE type = 'table')`;

/** Call it before the statements. The returned function describes each key that has begun to dangle since. */
export async function watchDanglingKeys(
  connection: SqlConnection,
  statements: readonly MigrationStatement[],
): Promise<() => Promise<readonly string[]>> {
  if (!statements.some(({ sql }) => /^(?:CREATE|ALTER|DROP)$/.test(verbOf(sql)))) return async () => [];
  const describe = async (): Promise<string[]> =>
    (await queryOne(connection, DANGLING_KEYS)).map(
      ([child, parent]) =>
        `a foreign key of table ${child} refers to table ${parent}, which does not exist, so inserts fail while foreign keys are on. Create that table, or rebuild ${child} with the right key.`,
    );
  const before = new Set((await describe()).map(foldName));
  return async () => (await describe()).filter((text) => !before.has(foldName(text)));
}

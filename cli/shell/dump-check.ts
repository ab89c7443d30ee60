/**
 * Checks the foreign keys of a dump before it commits. A dump turns them off while it loads, so it could otherwise
 * bring the rows of an application that never enforced them into a volume that does.
 */
import { verbOf } from '../../compute-node/engine/sql/words.ts';
import { query, type SqlClient, StatementError } from '../../compute-node/sql-client/sql-client.ts';
import { badRequest } from '../../src/base/errors.ts';

const IS_ENFORCING_AND_EMPTY =
  'SELECT 1 FROM pragma_foreign_keys WHERE foreign_keys AND NOT EXISTS (SELECT 1 FROM sqlite_schema)';

/** Call it before the dump's first statement. A load into a volume with tables is a script like any other. */
export async function needsKeyCheck(client: SqlClient): Promise<boolean> {
  return client.isAutocommit && (await query(client, IS_ENFORCING_AND_EMPTY)).length > 0;
}

export function isCommit(sql: string): boolean {
  return /^(?:COMMIT|END)$/.test(verbOf(sql));
}

/** Rolls the open transaction back and throws if its rows violate a foreign key. */
export async function checkKeys(client: SqlClient): Promise<void> {
  const fault = client.isAutocommit ? null : await firstFault(client);
  if (fault === null) return;
  await query(client, 'ROLLBACK');
  await query(client, 'PRAGMA foreign_keys = ON');
  throw badRequest(`the dump violates its foreign keys, which this volume enforces: ${fault}`, {
    nextStep:
      'Nothing was loaded. If the application runs without them, first run `tidemark volumes set NAME --foreign-keys off`. To enforce them after the load, run `PRAGMA foreign_keys = OFF` before the dump.',
  });
}

async function firstFault(client: SqlClient): Promise<string | null> {
  try {
    const [row] = await query(client, 'SELECT "table", parent FROM pragma_foreign_key_check LIMIT 1');
    return row === undefined ? null : `a row of ${row[0]} refers to a missing row of ${row[1]}`;
  } catch (error) {
    if (error instanceof StatementError && /foreign key mismatch/.test(error.error.message))
      return error.error.message;
    throw error;
  }
}

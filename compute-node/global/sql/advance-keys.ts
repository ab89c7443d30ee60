/**
 * Advances every AUTOINCREMENT counter after a promotion. The old primary region may have issued keys that were not
 * replicated. Its rows can be merged later only if the new primary region does not issue the same keys.
 */
import { runQueries } from '../../diff/engine-side.ts';
import type { Engine } from '../../engine/api.ts';

/**
 * Adds the counters of tables that never had a row. The LIKE may also match a table without AUTOINCREMENT, whose
 * counter SQLite ignores.
 */
const ADD_MISSING = `INSERT INTO sqlite_sequence (name, seq)
  SELECT name, 0 FROM sqlite_schema
  WHERE type = 'table' AND sql LIKE '%autoincrement%' AND name NOT IN (SELECT name FROM sqlite_sequence WHERE name IS NOT NULL)`;
const ADVANCE = 'UPDATE sqlite_sequence SET seq = seq + ?1 WHERE seq <= 9223372036854775807 - 2 * ?1';

/** Repeating it after a crash only leaves a larger gap. */
export async function advanceKeys(engine: Engine, gap: number): Promise<void> {
  const connection = await engine.connect({ readonly: false, isInternal: true });
  try {
    const [found] = await runQueries(connection, [
      { sql: "SELECT 1 FROM sqlite_schema WHERE name = 'sqlite_sequence'", args: [] },
    ]);
    if (found?.length === 0) return;
    await runQueries(connection, [
      { sql: 'BEGIN IMMEDIATE', args: [] },
      { sql: ADD_MISSING, args: [] },
      { sql: ADVANCE, args: [BigInt(gap)] },
      { sql: 'COMMIT', args: [] },
    ]);
  } finally {
    await connection.close();
  }
}

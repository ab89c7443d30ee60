/**
 * Finds an index that libSQL would compute differently, so that it would miss rows in a copy of the volume's pages.
 * It prints a REAL with 15 digits where Tidemark prints up to 17.
 */
import { type Engine, SqlFailure } from '../../engine/api.ts';
import type { IndexedReals, IndexedValue } from '../../engine/sql/indexed-reals.ts';
import { quoted } from '../../engine/sql/names.ts';
import { tryQueries } from '../diff/engine-side.ts';

/** A gRPC message is cut after 300 characters. */
const MAX_NAME_CHARS = 64;

/** Returns a query with a row if a value has another text in libSQL. It reads the whole table. */
export function differenceQuery(table: string, { sql, where }: IndexedValue): string {
  return `SELECT 1 FROM main.${quoted(table)} WHERE CASE WHEN (${where}) AND typeof(${sql}) = 'real'
    THEN CAST(${sql} AS TEXT) <> printf('%!.15g', ${sql}) END LIMIT 1`;
}

/** Returns a sentence about the first such index, or null if the rows give libSQL the same entries. */
export async function findDifferingIndex(
  engine: Engine,
  indexes: readonly IndexedReals[],
): Promise<string | null> {
  if (indexes.length === 0) return null;
  const connection = await engine.connect({ readonly: true, isInternal: true });
  try {
    for (const { index, table, operands } of indexes) {
      for (const operand of operands) {
        const sql = differenceQuery(table, operand);
        const [result] = await tryQueries(connection, [{ sql, args: [] }], 'strong');
        // An operand can fail on rows for which the index does not compute it, or need a function that is missing.
        if (result?.error && result.error.code !== 'SQLITE_ERROR') throw new SqlFailure(result.error);
        if (result?.rows.length)
          return `${index.slice(0, MAX_NAME_CHARS)} depends on the text of a REAL, which libSQL prints with fewer digits, so it would miss rows there`;
      }
    }
    return null;
  } finally {
    await connection.close();
  }
}

/**
 * Defines one side of a comparison: a read point's pages, and SQL queries over them. Neither ever changes.
 */
import type { SqlValue } from '../../engine/api.ts';
import type { Query, Row } from '../../engine/volume/queries.ts';
import type { PointPages } from '../../timelines/changed-pages/point-pages.ts';

export type { Query, Row };

export interface DiffSide extends PointPages {
  /** Runs read-only statements in order and returns the rows of each. Rejects with the first failure. */
  query(statements: readonly Query[]): Promise<readonly (readonly Row[])[]>;
}

export async function queryOne(
  side: DiffSide,
  sql: string,
  args: readonly SqlValue[] = [],
): Promise<readonly Row[]> {
  const [rows] = await side.query([{ sql, args }]);
  return rows ?? [];
}

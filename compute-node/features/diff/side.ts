/**
 * Defines one side of a comparison: a read point's pages, and SQL queries over them. Neither ever changes.
 */
import type { SqlValue } from '../../engine/api.ts';

export interface DiffSide {
  /** Returns the pages in the requested order, with null for a page that was never written on this side. */
  readPages(pages: readonly number[]): Promise<readonly (Uint8Array | null)[]>;
  /** Runs read-only statements in order and returns the rows of each. Rejects with the first failure. */
  query(statements: readonly Query[]): Promise<readonly (readonly Row[])[]>;
}

export interface Query {
  readonly sql: string;
  readonly args: readonly SqlValue[];
}

export type Row = readonly SqlValue[];

export async function queryOne(
  side: DiffSide,
  sql: string,
  args: readonly SqlValue[] = [],
): Promise<readonly Row[]> {
  const [rows] = await side.query([{ sql, args }]);
  return rows ?? [];
}

/** The statements about vector indexes and libSQL's graphs that SQLite cannot prepare or run as written. */
import type { HookedHandle, Prepared, RefusedStatement } from '../../engine/worker/handle/hooks.ts';
import { createVectorIndex } from './create-index.ts';
import { createsVectorIndex } from './index-definition.ts';
import {
  createsGraphTable,
  fillsGraphTable,
  mayCreateGraphTable,
  missingGraphTable,
} from './libsql-graph.ts';

/** A dump fills the tables of libSQL's graph, which were never created here. */
export function skipFillingOfGraph(refused: RefusedStatement, handle: HookedHandle): Prepared | null {
  const table = handle.role === 'schema' ? missingGraphTable(refused.error.message) : null;
  if (table === null) return null;
  if (!fillsGraphTable(handle.queryRows.bind(handle), refused.readText(), table)) throw refused.error;
  return refused.skip();
}

/** Creates a vector index, or skips a table of libSQL's graph. Returns false for any other change. */
export function runVectorChange(sql: string, handle: HookedHandle): boolean {
  if (createsVectorIndex(sql)) return handle.keepingCounts(() => createVectorIndex(handle, sql));
  return mayCreateGraphTable(sql) && createsGraphTable(handle.queryRows.bind(handle), sql);
}

/** Lets a script drop, if it exists, a table or a view of its own that has the name of a series function. */
import { schemaStatementOf } from '../../engine/sql/schema-statement.ts';
import type { Prepared, RefusedStatement } from '../../engine/worker/handle/hooks.ts';
import { SERIES_NAMES } from './series.ts';

/** SQLite takes the function for a table that exists, and refuses to drop it. */
export function skipDropOfSeries(refused: RefusedStatement): Prepared | null {
  if (!SERIES_NAMES.some((name) => refused.error.message === `table ${name} may not be dropped`)) return null;
  return schemaStatementOf(refused.readText())?.isConditional ? refused.skip() : null;
}

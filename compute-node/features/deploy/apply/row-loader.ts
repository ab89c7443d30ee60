/**
 * Loads the pages of rows that the applier is about to write, many at a time. The applier would wait for each in
 * turn, and could then not keep up with scattered writes to a table that exceeds the page cache. Loading is only
 * a hint, so a statement that fails is ignored.
 */
import { type Query, resultsOfSteps } from '../../../engine/volume/queries.ts';
import type { EngineConnection, Step } from '../../../engine/api.ts';

/** The first group is small, because it only finds out whether the rows are cached. */
const FIRST_GROUP_ROWS = 16;
const GROUP_ROWS = 128;
/** If fewer of a group's rows miss, the rest is probably cached, or so dense that read-ahead serves it better. */
const LEAST_MISSING_SHARE = 0.25;
/** Each pass gets one level further down, in an index and then in its table. */
const MAX_PASSES = 8;

/** `probe` is a connection with `isProbe`. Each query reads one row. */
export async function loadRows(probe: EngineConnection, queries: readonly Query[]): Promise<void> {
  for (let from = 0, size = FIRST_GROUP_ROWS; from < queries.length; from += size, size = GROUP_ROWS) {
    const group = queries.slice(from, from + size).map(stepOf);
    let missed = await missedOf(probe, group);
    const isCold = missed.length >= LEAST_MISSING_SHARE * group.length;
    for (let pass = 1; pass < MAX_PASSES && missed.length > 0; pass += 1)
      missed = await missedOf(probe, missed);
    if (!isCold) return;
  }
}

async function missedOf(probe: EngineConnection, steps: readonly Step[]): Promise<readonly Step[]> {
  const results = await resultsOfSteps(probe, steps, 'snapshot');
  return steps.filter((_, at) => results[at]?.error?.code === 'SQLITE_INTERRUPT');
}

function stepOf({ sql, args }: Query): Step {
  return { statement: { sql, args, namedArgs: [], wantRows: false }, condition: null };
}

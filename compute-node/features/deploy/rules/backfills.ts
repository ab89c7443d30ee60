/**
 * Refuses a new column whose default is random or the time, if the migration has filled it with other values. Blue's
 * later rows would get the default instead, and `verify` cannot tell what such a default should have been.
 */
import { stored } from '../../diff/defaults.ts';
import type { TableColumn, TableShape } from '../../diff/schema.ts';
import type { EngineConnection } from '../../../engine/api.ts';
import { quoted } from '../../../engine/sql/names.ts';
import { affinityOf } from '../../../engine/worker/sqlite/table-layout.ts';
import { cannotFollow, mapOption, runAll, shownName } from '../plan/sql.ts';
import { defaultedColumns, type FollowedTable, hasVolatileDefault } from '../plan/table-plan.ts';
import { atTime, isRandomSql } from '../../diff/volatile.ts';

/** The default is evaluated this often, at times that are spread over the migration. */
const SAMPLES = 256;
/** The migration may have run on a compute node whose clock differs by this much. */
const CLOCK_SKEW_SECONDS = 5;

/** The migration ran after `startMicros`. */
export async function refuseBackfills(
  green: EngineConnection,
  tables: readonly FollowedTable[],
  startMicros: number,
): Promise<void> {
  for (const table of tables) {
    for (const column of defaultedColumns(table).filter(hasVolatileDefault)) {
      if (!(await isBackfilled(green, table, column, startMicros))) continue;
      const { target, source } = table;
      throw cannotFollow(
        `the migration has filled column '${column.name}' of table '${target.name}' with other values than its default, which blue's later rows would get`,
        `Compute it as the migration did, with ${mapOption('--map', target.name, `*, … AS ${shownName(column.name)}`, source.name)}, or run the migration with \`tidemark migrate\`.`,
      );
    }
  }
}

async function isBackfilled(
  green: EngineConnection,
  { target, origins }: FollowedTable,
  column: TableColumn,
  startMicros: number,
): Promise<boolean> {
  const value = `${quoted(column.name)} COLLATE BINARY`;
  const isRandomDefault = isRandomSql(column.defaultSql ?? '');
  const isUnlike = `
    SELECT sum(typeof(${value}) NOT IN (SELECT typeof(v) FROM _tidemark_samples) AND
               (SELECT count(DISTINCT typeof(v)) = 1 FROM _tidemark_samples)
            OR ${isRandomDefault ? hasOtherLength(value) : isOutOfRange(value)})`;
  // One statement gives all rows the same time, which another column may have too.
  const varies = isRandomDefault ? 'TRUE' : `min(${value}) < max(${value})`;
  const isCopy = [...origins.keys()].map((other) => `${varies} AND min(${value} IS ${quoted(other)})`);
  const [evidence = []] = await runAll(
    green,
    `${samplesOf(target, column, startMicros)} ${[isUnlike, ...isCopy].join()} FROM ${quoted(target.name)}`,
  );
  return evidence.some((found) => Number(found) > 0);
}

/** Returns a WITH clause for values `v` of the default, each with the `previous` one in time. */
function samplesOf({ isStrict }: TableShape, column: TableColumn, startMicros: number): string {
  const first = Math.floor(startMicros / 1e6) - CLOCK_SKEW_SECONDS;
  const duration = `unixepoch() + ${CLOCK_SKEW_SECONDS} - ${first}`;
  const time = `datetime(${first} + (${duration}) * _tidemark_step / ${SAMPLES}, 'unixepoch')`;
  return `WITH RECURSIVE
    _tidemark_steps(_tidemark_step) AS (
      SELECT 0 UNION ALL SELECT _tidemark_step + 1 FROM _tidemark_steps WHERE _tidemark_step < ${SAMPLES}),
    _tidemark_values(step, raw) AS MATERIALIZED (
      SELECT _tidemark_step, (${atTime(column.defaultSql ?? '', time)}) FROM _tidemark_steps),
    _tidemark_samples(v, previous) AS MATERIALIZED (
      SELECT v, lag(v) OVER (ORDER BY step)
        FROM (SELECT step, ${stored('raw', affinityOf(column.declaredType, isStrict))} AS v FROM _tidemark_values))`;
}

/** This is evidence only if all samples are texts or blobs of one length. */
function hasOtherLength(value: string): string {
  return `length(${value}) <> (SELECT max(length(v)) FROM _tidemark_samples
    HAVING min(length(v)) = max(length(v)) AND min(typeof(v) IN ('text', 'blob')))`;
}

/** This is evidence only if the default rises with the time, as a time of day does not. */
function isOutOfRange(value: string): string {
  const bound = (which: string): string =>
    `(SELECT ${which}(v) FROM _tidemark_samples HAVING NOT max(v < previous))`;
  return `${value} NOT BETWEEN ${bound('min')} AND ${bound('max')}`;
}

/**
 * Runs a migration's own statements on rows that arrive from blue. Each stage of a recipe gets TEMP tables with the
 * definitions that the statement saw, so SQLite supplies the affinities, collations, defaults and checks.
 *
 * Invariant: the tables hold one of blue's rows at a time, so a row's result never depends on the step in which it arrives.
 */
import type { Recipe, RecipeStage } from '../../../../src/register/deployment.ts';
import { type Query, type Row, runQueries } from '../../../engine/volume/queries.ts';
import type { ReplayRow } from '../../changes/format/replay.ts';
import { isSameValue } from '../../diff/rows.ts';
import type { TableShape } from '../../diff/schema.ts';
import type { EngineConnection } from '../../../engine/api.ts';
import { quoted } from '../../../engine/sql/names.ts';
import { asTemporary } from '../../../engine/sql/table-definition.ts';
import { columnNames } from './inspect.ts';
import type { ParsedMap } from './maps.ts';
import { pick, placeholders, runAll } from './sql.ts';
import { tempTrigger } from './trigger-syntax.ts';

/** Limits the size of a request to the SQL thread. */
const BATCH_STATEMENTS = 2_000;

/** Describes a recipe to the code that plans maps. In its SQL, NULL stands for each computed value. */
export function outlineOf(recipe: Recipe): ParsedMap {
  const { source, columns, hasFilter } = recipe;
  const results = columns.map(({ name, copyOf, reads, isVolatile }) => ({
    ...{ name, copyOf, isVolatile, mentions: reads },
    sql: `${copyOf === null ? 'NULL' : quoted(copyOf)} AS ${quoted(name)}`,
  }));
  const from = `FROM ${quoted(source)}`;
  const afterSelect = `${results.map(({ sql }) => sql).join() || 'NULL'} ${from}`;
  return { source, afterSelect, functions: [], results, from, hasFilter, recipe };
}

/** Returns true if an update cannot change what the recipe's seeds do, so that it needs no check against them. */
export function sparesSeeds(
  { stages }: Recipe,
  source: TableShape,
  before: ReplayRow,
  after: ReplayRow,
): boolean {
  const changed = [...columnNames(source), 'rowid'].filter(
    (_, at) => !isSameValue(before[at] ?? null, after[at] ?? null),
  );
  return stages.every(
    ({ seeds, seedReads }) => seeds === undefined || seedReads?.every((name) => !changed.includes(name)),
  );
}

export function withoutSeeds(recipe: Recipe): Recipe {
  return { ...recipe, stages: recipe.stages.map(({ seeds: _, ...stage }) => stage) };
}

/** Returns for each row its rowid and the recipe's columns, or null if the statements leave the row out. */
export async function runRecipe(
  connection: EngineConnection,
  { stages, columns }: Recipe,
  source: TableShape,
  rows: readonly ReplayRow[],
): Promise<readonly (Row | null)[]> {
  const neededBy = (stage: number): readonly string[] =>
    (stages[stage]?.loads ?? columns).map(({ from }) => from);
  const positions = neededBy(0).map((name) => [...columnNames(source), 'rowid'].indexOf(name));
  let current: readonly (Row | null)[] = rows.map((row) => pick(row, positions));
  // The rollback removes the TEMP tables.
  await runAll(connection, 'PRAGMA foreign_keys = OFF', 'BEGIN');
  try {
    for (const [at, stage] of stages.entries()) {
      const remaining = current.filter((row) => row !== null);
      const results = (await runStage(connection, stage, neededBy(at + 1), remaining)).values();
      current = current.map((row) => row && (results.next().value ?? null));
    }
  } finally {
    if (!connection.isAutocommit) await runAll(connection, 'ROLLBACK');
  }
  return current.map((row, at) => row && [rows[at]?.at(-1) ?? null, ...row]);
}

async function runStage(
  connection: EngineConnection,
  { table, loads, statements, into, seeds }: RecipeStage,
  results: readonly string[],
  rows: readonly Row[],
): Promise<readonly (Row | undefined)[]> {
  const query = (text: string): Query => ({ sql: text, args: [] });
  const tables = into === undefined ? [table] : [table, into];
  const names = tables.map(({ name }) => `temp.${quoted(name)}`);
  const setup = tables.map(({ definition }) => asTemporary(definition));
  // Before an insert, SQLite shows a rowid that it has yet to choose as -1.
  if (into?.needsKey)
    setup.push(
      tempTrigger('_tidemark_key', `BEFORE INSERT ON ${names[1]} WHEN new._rowid_ = -1`, [
        "SELECT RAISE(ABORT, 'its key is NULL or -1, so its number may depend on other rows')",
      ]),
    );
  const values = `(${loads.map(({ name }) => quoted(name)).join()}) VALUES (${placeholders(loads.length)})`;
  const load = `INSERT OR ABORT INTO ${names[0]} ${loads.length === 0 ? 'DEFAULT VALUES' : values}`;
  const loadOf = (row: Row): Query => ({ sql: load, args: row.slice(0, loads.length) });
  const select = query(`SELECT ${results.map(quoted).join() || 'NULL'} FROM ${names.at(-1)}`);
  const rest = [...statements.map(query), select, ...names.map((name) => query(`DELETE FROM ${name}`))];
  await runAll(connection, ...setup);
  const migrated: (Row | undefined)[] = [];
  const batchRows = Math.ceil(BATCH_STATEMENTS / (rest.length + 1));
  for (let first = 0; first < rows.length; first += batchRows) {
    const batch = rows.slice(first, first + batchRows);
    const queries = batch.flatMap((row) => [loadOf(row), ...rest]);
    const outcomes = await runQueries(connection, queries);
    migrated.push(...outcomes.filter((_, at) => queries[at] === select).map(([row]) => row));
  }
  if (seeds !== undefined && rows.length > 0) {
    await runAll(connection, ...seeds);
    for (let first = 0; first < rows.length; first += BATCH_STATEMENTS)
      await runQueries(connection, rows.slice(first, first + BATCH_STATEMENTS).map(loadOf));
  }
  await runAll(connection, ...names.map((name) => `DROP TABLE ${name}`));
  return migrated;
}

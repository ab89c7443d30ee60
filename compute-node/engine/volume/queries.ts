/** Runs Tidemark's own statements on a connection, and collects their rows. */
import {
  type BatchEvent,
  type EngineConnection,
  type RunOptions,
  type SqlError,
  SqlFailure,
  type SqlValue,
  type Step,
} from '../api.ts';

export interface Query {
  readonly sql: string;
  readonly args: readonly SqlValue[];
}

export type Row = readonly SqlValue[];

/** Returns each statement's rows. Throws at the first failure. */
export async function runQueries(
  connection: EngineConnection,
  statements: readonly Query[],
): Promise<readonly (readonly Row[])[]> {
  const results = await tryQueries(connection, statements, 'strong');
  for (const { error } of results) if (error !== null) throw new SqlFailure(error);
  return results.map(({ rows }) => rows);
}

export interface QueryResult {
  readonly rows: Row[];
  affectedRows: number;
  error: SqlError | null;
}

/** Runs the statements up to the first that fails. The results of the later ones are empty. */
export function tryQueries(
  connection: EngineConnection,
  statements: readonly Query[],
  consistency: RunOptions['consistency'],
): Promise<readonly QueryResult[]> {
  return resultsOfSteps(connection, statements.map(stepOf), consistency);
}

/** Returns the result of each step. That of a step whose condition did not hold is empty. */
export async function resultsOfSteps(
  connection: EngineConnection,
  steps: readonly Step[],
  consistency: RunOptions['consistency'],
): Promise<readonly QueryResult[]> {
  const results = steps.map((): QueryResult => ({ rows: [], affectedRows: 0, error: null }));
  const at = (step: number): QueryResult => results[step] as QueryResult;
  let current = 0;
  const onEvent = (event: BatchEvent): void => {
    if (event.kind === 'step-begin') current = event.step;
    else if (event.kind === 'rows') at(current).rows.push(...event.rows);
    else if (event.kind === 'step-end') at(event.step).affectedRows = event.affectedRows;
    else if (event.kind === 'step-error') at(event.step).error = event.error;
  };
  await connection.run(steps, { onEvent, consistency });
  return results;
}

/** Returns a step that runs only if the previous one succeeded, and returns byte-exact text (exact-text.ts). */
export function stepOf({ sql, args }: Query, index: number): Step {
  const condition = index === 0 ? null : ({ kind: 'ok', step: index - 1 } as const);
  return { statement: { sql, args, namedArgs: [], wantRows: true, hasExactText: true }, condition };
}

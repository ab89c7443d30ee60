/**
 * Implements one side of a comparison on an open read point. Pages come from its log client, and SQL runs on
 * a connection to its engine.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import type { Lsn } from '../../../src/log/lsn.ts';
import { toPageNumber } from '../../../src/log/lsn.ts';
import type { PageVersion } from '../../../src/messages/pages.ts';
import {
  type BatchEvent,
  type Engine,
  type EngineConnection,
  type RunOptions,
  type SqlError,
  SqlFailure,
  type Step,
} from '../../engine/api.ts';
import type { DiffSide, Query, Row } from './side.ts';
import { stoppedBy } from './stopped-connection.ts';

/** The part of a volume's log that is needed to read pages at a fixed read point. */
export interface PointLog {
  readonly vdl: Lsn;
  readPages(at: Lsn, pages: readonly ReturnType<typeof toPageNumber>[]): Promise<readonly PageVersion[]>;
}

export interface OpenSide {
  readonly side: DiffSide;
  close(): Promise<void>;
}

export async function openEngineSide(
  log: PointLog,
  engine: Engine,
  signal?: AbortSignal,
  hasClientSql = false,
): Promise<OpenSide> {
  const connection = stoppedBy(
    signal,
    await engine.connect({ readonly: true, isInternal: true, hasClientSql }),
  );
  const readPages: DiffSide['readPages'] = async (pages) => {
    signal?.throwIfAborted();
    const versions = await log.readPages(log.vdl, pages.map(toPageNumber));
    return versions.map(({ data }) => (data.length === 0 ? null : data));
  };
  return { side: { ...sqlSide(connection), readPages }, close: () => connection.close() };
}

/** Returns a side for SQL only, on a connection whose view of the database may change. */
export function sqlSide(connection: EngineConnection): DiffSide {
  return {
    query: (statements) => runQueries(connection, statements),
    readPages: () => Promise.reject(new TidemarkError('INTERNAL', 'only a read point has pages to read')),
  };
}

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

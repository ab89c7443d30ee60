/**
 * Implements one side of a comparison on an open read point. Pages come from its log client, and SQL runs on
 * a connection to its engine.
 */
import { TidemarkError } from '../../src/base/errors.ts';
import type { Lsn } from '../../src/log/lsn.ts';
import { toPageNumber } from '../../src/log/lsn.ts';
import type { PageVersion } from '../../src/messages/pages.ts';
import { type Engine, type EngineConnection, type BatchEvent, SqlFailure, type Step } from '../engine/api.ts';
import type { DiffSide, Query, Row } from './side.ts';

/** The part of a volume's log that is needed to read pages at a fixed read point. */
export interface PointLog {
  readonly vdl: Lsn;
  readPages(at: Lsn, pages: readonly ReturnType<typeof toPageNumber>[]): Promise<readonly PageVersion[]>;
}

export class EngineSide implements DiffSide {
  readonly #log: PointLog;
  readonly #connection: EngineConnection;

  private constructor(log: PointLog, connection: EngineConnection) {
    this.#log = log;
    this.#connection = connection;
  }

  static async open(log: PointLog, engine: Engine): Promise<EngineSide> {
    return new EngineSide(log, await engine.connect({ readonly: true, isInternal: true }));
  }

  async readPages(pages: readonly number[]): Promise<readonly (Uint8Array | null)[]> {
    const versions = await this.#log.readPages(this.#log.vdl, pages.map(toPageNumber));
    return versions.map(({ data }) => (data.length === 0 ? null : data));
  }

  query(statements: readonly Query[]): Promise<readonly (readonly Row[])[]> {
    return runQueries(this.#connection, statements);
  }

  close(): Promise<void> {
    return this.#connection.close();
  }
}

/** Returns a side for SQL only, on a connection whose view of the database may change. */
export function sqlSide(connection: EngineConnection): DiffSide {
  return {
    query: (statements) => runQueries(connection, statements),
    readPages: () => Promise.reject(new TidemarkError('INTERNAL', 'only a read point has pages to read')),
  };
}

/** Returns each statement's rows, with byte-exact text (exact-text.ts). Throws at the first failure. */
export async function runQueries(
  connection: EngineConnection,
  statements: readonly Query[],
): Promise<readonly (readonly Row[])[]> {
  const results: Row[][] = statements.map(() => []);
  let failure: SqlFailure | null = null;
  let current = 0;
  const onEvent = (event: BatchEvent): void => {
    if (event.kind === 'step-begin') current = event.step;
    else if (event.kind === 'rows') results[current]?.push(...event.rows);
    else if (event.kind === 'step-error') failure ??= new SqlFailure(event.error);
  };
  const steps = statements.map(({ sql, args }, index): Step => {
    const condition = index === 0 ? null : ({ kind: 'ok', step: index - 1 } as const);
    return { statement: { sql, args, namedArgs: [], wantRows: true, hasExactText: true }, condition };
  });
  await connection.run(steps, { onEvent, consistency: 'strong' });
  if (failure !== null) throw failure;
  return results;
}

/**
 * Implements one side of a comparison on an open read point. Pages come from its log client, and SQL runs on
 * a connection to its engine.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import type { Lsn } from '../../../src/log/lsn.ts';
import { toPageNumber } from '../../../src/log/lsn.ts';
import type { PageVersion } from '../../../src/messages/pages.ts';
import type { Engine, EngineConnection } from '../../engine/api.ts';
import { runQueries } from '../../engine/volume/queries.ts';
import type { DiffSide } from './side.ts';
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

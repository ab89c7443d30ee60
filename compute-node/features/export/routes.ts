/** Exports a volume, or a point in time of it, as a database file. */
import type { ServerResponse } from 'node:http';
import { closing, deferred } from '../../../src/base/cleanup.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import type { Lsn, VolumeId } from '../../../src/log/lsn.ts';
import { splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import type { Engine } from '../../engine/api.ts';
import { tryQueries } from '../../engine/volume/queries.ts';
import type { ComputeNode } from '../../node.ts';
import { drained, flagParameter } from '../../server/admin/http.ts';
import { route, type RouteContext, Streamed } from '../../server/admin/route.ts';
import { readCloneOrigin } from '../../timelines/origin.ts';
import { refuseUnprovenExport } from '../embedded-replicas/libsql/unproven-indexes.ts';
import { sqleanCallsIn } from '../sqlean/catalog.ts';

export const EXPORT_ROUTES = {
  // NAME may be VOLUME@WHEN. `?as-is=true` accepts indexes that libSQL may compute differently.
  'GET /-/volumes/NAME/database': route({
    what: 'exports the volume as a SQLite file',
    need: { volume: 'read' },
    present: true,
    accesses: { NAME: 'export' },
    forward: 'primary',
    audit: true,
    query: ['as-is'],
    handle: (context) => new Streamed((response) => exportDatabase(context, response)),
  }),
};

async function exportDatabase(
  { node, name, search, client, signal }: RouteContext,
  response: ServerResponse,
): Promise<void> {
  const isAsIs = flagParameter(search, 'as-is') === true;
  const { engine, volume, mayBeClone, readPoint, release } = await exportSource(node, name, client.tenant);
  using _ = deferred(release);
  let lsn = readPoint();
  const pages = (): AsyncIterable<Uint8Array> => {
    lsn = readPoint();
    return engine.exportDatabase();
  };
  let functions: readonly string[] = [];
  // The headers go out with the first chunk, so an export that fails before it gets an error response.
  const begin = (length: number): void => {
    response.writeHead(200, {
      'content-type': 'application/vnd.sqlite3',
      'content-length': length,
      'tidemark-lsn': String(lsn),
      ...(functions.length === 0 ? {} : { 'tidemark-sqlean-functions': functions.join(',') }),
    });
  };
  const chunks = mayBeClone
    ? node.features.previews.scrubbedExports.of(name, volume, pages, signal)
    : pages();
  for await (const chunk of chunks) {
    // Waiting for this before the export has taken its read point would make `lsn` too old.
    if (!response.headersSent) {
      if (!isAsIs) await refuseUnprovenExport(engine);
      // A program that opens the file may need them.
      functions = sqleanCallsIn(await definitionsOf(engine));
    }
    signal.throwIfAborted();
    if (response.destroyed)
      throw new TidemarkError('INTERRUPTED', 'the client disconnected during the export');
    if (!response.headersSent) begin(databaseBytes(chunk));
    if (!response.write(chunk)) await drained(response);
  }
  if (!response.headersSent) begin(0);
  response.end();
}

async function definitionsOf(engine: Engine): Promise<readonly string[]> {
  await using connection = closing(await engine.connect({ readonly: true, isInternal: true }));
  const sql = 'SELECT CAST(sql AS BLOB) FROM sqlite_schema WHERE sql IS NOT NULL';
  // A schema that SQLite cannot read gives no rows, and is still exported.
  const [result] = await tryQueries(connection, [{ sql, args: [] }], 'strong');
  return (result?.rows ?? []).map(([bytes]) => Buffer.from(bytes as Uint8Array).toString());
}

interface ExportSource {
  readonly engine: Engine;
  readonly volume: VolumeId;
  readonly mayBeClone: boolean;
  readonly readPoint: () => Lsn;
  readonly release: () => void;
}

async function exportSource(
  node: ComputeNode,
  text: string,
  tenant: VolumeId | undefined,
): Promise<ExportSource> {
  const { name, pointInTime } = splitPointInTime(text);
  if (pointInTime !== null) {
    const { engine, point, release } = await node.timelines.open(name, pointInTime);
    return { engine, volume: point.volume, mayBeClone: true, readPoint: () => point.lsn, release };
  }
  const { engine, log } = await node.volume(name, tenant);
  const mayBeClone = (await readCloneOrigin(node.directory, log.past.manifest)) !== null;
  await engine.catchUp?.();
  return { engine, volume: log.volume, mayBeClone, readPoint: () => log.vdl, release: () => {} };
}

/** Reads the database's size from its header, where bytes 28 to 31 hold the number of pages. */
function databaseBytes(firstChunk: Uint8Array): number {
  return (
    new DataView(firstChunk.buffer, firstChunk.byteOffset, firstChunk.byteLength).getUint32(28) *
    PAGE_SIZE_BYTES
  );
}

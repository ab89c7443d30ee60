/**
 * Imports and exports whole database files. An upload is received and checked before anything is created or
 * written, so a file that is unusable or arrives damaged leaves no trace.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { join } from 'node:path';
import { receiveScratch } from '../../../../src/adapters/encryption/scratch-file.ts';
import { closing, deferred } from '../../../../src/base/cleanup.ts';
import { badRequest, isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import type { Lsn, VolumeId } from '../../../../src/log/lsn.ts';
import { splitPointInTime } from '../../../../src/timeline/point-in-time.ts';
import { tryQueries } from '../../diff/engine-side.ts';
import type { Engine, ImportChoices, TransferProgress } from '../../../engine/api.ts';
import { findDifferingIndex } from '../../embedded-replicas/differing-indexes.ts';
import { indexedRealsOf, type SchemaText } from '../../../engine/sql/indexed-reals.ts';
import { makeTempFolder } from '../../../engine/scratch/temp-folder.ts';
import { sqleanCallsIn } from '../../sqlean/catalog.ts';
import type { ComputeNode } from '../../../node.ts';
import type { RunningOperation } from '../../../operations/running-operations.ts';
import { readCloneOrigin } from '../../../timelines/origin.ts';
import { loadDatabase, refuseUnlessEmpty } from './load-volume.ts';
import { MAX_SILENCE_MS } from './upload.ts';
import { HttpError } from '../../../server/hrana/protocol-error.ts';
import { drained, errorBody, flagParameter } from '../../../server/admin/http.ts';
import { type RouteContext, route, Streamed } from '../../../server/admin/route.ts';

const MAX_NAME_LENGTH = 1_000;

/** The last line of a successful import. */
export interface ImportEnd {
  readonly done: true;
  readonly pages: number;
  readonly lsn: number;
  /** Sentences that describe what will not work in the imported volume. */
  readonly notes: readonly string[];
}

export const FILE_ROUTES = {
  // NAME may be VOLUME@WHEN. `?as-is=true` accepts indexes that libSQL computes differently.
  'GET /-/volumes/NAME/database': route({
    what: 'exports the volume as a SQLite file',
    need: { volume: 'read' },
    forward: 'primary',
    audit: true,
    query: ['as-is'],
    handle: (context) => new Streamed((response) => exportDatabase(context, response)),
  }),
  // `?file=` names the file in error messages, and `choicesOf` reads the other parameters.
  'PUT /-/volumes/NAME/database': route({
    what: 'imports a SQLite file, and creates the volume if needed',
    need: { volume: 'admin', mayBeFree: true },
    body: 'raw',
    query: [
      'file',
      'partial',
      'foreign-keys',
      'sqlean',
      'restore',
      'text-indexes',
      'checkpointed',
      'new',
      'if-tenant',
    ],
    forward: 'primary',
    handle: ({ node, name, search, request }) =>
      new Streamed<TransferProgress | ImportEnd>((response) =>
        importDatabase(node, name, search, request, response),
      ),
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
  const chunks = mayBeClone ? node.previews.scrubbedExports.of(name, volume, pages, signal) : pages();
  for await (const chunk of chunks) {
    // Waiting for this before the export has taken its read point would make `lsn` too old.
    if (!response.headersSent) {
      const schema = await schemaOf(engine);
      if (!isAsIs) await refuseDifferingIndex(engine, schema);
      // A program that opens the file may need them.
      functions = sqleanCallsIn(schema.map(({ sql }) => sql));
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

async function refuseDifferingIndex(engine: Engine, schema: readonly SchemaText[]): Promise<void> {
  const difference = await findDifferingIndex(engine, indexedRealsOf(schema));
  if (difference === null) return;
  throw new TidemarkError('UNSUPPORTED', difference, {
    nextStep:
      'Export with --as-is (over HTTP, as-is=true), and run REINDEX in libSQL or an older SQLite before it uses the file. Tidemark imports such a file as it is.',
  });
}

async function schemaOf(engine: Engine): Promise<readonly SchemaText[]> {
  await using connection = closing(await engine.connect({ readonly: true, isInternal: true }));
  const sql =
    'SELECT CAST(type AS BLOB), CAST(name AS BLOB), CAST(tbl_name AS BLOB), CAST(sql AS BLOB) FROM sqlite_schema WHERE sql IS NOT NULL';
  // A schema that SQLite cannot read gives no rows, and is still exported.
  const [result] = await tryQueries(connection, [{ sql, args: [] }], 'strong');
  return (result?.rows ?? []).map((row) => {
    const [type = '', name = '', table = '', sql = ''] = row.map((bytes) =>
      Buffer.from(bytes as Uint8Array).toString(),
    );
    return { type, name, table, sql };
  });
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

/** The check of a large file can take minutes, and proxies end a response that is silent for one. */
const CHECK_REPORT_MS = 30_000;

/** Imports an uploaded file. It is received completely and checked before anything is written. */
async function importDatabase(
  node: ComputeNode,
  name: string,
  options: URLSearchParams,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const choices = choicesOf(options);
  const { foreignKeys } = choices;
  const existing = await refuseUnlessEmpty(node, name, options);
  const isUnenforced = existing !== null && !(await node.timelines.settings(name)).foreignKeys;
  await using folder = await makeTempFolder('tidemark-import-', node.tempDirectory);
  const path = join(folder.path, 'upload.sqlite');
  request.setTimeout(MAX_SILENCE_MS);
  const scratch = await receiveScratch(request, path);
  request.setTimeout(0);
  const file = {
    path,
    scratch,
    name: options.get('file')?.slice(0, MAX_NAME_LENGTH) || 'the file',
    choices: isUnenforced ? { ...choices, foreignKeys: foreignKeys ?? false } : choices,
  };
  const into = { name, existing, foreignKeys, signal: closingOf(response) };
  await reportProgress(node.runningOperations.begin('import', name), response, async (notify) => {
    const report = (progress: TransferProgress): void =>
      notify(progress, progress.doneBytes, progress.totalBytes);
    const checking = setInterval(report, CHECK_REPORT_MS, { doneBytes: 0, totalBytes: scratch.sizeBytes });
    const source = await node
      .openImport(file)
      .catch(blameUpload)
      .finally(() => clearInterval(checking));
    const { pages, lsn } = await loadDatabase(node, into, source, report).finally(() => source.close());
    return { pages, lsn, notes: source.notes };
  });
}

/** A damaged upload is the client's fault, unlike the damaged storage that has the same code. */
function blameUpload(error: unknown): never {
  if (!isTidemarkError(error, 'CORRUPT')) throw error;
  throw new HttpError(error.code, error.message, error.nextStep ?? '', { status: 422 });
}

function choicesOf(options: URLSearchParams): ImportChoices {
  const textIndexes = options.get('text-indexes') ?? undefined;
  if (textIndexes !== undefined && textIndexes !== 'rebuild' && textIndexes !== 'keep')
    throw badRequest('text-indexes must be rebuild or keep');
  return {
    isPartial: flagParameter(options, 'partial'),
    foreignKeys: flagParameter(options, 'foreign-keys'),
    usesSqlean: flagParameter(options, 'sqlean'),
    isCheckpointed: flagParameter(options, 'checkpointed'),
    isRestore: flagParameter(options, 'restore'),
    textIndexes,
  };
}

export function closingOf(response: ServerResponse): AbortSignal {
  const closing = new AbortController();
  response.once('close', () => closing.abort());
  if (response.destroyed) closing.abort();
  return closing.signal;
}

/** Streams a line per step and a final line with the outcome. An earlier failure gets an error status. */
export async function reportProgress(
  operation: RunningOperation,
  response: ServerResponse,
  work: (notify: (step: object, done: number, total: number | null) => void) => Promise<object>,
): Promise<void> {
  const line = (value: object): void => {
    if (!response.headersSent) response.writeHead(200, { 'content-type': 'application/x-ndjson' });
    response.write(`${JSON.stringify(value)}\n`);
  };
  try {
    const outcome = await work((step, done, total) => {
      operation.progress(done, total);
      line(step);
    });
    operation.end();
    line({ done: true, ...outcome });
  } catch (error) {
    operation.end(error);
    if (response.headersSent) line({ error: errorBody(error) });
    // Rethrow for the audit log, and for the error response if no line was sent yet.
    throw error;
  } finally {
    if (response.headersSent) response.end();
  }
}

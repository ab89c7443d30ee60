/**
 * Whole database files, in and out. What is sent is received and checked before anything is made or written:
 * a file that cannot be imported leaves nothing behind, and one that arrives broken leaves the volume as it
 * was.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { receiveScratch } from '../../../src/adapters/encryption/scratch-file.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import type { Lsn } from '../../../src/log/lsn.ts';
import { splitMoment } from '../../../src/timeline/moment.ts';
import { checkVolumeName } from '../../cluster/io/directory.ts';
import type { Engine, ImportSource, TransferProgress } from '../../engine/api.ts';
import type { ComputeNode } from '../../node.ts';
import { runQueries } from '../../volumes/diff/engine-side.ts';
import { fillWithDatabase } from '../../volumes/filling/fill-database.ts';
import type { OperationUnderWay } from '../../operations/under-way.ts';
import { drained, errorBody, flagParameter } from './admin-http.ts';

/** An upload may take as long as its bytes keep coming. */
const MAX_SILENCE_MS = 60_000;
const MAX_NAME_LENGTH = 1_000;

export async function exportDatabase(
  node: ComputeNode,
  name: string,
  response: ServerResponse,
): Promise<void> {
  const { engine, lsn, release } = await exportSource(node, name);
  try {
    // The headers go out with the first chunk, so an export that fails before it gets an error response.
    const begin = (length: number): void => {
      response.writeHead(200, {
        'content-type': 'application/vnd.sqlite3',
        'content-length': length,
        'tidemark-lsn': String(lsn),
      });
    };
    for await (const chunk of engine.exportDatabase()) {
      if (response.destroyed) throw new TidemarkError('INTERRUPTED', 'the client of the export is gone');
      if (!response.headersSent) begin(databaseBytes(chunk));
      if (!response.write(chunk)) await drained(response);
    }
    if (!response.headersSent) begin(0);
    response.end();
  } finally {
    release();
  }
}

async function exportSource(
  node: ComputeNode,
  text: string,
): Promise<{ readonly engine: Engine; readonly lsn: Lsn; readonly release: () => void }> {
  const { name, moment } = splitMoment(text);
  if (moment !== null) {
    const { engine, point, release } = await node.timelines.open(name, moment);
    return { engine, lsn: point.lsn, release };
  }
  const { engine, log } = await node.volume(name);
  return { engine, lsn: log.vdl, release: () => {} };
}

/** A database's size stands in its header, bytes 28 to 31, in pages. */
function databaseBytes(firstChunk: Uint8Array): number {
  return (
    new DataView(firstChunk.buffer, firstChunk.byteOffset, firstChunk.byteLength).getUint32(28) *
    PAGE_SIZE_BYTES
  );
}

/** The file is received whole, and looked at, before anything is written. */
export async function importDatabase(
  node: ComputeNode,
  name: string,
  options: URLSearchParams,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const foreignKeys = flagParameter(options, 'foreign-keys');
  const isThere = await refuseUnlessEmpty(node, name);
  const folder = await mkdtemp(join(tmpdir(), 'tidemark-import-'));
  let source: ImportSource | null = null;
  try {
    const path = join(folder, 'upload.sqlite');
    request.setTimeout(MAX_SILENCE_MS);
    const scratch = await receiveScratch(request, path);
    request.setTimeout(0);
    source = await node.openImport({
      path,
      scratch,
      name: options.get('file')?.slice(0, MAX_NAME_LENGTH) || 'the file',
      isPartial: options.get('partial') === 'true',
    });
    const opened = source;
    const into = { name, isThere, foreignKeys, signal: closingOf(response) };
    await tellProgress(node.underWay.begin('import', name), response, async (tell) => {
      const { pages, lsn } = await loadDatabase(node, into, opened, (progress) =>
        tell(progress, progress.doneBytes, progress.totalBytes),
      );
      return { pages, lsn, notes: opened.notes };
    });
  } finally {
    await source?.close();
    await rm(folder, { recursive: true, force: true });
  }
}

export interface LoadedInto {
  readonly name: string;
  /** And empty. */
  readonly isThere: boolean;
  /** undefined: as the volume has it, or a new one would. */
  readonly foreignKeys: boolean | undefined;
  /** Whoever asked for it and is gone would not know that a new volume is there: then nothing is left of it. */
  readonly signal: AbortSignal;
}

/** By filling where that is possible, else through the log. */
export async function loadDatabase(
  node: ComputeNode,
  { name, isThere, foreignKeys, signal }: LoadedInto,
  source: ImportSource,
  onProgress: (progress: TransferProgress) => void,
): Promise<{ readonly pages: number; readonly lsn: number }> {
  if (isThere || !node.filler.isPossible || source.pages === 0) {
    if (!isThere) await node.ensureVolume(name);
    if (foreignKeys !== undefined) await node.timelines.changeSettings(name, { foreignKeys });
    const { engine } = await node.volume(name);
    return engine.importDatabase(source, onProgress).catch((error: unknown) => {
      throw isThere ? error : withEmptyVolume(error, name);
    });
  }
  const filling = await node.filler.open(name, { foreignKeys });
  const abort = (): void => void filling.abort();
  signal.addEventListener('abort', abort);
  if (signal.aborted) abort();
  try {
    const filled = await fillWithDatabase(filling, source, onProgress);
    node.backup?.volumes.onChanged(name);
    return filled;
  } catch (error) {
    await filling.abort();
    throw error;
  } finally {
    signal.removeEventListener('abort', abort);
  }
}

export function closingOf(response: ServerResponse): AbortSignal {
  const closing = new AbortController();
  response.once('close', () => closing.abort());
  if (response.destroyed) closing.abort();
  return closing.signal;
}

/** A line for each step, and one for the end, whatever that is. What fails before the first has a status. */
export async function tellProgress(
  operation: OperationUnderWay,
  response: ServerResponse,
  work: (tell: (step: object, done: number, total: number | null) => void) => Promise<object>,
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
    // For the audit log, and for a client that has had no line yet.
    throw error;
  } finally {
    if (response.headersSent) response.end();
  }
}

/** Before a large file comes for nothing. False: there is no such volume yet. */
export async function refuseUnlessEmpty(node: ComputeNode, name: string): Promise<boolean> {
  checkVolumeName(name);
  if (!(await node.volumes()).some((volume) => volume.name === name)) return false;
  const { engine } = await node.volume(name);
  const connection = await engine.connect({ readonly: true });
  try {
    const [rows] = await runQueries(connection, [{ sql: 'SELECT count(*) FROM sqlite_schema', args: [] }]);
    if (rows?.[0]?.[0] === 0n) return true;
  } finally {
    await connection.close();
  }
  throw new TidemarkError('NOT_EMPTY', `volume '${name}' has tables already`, {
    nextStep: 'Name a new volume: one that is not there yet.',
  });
}

/** What stops an import once its file is accepted is no fault of the file: the same can be tried again. */
function withEmptyVolume(error: unknown, name: string): unknown {
  if (!isTidemarkError(error) || error.code === 'OUTCOME_UNKNOWN') return error;
  return new TidemarkError(error.code, error.message, {
    cause: error,
    nextStep: `${error.nextStep ?? 'Import it again.'} Volume '${name}' was made for it, and is empty.`,
  });
}

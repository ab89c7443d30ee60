/**
 * Imports whole database files. An upload is received and checked before anything is created or
 * written, so a file that is unusable or arrives damaged leaves no trace.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { join } from 'node:path';
import { receiveScratch } from '../../../../src/adapters/encryption/scratch-file.ts';
import { badRequest, isTidemarkError } from '../../../../src/base/errors.ts';
import type { ImportChoices, TransferProgress } from '../../../engine/api.ts';
import { makeTempFolder } from '../../../engine/scratch/temp-folder.ts';
import type { ComputeNode } from '../../../node.ts';
import { loadDatabase, refuseUnlessEmpty } from './load-volume.ts';
import { disconnectOf, reportProgress } from './transfer-progress.ts';
import { MAX_SILENCE_MS } from './upload.ts';
import { HttpError } from '../../../server/hrana/protocol-error.ts';
import { flagParameter } from '../../../server/admin/http.ts';
import { route, Streamed } from '../../../server/admin/route.ts';

const MAX_NAME_LENGTH = 1_000;

/** The last line of a successful import. */
export interface ImportEnd {
  readonly done: true;
  readonly pages: number;
  readonly lsn: number;
  /** Sentences that describe what will not work in the imported volume. */
  readonly notes: readonly string[];
}

export const IMPORT_ROUTES = {
  // `?file=` names the file in error messages, and `choicesOf` reads the other parameters.
  'PUT /-/volumes/NAME/database': route({
    what: 'imports a SQLite file, and creates the volume if needed',
    need: { volume: 'admin', mayBeFree: true },
    accesses: { NAME: 'write' },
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
  const into = { name, existing, foreignKeys, signal: disconnectOf(response) };
  await reportProgress(node.runningOperations.begin('import', name), response, async (notify) => {
    const report = (progress: TransferProgress): void =>
      notify(progress, progress.doneBytes, progress.totalBytes);
    const checking = setInterval(report, CHECK_REPORT_MS, { doneBytes: 0, totalBytes: scratch.sizeBytes });
    const source = await node.features.import
      .open(file)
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

/** Uploads whole SQLite database files into volumes. */
import type { ImportChoices } from '../../../compute-node/engine/api.ts';
import { encodeRequest, type LineOf } from '../../../compute-node/server/admin/api.ts';
import type { AdminClient } from '../../remote/admin.ts';
import { endedBefore } from '../../remote/unreachable.ts';

/** A database to upload to a compute node. */
export interface SentDatabase {
  /** The name that error messages use for the database. */
  readonly path: string;
  readonly sizeBytes: number;
  chunks(): Iterable<Uint8Array> | AsyncIterable<Uint8Array>;
}

type ImportOutcome = Omit<Extract<LineOf<'PUT /-/volumes/NAME/database'>, { done: true }>, 'done'>;

/** Uploads a SQLite database file. `onProgress` gets the server's progress once the upload is complete. */
export function importDatabase(
  admin: AdminClient,
  volume: string,
  file: SentDatabase,
  { tenantId, ...choices }: ImportChoices & { readonly tenantId?: string | null | undefined },
  onProgress: (doneBytes: number, totalBytes: number | null) => void,
  onSent: (doneBytes: number) => void = () => undefined,
): Promise<ImportOutcome> {
  const target = encodeRequest('PUT /-/volumes/NAME/database', {
    names: [volume],
    query: {
      file: file.path,
      partial: choices.isPartial,
      'foreign-keys': choices.foreignKeys,
      sqlean: choices.usesSqlean,
      'text-indexes': choices.textIndexes,
      restore: choices.isRestore,
      ...seenAs(tenantId),
    },
  });
  return uploadDatabase(admin, target, volume, file, onProgress, onSent);
}

/** Sends a database to a route that responds as an import does. */
export async function uploadDatabase(
  admin: AdminClient,
  request: { readonly method: string; readonly path: string },
  volume: string,
  file: SentDatabase,
  onProgress: (doneBytes: number, totalBytes: number | null) => void,
  onSent: (doneBytes: number) => void,
): Promise<ImportOutcome> {
  const body = {
    type: 'application/vnd.sqlite3',
    sizeBytes: file.sizeBytes,
    chunks: counted(file.chunks(), onSent),
  };
  let outcome: ImportOutcome | null = null;
  for await (const message of admin.upload(request, body)) {
    if (message.done === true) {
      const notes = Array.isArray(message.notes) ? message.notes.map(String) : [];
      outcome = { pages: Number(message.pages), lsn: Number(message.lsn), notes };
    } else
      onProgress(Number(message.doneBytes), message.totalBytes == null ? null : Number(message.totalBytes));
  }
  if (outcome === null) {
    throw endedBefore(
      'it reported the result of the import',
      'OUTCOME_UNKNOWN',
      `Check the contents of volume ${volume} before you import again.`,
    );
  }
  return outcome;
}

/** Yields `chunks` and reports the running byte count to `onPassed`. */
async function* counted(
  chunks: ReturnType<SentDatabase['chunks']>,
  onPassed: (bytes: number) => void,
): AsyncGenerator<Uint8Array> {
  let bytes = 0;
  for await (const chunk of chunks) {
    yield chunk;
    bytes += chunk.length;
    onPassed(bytes);
  }
}

/** Returns the parameters with which an upload requires a name to have this tenant, or to be free for null. */
export function seenAs(tenantId: string | null | undefined): {
  readonly new?: true;
  readonly 'if-tenant'?: string | undefined;
} {
  return tenantId === null ? { new: true } : { 'if-tenant': tenantId };
}

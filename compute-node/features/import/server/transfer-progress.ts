/** Reports the progress of an import or a restore to its client. */
import type { ServerResponse } from 'node:http';
import type { RunningOperation } from '../../../operations/running-operations.ts';
import { errorBody } from '../../../server/admin/http.ts';

export function disconnectOf(response: ServerResponse): AbortSignal {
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

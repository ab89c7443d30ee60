/** Extracts the outcome of a proxied admin request from the response as it streams through. */
import type { IncomingMessage } from 'node:http';
import { unlessThrown } from '../../../src/base/errors.ts';

/** An error is the whole response or its last line, and is far shorter than this. */
const TAIL_BYTES = 64 * 1024;

interface LastLine {
  readonly code?: string;
  readonly error?: { readonly code?: string } | null;
}

/** Call it just before piping the response. Afterwards the result returns `ok` or the error's code. */
export function watchOutcome(response: IncomingMessage): () => string {
  let tail = Buffer.alloc(0);
  if (response.headers['content-type']?.includes('json') === true) {
    response.on('data', (chunk: Buffer) => {
      tail = Buffer.concat([tail, chunk]).subarray(-TAIL_BYTES);
    });
  }
  return () => {
    if (!response.complete) return 'OUTCOME_UNKNOWN';
    const last = lastLineOf(tail.toString());
    return (response.statusCode ?? 500) >= 400 ? (last?.code ?? 'INTERNAL') : (last?.error?.code ?? 'ok');
  };
}

function lastLineOf(text: string): LastLine | null {
  return unlessThrown(() => JSON.parse(text.trimEnd().split('\n').at(-1) ?? '') as LastLine | null, null);
}

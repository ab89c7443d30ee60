/** Reads a change stream from a compute node, and reconnects where that cannot repeat a line. */
import type { IncomingMessage } from 'node:http';
import { TidemarkError } from '../../../src/base/errors.ts';
import { AdminClient } from '../../remote/admin.ts';
import { refusalFromHttp } from '../../remote/hrana-socket.ts';
import { Reconnects } from './reconnect.ts';
import type { Target } from '../../remote/target.ts';

/** The compute node sends something at least every five seconds. */
const SILENCE_TIMEOUT_MS = 30_000;
const CURSOR_LINE = /^\{"kind":"(?:commit|heartbeat)","cursor":"([^"]+)"/;
const ERROR_LINE = '{"kind":"error","error":{';

export interface ChangesQuery {
  readonly from?: string | undefined;
  readonly snapshot?: boolean | undefined;
  readonly table?: readonly string[] | undefined;
  readonly net?: boolean | undefined;
  readonly format?: string | undefined;
  readonly 'with-schema'?: boolean | undefined;
  readonly keyed?: boolean | undefined;
  readonly tombstones?: boolean | undefined;
}

export interface ReceivedLines {
  /** Whole lines. */
  readonly text: string;
  /** The newest cursor among these and all earlier lines. */
  readonly cursor: string | undefined;
}

/** The connection ended without an error from the compute node. */
export class BrokenStream extends TidemarkError {
  constructor(why: string) {
    super('UNAVAILABLE', `the change stream was interrupted: ${why}`, {
      nextStep: 'Discard the lines after the last cursor, and resume from it with --from or --cursor-file.',
    });
  }
}

/** Yields lines until an error or `signal` ends the stream. `onReconnect` receives the error before a new connection. */
export async function* followChanges(
  target: Target,
  volume: string,
  query: ChangesQuery,
  onReconnect: (error: TidemarkError) => void,
  signal?: AbortSignal,
): AsyncGenerator<ReceivedLines> {
  // Debezium's format has no lines for cursors. They are requested nevertheless, and left out of the output.
  const cursors = query.format === 'debezium' || undefined;
  let cursor: string | undefined;
  let isInCommit = false;
  const reconnects = new Reconnects('command', onReconnect);
  for (;;) {
    try {
      const request = { names: [volume], query: { ...query, from: cursor ?? query.from, cursors } };
      // Each new client chooses among the target's nodes again.
      const admin = new AdminClient(target, signal);
      const response = await admin.open('GET /-/volumes/NAME/changes', request, SILENCE_TIMEOUT_MS);
      for await (const lines of batchesOf(response)) {
        reconnects.noteProgress();
        const failure = lines.at(-1)?.startsWith(ERROR_LINE) ? lines.pop() : undefined;
        let text = '';
        for (const line of lines) {
          if (line === '') continue;
          const found = CURSOR_LINE.exec(line)?.[1];
          cursor = found ?? cursor;
          isInCommit = found === undefined;
          if (found === undefined || cursors === undefined) text += `${line}\n`;
        }
        yield { text, cursor };
        if (failure !== undefined)
          throw refusalFromHttp(0, JSON.stringify(JSON.parse(failure).error), target.httpOrigin);
      }
      throw new BrokenStream('the compute node ended it');
    } catch (error) {
      signal?.throwIfAborted();
      if (cursor === undefined || isInCommit) throw error;
      await reconnects.pauseAfter(error, signal);
    }
  }
}

/** Yields the whole lines of each chunk. A line that the connection cuts short is dropped. */
async function* batchesOf(response: IncomingMessage): AsyncGenerator<string[]> {
  // Silence counts only while this function waits, because a slow reader of the output also stops the socket.
  response.socket.setTimeout(0);
  const watch = () =>
    setTimeout(() => response.destroy(new Error('the compute node is silent')), SILENCE_TIMEOUT_MS);
  let timer = watch();
  let rest = '';
  try {
    for await (const chunk of response.setEncoding('utf8') as AsyncIterable<string>) {
      clearTimeout(timer);
      const end = chunk.lastIndexOf('\n');
      if (end >= 0) yield (rest + chunk.slice(0, end)).split('\n').map((line) => line.trimStart());
      rest = end >= 0 ? chunk.slice(end + 1) : rest + chunk;
      timer = watch();
    }
  } catch (error) {
    throw new BrokenStream(error instanceof Error ? error.message : String(error));
  } finally {
    clearTimeout(timer);
  }
}

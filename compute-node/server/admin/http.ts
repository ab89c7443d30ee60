/**
 * HTTP and JSON helpers for the admin routes. They throw errors, which the server turns into responses.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { badRequest } from '../../../src/base/errors.ts';
import { reportError } from '../../session/errors.ts';
import * as hrana from '../hrana/encode-result.ts';
import { readBody } from '../hrana/http-body.ts';
import { type JsonObject, parseJsonBytes } from '../hrana/json-read.ts';

const MAX_JSON_BYTES = 64 * 1024;

const bodies = new WeakMap<IncomingMessage, Promise<JsonObject>>();

/** Reads the JSON body. The result is cached, because a body can be read only once. */
export function readJson(request: IncomingMessage, mayBeEmpty = false): Promise<JsonObject> {
  return bodies.getOrInsertComputed(request, () =>
    readBody(request, MAX_JSON_BYTES).then((bytes) =>
      mayBeEmpty && bytes.length === 0 ? {} : parseJsonBytes(bytes),
    ),
  );
}

/** Returns the cached body, or null if it was never read. */
export function cachedJson(request: IncomingMessage): Promise<JsonObject> | null {
  return bodies.get(request) ?? null;
}

/** Returns a boolean query parameter, or undefined if it is absent. */
export function flagParameter(query: URLSearchParams, name: string): boolean | undefined {
  const value = query.get(name);
  if (value === null) return undefined;
  if (value === 'true' || value === 'false') return value === 'true';
  throw badRequest(`"${name}" must be true or false`);
}

export function sendJson(response: ServerResponse, status: number, body: unknown): void {
  response.writeHead(status, { 'content-type': 'application/json' });
  response.end(
    `${JSON.stringify(body, (_key, value: unknown) => (typeof value === 'bigint' ? String(value) : value))}\n`,
  );
}

/** Returns the error object for a streamed response, which reports a failure in a line of its own. */
export function errorBody(error: unknown): hrana.HranaErrorBody {
  return hrana.errorBody(reportError(error));
}

/**
 * Streams one JSON object per line, with backpressure. A failure before the first line gets an error status,
 * and a later one gets an error line. It rejects in both cases, so that a bug is logged.
 */
export async function sendLines(response: ServerResponse, lines: AsyncIterable<unknown>): Promise<void> {
  const send = async (line: unknown): Promise<void> => {
    if (!response.headersSent) response.writeHead(200, { 'content-type': 'application/x-ndjson' });
    if (!response.write(`${JSON.stringify(line)}\n`)) await drained(response);
  };
  try {
    for await (const line of lines) await send(line);
  } catch (error) {
    if (!response.headersSent) throw error;
    await send({ error: errorBody(error) });
    response.end();
    throw error;
  }
  response.end();
}

export function drained(response: ServerResponse): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      response.off('drain', done);
      response.off('close', done);
      resolve();
    };
    response.on('drain', done);
    response.on('close', done);
    // The response may have closed before the listeners were added.
    if (response.destroyed) done();
  });
}

/** Writes HTTP responses: JSON bodies, errors with their status, and CORS headers. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { type Duplex, finished } from 'node:stream';
import { NOT_RUN_HEADER } from '../../../src/access/proxy-protocol.ts';
import { type ErrorReport, NodeStopping, reportError } from '../../session/errors.ts';
import { statusOf } from './error-codes.ts';
import { encodeError, encodeRefusal } from '../hrana/encode-result.ts';
import type { Body } from '../hrana/encoding.ts';
import { HttpError } from '../hrana/protocol-error.ts';

/** Do not add a charset: clients would then not read the error's code. */
export const JSON_TYPE = 'application/json';

/** The shortest pause that the header can state. */
const RETRY_AFTER_SECONDS = 1;

export function replyJson(response: ServerResponse, status: number, body: Body): void {
  reply(response, status, JSON_TYPE, body);
}

export function replyText(response: ServerResponse, status: number, body: string): void {
  reply(response, status, 'text/plain; charset=utf-8', body);
}

/**
 * Sends an error response. If the client is still sending, the response is written at once, but the
 * connection stays open until the request ends. Most clients read the response only after sending everything,
 * and would otherwise see just a closed connection.
 */
export function replyError(
  response: ServerResponse,
  error: unknown,
  encode: typeof encodeError = encodeError,
): void {
  // The response has already reported the error.
  if (response.writableEnded) return;
  if (response.headersSent) {
    // A partial response cannot be taken back, so the client must see that it is incomplete.
    response.destroy();
    return;
  }
  const report = reportError(error);
  const status = error instanceof HttpError ? error.status : statusOf(report.code);
  if (status === 401) response.setHeader('www-authenticate', 'Bearer');
  adviseRetry(response, report);
  if (error instanceof HttpError) {
    for (const [name, value] of Object.entries(error.headers)) response.setHeader(name, value);
  }
  const { req: request } = response;
  if (request.complete || !hasBody(request)) {
    replyJson(response, status, encode(report));
    return;
  }
  const body = Buffer.from(encode(report));
  response.writeHead(status, {
    'content-type': JSON_TYPE,
    'content-length': body.length,
    connection: 'close',
  });
  response.write(body);
  request.resume();
  finished(request, () => response.end());
}

/** Writes an error response directly to a socket that has no ServerResponse. */
export function refuseSocket(socket: Duplex, error: unknown): void {
  const report = reportError(error);
  const mark = error instanceof NodeStopping ? `${NOT_RUN_HEADER}: yes\r\n` : '';
  writeRefusal(socket, statusOf(report.code), encodeRefusal(report), mark);
}

/** `headers` are further lines, each with its line end. */
export function writeRefusal(socket: Duplex, status: number, body: string, headers = ''): void {
  // The socket may already be closed, which leaves no client to notify.
  socket.on('error', () => undefined);
  socket.end(
    `HTTP/1.1 ${status} Refused\r\nconnection: close\r\ncontent-type: ${JSON_TYPE}\r\n${headers}` +
      `content-length: ${Buffer.byteLength(body)}\r\n\r\n${body}`,
  );
}

/** Sets `Retry-After` if the error is a refusal for overload. A pipeline has it beside the status 200. */
export function adviseRetry(response: ServerResponse, report: ErrorReport): ErrorReport {
  if (report.code === 'OVERLOADED') response.setHeader('retry-after', RETRY_AFTER_SECONDS);
  return report;
}

export function hasBody({ headers }: IncomingMessage): boolean {
  return headers['transfer-encoding'] !== undefined || Number(headers['content-length']) > 0;
}

/** `headers` has names and values in turn, which Node.js writes faster than those of `setHeader`. */
export function reply(
  response: ServerResponse,
  status: number,
  contentType: string,
  body: Body,
  headers: readonly string[] = [],
): void {
  if (response.headersSent || response.destroyed) return;
  const isWhole = typeof body === 'string' || body instanceof Uint8Array;
  const bytes = isWhole ? Buffer.byteLength(body) : body.pieces.reduce((sum, piece) => sum + piece.length, 0);
  response.writeHead(status, [...headers, 'content-type', contentType, 'content-length', `${bytes}`]);
  if (isWhole) {
    // ASCII is copied faster as Latin-1.
    response.end(body, bytes === body.length ? 'latin1' : 'utf8');
  } else if (body.pieces.length === 1) {
    response.end(body.pieces[0], 'latin1');
  } else {
    writeBody(response, body);
    response.end();
  }
}

/** Returns false if the response's buffer is full and the caller should wait for it to drain. */
export function writeBody(response: ServerResponse, body: Body): boolean {
  if (typeof body === 'string' || body instanceof Uint8Array) return response.write(body);
  let isTaken = true;
  for (const piece of body.pieces) isTaken = response.write(piece, 'latin1');
  return isTaken;
}

export function replyPreflight(request: IncomingMessage, response: ServerResponse): void {
  const requested = request.headers['access-control-request-headers'];
  response.writeHead(204, {
    'access-control-allow-methods': 'GET, POST, OPTIONS',
    'access-control-allow-headers':
      requested !== undefined && /^[\w\-, ]+$/.test(requested) ? requested : 'authorization, content-type',
    'access-control-max-age': '86400',
  });
  response.end();
}

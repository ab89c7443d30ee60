/** gRPC-web over HTTP/1.1: the framing of messages, and the status of a call. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { type ErrorReport, messageWithNextStep, reportError } from '../../../session/errors.ts';
import { MalformedError } from '../../../server/hrana/protocol-error.ts';
import { MessageReader } from '../../../server/hrana/protobuf/reader.ts';
import { type MessageBytes, sendable, together } from '../../../server/hrana/protobuf/writer.ts';
import { statusOf } from '../../../server/transport/error-codes.ts';
import { reply } from '../../../server/transport/http-reply.ts';

export const GRPC_WEB_TYPE = 'application/grpc-web+proto';
export const PREFIX_BYTES = 5;
const TRAILER_FLAG = 0x80;
/** Proxies limit the size of a response's headers, nginx to 4 KiB. */
const MAX_MESSAGE_CHARS = 300;

const UNKNOWN = 2;
const FAILED_PRECONDITION = 9;
/** The gRPC status for each HTTP status that an error can have. */
const STATUSES: Readonly<Record<number, number>> = {
  400: 3,
  401: 16,
  403: 7,
  404: 5,
  409: 10,
  413: 8,
  500: 13,
  503: 14,
};

const OK = Buffer.from('grpc-status:0\r\n');
/** The last frame of a successful response. */
export const OK_TRAILER: Buffer = Buffer.concat([prefix(OK.length, TRAILER_FLAG), OK]);

/** Returns the bytes that precede a message of this length. */
export function prefix(length: number, flag = 0): Buffer {
  const bytes = Buffer.alloc(PREFIX_BYTES, flag);
  bytes.writeUInt32BE(length, 1);
  return bytes;
}

/** Returns the only message of a request body. Throws BAD_REQUEST. */
export function readMessage(body: Buffer): MessageReader {
  if (body.length < PREFIX_BYTES || body[0] !== 0 || body.readUInt32BE(1) !== body.length - PREFIX_BYTES) {
    throw new MalformedError(
      'the request body is not one uncompressed gRPC-web message',
      'send a zero byte, the length in four bytes, and the message',
    );
  }
  return new MessageReader(body, PREFIX_BYTES);
}

export function replyMessage(response: ServerResponse, message: MessageBytes): void {
  const whole = (bytes: Uint8Array): MessageBytes => ({ pieces: [bytes], length: bytes.length });
  const body = together([whole(prefix(message.length)), message, whole(OK_TRAILER)]);
  reply(response, 200, GRPC_WEB_TYPE, sendable(body));
}

/** Refuses a call with one of the messages that libSQL's clients act on. */
export function replyPrecondition(response: ServerResponse, message: 'NEED_SNAPSHOT' | 'NO_HELLO'): void {
  setStatus(response, FAILED_PRECONDITION, message);
  reply(response, 200, GRPC_WEB_TYPE, '');
}

/** Adds the gRPC status to an ordinary error response. gRPC clients read only these two headers. */
export function setErrorStatus(request: IncomingMessage, response: ServerResponse, error: unknown): void {
  if (response.headersSent || request.headers['content-type']?.startsWith('application/grpc') !== true)
    return;
  const report = reportError(error);
  // After any other error of its handshake, the client retries for 100 seconds.
  if (report.code === 'VOLUME_NOT_FOUND') setStatus(response, FAILED_PRECONDITION, 'NAMESPACE_DOESNT_EXIST');
  else setStatus(response, STATUSES[statusOf(report.code)] ?? UNKNOWN, errorText(report));
}

/** The protocol has no field for Tidemark's error codes, so the message starts with the code. */
export function errorText(report: ErrorReport): string {
  return `${report.code}: ${messageWithNextStep(report)}`;
}

function setStatus(response: ServerResponse, status: number, message: string): void {
  // The round trip through UTF-8 replaces half of a surrogate pair, which could not be percent-encoded.
  const text = Buffer.from(message.slice(0, MAX_MESSAGE_CHARS)).toString();
  response.setHeader('grpc-status', status);
  response.setHeader('grpc-message', encodeURI(text));
}

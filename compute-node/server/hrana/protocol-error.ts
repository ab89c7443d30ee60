/**
 * The errors for a client's protocol mistakes. `MalformedError` means that one request is invalid; over
 * WebSocket only that request fails. `ProtocolError` means that the connection cannot continue, so the
 * WebSocket is closed. Over HTTP both have status 400.
 */
import { SessionError, type SessionErrorCode } from '../../session/errors.ts';

/** Longest close reason the protocol allows, in bytes. */
const MAX_CLOSE_REASON_BYTES = 123;

export class MalformedError extends SessionError {
  constructor(message: string, nextStep?: string) {
    super('BAD_REQUEST', message, nextStep);
  }
}

export class ProtocolError extends SessionError {
  /** WebSocket close code: 1008 policy, 1007 invalid payload, 1003 unsupported frame. */
  readonly closeCode: number;

  constructor(message: string, closeCode = 1008) {
    super('BAD_REQUEST', message);
    this.closeCode = closeCode;
  }
}

/** An error with a more specific HTTP status than its code would have. */
export class HttpError extends SessionError {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;

  constructor(
    code: SessionErrorCode,
    message: string,
    nextStep: string,
    http: { readonly status: number; readonly headers?: Readonly<Record<string, string>> },
  ) {
    super(code, message, nextStep);
    this.status = http.status;
    this.headers = http.headers ?? {};
  }
}

/** Cuts a message to what a WebSocket's close frame can hold. */
export function closeReason(message: string): string {
  let reason = message.slice(0, MAX_CLOSE_REASON_BYTES);
  while (Buffer.byteLength(reason) > MAX_CLOSE_REASON_BYTES) reason = reason.slice(0, -1);
  return reason;
}

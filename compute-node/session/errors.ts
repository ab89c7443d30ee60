/**
 * Gives SQL errors, cluster errors and session errors one shape for the client, independent of the protocol.
 * Any other exception is a bug and is reported as INTERNAL, without its details.
 */
import { EVERY_VOLUME, type Role } from '../../src/access/roles.ts';
import { type ErrorCode, TidemarkError } from '../../src/base/errors.ts';
import { type SqlError, SqlFailure } from '../engine/api.ts';

/** `ErrorCode` plus this layer's own codes. Like SQLite's code names, they are part of the public API. */
export type SessionErrorCode =
  | ErrorCode
  | 'FORBIDDEN' // the token's role is insufficient, or the page's origin or the host name is not allowed
  | 'REQUEST_TIMEOUT' // the request did not arrive completely in time
  | 'STREAM_EXPIRED' // the stream was idle too long or its compute node ended; its state is gone
  | 'STREAM_CLOSED' // the stream was already closed
  | 'BATON_INVALID' // the baton is forged, or belongs to another cluster or client
  | 'BATON_REUSED' // a baton is valid for only one request
  | 'TRANSACTION_TIMEOUT' // an idle write transaction was rolled back
  | 'RESPONSE_TOO_LARGE'
  | 'SQL_NOT_STORED' // a sql_id that names no stored text
  | 'SQL_STORE_TOO_MANY'
  | 'SQL_STORE_TOO_LARGE';

export class SessionError extends Error {
  override readonly name = 'SessionError';
  readonly code: SessionErrorCode;
  readonly nextStep: string | undefined;

  constructor(code: SessionErrorCode, message: string, nextStep?: string) {
    super(message);
    this.code = code;
    this.nextStep = nextStep;
  }
}

/** Returns the FORBIDDEN error for a missing role. `has` is the client's actual role on the volume. */
export function noRole(needed: Role, volume: string, has: Role | null): SessionError {
  const where = volume === EVERY_VOLUME ? 'on all volumes' : `on volume '${volume}'`;
  return new SessionError(
    'FORBIDDEN',
    `this operation requires the role '${needed}' ${where}, but the token grants ${has === null ? 'none' : `'${has}'`}`,
    'use a token that grants that role',
  );
}

/** The error for a request that a stopping node has not begun. */
export class NodeStopping extends SessionError {
  constructor() {
    super('UNAVAILABLE', 'the compute node is stopping', 'retry, or use another compute node');
  }
}

export interface ErrorReport {
  readonly code: string;
  readonly message: string;
  readonly nextStep: string | null;
  readonly extendedCode: string | null;
  /** Byte offset in the SQL text. */
  readonly offset: number | null;
}

/** True for everything that a network, a disk or a client can cause; false means a bug. */
export function isExpected(error: unknown): error is SessionError | TidemarkError | SqlFailure {
  return error instanceof SessionError || error instanceof TidemarkError || error instanceof SqlFailure;
}

/** Returns false if the error of a batch or a script proves that none of it was committed (engine/outcome.ts). */
export function mayHaveCommitted(error: unknown): boolean {
  if (error instanceof SqlFailure) return !error.isUncommitted;
  return !isExpected(error) || /^(?:OUTCOME_UNKNOWN|INTERNAL)$/.test(reportError(error).code);
}

export function reportSqlError(error: SqlError): ErrorReport {
  return {
    code: error.code,
    message: error.message,
    nextStep: error.nextStep ?? null,
    extendedCode: error.extendedCode,
    offset: error.offset,
  };
}

/** Clients show the message alone, so it carries the offset (as libSQL's server does) and the next step. */
export function messageWithNextStep({ message, offset, nextStep }: ErrorReport): string {
  const place = offset === null ? '' : ` (at offset ${offset})`;
  return `${message}${place}${nextStep === null ? '' : `; ${nextStep}`}`;
}

export function reportError(error: unknown): ErrorReport {
  if (error instanceof SqlFailure) return reportSqlError(error.error);
  if (error instanceof SessionError || error instanceof TidemarkError) {
    return {
      code: error.code,
      message: error.message,
      nextStep: error.nextStep ?? null,
      extendedCode: null,
      offset: null,
    };
  }
  if ((error as NodeJS.ErrnoException)?.code === 'ENOSPC') {
    const message = 'the disk of the compute node is full';
    return {
      code: 'DISK_FULL',
      message,
      nextStep: 'free up space on that disk',
      extendedCode: null,
      offset: null,
    };
  }
  return {
    code: 'INTERNAL',
    message: 'an internal error occurred',
    nextStep: "see the compute node's log",
    extendedCode: null,
    offset: null,
  };
}

/**
 * Converts between gRPC statuses and Tidemark errors. A status means that the exchange itself failed.
 * Protocol refusals are normal replies and never pass through here.
 */
import { type ServiceError, status } from '@grpc/grpc-js';
import { type ErrorCode, TidemarkError } from '../../base/errors.ts';

const CODE_OF_STATUS: Readonly<Partial<Record<status, ErrorCode>>> = {
  [status.CANCELLED]: 'UNAVAILABLE',
  [status.UNAVAILABLE]: 'UNAVAILABLE',
  [status.DEADLINE_EXCEEDED]: 'TIMEOUT',
  [status.INVALID_ARGUMENT]: 'BAD_REQUEST',
  [status.RESOURCE_EXHAUSTED]: 'TOO_LARGE',
  [status.UNIMPLEMENTED]: 'UNSUPPORTED',
  [status.FAILED_PRECONDITION]: 'WRONG_FORMAT',
};

const STATUS_OF_CODE: Readonly<Partial<Record<ErrorCode, status>>> = {
  UNAVAILABLE: status.UNAVAILABLE,
  BAD_REQUEST: status.INVALID_ARGUMENT,
  WRONG_FORMAT: status.FAILED_PRECONDITION,
};

const NEXT_STEP: Readonly<Partial<Record<ErrorCode, string>>> = {
  UNAVAILABLE: 'Check that the storage node is running and that its address is reachable from this machine.',
  TIMEOUT: 'The storage node is slow or partitioned: check its load and the network.',
  UNSUPPORTED: 'The other process runs an older build: upgrade it.',
  WRONG_FORMAT: 'Upgrade every process to the newest release in the cluster.',
};

/** Matches the boilerplate that gRPC puts around the cause of a connection failure. */
const NO_CONNECTION = /^No connection established\. Last error: (.*?)\.? Resolution note: .*$/s;
/** gRPC's words for the calls of a channel that was discarded because it did not connect (channel.ts). */
const DISCARDED = 'Channel closed before call started';

/** Returns the error for an exchange with `peer` that failed at the transport level. */
export function errorOfStatus(peer: string, error: Partial<ServiceError>): TidemarkError {
  const code = CODE_OF_STATUS[error.code ?? status.UNKNOWN] ?? 'INTERNAL';
  const nextStep = NEXT_STEP[code];
  const output = error.details || error.message || 'no reason given';
  const what = output
    .replace(NO_CONNECTION, 'no connection: $1')
    .replace(/: null$/, '')
    .replace(DISCARDED, 'it does not respond');
  return new TidemarkError(code, `storage node ${peer}: ${what}`, {
    cause: error,
    ...(nextStep === undefined ? {} : { nextStep }),
  });
}

/** The status with which a server ends an exchange because of `error`. */
export function statusOfError(error: TidemarkError): { readonly code: status; readonly details: string } {
  return { code: STATUS_OF_CODE[error.code] ?? status.INTERNAL, details: error.message };
}

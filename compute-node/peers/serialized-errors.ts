/** Serializes errors between compute nodes, so that a client gets the same error from any node. */
import { type ErrorCode, isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import { SqlFailure } from '../engine/api.ts';
import type { SerializedError } from './messages.ts';

export function serializeError(error: unknown): SerializedError {
  if (error instanceof SqlFailure) return { kind: 'sql', error: error.error };
  if (!isTidemarkError(error)) {
    const message = error instanceof Error ? error.message : String(error);
    return { kind: 'tidemark', code: 'INTERNAL', message, nextStep: null, cause: null };
  }
  const { code, message, nextStep = null, cause } = error;
  return { kind: 'tidemark', code, message, nextStep, cause: isTidemarkError(cause) ? cause.code : null };
}

export function deserializeError(reported: SerializedError): SqlFailure | TidemarkError {
  if (reported.kind === 'sql') return new SqlFailure(reported.error);
  const { code, message, nextStep, cause } = reported;
  return new TidemarkError(code, message, {
    ...(nextStep === null ? {} : { nextStep }),
    ...(cause === null ? {} : { cause: deserializeCause(cause) }),
  });
}

function deserializeCause(code: ErrorCode): TidemarkError {
  return new TidemarkError(code, "reported by the volume's primary");
}

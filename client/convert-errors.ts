/** Converts the compute node's errors into the classes that callers of `open()` see. */
import { AssertionError } from '../src/base/assert.ts';
import {
  type ErrorReport,
  isExpected,
  messageWithNextStep,
  reportError,
} from '../compute-node/session/errors.ts';
import { LibsqlBatchError, LibsqlError } from './errors.ts';

/**
 * Returns the error that a call rejects with. A failed assertion also ends the process, as it does
 * everywhere, because in-memory state can no longer be trusted. The caller's own errors, such as a RangeError
 * for a number that does not fit, pass through unchanged.
 */
export function toClientError(error: unknown): unknown {
  if (error instanceof LibsqlError || error instanceof RangeError || error instanceof TypeError) return error;
  if (error instanceof AssertionError) {
    setImmediate(() => {
      throw error;
    });
  }
  return libsqlError(reportError(error), isExpected(error) || error instanceof Error ? error : undefined);
}

export function libsqlError(report: ErrorReport, cause?: Error): LibsqlError {
  return new LibsqlError(
    messageWithNextStep(report),
    report.code,
    report.extendedCode ?? undefined,
    undefined,
    cause,
  );
}

export function batchError(report: ErrorReport, statementIndex: number): LibsqlBatchError {
  return new LibsqlBatchError(
    messageWithNextStep(report),
    statementIndex,
    report.code,
    report.extendedCode ?? undefined,
  );
}

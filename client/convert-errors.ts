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
 * What a call rejects with. A failed assertion ends the process, as it does everywhere: its memory cannot be
 * trusted any more. Errors of the caller's own (RangeError for a number that does not fit) stay what they
 * are.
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

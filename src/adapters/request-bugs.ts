/**
 * Handles an unexpected exception while a compute node serves a request. The exception is logged and counted,
 * and ends only that request. Only a failed assertion about shared state ends the process.
 */
import { AssertionError, ValueAssertionError } from '../base/assert.ts';
import type { Logger } from './logger.ts';

let count = 0;

/** Returns the number of such exceptions since the process started. */
export function requestBugCount(): number {
  return count;
}

/** Logs and counts the exception. `where` names the request, which the caller must end. */
export function noteRequestBug(logger: Logger, error: unknown, where: string): void {
  count += 1;
  logger.log('error', `${where} failed unexpectedly`, { error });
  if (error instanceof AssertionError && !(error instanceof ValueAssertionError)) {
    setImmediate(() => {
      throw error;
    });
  }
}

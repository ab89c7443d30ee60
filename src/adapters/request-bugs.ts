/**
 * What an unexpected exception does while a compute node serves a request: it ends that request, and is logged
 * and counted. Only a failed assertion about shared state ends the process.
 */
import { AssertionError, ValueAssertionError } from '../base/assert.ts';
import type { Logger } from './logger.ts';

let count = 0;

/** Since the process started. */
export function requestBugCount(): number {
  return count;
}

/** `where` names the request. The caller ends it. */
export function noteRequestBug(logger: Logger, error: unknown, where: string): void {
  count += 1;
  logger.log('error', `${where} failed unexpectedly`, { error });
  if (error instanceof AssertionError && !(error instanceof ValueAssertionError)) {
    setImmediate(() => {
      throw error;
    });
  }
}

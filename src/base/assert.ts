/**
 * A failed assertion is a bug in Tidemark; the network, a disk or a client can never cause one. It throws
 * `AssertionError`, and the process stops (see the entry points) because its memory can no longer be trusted.
 */

export class AssertionError extends Error {
  override readonly name = 'AssertionError';
}

/** A value is out of range. No shared state is known to be broken, so a server ends only the request. */
export class ValueAssertionError extends AssertionError {}

export function assertValue(condition: unknown, message: string): asserts condition {
  if (!condition) throw new ValueAssertionError(message);
}

export function assert(condition: unknown, message: string): asserts condition {
  if (!condition) throw new AssertionError(message);
}

/** Exhaustiveness check for tagged unions. */
export function assertNever(value: never, what: string): never {
  throw new AssertionError(`unexpected ${what}: ${JSON.stringify(value)}`);
}

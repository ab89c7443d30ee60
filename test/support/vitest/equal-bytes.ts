/** Lets `toEqual` recognize equal bytes at once. Vitest would compare them one by one, and again as properties. */
import { expect } from 'vitest';

/** A shared worker runs this file before each test file, and keeps its testers. */
const IS_ADDED = Symbol.for('tidemark.equalBytes');

/** Leaves everything but equal bytes of the same class to Vitest. */
function equalBytes(a: unknown, b: unknown): true | undefined {
  if (!(a instanceof Uint8Array && b instanceof Uint8Array)) return undefined;
  return a.constructor === b.constructor && Buffer.compare(a, b) === 0 ? true : undefined;
}

if (!Reflect.has(globalThis, IS_ADDED)) expect.addEqualityTesters([equalBytes]);
Reflect.set(globalThis, IS_ADDED, true);

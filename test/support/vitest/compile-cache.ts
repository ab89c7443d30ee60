/** Saves the compile cache after each file. Node.js would do that at exit, but Vitest kills its workers. */
import module from 'node:module';
import { afterAll } from 'vitest';

// Node.js 20 has no compile cache.
afterAll(() => (module as { flushCompileCache?: () => void }).flushCompileCache?.());

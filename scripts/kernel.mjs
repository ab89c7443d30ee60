// @ts-check
/** Compiles the SIMD kernel of vector search. Run as a command, it writes the module to standard output. */
import { readFileSync, realpathSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import loadWabt from 'wabt';

/** The kernel's path without its extension, both in the repository and in `dist/`. */
export const KERNEL = 'compute-node/features/vectors/kernel';

/** @returns {Promise<Uint8Array>} */
export async function compileKernel() {
  const source = readFileSync(new URL(`../${KERNEL}.wat`, import.meta.url), 'utf8');
  const module = (await loadWabt()).parseWat(`${KERNEL}.wat`, new TextEncoder().encode(source));
  module.validate();
  return module.toBinary({}).buffer;
}

if (realpathSync(process.argv[1] ?? '.') === fileURLToPath(import.meta.url))
  process.stdout.write(await compileKernel());

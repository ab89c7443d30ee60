// @ts-check
/** The build step that compiles the SIMD kernel of vector search. Run as a command, it writes the module to standard output. */
import { readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import loadWabt from 'wabt';

/** @param {string} outDir this folder's place in the compiler's output */
export async function build(outDir) {
  writeFileSync(join(outDir, 'kernel.wasm'), await compileKernel());
}

/** @returns {Promise<Uint8Array>} */
async function compileKernel() {
  const source = readFileSync(new URL('kernel.wat', import.meta.url), 'utf8');
  const module = (await loadWabt()).parseWat('kernel.wat', new TextEncoder().encode(source));
  module.validate();
  return module.toBinary({}).buffer;
}

if (realpathSync(process.argv[1] ?? '.') === fileURLToPath(import.meta.url))
  process.stdout.write(await compileKernel());

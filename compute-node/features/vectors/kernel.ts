/** Loads kernel.wat's module into a SQLite instance. */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { withoutNodeFlags } from '../../../src/adapters/node-flags.ts';
import type { Pointer, SqliteLibrary } from '../../engine/worker/sqlite/sqlite-library.ts';

/** The signature of a SQL function in SQLite's C API. */
export type SqlFunction = (context: Pointer, count: number, values: Pointer) => void;

/** The module's exports. kernel.wat describes them. */
export interface Kernel {
  readonly query: { value: Pointer };
  cosine(a: Pointer, b: Pointer, bytes: number): number;
  l2(a: Pointer, b: Pointer, bytes: number): number;
  readonly sqlCosine: SqlFunction;
  readonly sqlL2: SqlFunction;
  readonly sqlIsCandidate: SqlFunction;
}

/** The functions that the module calls. They must not throw, because SQLite is on the stack. */
export interface KernelHost {
  otherDistance(context: Pointer, values: Pointer, isL2: number): void;
  onCandidate(lower: number, upper: number): number;
}

/** The part of the WebAssembly API used here. Node.js provides it, but its type definitions do not. */
declare const WebAssembly: {
  readonly Module: new (bytes: Uint8Array) => object;
  readonly Instance: new (module: object, imports: object) => { readonly exports: Kernel };
};

let compiled: object | null = null;

export function loadKernel(lib: SqliteLibrary, host: KernelHost): Kernel {
  compiled ??= new WebAssembly.Module(kernelBytes());
  const { memory } = lib.sqlite3.wasm as unknown as { readonly memory: object };
  return new WebAssembly.Instance(compiled, { sqlite: { ...lib.c, memory }, host }).exports;
}

/** Reads the built module. Tests and tools that run the engine without the build compile it instead. */
function kernelBytes(): Uint8Array {
  const built = new URL('kernel.wasm', import.meta.url);
  if (existsSync(built)) return readFileSync(built);
  const root = dirname(createRequire(import.meta.url).resolve('tidemark/package.json'));
  return execFileSync(process.execPath, [join(root, 'compute-node/features/vectors/build.mjs')], {
    env: withoutNodeFlags(process.env),
  });
}

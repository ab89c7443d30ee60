/**
 * Compiles SQLite's WebAssembly once per process: the first thread to load it shares the module with the
 * others. V8 keeps machine code with the module, so code that was optimized in one thread is fast in all.
 */
import { readFile } from 'node:fs/promises';
import type { SqliteVersion } from '../database-file/sqlite-stamp.ts';
import { insertCode } from './insert-code.ts';
import { buildOf, NEWEST_SQLITE, wasmPathOf } from './sqlite-builds.ts';

declare const isModule: unique symbol;
type Compiled = object & { readonly [isModule]: true };

/** A compiled build, which can be passed to other threads. */
export interface SqliteModule {
  readonly version: SqliteVersion;
  readonly compiled: Compiled;
}

/** The part of the WebAssembly API used here. Node.js provides it, but its type definitions do not. */
declare const WebAssembly: {
  readonly compile: (bytes: Uint8Array) => Promise<Compiled>;
  readonly Instance: new (module: Compiled, imports: object) => { readonly exports: EarlyExports };
};

export async function compileSqlite(version: SqliteVersion = NEWEST_SQLITE): Promise<SqliteModule> {
  const wasm = buildOf(version).patches.reduce<Buffer>(insertCode, await readFile(wasmPathOf(version)));
  return { version, compiled: await WebAssembly.compile(wasm) };
}

const WASM_PAGE_BYTES = 65_536;
const CONFIG_PAGECACHE = 7;

interface EarlyExports {
  sqlite3__wasm_config_ii(option: number, first: number, second: number): number;
}

interface SqliteImports {
  readonly env: { readonly memory: { readonly buffer: ArrayBuffer; grow: (pages: number) => number } };
}

/**
 * Returns options that make the package's loader use the module instead of compiling its own. `mayGrowTo` is
 * called before the heap grows; if it returns false, SQLite's allocation fails.
 */
export function loaderOptions({ compiled }: SqliteModule, mayGrowTo: (bytes: number) => boolean): object {
  return {
    instantiateWasm: (
      imports: SqliteImports,
      onDone: (instance: object, module: Compiled) => void,
    ): object => {
      const { memory } = imports.env;
      const grow = memory.grow.bind(memory);
      memory.grow = (pages) => {
        // The loader catches this, as it does the RangeError of WebAssembly's own limit.
        if (!mayGrowTo(memory.buffer.byteLength + pages * WASM_PAGE_BYTES))
          throw new RangeError('the memory budget is exceeded');
        return grow(pages);
      };
      const instance = new WebAssembly.Instance(compiled, imports);
      allocatePagesSingly(instance.exports);
      onDone(instance, compiled);
      return {};
    },
  };
}

/**
 * By default each connection starts with room for 20 pages, which is more than all else that it needs. The option takes
 * three zeros, and the package can pass only two. This is the instance's first call, so its stack supplies the third.
 */
function allocatePagesSingly(exports: EarlyExports): void {
  exports.sqlite3__wasm_config_ii(CONFIG_PAGECACHE, 0, 0);
}

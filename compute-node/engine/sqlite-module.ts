/**
 * SQLite as WebAssembly, compiled once for all threads of a process: the one that loads it first gives the
 * module on. V8 keeps machine code with the module, so that whatever ran in one thread is quick in the next.
 */
import { readFile } from 'node:fs/promises';
import { createRequire } from 'node:module';

declare const isModule: unique symbol;
/** Can be given to other threads. */
export type SqliteModule = object & { readonly [isModule]: true };

/** As far as it is used here; Node.js has it, its type definitions do not. */
declare const WebAssembly: {
  readonly compile: (bytes: Uint8Array) => Promise<SqliteModule>;
  readonly Instance: new (module: SqliteModule, imports: object) => object;
};

export async function compileSqlite(): Promise<SqliteModule> {
  const path = createRequire(import.meta.url).resolve('@sqlite.org/sqlite-wasm/sqlite3.wasm');
  return WebAssembly.compile(await readFile(path));
}

const WASM_PAGE_BYTES = 65_536;

interface SqliteImports {
  readonly env: { readonly memory: { readonly buffer: ArrayBuffer; grow: (pages: number) => number } };
}

/**
 * What the package's loader takes in place of compiling by itself. `mayGrowTo` is asked before the heap grows;
 * where it refuses, SQLite's allocation fails.
 */
export function loaderOptions(module: SqliteModule, mayGrowTo: (bytes: number) => boolean): object {
  return {
    instantiateWasm: (
      imports: SqliteImports,
      onDone: (instance: object, module: SqliteModule) => void,
    ): object => {
      const { memory } = imports.env;
      const grow = memory.grow.bind(memory);
      memory.grow = (pages) => {
        // The loader catches this, as it does the RangeError of WebAssembly's own limit.
        if (!mayGrowTo(memory.buffer.byteLength + pages * WASM_PAGE_BYTES))
          throw new RangeError('over the budget');
        return grow(pages);
      };
      onDone(new WebAssembly.Instance(module, imports), module);
      return {};
    },
  };
}

/** Compiles SQLite once for each process, as the product does, so that tests share the code that V8 has optimized. */
import { compileSqlite, type SqliteModule } from '../../../compute-node/engine/wasm/sqlite-module.ts';

let compiled: Promise<SqliteModule> | undefined;

export function compiledSqlite(): Promise<SqliteModule> {
  compiled ??= compileSqlite();
  return compiled;
}

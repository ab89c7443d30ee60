/** The SQL function from which a rewritten INSERT gets the first rowid that is reserved for it. */
import type { SqlHandle } from '../../engine/worker/handle/sql-handle.ts';
import { InputSource } from '../../engine/worker/replay/statement-inputs.ts';
import { noMemory } from '../../engine/worker/sqlite/sql-errors.ts';
import type { Pointer, SqliteLibrary } from '../../engine/worker/sqlite/sqlite-library.ts';

export const ROWID_FUNCTION = 'tidemark_reserved_rowid';

/** SQLITE_UTF8, SQLITE_DETERMINISTIC and SQLITE_DIRECTONLY. */
const FUNCTION_FLAGS = 0x1 | 0x800 | 0x80000;

const callbacks = new WeakMap<SqliteLibrary, Pointer>();
const handlesWithFunction = new WeakSet<SqlHandle>();

/** Defines the function on a handle that lacks it. */
export function defineRowidFunction(handle: SqlHandle): void {
  if (handlesWithFunction.has(handle)) return;
  const lib = handle.library;
  const call = callbacks.getOrInsertComputed(lib, newCallback);
  const code = lib.withString(ROWID_FUNCTION, (name) =>
    lib.c.sqlite3_create_function_v2(handle.database, name, 0, FUNCTION_FLAGS, 0, call, 0, 0, 0),
  );
  if (code !== 0) throw noMemory(lib);
  handlesWithFunction.add(handle);
}

function newCallback(lib: SqliteLibrary): Pointer {
  const inputs = InputSource.of(lib);
  return lib.callback('v(pip)', (context: Pointer) => {
    const rowid = inputs.firstRowid;
    if (rowid !== null) lib.c.sqlite3_result_int64(context, rowid);
    return 0;
  });
}

/** Finds definitions that overflow the fixed parser stack of SQLite 3.45, by giving our parser a stack of that size. */
import { closing } from '../../../src/base/cleanup.ts';
import { SqlFailure } from '../../engine/api.ts';
import { foldName, quoted } from '../../engine/sql/names.ts';
import { PlainDatabase } from '../../engine/worker/sqlite/plain-database.ts';
import { SqliteLibrary } from '../../engine/worker/sqlite/sqlite-library.ts';

const SQLITE_LIMIT_PARSER_DEPTH = 12;
const STACK_ENTRIES = 100;
const OVERFLOW = 'Recursion limit';

export interface ReplicatedDefinition {
  readonly type: string;
  readonly name: string;
  /** The table or the view of an index or a trigger. */
  readonly table: string;
  readonly sql: string;
}

let loading: Promise<SqliteLibrary> | undefined;

export async function findTooDeep(
  schema: readonly ReplicatedDefinition[],
): Promise<ReplicatedDefinition | undefined> {
  loading ??= SqliteLibrary.load();
  const lib = await loading;
  using db = closing(PlainDatabase.open(lib, ':memory:'));
  const views = new Set(schema.filter(({ type }) => type === 'view').map(({ name }) => foldName(name)));
  return schema.find(({ type, table, sql }) => {
    // The old grammar needs one more entry for the condition of an index.
    lib.c.sqlite3_limit(db.pointer, SQLITE_LIMIT_PARSER_DEPTH, STACK_ENTRIES - Number(type === 'index'));
    db.execute('BEGIN');
    try {
      // The parser stops before a trigger's body if its table is missing.
      const kind = views.has(foldName(table)) ? 'VIEW' : 'TABLE';
      if (type === 'trigger') db.execute(`CREATE ${kind} ${quoted(table)} AS SELECT 1`);
      db.prepare(sql).finalize();
      return false;
    } catch (error) {
      if (!(error instanceof SqlFailure)) throw error;
      return error.message.includes(OVERFLOW);
    } finally {
      db.execute('ROLLBACK');
    }
  });
}

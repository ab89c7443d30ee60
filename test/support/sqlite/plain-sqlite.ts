/** The same SQLite build in memory, without Tidemark's VFS. Tests compare results with it. */
import sqlite3InitModule, { type SqlValue } from '@sqlite.org/sqlite-wasm';
import type { SqlValue as EngineValue } from '../../../compute-node/engine/api.ts';
import { PlainDatabase } from '../../../compute-node/engine/worker/sqlite/plain-database.ts';
import { SqliteLibrary } from '../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import { compiledSqlite } from './compiled-sqlite.ts';

export interface PlainResult {
  readonly rows: readonly Readonly<Record<string, SqlValue>>[];
  readonly rowsAffected: number;
}

export interface PlainSqlite {
  execute(statement: string | { readonly sql: string; readonly args?: readonly SqlValue[] }): PlainResult;
  close(): void;
}

export async function openPlainSqlite(): Promise<PlainSqlite> {
  const sqlite3 = await sqlite3InitModule();
  const db = new sqlite3.oo1.DB(':memory:');
  return {
    execute(statement) {
      const { sql, args } =
        typeof statement === 'string' ? { sql: statement, args: [] } : { args: [], ...statement };
      const rows = db.exec({
        sql,
        bind: args.length === 0 ? undefined : [...args],
        rowMode: 'object',
        returnValue: 'resultRows',
      });
      return { rows, rowsAffected: Number(db.changes()) };
    },
    close: () => db.close(),
  };
}

/** Plain SQLite with the engine's own value types, without the package's conversions. */
export interface PlainResponses {
  /** Returns the error message, or null. */
  run(sql: string): string | null;
  rows(sql: string): EngineValue[][];
  /** Returns the columns of one statement. Throws SQLite's error, as `query` does. */
  describe(sql: string): readonly string[];
  query(sql: string): { readonly columns: readonly string[]; readonly rows: EngineValue[][] };
}

export async function openPlainDatabase(): Promise<PlainResponses> {
  const database = PlainDatabase.open(await SqliteLibrary.load(await compiledSqlite()), ':memory:');
  const describe = (sql: string): string[] => {
    const prepared = database.prepare(sql);
    const names = prepared.columns().map(({ name }) => name);
    prepared.finalize();
    return names;
  };
  return {
    run: (sql) => {
      try {
        database.execute(sql);
        return null;
      } catch (error) {
        return (error as Error).message;
      }
    },
    rows: (sql) => database.query(sql),
    describe,
    query: (sql) => ({ columns: describe(sql), rows: database.query(sql) }),
  };
}

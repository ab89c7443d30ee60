/** Opens a file with the `libsql` package, whose SQLite is native code and serves as the reference. */
import Database from 'libsql';

export type PlainDatabase = InstanceType<typeof Database>;

export function openPlain(path: string): PlainDatabase {
  return new Database(path);
}

/** Returns the first value of the query's result, as text. */
export function valueIn(db: PlainDatabase, sql: string): string {
  return String((db.prepare(sql).raw().all() as unknown[][])[0]?.[0]);
}

/** Opens a file with Node.js's own SQLite, which is native code and serves as the reference. */
import { TidemarkError } from '../../src/base/errors.ts';

/** The oldest supported Node.js has neither this module nor its types. */
const NODE_SQLITE: string = 'node:sqlite';

export interface PlainDatabase {
  exec(sql: string): void;
  prepare(sql: string): { get(): object | undefined };
  close(): void;
}

export async function openPlain(path: string): Promise<PlainDatabase> {
  const sqlite: { DatabaseSync: new (path: string) => PlainDatabase } = await import(NODE_SQLITE).catch(
    () => {
      throw new TidemarkError('UNSUPPORTED', "this suite compares with Node.js's own SQLite", {
        nextStep: 'Run it with Node.js 22.13 or later.',
      });
    },
  );
  return new sqlite.DatabaseSync(path);
}

/** Returns the first value of the query's result, as text. */
export function valueIn(db: PlainDatabase, sql: string): string {
  return String(Object.values(db.prepare(sql).get() ?? {})[0]);
}

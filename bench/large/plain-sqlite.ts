/** Opens a file with Node.js's own SQLite, which is native code and serves as the reference. */
import { copyFileSync, rmSync } from 'node:fs';
import { TidemarkError } from '../../src/base/errors.ts';

/** The oldest supported Node.js has neither this module nor its types. */
const NODE_SQLITE: string = 'node:sqlite';

export interface PlainDatabase {
  exec(sql: string): void;
  prepare(sql: string): PlainStatement;
  close(): void;
}

type PlainValue = string | number | Uint8Array;

interface PlainStatement {
  get(): object | undefined;
  all(...args: readonly PlainValue[]): readonly object[];
  iterate(): Iterable<Readonly<Record<string, unknown>>>;
  run(...args: readonly PlainValue[]): unknown;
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

/** Runs `work` on a copy of the file, and then deletes the copy. */
export async function onCopy<T>(path: string, work: (db: PlainDatabase, copy: string) => T): Promise<T> {
  const copy = `${path}.copy`;
  copyFileSync(path, copy);
  const db = await openPlain(copy);
  try {
    return work(db, copy);
  } finally {
    db.close();
    rmSync(copy);
  }
}

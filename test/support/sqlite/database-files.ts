/**
 * Database files as other applications write them. They are made and read with libSQL's own SQLite, which has
 * FTS4, UTF-16 and its own kind of vector index. Tidemark writes none of those.
 */
import { copyFileSync, existsSync } from 'node:fs';
import Database from 'libsql';

/** Runs scripts on the database at `path`, each on its own connection. */
export function writeDatabase(path: string, ...scripts: readonly string[]): string {
  for (const script of scripts) {
    const db = new Database(path);
    db.exec(script);
    db.close();
  }
  return path;
}

/**
 * Copies a database with its WAL and journal after `script` and before it is closed, as a backup tool or a
 * power cut would leave them.
 */
export function copyInUse(path: string, copy: string, script: string): string {
  const db = new Database(path);
  db.exec(script);
  for (const end of ['', '-wal', '-journal'])
    if (existsSync(path + end)) copyFileSync(path + end, copy + end);
  db.close();
  return copy;
}

export function readDatabase(path: string, sql: string): unknown[] {
  const db = new Database(path);
  try {
    return db.prepare(sql).raw().all();
  } finally {
    db.close();
  }
}

/**
 * Database files as other programs write them, made and read with libSQL's own SQLite: it has FTS4, UTF-16
 * and vector indexes of its own kind, which Tidemark does not write.
 */
import { copyFileSync, existsSync } from 'node:fs';
import Database from 'libsql';

/**
 * Runs scripts on the database at `path`, each in a connection of its own; the last may `look` at it before
 * it is closed.
 */
export function writeDatabase(path: string, ...scripts: readonly string[]): string {
  for (const script of scripts) {
    const db = new Database(path);
    db.exec(script);
    db.close();
  }
  return path;
}

/**
 * Copies a database and what lies beside it in the middle of `script`, as a backup program or a power cut
 * would.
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

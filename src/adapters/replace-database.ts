/** Replaces a SQLite database file, unless a program uses it. */
import { existsSync } from 'node:fs';
import { rename, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { DatabaseSync } from 'node:sqlite';
import { TidemarkError } from '../base/errors.ts';
import { sync } from './durable-files.ts';

const SQLITE_BUSY = 5;
/** A program that only commits or closes the file is done within this time. */
const LOCK_TIMEOUT_MS = 1_000;

/** Moves a complete, synced SQLite database to `path`. Rejects with IN_USE, and then has changed nothing. */
export async function installDatabaseFile(temporary: string, path: string): Promise<void> {
  using _ = await lockDatabase(path);
  // SQLite would apply the journals of an older file of that name to this one.
  for (const end of ['-wal', '-shm', '-journal']) await rm(path + end, { force: true });
  await rename(temporary, path);
  await sync(dirname(path));
}

/**
 * Takes SQLite's exclusive lock, or returns null if there is no database to lock. Rejects with IN_USE.
 *
 * In WAL mode, every open connection prevents that lock, and would go on committing to a replaced file. In the other
 * modes only a transaction does, and SQLite itself refuses later writes to a file that has lost its name.
 */
export async function lockDatabase(path: string): Promise<Disposable | null> {
  if (!existsSync(path)) return null;
  const sqlite = await import('node:sqlite');
  let database: DatabaseSync | undefined;
  try {
    database = new sqlite.DatabaseSync(path, { timeout: LOCK_TIMEOUT_MS });
    database.exec('PRAGMA locking_mode = EXCLUSIVE; BEGIN EXCLUSIVE');
    return database;
  } catch (cause) {
    database?.close();
    const { errcode = 0 } = cause as { readonly errcode?: number };
    if ((errcode & 0xff) !== SQLITE_BUSY) return null;
    throw new TidemarkError('IN_USE', `${path} is in use by another program, whose commits would be lost`, {
      cause,
      nextStep: 'The file was not replaced. Close the programs that have it open, or name another file.',
    });
  }
}

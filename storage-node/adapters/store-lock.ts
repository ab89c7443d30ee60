/**
 * Keeps a second process out of the data directory before the store's files are first read. LevelDB's own
 * lock comes too late: it is taken on opening, and a damaged store must be repaired before that.
 *
 * Node has no file locks, but LevelDB does. The lock is therefore an empty LevelDB next to the store, which
 * is recreated each time so that nothing in it can be damaged.
 */
import { mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { Level } from 'level';
import { KIB } from '../../src/base/limits.ts';
import { openError } from './level-store.ts';

const LOCK_FILE = 'LOCK';

export class StoreLock {
  readonly #db: Level;

  private constructor(db: Level) {
    this.#db = db;
  }

  /** Takes the lock. Rejects with IN_USE if it is already held. */
  static async take(directory: string): Promise<StoreLock> {
    await mkdir(directory, { recursive: true });
    // Deleting these is safe even if another process holds the lock, as it no longer needs them.
    for (const name of await readdir(directory)) {
      if (name !== LOCK_FILE) await rm(join(directory, name), { recursive: true, force: true });
    }
    const db = new Level(directory, { writeBufferSize: 64 * KIB, cacheSize: 8 * KIB });
    try {
      await db.open();
    } catch (error) {
      throw openError(directory, error);
    }
    return new StoreLock(db);
  }

  release(): Promise<void> {
    return this.#db.close();
  }
}

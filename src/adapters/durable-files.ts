/**
 * Files and directories that are still there, whole, after a power cut.
 *
 * A file's bytes are durable by a sync of the file, its name by a sync of the directory that it lies in. A
 * sync that failed is never tried again: Linux takes pages that it could not write for clean, and the next
 * sync succeeds without them.
 */
import { mkdir, open, rename, rm, truncate } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';

/** Writes `path` so that at every moment, power cuts included, it holds the old content or the new. */
export async function replaceFile(path: string, bytes: Uint8Array, temporary = `${path}.new`): Promise<void> {
  const file = await open(temporary, 'w');
  try {
    await file.writeFile(bytes);
    await file.sync();
  } finally {
    await file.close();
  }
  await rename(temporary, path);
  await sync(dirname(path));
}

/** Moves a complete, synced SQLite database to `path`. */
export async function installDatabaseFile(temporary: string, path: string): Promise<void> {
  // SQLite would apply the journals of an older file of that name to this one.
  for (const end of ['-wal', '-shm', '-journal']) await rm(path + end, { force: true });
  await rename(temporary, path);
  await sync(dirname(path));
}

/** Takes away what follows the first `lengthBytes`. */
export async function cutFile(path: string, lengthBytes: number): Promise<void> {
  await truncate(path, lengthBytes);
  await sync(path);
}

/** A file's bytes; of a directory the names in it. */
export async function sync(path: string): Promise<void> {
  const file = await open(path, 'r');
  try {
    await file.sync();
  } finally {
    await file.close();
  }
}

/**
 * Makes it, and what it is to lie in, as far as they are missing. One that is there may be of a process that
 * was killed before its name was synced.
 */
export async function makeDirectory(path: string): Promise<void> {
  const topMade = await mkdir(path, { recursive: true });
  let at = resolve(path);
  if (topMade === undefined) {
    await sync(dirname(at)).catch(throwIfBroken);
    return;
  }
  for (const top = resolve(topMade); ; at = dirname(at)) {
    await sync(dirname(at));
    if (at === top) return;
  }
}

/**
 * What a mounted disk's directory lies in may be of a kind that is not synced, or closed to this process.
 * Then it was not made by it either.
 */
function throwIfBroken(error: NodeJS.ErrnoException): void {
  if (error.code === 'EIO') throw error;
}

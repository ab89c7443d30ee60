/**
 * Creates files and directories that survive a power failure intact.
 *
 * Syncing a file makes its content durable, and syncing its parent directory makes its name durable. A failed
 * sync is never retried: Linux marks the pages that it could not write as clean, so the next sync would
 * succeed without them.
 */
import { chmod, mkdir, open, rename, stat, truncate } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';

/** Replaces `path` atomically: even after a power failure, it holds either the old or the new content. */
export async function replaceFile(
  path: string,
  bytes: Uint8Array,
  { temporary = `${path}.new`, mode }: { readonly temporary?: string; readonly mode?: number } = {},
): Promise<void> {
  const file = await open(temporary, 'w', mode);
  try {
    await file.writeFile(bytes);
    await file.sync();
  } finally {
    await file.close();
  }
  await rename(temporary, path);
  await sync(dirname(path));
}

/** Truncates the file to `lengthBytes` and syncs it. */
export async function cutFile(path: string, lengthBytes: number): Promise<void> {
  await truncate(path, lengthBytes);
  await sync(path);
}

/** Syncs a file's content or a directory's entries. */
export async function sync(path: string): Promise<void> {
  await using file = await open(path, 'r');
  await file.sync();
}

/**
 * Durably creates a directory and any missing parents. The parent is synced even if the directory exists,
 * because its creator may have been killed before syncing.
 */
export async function makeDirectory(path: string): Promise<void> {
  const topCreated = await mkdir(path, { recursive: true });
  let at = resolve(path);
  if (topCreated === undefined) {
    await sync(dirname(at)).catch(throwIfBroken);
    return;
  }
  for (const top = resolve(topCreated); ; at = dirname(at)) {
    await sync(dirname(at));
    if (at === top) return;
  }
}

/**
 * Closes a directory that everyone may enter to all but its owner. One that only a group may enter is the operator's
 * choice. A mount point that belongs to another user, or a file system without modes, stays as it is.
 */
export async function makePrivate(path: string): Promise<void> {
  if (((await stat(path)).mode & 0o007) !== 0) await chmod(path, 0o700).catch(throwIfBroken);
}

/**
 * Ignores every error except EIO. The parent of a mount point may not support sync or may be inaccessible,
 * and in that case this process did not create the directory.
 */
function throwIfBroken(error: NodeJS.ErrnoException): void {
  if (error.code === 'EIO') throw error;
}

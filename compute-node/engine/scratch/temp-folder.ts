/**
 * Folders for the temporary files that are opened by name, as those of imports and restores. A killed process cannot
 * remove its folders, so a later one does.
 *
 * Several processes, even of different containers, may share the parent directory. The owner of a folder therefore
 * holds a file lock in it, which the system releases when the process ends. Node.js has no file locks, so the lock is
 * that of an empty LevelDB.
 *
 * Invariant: a folder is removed only by its owner, or by a process that has found its marker and then taken its lock.
 * The owner writes the marker after it has taken the lock.
 */
import { existsSync } from 'node:fs';
import { lstat, mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { TidemarkError } from '../../../src/base/errors.ts';
import { KIB } from '../../../src/base/limits.ts';

const LOCK = '.tidemark-lock';
const MARKER = '.tidemark-temporary';

/** The names of this process's folders. If LevelDB is asked for a lock that its process holds, it releases that lock. */
const ownNames = new Set<string>();

export interface TempFolder extends AsyncDisposable {
  readonly path: string;
  remove(): Promise<void>;
}

/** Creates a folder, which the caller removes. Rejects with IO_ERROR. */
export async function makeTempFolder(prefix: string, parent: string = tmpdir()): Promise<TempFolder> {
  let folder: TempFolder | null = null;
  try {
    await mkdir(parent, { recursive: true });
    const path = await mkdtemp(join(parent, prefix));
    // A file system without locks still takes the files. The folder gets no marker, so only its owner removes it.
    const owned = await own(path);
    folder = owned ?? folderAt(path, () => rm(path, { recursive: true, force: true }));
    if (owned !== null) await writeFile(join(path, MARKER), '');
    return folder;
  } catch (cause) {
    await folder?.remove();
    throw cannotWriteTo(parent, cause as Error);
  }
}

/** Removes this user's folders with the prefix whose owners have ended, and returns their paths. It never rejects. */
export async function removeAbandonedFolders(prefix: string, parent: string = tmpdir()): Promise<string[]> {
  const removed: string[] = [];
  for (const name of await readdir(parent).catch(() => [])) {
    const path = join(parent, name);
    if (!name.startsWith(prefix) || !existsSync(join(path, MARKER))) continue;
    try {
      const stats = await lstat(path);
      if (!stats.isDirectory() || stats.uid !== (process.getuid?.() ?? stats.uid)) continue;
      const folder = await own(path);
      await folder?.remove();
      if (folder !== null) removed.push(path);
    } catch {
      // Another process is removing the folder, or the next start will.
    }
  }
  return removed;
}

/** Takes the folder's lock. Returns null if another owner holds it, or if it cannot be taken. */
async function own(path: string): Promise<TempFolder | null> {
  const { Level } = await import('level');
  const name = basename(path);
  if (ownNames.has(name)) return null;
  ownNames.add(name);
  const lock = new Level(join(path, LOCK), { writeBufferSize: 64 * KIB, cacheSize: 8 * KIB });
  try {
    await lock.open();
  } catch {
    ownNames.delete(name);
    return null;
  }
  const remove = async (): Promise<void> => {
    try {
      // The marker goes last, so that a kill during the removal leaves no file that stays for ever.
      for (const entry of await readdir(path).catch(() => []))
        if (entry !== LOCK && entry !== MARKER) await rm(join(path, entry), { recursive: true, force: true });
      await rm(join(path, MARKER), { force: true });
    } finally {
      await lock.close();
      ownNames.delete(name);
    }
    await rm(path, { recursive: true, force: true, maxRetries: 3 });
  };
  return folderAt(path, remove);
}

function folderAt(path: string, remove: () => Promise<void>): TempFolder {
  return { path, remove, [Symbol.asyncDispose]: remove };
}

export function cannotWriteTo(directory: string, cause: Error): TidemarkError {
  return new TidemarkError('IO_ERROR', `cannot write to ${directory}: ${cause.message}`, {
    cause,
    nextStep: 'Check that the directory exists and that this user can write to it.',
  });
}

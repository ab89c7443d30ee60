/**
 * The folder with one compute node's cache files. It may lie in a directory that other users can write to, so it is
 * used only if it belongs to this user alone.
 */
import { createHash, randomUUID } from 'node:crypto';
import { lstat, mkdir, readdir, rm, rmdir, utimes } from 'node:fs/promises';
import { join } from 'node:path';
import { DAY_MS } from '../../../src/backup/limits.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { INDEX_SUFFIX, KeptFile, PAGES_SUFFIX } from './kept-file.ts';

const FOLDER_NAME = /^tidemark-cache-[0-9a-f]{16}$/;
/** A running node touches its folder. One that has not been touched for this long belongs to a node that is gone. */
const ABANDONED_AFTER_MS = 7 * DAY_MS;
const OTHERS_MAY_WRITE = 0o022;

export class CacheDirectory {
  readonly parent: string;
  readonly path: string;

  /** `owner` names the cluster and the compute node. */
  constructor(parent: string, owner: string) {
    this.parent = parent;
    this.path = join(
      parent,
      `tidemark-cache-${createHash('sha256').update(owner).digest('hex').slice(0, 16)}`,
    );
  }

  /** Creates the folder if it is missing. Rejects if it cannot be used. */
  async prepare(): Promise<void> {
    await mkdir(this.parent, { recursive: true });
    await mkdir(this.path, { recursive: true, mode: 0o700 });
    if (await isOwnFolder(this.path)) return;
    throw new TidemarkError('IO_ERROR', `${this.path} is not a folder that only this user can write to`, {
      nextStep: 'Remove it, or choose another directory with --cache-dir.',
    });
  }

  /** Returns the path of a new file, without a suffix. */
  newName(): string {
    return join(this.path, `${process.pid}-${randomUUID()}`);
  }

  /** Returns the kept files, and deletes what ended processes have left without a readable index. */
  async findKept(): Promise<KeptFile[]> {
    const files = new Set(await readdir(this.path));
    const kept: KeptFile[] = [];
    for (const file of [...files].filter((name) => name.endsWith(INDEX_SUFFIX))) {
      const base = file.slice(0, -INDEX_SUFFIX.length);
      const found = await KeptFile.find(join(this.path, base)).catch(() => null);
      if (found === null || !files.delete(base + PAGES_SUFFIX)) continue;
      files.delete(file);
      kept.push(found);
    }
    for (const file of files) {
      if (!isOtherProcess(Number.parseInt(file, 10)))
        await rm(join(this.path, file), { force: true, recursive: true });
    }
    return kept;
  }

  /** Marks this folder as in use, and deletes the abandoned ones beside it. */
  async tidy(): Promise<void> {
    const now = new Date();
    await utimes(this.path, now, now);
    for (const name of (await readdir(this.parent)).filter((entry) => FOLDER_NAME.test(entry))) {
      const path = join(this.parent, name);
      if (await isOwnFolder(path, now.getTime() - ABANDONED_AFTER_MS).catch(() => false))
        await rm(path, { force: true, recursive: true });
    }
  }

  async removeIfEmpty(): Promise<void> {
    await rmdir(this.path).catch(() => undefined);
  }
}

async function isOwnFolder(path: string, changedBeforeMs = Number.POSITIVE_INFINITY): Promise<boolean> {
  const stats = await lstat(path);
  const user = process.getuid?.();
  const isOwn = user === undefined || (stats.uid === user && (stats.mode & OTHERS_MAY_WRITE) === 0);
  return stats.isDirectory() && isOwn && stats.mtimeMs < changedBeforeMs;
}

/** Several applications may share a folder. */
function isOtherProcess(pid: number): boolean {
  try {
    return pid > 0 && pid !== process.pid && process.kill(pid, 0);
  } catch {
    return false;
  }
}

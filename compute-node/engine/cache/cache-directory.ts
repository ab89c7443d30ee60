/**
 * The folder with one compute node's cache files. It may lie in a directory that other users can write to, so it is
 * used only if it belongs to this user alone.
 *
 * A file's name is PID-CLUSTER-VOLUME-RANDOM, so any node of the cluster can tell whose rows it holds. A process id can
 * be reused, so it never proves that a file is in use: the owner proves that by touching the file. Deleting a file by
 * mistake costs only speed.
 */
import { createHash, randomUUID } from 'node:crypto';
import { lstat, mkdir, readdir, rm, rmdir } from 'node:fs/promises';
import { join } from 'node:path';
import { DAY_MS } from '../../../src/backup/limits.ts';
import { TidemarkError, unlessThrown } from '../../../src/base/errors.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import { INDEX_SUFFIX, KeptFile, PAGES_SUFFIX, touch } from './kept-file.ts';

const FOLDER_NAME = /^tidemark-cache-[0-9a-f]{16}$/;
/** A running node touches its folder. One that has not been touched for this long belongs to a node that is gone. */
const ABANDONED_AFTER_MS = 7 * DAY_MS;
/** The same for a file without an index. With a sweep every 30 seconds, such a file goes within a minute. */
const ORPHANED_AFTER_MS = 20_000;
const OTHERS_MAY_WRITE = 0o022;

export class CacheDirectory {
  readonly parent: string;
  readonly path: string;
  readonly #clusterTag: string;

  /** `owner` names the compute node, and stays the same across restarts. */
  constructor(parent: string, clusterId: string, owner: string) {
    this.parent = parent;
    this.path = join(parent, `tidemark-cache-${tagOf(`${clusterId} ${owner}`)}`);
    this.#clusterTag = tagOf(clusterId);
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
  newName(volume: VolumeId): string {
    return join(this.path, `${process.pid}-${this.#clusterTag}-${volume}-${randomUUID()}`);
  }

  /** Returns the kept files, and deletes those with an unreadable index and those of ended processes without any. */
  async findKept(): Promise<KeptFile[]> {
    const files = new Set(await readdir(this.path));
    const kept: KeptFile[] = [];
    for (const file of [...files].filter((name) => name.endsWith(INDEX_SUFFIX))) {
      const base = file.slice(0, -INDEX_SUFFIX.length);
      const found = await KeptFile.find(join(this.path, base)).catch(() => null);
      files.delete(file);
      if (files.delete(base + PAGES_SUFFIX) && found !== null) kept.push(found);
      else for (const name of [file, base + PAGES_SUFFIX]) await removeAll(join(this.path, name));
    }
    for (const file of files) {
      if (!isOtherProcess(Number.parseInt(file, 10))) await removeAll(join(this.path, file));
    }
    return kept;
  }

  /** Marks this folder as in use, and deletes the abandoned ones beside it. */
  async tidy(): Promise<void> {
    await touch(this.path);
    for (const folder of await this.#folders(Date.now() - ABANDONED_AFTER_MS)) await removeAll(folder);
  }

  /**
   * Deletes the cluster's files that crashed processes have left, and its kept files of dropped volumes. It covers the
   * folders beside this one, because their nodes may never return. The next sweep retries what fails.
   */
  async sweep(isDropped: (volume: VolumeId) => boolean): Promise<void> {
    for (const folder of await this.#folders())
      await this.#sweepFolder(folder, isDropped).catch(() => undefined);
  }

  /** Deletes this folder with its files, and the abandoned ones beside it. */
  async remove(): Promise<void> {
    if (await isOwnFolder(this.path).catch(() => false)) await removeAll(this.path);
    await this.tidy();
  }

  async removeIfEmpty(): Promise<void> {
    await rmdir(this.path).catch(() => undefined);
  }

  async #sweepFolder(folder: string, isDropped: (volume: VolumeId) => boolean): Promise<void> {
    const files = new Set(await readdir(folder));
    for (const file of files) {
      const [base = ''] = file.split('.');
      const [, clusterTag, volume] = base.split('-');
      const isOfCluster = clusterTag === this.#clusterTag;
      if (!isOfCluster && folder !== this.path) continue;
      const path = join(folder, file);
      const isUseless = files.has(base + INDEX_SUFFIX)
        ? !isOfCluster || isDropped(volume as VolumeId)
        : await isOrphaned(path).catch(() => false);
      if (isUseless) await removeAll(path);
    }
  }

  /** Returns this user's cache folders in the parent directory. */
  async #folders(changedBeforeMs?: number): Promise<string[]> {
    const folders: string[] = [];
    for (const name of await readdir(this.parent).catch(() => [])) {
      const path = join(this.parent, name);
      if (FOLDER_NAME.test(name) && (await isOwnFolder(path, changedBeforeMs).catch(() => false)))
        folders.push(path);
    }
    return folders;
  }
}

function tagOf(text: string): string {
  return createHash('sha256').update(text).digest('hex').slice(0, 16);
}

function removeAll(path: string): Promise<void> {
  return rm(path, { force: true, recursive: true });
}

/** A time in the future counts too, because the clock may have been set back since the crash. */
async function isOrphaned(path: string): Promise<boolean> {
  const { mtimeMs } = await lstat(path);
  return Math.abs(Date.now() - mtimeMs) > ORPHANED_AFTER_MS;
}

async function isOwnFolder(path: string, changedBeforeMs = Number.POSITIVE_INFINITY): Promise<boolean> {
  const stats = await lstat(path);
  const user = process.getuid?.();
  const isOwn = user === undefined || (stats.uid === user && (stats.mode & OTHERS_MAY_WRITE) === 0);
  return stats.isDirectory() && isOwn && stats.mtimeMs < changedBeforeMs;
}

/** Several applications may share a folder. */
function isOtherProcess(pid: number): boolean {
  return unlessThrown(() => pid > 0 && pid !== process.pid && process.kill(pid, 0), false);
}

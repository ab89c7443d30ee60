/** Stores objects as files below a directory, typically on another disk or a mounted share. */
import { randomBytes } from 'node:crypto';
import { mkdir, readdir, readFile, rm, rmdir, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { TidemarkError } from '../../base/errors.ts';
import type { FolderListing, ObjectStore } from '../../env/object-store.ts';
import { makeDirectory, replaceFile } from '../durable-files.ts';
import { goneIs } from '../file-errors.ts';
import { freeSpaceOf, type ReadFreeSpace, requireFreeSpace } from '../free-space.ts';

/** Calls need a timeout because a hung network share never responds. */
const TIMEOUT_MS = 60_000;

/** Runs calls one after another. */
interface Lane {
  last: Promise<unknown>;
  /** When the latest call began to run. */
  beganAtMs: number;
}

export class DirectoryStore implements ObjectStore {
  readonly url: string;
  readonly #freeSpace: ReadFreeSpace;
  /** At most two calls run at once, so that a hung share cannot block all four of Node's file threads. */
  readonly #lanes: Lane[] = Array.from({ length: 2 }, () => ({ last: Promise.resolve(), beganAtMs: 0 }));
  /** The device that held the directory at the first write. */
  #device: number | null = null;

  constructor(path: string, freeSpace: ReadFreeSpace = freeSpaceOf(path)) {
    this.url = path;
    this.#freeSpace = freeSpace;
  }

  put(key: string, bytes: Uint8Array): Promise<void> {
    const path = join(this.url, key);
    // Two compute nodes may write the same object at once.
    const temporary = join(dirname(path), `.${basename(path)}.${randomBytes(4).toString('hex')}`);
    const write = async (): Promise<void> => {
      requireFreeSpace(await this.#freeSpace(), bytes.length, this.url);
      await replaceFile(path, bytes, { temporary });
      this.#device ??= await deviceOf(this.url);
    };
    return this.#call('written to', async () => {
      await this.#refuseIfUnmounted();
      try {
        if ((await write().catch(goneIs(null))) !== null) return;
        await mkdir(this.url, { recursive: true, mode: 0o700 });
        await makeDirectory(dirname(path));
        await write();
      } catch (error) {
        await rm(temporary, { force: true }).catch(() => undefined);
        throw error;
      }
    });
  }

  get(key: string): Promise<Uint8Array | null> {
    return this.#call('read', () => readFile(join(this.url, key)).catch(goneIs(null)));
  }

  list(folder: string): Promise<FolderListing> {
    return this.#call('read', async () => {
      const entries =
        (await readdir(join(this.url, folder), { withFileTypes: true }).catch(goneIs(null))) ?? [];
      return {
        objects: entries.filter((entry) => !entry.isDirectory()).map(({ name }) => name),
        folders: entries.filter((entry) => entry.isDirectory()).map(({ name }) => name),
      };
    });
  }

  delete(key: string): Promise<void> {
    return this.#call('cleared', async () => {
      await rm(join(this.url, key), { force: true });
      try {
        // As in a bucket, a folder exists only while it has content.
        for (let folder = dirname(key); folder !== '.'; folder = dirname(folder))
          await rmdir(join(this.url, folder));
      } catch {
        // The folder is not empty.
      }
    });
  }

  close(): void {}

  /** Throws if the share was unmounted. Its path then leads to the local disk, which is no real backup. */
  async #refuseIfUnmounted(): Promise<void> {
    if (this.#device === null || this.#device === (await deviceOf(this.url))) return;
    // A remounted share may have a new device number, but it still has its files.
    if (((await readdir(this.url).catch(goneIs(null))) ?? []).length === 0)
      throw new Error('its disk or network share is no longer available');
  }

  async #call<T>(how: string, act: () => Promise<T>): Promise<T> {
    try {
      return await this.#inTime(act);
    } catch (cause) {
      if (cause instanceof TidemarkError) throw cause;
      const why = (cause as Error).message;
      throw new TidemarkError('IO_ERROR', `the backup in ${this.url} cannot be ${how}: ${why}`, {
        cause,
        nextStep: 'Check that the directory is mounted, has free space, and is accessible to this user.',
      });
    }
  }

  /** A call may wait for its turn as long as the calls before it advance, because the store is then only busy. */
  #inTime<T>(act: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const lane = this.#lanes.shift() as Lane;
      this.#lanes.push(lane);
      let wanted: typeof act | null = act;
      const onTimeout = (): void => {
        const leftMs = lane.beganAtMs + TIMEOUT_MS - performance.now();
        if (leftMs > 0) {
          timer = setTimeout(onTimeout, leftMs).unref();
          return;
        }
        wanted = null;
        reject(new Error(`its file system has not responded for ${TIMEOUT_MS / 1_000} s`));
      };
      let timer = setTimeout(onTimeout, TIMEOUT_MS).unref();
      lane.last = lane.last
        .then(() => {
          lane.beganAtMs = performance.now();
          return wanted?.().then(resolve, reject);
        })
        .finally(() => clearTimeout(timer));
    });
  }
}

/** Returns the device that holds `path`, or that would hold it once it is created. */
async function deviceOf(path: string): Promise<number> {
  return (await stat(path).catch(goneIs(null)))?.dev ?? deviceOf(dirname(path));
}

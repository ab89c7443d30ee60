/**
 * Records what this process does to the files below a directory, as steps for volatile-disk.ts. It intercepts
 * `node:fs` by replacing its functions. It infers LevelDB's steps from the stores' files, before each of
 * Node's own steps and when `look` is called.
 *
 * It can also make syncs fail.
 */
import fs, { constants, existsSync, readdirSync, readFileSync } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { basename, join, relative } from 'node:path';
import { IS_SYNCED_BY_WRITE } from '../../../../storage-node/adapters/system-syncs.ts';
import { levelDbSteps, type StoreFiles } from './leveldb-steps.ts';
import { type DiskStep, VolatileDisk } from './volatile-disk.ts';

export interface WitnessOptions {
  /** LevelDB's directories, relative to the watched one. */
  readonly stores: readonly string[];
  /** Paths that are not recorded, including their contents. */
  readonly ignored?: readonly string[];
  /** Returns true if a sync of this file should fail. */
  readonly refuses?: (path: string) => boolean;
  /**
   * The steps of earlier processes, some of which may be unsynced. Without them, all existing files count as
   * synced.
   */
  readonly earlier?: readonly DiskStep[];
}

interface OpenFile {
  readonly path: string;
  readonly isSyncedByWrite: boolean;
}

const { promises } = fs;
/** LevelDB's info logs and lock file, on which nothing depends. */
const NOT_LOOKED_AT = /^(LOG(\.old)?|LOCK)$/;

export class DiskWitness {
  readonly steps: DiskStep[] = [];
  readonly #directory: string;
  readonly #options: WitnessOptions;
  readonly #disk = new VolatileDisk();
  /** The open files by descriptor. */
  readonly #open = new Map<number, OpenFile>();

  /** Records steps while `run` runs. */
  static async watch<Result>(
    directory: string,
    options: WitnessOptions,
    run: (witness: DiskWitness) => Promise<Result>,
  ): Promise<Result> {
    const witness = new DiskWitness(directory, options);
    if (options.earlier === undefined) witness.#adopt('');
    else for (const step of options.earlier) witness.#take(step);
    const restore = witness.#replaceFunctions();
    try {
      const result = await run(witness);
      witness.look();
      return result;
    } finally {
      restore();
    }
  }

  private constructor(directory: string, options: WitnessOptions) {
    this.#directory = directory;
    this.#options = options;
  }

  /**
   * Records what LevelDB has done. Must be called often enough to see every table before it is compacted
   * away.
   */
  look(): void {
    for (const store of this.#options.stores) {
      if (!existsSync(join(this.#directory, store))) continue;
      for (const step of levelDbSteps(store, this.#known(store), this.#shown(store))) this.#take(step);
    }
  }

  #take(step: DiskStep): void {
    this.steps.push(step);
    this.#disk.apply(step);
  }

  #known(store: string): StoreFiles {
    const names = this.#disk.list(store) ?? [];
    return new Map(names.map((name) => [name, this.#disk.read(`${store}/${name}`) as Uint8Array]));
  }

  #shown(store: string): StoreFiles {
    const names = readdirSync(join(this.#directory, store)).filter((name) => !NOT_LOOKED_AT.test(name));
    return new Map(names.map((name) => [name, readFileSync(join(this.#directory, store, name))]));
  }

  #adopt(path: string): void {
    for (const entry of readdirSync(join(this.#directory, path), { withFileTypes: true })) {
      const at = path === '' ? entry.name : `${path}/${entry.name}`;
      if (this.#options.ignored?.includes(at) === true || NOT_LOOKED_AT.test(entry.name)) continue;
      if (entry.isDirectory()) {
        this.#take({ kind: 'make-directory', path: at });
        this.#adopt(at);
      } else {
        this.#take({ kind: 'make', path: at });
        this.#take({ kind: 'write', path: at, offset: 0, bytes: readFileSync(join(this.#directory, at)) });
        this.#take({ kind: 'sync', path: at });
      }
    }
    this.#take({ kind: 'sync', path });
  }

  /** Returns null for a path that is ignored or outside the directory. */
  #pathOf(path: unknown): string | null {
    const at = relative(this.#directory, String(path));
    if (at.startsWith('..') || NOT_LOOKED_AT.test(basename(at))) return null;
    return this.#options.ignored?.some((one) => at === one || at.startsWith(`${one}/`)) === true ? null : at;
  }

  #replaceFunctions(): () => void {
    const { open, rename, rm, mkdir, truncate } = promises;
    const { write, writeSync, fdatasync } = fs;
    /** Performs an operation, and records it if its path is below the directory. */
    const seen = async <Result>(
      path: unknown,
      act: () => Promise<Result>,
      notify: (at: string, result: Result) => void,
    ): Promise<Result> => {
      const at = this.#pathOf(path);
      if (at === null) return act();
      this.look();
      const result = await act();
      notify(at, result);
      return result;
    };
    Object.assign(promises, {
      open: (path: string, flags: string | number, mode?: number) =>
        seen(
          path,
          () => open(path, flags, mode),
          (at, file) => {
            const isNew = flags === 'w' || (typeof flags === 'number' && (flags & constants.O_EXCL) !== 0);
            if (isNew) this.#take({ kind: 'make', path: at });
            this.#follow(file, at, flags);
          },
        ),
      rename: (from: string, to: string) =>
        seen(
          from,
          () => rename(from, to),
          (at) => this.#take({ kind: 'rename', path: at, to: this.#pathOf(to) as string }),
        ),
      rm: (path: string, options: fs.RmOptions) =>
        seen(
          path,
          () => rm(path, options),
          (at) => this.#removed(at),
        ),
      mkdir: (path: string, options: fs.MakeDirectoryOptions) =>
        seen(
          path,
          () => mkdir(path, options),
          (at) => this.#madeDirectory(at),
        ),
      truncate: (path: string, sizeBytes: number) =>
        seen(
          path,
          () => truncate(path, sizeBytes),
          (at) => this.#take({ kind: 'cut', path: at, sizeBytes }),
        ),
    });
    Object.assign(fs, {
      writeSync: (fd: number, bytes: Uint8Array, from: number, lengthBytes: number, offset: number) => {
        const written = writeSync(fd, bytes, from, lengthBytes, offset);
        this.#wrote(fd, offset, bytes.subarray(from, from + written));
        return written;
      },
      write: (
        fd: number,
        bytes: Uint8Array,
        from: number,
        lengthBytes: number,
        offset: number,
        callback: (error: Error | null, written: number) => void,
      ) =>
        write(fd, bytes, from, lengthBytes, offset, (error, written) => {
          if (error !== null) return callback(error, written);
          const refusal = caught(() => this.#wrote(fd, offset, bytes.subarray(from, from + written)));
          callback(refusal, written);
        }),
      fdatasync: (fd: number, callback: (error: Error | null) => void) =>
        fdatasync(fd, (error) => {
          const file = this.#open.get(fd);
          callback(error ?? (file === undefined ? null : caught(() => this.#synced(file.path))));
        }),
    });
    syncBuiltinESMExports();
    return () => {
      Object.assign(promises, { open, rename, rm, mkdir, truncate });
      Object.assign(fs, { write, writeSync, fdatasync });
      syncBuiltinESMExports();
    };
  }

  #follow(file: FileHandle, path: string, flags: string | number): void {
    const { fd } = file;
    const isSyncedByWrite =
      IS_SYNCED_BY_WRITE && typeof flags === 'number' && (flags & constants.O_DSYNC) !== 0;
    this.#open.set(fd, { path, isSyncedByWrite });
    const [sync, writeFile, close] = [file.sync, file.writeFile, file.close].map((act) => act.bind(file)) as [
      FileHandle['sync'],
      FileHandle['writeFile'],
      FileHandle['close'],
    ];
    const writev = file.writev.bind(file);
    Object.assign(file, {
      writev: async (parts: Uint8Array[], offset: number) => {
        this.look();
        const result = await writev(parts, offset);
        this.#wrote(fd, offset, new Uint8Array(Buffer.concat(parts)));
        return result;
      },
      sync: async () => {
        this.look();
        await sync();
        this.#synced(path);
      },
      writeFile: async (bytes: Uint8Array) => {
        await writeFile(bytes);
        this.#wrote(fd, 0, bytes);
      },
      close: () => {
        this.#open.delete(fd);
        return close();
      },
    });
  }

  /** Throws if the write syncs and the disk refuses the sync. */
  #wrote(fd: number, offset: number, bytes: Uint8Array): void {
    const file = this.#open.get(fd);
    if (file === undefined) return;
    this.#take({ kind: 'write', path: file.path, offset, bytes: bytes.slice() });
    if (file.isSyncedByWrite) this.#synced(file.path);
  }

  /** Throws if the disk refuses the sync. */
  #synced(path: string): void {
    const isRefused = this.#disk.read(path) !== null && this.#options.refuses?.(path) === true;
    this.#take({ kind: isRefused ? 'refuse' : 'sync', path });
    if (isRefused) throw Object.assign(new Error(`EIO: i/o error, ${path}`), { code: 'EIO' });
  }

  #removed(path: string): void {
    for (const name of this.#disk.list(path) ?? []) this.#removed(`${path}/${name}`);
    if (this.#disk.has(path)) this.#take({ kind: 'remove', path });
  }

  #madeDirectory(path: string): void {
    if (path === '' || this.#disk.has(path)) return;
    this.#madeDirectory(path.slice(0, Math.max(0, path.lastIndexOf('/'))));
    this.#take({ kind: 'make-directory', path });
  }
}

function caught(act: () => void): Error | null {
  try {
    act();
    return null;
  } catch (error) {
    return error as Error;
  }
}

/**
 * The directory of a store's value files. It appends blocks (format.ts), and reads values and lists.
 *
 * Invariants
 * 1. A block and its file's name are on the disk when `append` resolves.
 * 2. No sector is written twice, and a file from before the start is never continued. A power cut can therefore
 *    tear only a block that nothing points to.
 * 3. File numbers are random, so a stale pointer finds no file instead of another one.
 * 4. Lost bytes are read as zeros, which every reader treats as damage.
 */
import { randomInt } from 'node:crypto';
import { constants, existsSync, readSync } from 'node:fs';
import { type FileHandle, open, readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { makeDirectory, sync } from '../../../src/adapters/durable-files.ts';
import { fileError } from '../../../src/adapters/file-errors.ts';
import { KIB } from '../../../src/base/limits.ts';
import type { KvEntry } from '../../../src/env/env.ts';
import { SECTOR_BYTES } from '../journal-disk.ts';
import { IS_SYNCED_BY_WRITE } from '../system-syncs.ts';
import { decodeList, encodeList, LIST_HEAD_BYTES, type Listed, listBytesOf, type Place } from './format.ts';
import { OpenFiles } from './open-files.ts';
import { type DiskThreads, SHARED_THREADS } from '../disk-isolation.ts';

/** One read may skip this much between two values, because a second read costs more than the copy. */
const MAX_GAP_BYTES = 32 * KIB;
/** A small read blocks the event loop while such reads are this fast on average, because a thread costs more. */
const BLOCKING = { bytes: 16 * KIB, meanMs: 0.2, outlierMs: 2, probeEvery: 64, meanOver: 16 };
const NAME = /^(\d+)\.values$/;
const NEW_FILE =
  constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | (IS_SYNCED_BY_WRITE ? constants.O_DSYNC : 0);
const ZEROS = new Uint8Array(SECTOR_BYTES);

/**
 * Two streams never share a file. Values that garbage collection has `moved` live longer than `new` ones, and those
 * that were `packed` as they arrived need no rewrite.
 */
export type Stream = 'new' | 'packed' | 'moved';

export interface FileLimits {
  /** A file gets no further block once it has this size. */
  readonly fileBytes: number;
  /** The most files that are open for reading. */
  readonly openFiles: number;
}

export interface FileList {
  readonly values: readonly (Listed & Place)[];
  /** The offset of the first block whose list is torn or damaged, or null if all are intact. */
  readonly brokenAt: number | null;
}

interface GrowingFile {
  readonly file: number;
  readonly handle: FileHandle;
}

/** Neighbouring values that one read fetches. */
interface Run {
  readonly file: number;
  readonly offset: number;
  end: number;
  readonly members: { readonly place: Place; readonly index: number }[];
}

export class BlockFiles {
  readonly #directory: string;
  readonly #fileBytes: number;
  readonly #sizes = new Map<number, number>();
  readonly #growing = new Map<Stream, GrowingFile>();
  readonly #open: OpenFiles;
  readonly #threads: DiskThreads;
  #blockingMs = 0;
  #smallReads = 0;
  #isClosed = false;

  private constructor(directory: string, { fileBytes, openFiles }: FileLimits, threads: DiskThreads) {
    this.#threads = threads;
    this.#directory = directory;
    this.#fileBytes = fileBytes;
    this.#open = new OpenFiles(openFiles);
  }

  /** The directory is created with its first file. */
  static async open(directory: string, limits: FileLimits, threads = SHARED_THREADS): Promise<BlockFiles> {
    const files = new BlockFiles(directory, limits, threads);
    try {
      const names = existsSync(directory) ? await readdir(directory) : [];
      const numbers = names.flatMap((name) => NAME.exec(name)?.[1] ?? []).map(Number);
      await Promise.all(numbers.map(async (file) => files.#sizes.set(file, await files.sizeOnDisk(file))));
    } catch (cause) {
      throw fileError('cannot open the store', directory, cause);
    }
    return files;
  }

  /** The size of each file, by its number. */
  get sizes(): ReadonlyMap<number, number> {
    return this.#sizes;
  }

  pathOf(file: number): string {
    return join(this.#directory, `${file}.values`);
  }

  /** Returns 0 if the file is missing. */
  async sizeOnDisk(file: number): Promise<number> {
    try {
      return (await stat(this.pathOf(file))).size;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return 0;
      throw error;
    }
  }

  isGrowing(file: number): boolean {
    return [...this.#growing.values()].some((growing) => growing.file === file);
  }

  /** Writes one block durably. Calls of `append` and `seal` must not overlap. */
  async append(stream: Stream, entries: readonly KvEntry[]): Promise<Place[]> {
    try {
      const { file, handle } = this.#growing.get(stream) ?? (await this.#create(stream));
      const start = this.#sizes.get(file) as number;
      const list = encodeList(entries);
      let end = start + list.length;
      const places = entries.map(({ value: { length } }) => {
        end += length;
        return { file, offset: end - length, storedBytes: length };
      });
      const parts = [list, ...entries.map(({ value }) => value), ZEROS.subarray(0, padded(end) - end)];
      const { bytesWritten } = await handle.writev(parts, start);
      if (start + bytesWritten !== padded(end)) throw new Error('a write was cut short');
      if (!IS_SYNCED_BY_WRITE) await handle.sync();
      this.#sizes.set(file, padded(end));
      if (end >= this.#fileBytes) await this.seal(file);
      return places;
    } catch (cause) {
      throw fileError('writing the store failed', this.#directory, cause);
    }
  }

  /** No block is added to the file after this. */
  async seal(file: number): Promise<void> {
    for (const [stream, growing] of this.#growing) {
      if (growing.file !== file) continue;
      this.#growing.delete(stream);
      await growing.handle.close();
    }
  }

  /**
   * Returns the stored bytes of values, with one read for each run of them. A value that the disk fails to read is zeros.
   * The values of a run are views of one buffer, because a buffer for each would cost more than the read.
   */
  async read(places: readonly Place[], onUnreadable?: () => void): Promise<Uint8Array[]> {
    const values = new Array<Uint8Array>(places.length);
    const readRun = async ({ file, offset, end, members }: Run): Promise<void> => {
      const bytes = await this.#readAt(file, offset, end - offset);
      if (bytes === null && members.length > 1) {
        // A bad sector must not take its neighbours with it.
        for (const member of members) await readRun(runOf(member));
        return;
      }
      if (bytes === null) onUnreadable?.();
      const buffer = bytes?.buffer ?? new ArrayBuffer(end - offset);
      for (const { place, index } of members)
        values[index] = new Uint8Array(buffer, place.offset - offset, place.storedBytes);
    };
    await Promise.all(runsOf(places).map(readRun));
    return values;
  }

  async list(file: number): Promise<FileList> {
    const sizeBytes = this.#sizes.get(file) ?? 0;
    const values: (Listed & Place)[] = [];
    for (let offset = 0; offset < sizeBytes; offset = padded(offset)) {
      const head = await this.#readAt(file, offset, LIST_HEAD_BYTES);
      const listBytes = head === null ? 0 : listBytesOf(head);
      const list = offset + listBytes <= sizeBytes ? await this.#readAt(file, offset, listBytes) : null;
      const listed = list === null ? null : decodeList(list);
      if (listed === null) return { values, brokenAt: offset };
      offset += listBytes;
      for (const { key, storedBytes } of listed) {
        values.push({ key, file, offset, storedBytes });
        offset += storedBytes;
      }
    }
    return { values, brokenAt: null };
  }

  /** Deletes a sealed file. */
  async remove(file: number): Promise<void> {
    this.#sizes.delete(file);
    await this.#open.close(this.pathOf(file));
    await rm(this.pathOf(file), { force: true });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    for (const { file } of [...this.#growing.values()]) await this.seal(file);
    await this.#open.closeAll();
  }

  async #create(stream: Stream): Promise<GrowingFile> {
    if (this.#isClosed) throw new Error('the store is closed');
    let file: number;
    do file = randomInt(2 ** 32);
    while (this.#sizes.has(file));
    await makeDirectory(this.#directory);
    const growing = { file, handle: await open(this.pathOf(file), NEW_FILE) };
    this.#sizes.set(file, 0);
    this.#growing.set(stream, growing);
    await sync(this.#directory);
    return growing;
  }

  /** Returns null after an I/O error, which may pass. */
  async #readAt(file: number, offset: number, length: number): Promise<Buffer | null> {
    const bytes = Buffer.allocUnsafeSlow(length);
    if (!this.#sizes.has(file)) return bytes.fill(0);
    try {
      const bytesRead = await this.#open.use(this.pathOf(file), async (handle) =>
        this.#mayBlock(length)
          ? this.#readBlocking(handle, bytes, offset)
          : (await this.#threads.limitRead(() => handle.read(bytes, 0, length, offset))).bytesRead,
      );
      // A read that had to wait may have opened the file during its removal, and would keep its space in use.
      if (!this.#sizes.has(file)) await this.#open.close(this.pathOf(file));
      return bytes.fill(0, bytesRead);
    } catch (cause) {
      const { code } = cause as NodeJS.ErrnoException;
      if (code === 'ENOENT') return bytes.fill(0);
      if (code === 'EIO') return null;
      throw fileError('reading the store failed', this.#directory, cause);
    }
  }

  #mayBlock(length: number): boolean {
    if (!this.#threads.mayBlock || length > BLOCKING.bytes) return false;
    return this.#blockingMs <= BLOCKING.meanMs || ++this.#smallReads % BLOCKING.probeEvery === 0;
  }

  #readBlocking({ fd }: FileHandle, bytes: Buffer, offset: number): number {
    const startMs = performance.now();
    const bytesRead = readSync(fd, bytes, 0, bytes.length, offset);
    const tookMs = Math.min(performance.now() - startMs, BLOCKING.outlierMs);
    this.#blockingMs += (tookMs - this.#blockingMs) / BLOCKING.meanOver;
    return bytesRead;
  }
}

function runsOf(places: readonly Place[]): Run[] {
  const members = places.map((place, index) => ({ place, index }));
  members.sort((a, b) => a.place.file - b.place.file || a.place.offset - b.place.offset);
  const runs: Run[] = [];
  for (const member of members) {
    const { file, offset, storedBytes } = member.place;
    const run = runs.at(-1);
    if (run?.file !== file || offset > run.end + MAX_GAP_BYTES) {
      runs.push(runOf(member));
      continue;
    }
    run.end = Math.max(run.end, offset + storedBytes);
    run.members.push(member);
  }
  return runs;
}

function runOf(member: Run['members'][number]): Run {
  const { file, offset, storedBytes } = member.place;
  return { file, offset, end: offset + storedBytes, members: [member] };
}

function padded(offset: number): number {
  return Math.ceil(offset / SECTOR_BYTES) * SECTOR_BYTES;
}

/**
 * The directory of a store's value files (format.ts). It reads values and lists, and deletes files. Lost bytes are
 * read as zeros, which every reader treats as damage.
 */
import { existsSync } from 'node:fs';
import { readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { fileError } from '../../../src/adapters/file-errors.ts';
import { KIB } from '../../../src/base/limits.ts';
import { SECTOR_BYTES } from '../journal-disk.ts';
import { decodeList, LIST_HEAD_BYTES, type Listed, listBytesOf, type Place } from './format.ts';
import { FileReader } from '../file-reader.ts';
import { type DiskThreads, SHARED_THREADS } from '../disk-isolation.ts';

/** One read may skip this much between two values, because a second read costs more than the copy. */
const MAX_GAP_BYTES = 32 * KIB;
const NAME = /^(\d+)\.values$/;
/** The most files that are open for reading. */
export const MAX_OPEN_FILES = 128;

export interface FileList {
  readonly values: readonly (Listed & Place)[];
  /** The offset of the first block whose list is torn or damaged, or null if all are intact. */
  readonly brokenAt: number | null;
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
  readonly #sizes = new Map<number, number>();
  readonly #reader: FileReader;

  private constructor(directory: string, threads: DiskThreads) {
    this.#reader = new FileReader(MAX_OPEN_FILES, threads);
    this.#directory = directory;
  }

  /** Most stores have no such directory. */
  static async open(directory: string, threads = SHARED_THREADS): Promise<BlockFiles> {
    const files = new BlockFiles(directory, threads);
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

  async remove(file: number): Promise<void> {
    this.#sizes.delete(file);
    await this.#reader.open.close(this.pathOf(file));
    await rm(this.pathOf(file), { force: true });
  }

  close(): Promise<void> {
    return this.#reader.open.closeAll();
  }

  /** Returns null after an I/O error, which may pass. */
  async #readAt(file: number, offset: number, length: number): Promise<Buffer | null> {
    if (!this.#sizes.has(file)) return Buffer.alloc(length);
    const bytes = await this.#reader.read(this.pathOf(file), offset, length);
    // A read that had to wait may have opened the file during its removal, and would keep its space in use.
    if (!this.#sizes.has(file)) await this.#reader.open.close(this.pathOf(file));
    return bytes;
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

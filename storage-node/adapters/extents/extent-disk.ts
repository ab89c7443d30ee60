/** The directory of a node's extents. It is an interface so that the simulator can tear, damage and lose its files. */
import { constants, existsSync } from 'node:fs';
import { open, readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { makeDirectory, sync } from '../../../src/adapters/durable-files.ts';
import { fileError } from '../../../src/adapters/file-errors.ts';
import { type DiskThreads, SHARED_THREADS } from '../disk-isolation.ts';
import { FileReader } from '../file-reader.ts';
import { SECTOR_BYTES } from '../journal-disk.ts';
import { OpenFiles } from '../open-files.ts';
import { IS_SYNCED_BY_WRITE } from '../system-syncs.ts';

export interface ExtentDisk {
  /** A torn write damages only the sectors that it covers. */
  readonly sectorBytes: number;
  names(): Promise<readonly string[]>;
  /** Returns 0 if the file is missing. */
  sizeOf(name: string): Promise<number>;
  /**
   * Appends whole sectors at `offset`, and creates the file if that is 0. Resolves once the bytes and the file's name are
   * durable. Calls must not overlap, and a failure is final.
   */
  append(name: string, offset: number, parts: readonly Uint8Array[]): Promise<void>;
  /** Returns new memory, with zeros for lost bytes. Returns null after an I/O error, which may pass. */
  read(name: string, offset: number, lengthBytes: number): Promise<Uint8Array | null>;
  /** A power cut may bring the file back. */
  remove(name: string): Promise<void>;
}

/** These many files stay open, however many segments a node has. */
const OPEN_FILES = { reading: 128, writing: 16 };
const CREATING = constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL;
const WRITING = constants.O_WRONLY | (IS_SYNCED_BY_WRITE ? constants.O_DSYNC : 0);

export class FileExtentDisk implements ExtentDisk {
  readonly sectorBytes: number = SECTOR_BYTES;
  /** Identifies the write in flight, or is null if there is none. */
  pendingWrite: Promise<void> | null = null;
  readonly #directory: string;
  readonly #reader: FileReader;
  readonly #writing = new OpenFiles(OPEN_FILES.writing, WRITING);
  #isMade = false;
  #isClosed = false;
  #removals = 0;

  /** The directory is created with its first file. */
  constructor(directory: string, threads: DiskThreads = SHARED_THREADS) {
    this.#directory = directory;
    this.#reader = new FileReader(OPEN_FILES.reading, threads);
  }

  async names(): Promise<readonly string[]> {
    if (!existsSync(this.#directory)) return [];
    return readdir(this.#directory).catch((cause: unknown) => {
      throw fileError('cannot open the store', this.#directory, cause);
    });
  }

  async sizeOf(name: string): Promise<number> {
    try {
      return (await stat(join(this.#directory, name))).size;
    } catch (cause) {
      if ((cause as NodeJS.ErrnoException).code === 'ENOENT') return 0;
      throw fileError('reading the store failed', this.#directory, cause);
    }
  }

  async append(name: string, offset: number, parts: readonly Uint8Array[]): Promise<void> {
    this.pendingWrite = this.#append(join(this.#directory, name), offset, parts);
    try {
      await this.pendingWrite;
    } finally {
      this.pendingWrite = null;
    }
  }

  async #append(path: string, offset: number, parts: readonly Uint8Array[]): Promise<void> {
    try {
      if (this.#isClosed) throw new Error('it is closed');
      if (offset === 0) await this.#create(path);
      await this.#writing.use(path, async (handle) => {
        let { bytesWritten } = await handle.writev([...parts], offset);
        // A write that is cut short reports no cause, such as a full disk. The next one does.
        const sizeBytes = parts.reduce((sum, { length }) => sum + length, 0);
        while (bytesWritten < sizeBytes) {
          const rest = await handle.writev(
            [Buffer.concat(parts).subarray(bytesWritten)],
            offset + bytesWritten,
          );
          if (rest.bytesWritten === 0) throw new Error('a write was cut short');
          bytesWritten += rest.bytesWritten;
        }
        if (!IS_SYNCED_BY_WRITE) await handle.sync();
      });
    } catch (cause) {
      throw fileError('writing the store failed', path, cause);
    }
  }

  async read(name: string, offset: number, lengthBytes: number): Promise<Uint8Array | null> {
    const path = join(this.#directory, name);
    const removals = this.#removals;
    const bytes = await this.#reader.read(path, offset, lengthBytes);
    // A read that had to wait may have opened the file during its removal, and would keep its space in use.
    if (removals !== this.#removals) await this.#reader.open.close(path);
    return bytes;
  }

  async remove(name: string): Promise<void> {
    const path = join(this.#directory, name);
    await this.#writing.close(path);
    await rm(path, { force: true });
    this.#removals += 1;
    await this.#reader.open.close(path);
  }

  /** Waits for the calls in flight. Later ones fail. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.pendingWrite?.catch(() => undefined);
    await this.#writing.closeAll();
    await this.#reader.open.closeAll();
  }

  async #create(path: string): Promise<void> {
    if (!this.#isMade) await makeDirectory(this.#directory);
    this.#isMade = true;
    await (await open(path, CREATING)).close();
    await sync(this.#directory);
  }
}

/**
 * The disk as the journal sees it: one preallocated ring file written in place, and two guard files that are
 * replaced whole. A port, so that tests can cut, tear and flip what is on it at any moment
 * (test/support/memory-journal-disk.ts).
 *
 * Any rejection is final: after a failed write or sync nothing is known about what the disk holds (the kernel
 * may have dropped the dirty pages and reports the error once), so the journal never tries again and the
 * process ends. What is read after that, by the next process, too, may be in the kernel's memory only;
 * syncing would not bring it to the disk, only writing does.
 */
import { constants, fdatasync, write, writeSync } from 'node:fs';
import { type FileHandle, open, readdir, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setImmediate as yieldTurn } from 'node:timers/promises';
import { fileError } from '../../src/adapters/file-trouble.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { MIB } from '../../src/base/limits.ts';
import { makeDirectory, replaceFile, sync } from '../../src/adapters/durable-files.ts';
import { WriteTimes } from './journal-write-times.ts';
import { IS_SYNCED_BY_WRITE } from './system-syncs.ts';

/**
 * Entries start at multiples of it. A physical sector of today's disks and a page of the page cache: no two
 * entries ever share one, so that a torn write damages nothing but itself.
 */
export const SECTOR_BYTES = 4096;

export type GuardCopy = 'guard-a' | 'guard-b';
export const GUARD_COPIES: readonly GuardCopy[] = ['guard-a', 'guard-b'];

export interface JournalDisk {
  /** A multiple of SECTOR_BYTES. */
  readonly ringBytes: number;
  /** Nothing was ever written to it. */
  readonly isNew: boolean;
  /** Rejects when the bytes cannot be read. `scratch`: memory that the answer may lie in. */
  readRing(offset: number, lengthBytes: number, scratch?: Uint8Array): Promise<Uint8Array>;
  /** Durable on return. `bytes` is not touched by the caller until then. */
  writeRing(offset: number, bytes: Uint8Array): Promise<void>;
  /** null: there is none. */
  readGuard(copy: GuardCopy): Promise<Uint8Array | null>;
  /** Atomic and durable on return: at every moment the old content or the new. */
  replaceGuard(copy: GuardCopy, bytes: Uint8Array): Promise<void>;
  close(): Promise<void>;
}

/** To the ring, synced. */
export interface JournalWrites {
  readonly count: number;
  /** From the call until this process hears that it is done, of all together. */
  readonly micros: number;
}

const RING_FILE = 'ring';

export class FileJournalDisk implements JournalDisk {
  readonly ringBytes: number;
  readonly isNew: boolean;
  readonly #directory: string;
  readonly #ring: FileHandle;
  /**
   * Writes that have begun: closing waits for them, or one could end up in another file, or over what the
   * next start writes.
   */
  readonly #underWay = new Set<Promise<void>>();
  readonly #times = new WriteTimes();
  #writes = 0;
  #writesMs = 0;
  #isClosed = false;

  private constructor(directory: string, ring: FileHandle, ringBytes: number, isNew: boolean) {
    this.#directory = directory;
    this.#ring = ring;
    this.ringBytes = ringBytes;
    this.isNew = isNew;
  }

  /**
   * Opens the journal in `directory`, or makes it. The size of a ring that exists is kept, whatever
   * `ringBytes` says.
   */
  static async open(directory: string, ringBytes: number): Promise<FileJournalDisk> {
    try {
      await makeDirectory(directory);
      const path = join(directory, RING_FILE);
      const existing = await openIfPresent(path);
      if (existing !== null) {
        const { size } = await existing.stat();
        const isNew = !(await hasGuard(directory)) && (await isBlank(existing, size));
        return new FileJournalDisk(directory, existing, size - (size % SECTOR_BYTES), isNew);
      }
      const sizeBytes = ringBytes - (ringBytes % SECTOR_BYTES);
      await preallocate(path, sizeBytes);
      const made = await openIfPresent(path);
      if (made === null) throw new Error(`${path} vanished`);
      return new FileJournalDisk(directory, made, sizeBytes, true);
    } catch (cause) {
      if (cause instanceof TidemarkError) throw cause;
      throw fileError('cannot open the journal', directory, cause);
    }
  }

  async readRing(offset: number, lengthBytes: number, scratch?: Uint8Array): Promise<Uint8Array> {
    const bytes =
      scratch !== undefined && scratch.length >= lengthBytes
        ? scratch.subarray(0, lengthBytes)
        : Buffer.allocUnsafeSlow(lengthBytes);
    const { bytesRead } = await this.#ring.read(bytes, 0, lengthBytes, offset);
    if (bytesRead !== lengthBytes) throw diskError(`the journal's ring ends before ${offset + lengthBytes}`);
    return bytes;
  }

  /** Since it was opened. */
  get writes(): JournalWrites {
    return { count: this.#writes, micros: Math.round(this.#writesMs * 1_000) };
  }

  writeRing(offset: number, bytes: Uint8Array): Promise<void> {
    return this.#track(() => this.#write(offset, bytes));
  }

  async #write(offset: number, bytes: Uint8Array): Promise<void> {
    const beganMs = performance.now();
    const holdsUp = IS_SYNCED_BY_WRITE && this.#times.mayHoldUp(bytes.length);
    try {
      const { fd } = this.#ring;
      const written = holdsUp
        ? writeSync(fd, bytes, 0, bytes.length, offset)
        : await writeInThread(fd, bytes, offset);
      if (written !== bytes.length) throw new Error(`${written} of ${bytes.length} bytes written`);
    } catch (cause) {
      throw fileError('writing the journal failed', this.#directory, cause);
    }
    const elapsedMs = performance.now() - beganMs;
    if (holdsUp) this.#times.note(elapsedMs);
    this.#writes += 1;
    this.#writesMs += elapsedMs;
  }

  async readGuard(copy: GuardCopy): Promise<Uint8Array | null> {
    const file = await openIfPresent(join(this.#directory, copy));
    if (file === null) return null;
    try {
      return await file.readFile();
    } finally {
      await file.close();
    }
  }

  replaceGuard(copy: GuardCopy, bytes: Uint8Array): Promise<void> {
    return this.#track(async () => {
      try {
        await replaceFile(join(this.#directory, copy), bytes);
      } catch (cause) {
        throw fileError(`writing ${copy} failed`, this.#directory, cause);
      }
    });
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    await Promise.allSettled(this.#underWay);
    await this.#ring.close();
  }

  async #track(work: () => Promise<void>): Promise<void> {
    if (this.#isClosed) throw diskError('the journal is closed');
    const running = work();
    this.#underWay.add(running);
    try {
      await running;
    } finally {
      this.#underWay.delete(running);
    }
  }
}

/**
 * Real blocks, written and synced, so that later writes in place change no metadata of the file; under its
 * name only once whole.
 *
 * Sector by sector: Linux keeps what one call wrote as one unit of its page cache, and each synced write
 * later pays for the whole unit it falls into (measured on ext4, 4 KiB at a time into 1 MiB units: 0.15 ms
 * and 39 µs of the kernel's time, against 0.03 ms and 11 µs).
 */
async function preallocate(path: string, sizeBytes: number): Promise<void> {
  const temporary = `${path}.new`;
  try {
    await fill(temporary, sizeBytes);
  } catch (cause) {
    // On a full disk it would take what is left.
    await rm(temporary, { force: true });
    throw fileError(`cannot make a journal of ${sizeBytes / MIB} MiB`, dirname(path), cause);
  }
  await rename(temporary, path);
  await sync(dirname(path));
}

async function fill(path: string, sizeBytes: number): Promise<void> {
  const file = await open(path, 'w');
  try {
    const zeros = Buffer.alloc(SECTOR_BYTES);
    for (let at = 0; at < sizeBytes; at += SECTOR_BYTES) {
      // Others have their turn now and then; a call of its own for each would take seconds.
      if (at % MIB === 0) await yieldTurn();
      writeSync(file.fd, zeros, 0, SECTOR_BYTES, at);
    }
    await file.sync();
  } finally {
    await file.close();
  }
}

async function hasGuard(directory: string): Promise<boolean> {
  const names = await readdir(directory);
  return GUARD_COPIES.some((copy) => names.includes(copy));
}

/** What cannot be read is not. */
async function isBlank(file: FileHandle, sizeBytes: number): Promise<boolean> {
  const zeros = Buffer.alloc(MIB);
  const piece = Buffer.alloc(MIB);
  for (let at = 0; at < sizeBytes; at += MIB) {
    const read = await file.read(piece, 0, MIB, at).catch(() => null);
    if (read === null || piece.compare(zeros, 0, read.bytesRead, 0, read.bytesRead) !== 0) return false;
  }
  return true;
}

function writeInThread(fd: number, bytes: Uint8Array, offset: number): Promise<number> {
  return new Promise((resolve, reject) => {
    write(fd, bytes, 0, bytes.length, offset, (error, written) => {
      const end = (failure: Error | null): void => (failure === null ? resolve(written) : reject(failure));
      if (error !== null || IS_SYNCED_BY_WRITE) end(error);
      else fdatasync(fd, end);
    });
  });
}

async function openIfPresent(path: string): Promise<FileHandle | null> {
  try {
    return await open(path, constants.O_RDWR | (constants.O_DSYNC ?? 0));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw error;
  }
}

function diskError(message: string): TidemarkError {
  return new TidemarkError('IO_ERROR', message, {
    nextStep: "Check the disk (the system's log, SMART) before this storage node is started again.",
  });
}

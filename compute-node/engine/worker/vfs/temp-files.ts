/**
 * Provides SQLite's temporary files: sorts, temporary tables and journals. Each stays in memory while it is small
 * and the memory budget allows, and then moves to a scratch file.
 */
import { isTidemarkError } from '../../../../src/base/errors.ts';
import { KIB, MIB } from '../../../../src/base/limits.ts';
import { ByteFile } from '../../scratch/byte-file.ts';
import type { ScratchSpace } from '../../scratch/scratch-space.ts';
import type { SqliteLibrary } from '../sqlite/sqlite-library.ts';
import { MemoryFile } from './memory-file.ts';
import type { TempFile } from './plain-file.ts';

const MAX_MEMORY_BYTES = 8 * MIB;
/** Every transaction opens a journal, so the memory of one small file is kept for the next. */
const MAX_SPARE_BYTES = 64 * KIB;
/** The volumes of a thread share that file. Truncation has filled it with zeros. */
const spares = new WeakMap<SqliteLibrary, MemoryFile | null>();

export class TempFiles {
  readonly #lib: SqliteLibrary;
  readonly #space: ScratchSpace;
  readonly #memoryBytes: number;

  /** No file keeps more than `memoryBytes` in memory. */
  constructor(lib: SqliteLibrary, space: ScratchSpace, memoryBytes: number) {
    this.#lib = lib;
    this.#space = space;
    this.#memoryBytes = Math.min(MAX_MEMORY_BYTES, memoryBytes);
  }

  open(): TempFile {
    const memory = spares.get(this.#lib) ?? new MemoryFile(undefined, this.#lib);
    spares.set(this.#lib, null);
    return new SpillingFile(memory, this.#memoryBytes, this.#space, () => this.#giveBack(memory));
  }

  /** Frees the spare file. Call it when the files' library is no longer used. */
  close(): void {
    spares.get(this.#lib)?.close();
    spares.set(this.#lib, null);
  }

  #giveBack(memory: MemoryFile): void {
    if (spares.get(this.#lib) != null || memory.capacityBytes > MAX_SPARE_BYTES) {
      memory.close();
      return;
    }
    memory.truncate(0);
    spares.set(this.#lib, memory);
  }
}

class SpillingFile implements TempFile {
  readonly #memoryBytes: number;
  readonly #space: ScratchSpace;
  #freeMemory: (() => void) | null;
  #file: MemoryFile | ByteFile;

  constructor(memory: MemoryFile, memoryBytes: number, space: ScratchSpace, freeMemory: () => void) {
    this.#file = memory;
    this.#memoryBytes = memoryBytes;
    this.#space = space;
    this.#freeMemory = freeMemory;
  }

  get sizeBytes(): number {
    return this.#file.sizeBytes;
  }

  read(into: Uint8Array, offset: number): boolean {
    return this.#file.read(into, offset);
  }

  write(bytes: Uint8Array, offset: number): void {
    const file = this.#file;
    if (file instanceof MemoryFile) {
      if (offset + bytes.length <= this.#memoryBytes && fits(file, bytes, offset)) return;
      this.#spill(file);
    }
    this.#file.write(bytes, offset);
  }

  truncate(sizeBytes: number): void {
    this.#file.truncate(sizeBytes);
  }

  close(): void {
    if (this.#freeMemory === null) this.#file.close();
    else this.#freeMemory();
  }

  /** Leaves the file in memory if the copy fails. */
  #spill(memory: MemoryFile): void {
    const file = new ByteFile(this.#space);
    try {
      file.write(memory.content(), 0);
    } catch (error) {
      file.close();
      throw error;
    }
    this.#file = file;
    this.#freeMemory?.();
    this.#freeMemory = null;
  }
}

/** Writes, and returns false if the memory budget does not allow it. */
function fits(file: MemoryFile, bytes: Uint8Array, offset: number): boolean {
  try {
    file.write(bytes, offset);
    return true;
  } catch (error) {
    if (isTidemarkError(error, 'OVERLOADED')) return false;
    throw error;
  }
}

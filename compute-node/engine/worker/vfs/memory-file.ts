/**
 * A file in this thread's memory, such as a temporary file that is still small. Its content is discarded on
 * close.
 */
import { TidemarkError } from '../../../../src/base/errors.ts';
import { MIB } from '../../../../src/base/limits.ts';
import type { SqliteLibrary } from '../sqlite/sqlite-library.ts';
import type { TempFile } from './plain-file.ts';

/** The size limit of one temporary file. What SQLite keeps in its heap falls under the heap's limit. */
const MAX_BYTES = 512 * MIB;
/** This holds the journal of a transaction that changes three pages. */
const FIRST_BYTES = 16 * 1024;
/** A truncated file keeps up to this much memory for its next writes. */
const KEPT_BYTES = 256 * 1024;

export class MemoryFile implements TempFile {
  #bytes: Uint8Array;
  #sizeBytes: number;
  readonly #lib: SqliteLibrary | null;
  #countedBytes = 0;

  /** Takes ownership of `bytes`. With `lib`, growth counts against its memory budget until `close`. */
  constructor(bytes: Uint8Array = new Uint8Array(0), lib: SqliteLibrary | null = null) {
    this.#lib = lib;
    this.#bytes = bytes;
    this.#sizeBytes = bytes.length;
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  get capacityBytes(): number {
    return this.#bytes.length;
  }

  read(into: Uint8Array, offset: number): boolean {
    const available = Math.max(0, Math.min(into.length, this.#sizeBytes - offset));
    into.set(this.#bytes.subarray(offset, offset + available));
    if (available === into.length) return true;
    into.fill(0, available);
    return false;
  }

  write(bytes: Uint8Array, offset: number): void {
    const end = offset + bytes.length;
    if (end > this.#bytes.length) this.#grow(end);
    this.#bytes.set(bytes, offset);
    this.#sizeBytes = Math.max(this.#sizeBytes, end);
  }

  truncate(sizeBytes: number): void {
    if (sizeBytes < this.#sizeBytes) this.#bytes.fill(0, sizeBytes, this.#sizeBytes);
    this.#sizeBytes = Math.min(this.#sizeBytes, sizeBytes);
    if (this.#countedBytes > KEPT_BYTES && this.#sizeBytes < this.#bytes.length / 4) this.#shrink();
  }

  /** Returns everything written so far, as a view of the file's memory. */
  content(): Uint8Array {
    return this.#bytes.subarray(0, this.#sizeBytes);
  }

  close(): void {
    this.#lib?.share?.releaseFiles(this.#countedBytes);
    this.#countedBytes = 0;
  }

  #shrink(): void {
    const freedBytes = Math.min(this.#countedBytes, this.#bytes.length - this.#sizeBytes);
    this.#bytes = this.#bytes.slice(0, this.#sizeBytes);
    this.#lib?.share?.releaseFiles(freedBytes);
    this.#countedBytes -= freedBytes;
  }

  #grow(least: number): void {
    if (least > MAX_BYTES) {
      throw new TidemarkError('TOO_LARGE', `a temporary file of a statement exceeded ${MAX_BYTES / MIB} MiB`);
    }
    const length = Math.min(MAX_BYTES, Math.max(least, FIRST_BYTES, this.#bytes.length * 2));
    const addedBytes = length - this.#bytes.length;
    if (this.#lib?.share?.growFiles(addedBytes) === false) throw this.#lib.outOfMemory();
    this.#countedBytes += addedBytes;
    const grown = new Uint8Array(length);
    grown.set(this.#bytes);
    this.#bytes = grown;
  }
}

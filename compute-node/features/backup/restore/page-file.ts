/** Assembles a database file from a backup. Its I/O is synchronous, so it needs a thread that may block. */
import { closeSync, fsyncSync, ftruncateSync, openSync, readSync, writeSync } from 'node:fs';
import { scaledToMemory } from '../../../../src/adapters/process-memory.ts';
import { ScratchFile } from '../../../../src/adapters/encryption/scratch-file.ts';
import { MIB, PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import { applyInPlace } from '../../../../src/log/page-diff.ts';
import type { PageChange } from '../../../../src/log/record.ts';
import { databasePages } from '../../../engine/database-file/sqlite-header.ts';
import type { PageSink } from './replay.ts';

type Bytes = Pick<ScratchFile, 'read' | 'write' | 'truncate' | 'close'>;

/** Pages changed by deltas are cached in memory, because most of them change again. */
const MAX_DIRTY_BYTES = 64 * MIB;
/** The maximum number of pages in one write. */
const STRETCH_PAGES = 64;

export class PageFile implements PageSink {
  readonly #file: Bytes;
  readonly #dirty = new Map<number, Uint8Array>();
  readonly #stretch = new Uint8Array(STRETCH_PAGES * PAGE_SIZE_BYTES);

  /** Creates an encrypted scratch file, or if `key` is null a plain file that is synced on close. */
  constructor(path: string, key: Uint8Array | null) {
    this.#file = key === null ? plainFile(path) : ScratchFile.create(path, key);
  }

  clear(): void {
    this.#dirty.clear();
    this.#file.truncate(0);
  }

  apply(changes: readonly PageChange[]): void {
    const images = new Map<number, Uint8Array>();
    for (const { page, kind, body } of changes) {
      if (kind === 'delta') {
        const image = images.get(page);
        if (image !== undefined) this.#dirty.set(page, new Uint8Array(image));
        images.delete(page);
        applyInPlace(this.#frame(page), body);
      } else {
        this.#dirty.delete(page);
        images.set(page, body);
      }
      if (this.#dirty.size * PAGE_SIZE_BYTES > scaledToMemory(MAX_DIRTY_BYTES)) this.#flush();
    }
    this.#write(images);
  }

  /** Truncates the file to the size recorded in page 1, and returns that size in bytes. */
  finish(): number {
    const sizeBytes = databasePages(this.#frame(1)) * PAGE_SIZE_BYTES;
    this.#flush();
    this.#file.truncate(sizeBytes);
    return sizeBytes;
  }

  close(): void {
    this.#file.close();
  }

  #frame(page: number): Uint8Array {
    return this.#dirty.getOrInsertComputed(page, () => {
      const frame = new Uint8Array(PAGE_SIZE_BYTES);
      this.#file.read(frame, offsetOf(page));
      return frame;
    });
  }

  #flush(): void {
    this.#write(this.#dirty);
    this.#dirty.clear();
  }

  /** Writes adjacent pages together, because a scratch file encrypts several pages as one block. */
  #write(pages: ReadonlyMap<number, Uint8Array>): void {
    let count = 0;
    for (const [page, bytes] of [...pages].sort(([a], [b]) => a - b)) {
      this.#stretch.set(bytes, count * PAGE_SIZE_BYTES);
      count += 1;
      if (pages.has(page + 1) && page % STRETCH_PAGES !== 0) continue;
      this.#file.write(this.#stretch.subarray(0, count * PAGE_SIZE_BYTES), offsetOf(page - count + 1));
      count = 0;
    }
  }
}

function offsetOf(page: number): number {
  return (page - 1) * PAGE_SIZE_BYTES;
}

function plainFile(path: string): Bytes {
  const fd = openSync(path, 'wx+');
  return {
    read: (into, offset) => readSync(fd, into, 0, into.length, offset),
    write: (bytes, offset) => {
      for (let done = 0; done < bytes.length;)
        done += writeSync(fd, bytes, done, bytes.length - done, offset + done);
    },
    truncate: (sizeBytes) => ftruncateSync(fd, sizeBytes),
    close: () => {
      fsyncSync(fd);
      closeSync(fd);
    },
  };
}

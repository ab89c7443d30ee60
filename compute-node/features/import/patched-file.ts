/**
 * A database file on disk that is never written to. SQLite's changes to it (rolling back a journal, applying
 * a write-ahead log, dropping an index) are kept in memory as page patches.
 */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { mayGather, scaledToMemory } from '../../../src/adapters/process-memory.ts';
import { type ScratchKey, ScratchFile } from '../../../src/adapters/encryption/scratch-file.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { MIB } from '../../../src/base/limits.ts';
import { applyPatches, type Patches } from './patches.ts';
import type { PlainFile } from '../../engine/worker/vfs/plain-file.ts';

/** The limit on the patches held in memory. */
const MAX_PATCH_BYTES = 512 * MIB;

export class PatchedFile implements PlainFile, Patches {
  readonly byOffset = new Map<number, Uint8Array>();
  readonly #file: ReadFile;
  /** The usable size of the file on disk. Bytes beyond it read as zeros. */
  #diskBytes: number;
  #sizeBytes: number;

  /** Opens the file. `scratch` is the key of a scratch file, or null for an ordinary one. */
  constructor(path: string, scratch: ScratchKey | null = null) {
    this.#file = scratch === null ? openPlain(path) : ScratchFile.open(path, scratch);
    this.#diskBytes = this.#file.sizeBytes;
    this.#sizeBytes = this.#diskBytes;
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  read(into: Uint8Array, offset: number): boolean {
    const onDisk = Math.max(0, Math.min(into.length, this.#diskBytes - offset));
    const done = onDisk === 0 ? 0 : this.#file.read(into.subarray(0, onDisk), offset);
    into.fill(0, done);
    applyPatches(this, into, offset);
    return offset + into.length <= this.#sizeBytes;
  }

  /** Stores a patch. SQLite always writes whole pages. */
  write(bytes: Uint8Array, offset: number): void {
    if (!mayGather(this.byOffset.size * bytes.length, MAX_PATCH_BYTES)) {
      throw new TidemarkError(
        'TOO_LARGE',
        `more than ${scaledToMemory(MAX_PATCH_BYTES) / MIB} MiB of the file would have to be modified`,
      );
    }
    this.byOffset.set(offset, new Uint8Array(bytes));
    this.#sizeBytes = Math.max(this.#sizeBytes, offset + bytes.length);
  }

  truncate(sizeBytes: number): void {
    for (const offset of this.byOffset.keys()) if (offset >= sizeBytes) this.byOffset.delete(offset);
    this.#diskBytes = Math.min(this.#diskBytes, sizeBytes);
    this.#sizeBytes = sizeBytes;
  }

  close(): void {
    this.#file.close();
  }
}

type ReadFile = Pick<ScratchFile, 'sizeBytes' | 'read' | 'close'>;

function openPlain(path: string): ReadFile {
  const fd = openSync(path, 'r');
  return {
    sizeBytes: fstatSync(fd).size,
    read: (into, offset) => {
      let done = 0;
      while (done < into.length) {
        const count = readSync(fd, into, done, into.length - done, offset + done);
        if (count === 0) break;
        done += count;
      }
      return done;
    },
    close: () => closeSync(fd),
  };
}

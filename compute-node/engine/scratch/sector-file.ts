/**
 * A sparse scratch file of page-sized sectors, with synchronous I/O. The key exists only in memory. So does a
 * checksum of each sector, because the cipher detects no damage, and a damaged page would be committed under a
 * valid record checksum.
 */
import { closeSync, ftruncateSync, readSync, writeSync } from 'node:fs';
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import {
  decryptSector,
  encryptSector,
  newScratchKey,
} from '../../../src/adapters/encryption/scratch-file.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import type { ScratchSpace } from './scratch-space.ts';

/** Checksums are kept in groups of this many sectors, so a sparse file needs little memory. */
const GROUP_SECTORS = 1_024;
const ABSENT = 0;

export class SectorFile {
  readonly #space: ScratchSpace;
  readonly #key = newScratchKey();
  readonly #stored = new Uint8Array(PAGE_SIZE_BYTES);
  readonly #checksums = new Map<number, Uint32Array>();
  #descriptor: number | null;
  #count = 0;
  /** The sectors that count against the quota. They exceed `#count` only after a failed write or truncation. */
  #reserved = 0;

  /** Throws TOO_LARGE if the file cannot be created. */
  constructor(space: ScratchSpace) {
    this.#space = space;
    this.#descriptor = space.create();
  }

  /** The number of sectors that have content. */
  get count(): number {
    return this.#count;
  }

  has(number: number): boolean {
    return this.#checksumOf(number) !== ABSENT;
  }

  /** Yields the numbers of the sectors that have content, in ascending order. */
  *numbers(): Generator<number> {
    for (const [group, checksums] of [...this.#checksums].sort(([a], [b]) => a - b)) {
      for (let i = 0; i < GROUP_SECTORS; i += 1) if (checksums[i] !== ABSENT) yield group * GROUP_SECTORS + i;
    }
  }

  /** Returns a copy of the sector, or null if it has no content. Throws CORRUPT if the disk has changed it. */
  read(number: number): Uint8Array | null {
    const checksum = this.#checksumOf(number);
    if (checksum === ABSENT) return null;
    try {
      readSync(this.#descriptor as number, this.#stored, 0, PAGE_SIZE_BYTES, number * PAGE_SIZE_BYTES);
    } catch (error) {
      throw this.#space.readError(error);
    }
    const bytes = decryptSector(this.#key, this.#stored, number);
    if (checksumOf(bytes) !== checksum) throw this.#space.readError();
    return bytes;
  }

  /** Throws TOO_LARGE if the quota or the disk is full. The sector's old content may then be unreadable. */
  write(number: number, bytes: Uint8Array): void {
    const isNew = !this.has(number);
    if (isNew && this.#count === this.#reserved) {
      this.#space.reserve();
      this.#reserved += 1;
    }
    const encrypted = encryptSector(this.#key, bytes, number);
    const at = number * PAGE_SIZE_BYTES;
    try {
      for (let done = 0; done < PAGE_SIZE_BYTES; )
        done += writeSync(this.#descriptor as number, encrypted, done, PAGE_SIZE_BYTES - done, at + done);
    } catch (error) {
      throw this.#space.writeError(error);
    }
    const group = Math.floor(number / GROUP_SECTORS);
    const checksums = this.#checksums.get(group) ?? new Uint32Array(GROUP_SECTORS);
    this.#checksums.set(group, checksums);
    checksums[number % GROUP_SECTORS] = checksumOf(bytes);
    if (isNew) this.#count += 1;
  }

  /** Forgets the sectors from `first` on, and returns their space. It cannot fail. */
  discardFrom(first: number): void {
    for (const [group, checksums] of this.#checksums) {
      for (let i = Math.max(0, first - group * GROUP_SECTORS); i < GROUP_SECTORS; i += 1) {
        if (checksums[i] !== ABSENT) this.#count -= 1;
        checksums[i] = ABSENT;
      }
      if (group * GROUP_SECTORS >= first) this.#checksums.delete(group);
    }
    if (this.#count === this.#reserved || this.#descriptor === null) return;
    try {
      ftruncateSync(this.#descriptor, first * PAGE_SIZE_BYTES);
    } catch {
      // The sectors still take disk space, so they count until the file is closed.
      return;
    }
    this.#space.release(this.#reserved - this.#count);
    this.#reserved = this.#count;
  }

  close(): void {
    if (this.#descriptor === null) return;
    closeSync(this.#descriptor);
    this.#descriptor = null;
    this.#checksums.clear();
    this.#count = 0;
    this.#space.release(this.#reserved);
  }

  #checksumOf(number: number): number {
    return this.#checksums.get(Math.floor(number / GROUP_SECTORS))?.[number % GROUP_SECTORS] ?? ABSENT;
  }
}

function checksumOf(bytes: Uint8Array): number {
  return nodeCrc32(bytes) || 1;
}

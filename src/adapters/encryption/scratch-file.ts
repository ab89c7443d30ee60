/**
 * Encrypts temporary files, which may hold any user data. The key exists only in memory, so nothing can be
 * recovered from the disk afterwards. Each sector is encrypted separately with AES-256-XTS, as in disk
 * encryption, which allows random access. The last sector is padded.
 */
import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';
import { closeSync, createWriteStream, ftruncateSync, openSync, readSync, writeSync } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { Transform } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { KIB, MIB } from '../../base/limits.ts';
import { readUpTo } from '../read-file.ts';

const CIPHER = 'aes-256-xts';
const KEY_BYTES = 64;
const TWEAK_BYTES = 16;
/** Each sector needs its own cipher, and setting one up costs as much as encrypting this many bytes. */
export const SECTOR_BYTES = 32 * KIB;
const BLANK = Buffer.alloc(SECTOR_BYTES);

/** What another thread needs to read the file. */
export interface ScratchKey {
  readonly key: Uint8Array;
  /** The size of the plaintext. */
  readonly sizeBytes: number;
}

export function newScratchKey(): Uint8Array {
  return randomBytes(KEY_BYTES);
}

export function encryptSector(key: Uint8Array, sector: Uint8Array, number: number): Uint8Array {
  return createCipheriv(CIPHER, key, tweakOf(number)).update(sector);
}

/** Decrypts a sector. An all-zero sector was never written, as ciphertext is never all zeros. */
function decrypt(key: Uint8Array, sector: Uint8Array, number: number): Uint8Array {
  if (BLANK.equals(sector)) return new Uint8Array(SECTOR_BYTES);
  return decryptSector(key, sector, number);
}

export function decryptSector(key: Uint8Array, sector: Uint8Array, number: number): Uint8Array {
  return createDecipheriv(CIPHER, key, tweakOf(number)).update(sector);
}

function tweakOf(number: number): Uint8Array {
  const tweak = Buffer.alloc(TWEAK_BYTES);
  tweak.writeUIntLE(number, 0, 6);
  return tweak;
}

/** Decrypts whole sectors in place. `first` is the sector number of the first one. */
export function decryptSectors(key: Uint8Array, sectors: Uint8Array, first: number): Uint8Array {
  for (let at = 0; at < sectors.length; at += SECTOR_BYTES)
    sectors.set(decrypt(key, sectors.subarray(at, at + SECTOR_BYTES), first + at / SECTOR_BYTES), at);
  return sectors;
}

/** Reads and decrypts asynchronously. The result is short only at the end of the last sector. */
export async function readScratch(
  file: FileHandle,
  key: Uint8Array,
  offset: number,
  length: number,
): Promise<Uint8Array> {
  const first = Math.floor(offset / SECTOR_BYTES);
  const begin = offset - first * SECTOR_BYTES;
  const stored = await readUpTo(
    file,
    offset - begin,
    Math.ceil((begin + length) / SECTOR_BYTES) * SECTOR_BYTES,
  );
  const whole = stored.subarray(0, stored.length - (stored.length % SECTOR_BYTES));
  return decryptSectors(key, whole, first).subarray(begin, begin + length);
}

/** Encrypts a stream into a new file. Resolves when the whole stream has been written. */
export async function receiveScratch(from: NodeJS.ReadableStream, path: string): Promise<ScratchKey> {
  const key = newScratchKey();
  let sizeBytes = 0;
  const sector = new Uint8Array(SECTOR_BYTES);
  const encrypting = new Transform({
    transform(chunk: Uint8Array, _encoding, done) {
      for (let at = 0; at < chunk.length; ) {
        const { number, begin, count } = partAt(sizeBytes, chunk.length - at);
        sector.set(chunk.subarray(at, at + count), begin);
        at += count;
        sizeBytes += count;
        if (begin + count === SECTOR_BYTES) this.push(encryptSector(key, sector, number));
      }
      done();
    },
    flush(done) {
      const { number, begin } = partAt(sizeBytes, 0);
      if (begin > 0) this.push(encryptSector(key, sector.fill(0, begin), number));
      done();
    },
  });
  await pipeline(from, encrypting, createWriteStream(path, { mode: 0o600, highWaterMark: 1 * MIB }));
  return { key, sizeBytes };
}

/** A scratch file with synchronous I/O, for threads that may block on the disk. */
export class ScratchFile {
  readonly #fd: number;
  readonly #key: Uint8Array;
  readonly #stored = new Uint8Array(SECTOR_BYTES);
  #sizeBytes: number;
  /** The plaintext of the last sector used, whose other pages are likely next. The cache is write-through. */
  #recent: { readonly number: number; readonly bytes: Uint8Array } | null = null;

  private constructor(fd: number, { key, sizeBytes }: ScratchKey) {
    this.#fd = fd;
    this.#key = key;
    this.#sizeBytes = sizeBytes;
  }

  /** Creates the file, replacing any existing content at `path`. */
  static create(path: string, key: Uint8Array = newScratchKey()): ScratchFile {
    return new ScratchFile(openSync(path, 'w+', 0o600), { key, sizeBytes: 0 });
  }

  static open(path: string, key: ScratchKey, flags: 'r' | 'r+' = 'r'): ScratchFile {
    return new ScratchFile(openSync(path, flags), key);
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** Returns the number of bytes read, which is less than requested only at the end of the file. */
  read(into: Uint8Array, offset: number): number {
    const length = Math.max(0, Math.min(into.length, this.#sizeBytes - offset));
    for (let done = 0; done < length; ) {
      const { number, begin, count } = partAt(offset + done, length - done);
      into.set(this.#sector(number).subarray(begin, begin + count), done);
      done += count;
    }
    return length;
  }

  write(bytes: Uint8Array, offset: number): void {
    for (let done = 0; done < bytes.length; ) {
      const { number, begin, count } = partAt(offset + done, bytes.length - done);
      const sector = count === SECTOR_BYTES ? new Uint8Array(SECTOR_BYTES) : this.#sector(number);
      sector.set(bytes.subarray(done, done + count), begin);
      this.#writeSector(number, sector);
      done += count;
      this.#sizeBytes = Math.max(this.#sizeBytes, offset + done);
    }
  }

  truncate(sizeBytes: number): void {
    const { number, begin } = partAt(sizeBytes, 0);
    // Zero the truncated part, so that it does not reappear when the file grows again.
    if (begin > 0) this.#writeSector(number, this.#sector(number).fill(0, begin));
    this.#recent = null;
    ftruncateSync(this.#fd, Math.ceil(sizeBytes / SECTOR_BYTES) * SECTOR_BYTES);
    this.#sizeBytes = sizeBytes;
  }

  close(): void {
    closeSync(this.#fd);
  }

  #sector(number: number): Uint8Array {
    if (this.#recent?.number === number) return this.#recent.bytes;
    let done = 0;
    while (done < SECTOR_BYTES) {
      const count = readSync(this.#fd, this.#stored, done, SECTOR_BYTES - done, number * SECTOR_BYTES + done);
      if (count === 0) break;
      done += count;
    }
    const bytes =
      done < SECTOR_BYTES ? new Uint8Array(SECTOR_BYTES) : decrypt(this.#key, this.#stored, number);
    this.#recent = { number, bytes };
    return bytes;
  }

  #writeSector(number: number, bytes: Uint8Array): void {
    this.#recent = null;
    const encrypted = encryptSector(this.#key, bytes, number);
    for (let done = 0; done < SECTOR_BYTES; )
      done += writeSync(this.#fd, encrypted, done, SECTOR_BYTES - done, number * SECTOR_BYTES + done);
    this.#recent = { number, bytes };
  }
}

/** Returns the sector at `offset`, the position in it, and how many of the `length` bytes lie in it. */
function partAt(offset: number, length: number): Readonly<Record<'number' | 'begin' | 'count', number>> {
  const begin = offset % SECTOR_BYTES;
  return { number: (offset - begin) / SECTOR_BYTES, begin, count: Math.min(length, SECTOR_BYTES - begin) };
}

/**
 * Files that a process needs for a while and that may hold anything: encrypted with a key that is in memory
 * alone, so that nothing can be read from a disk that they have been on. Sector by sector (AES-256-XTS, as
 * disks are), for reads and writes at any place; the last sector is filled up.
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
/** Each has a cipher of its own, which takes as long to set up as to run over this much. */
export const SECTOR_BYTES = 32 * KIB;
const BLANK = Buffer.alloc(SECTOR_BYTES);

/** What another thread needs to read the file. */
export interface ScratchKey {
  readonly key: Uint8Array;
  /** Of its content. */
  readonly sizeBytes: number;
}

export function newScratchKey(): Uint8Array {
  return randomBytes(KEY_BYTES);
}

function encrypt(key: Uint8Array, sector: Uint8Array, number: number): Uint8Array {
  return createCipheriv(CIPHER, key, tweakOf(number)).update(sector);
}

/** One that was never written is zeros: nothing encrypted is. */
function decrypt(key: Uint8Array, sector: Uint8Array, number: number): Uint8Array {
  if (BLANK.equals(sector)) return new Uint8Array(SECTOR_BYTES);
  return createDecipheriv(CIPHER, key, tweakOf(number)).update(sector);
}

function tweakOf(number: number): Uint8Array {
  const tweak = Buffer.alloc(TWEAK_BYTES);
  tweak.writeUIntLE(number, 0, 6);
  return tweak;
}

/** In place: whole sectors, the first of them being number `first` of the file. */
export function decryptSectors(key: Uint8Array, sectors: Uint8Array, first: number): Uint8Array {
  for (let at = 0; at < sectors.length; at += SECTOR_BYTES)
    sectors.set(decrypt(key, sectors.subarray(at, at + SECTOR_BYTES), first + at / SECTOR_BYTES), at);
  return sectors;
}

/** Without holding the thread up. Fewer bytes than asked for at the end of the last sector alone. */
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

/** Takes in what comes, into a new file. Resolves when all of it is there. */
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
        if (begin + count === SECTOR_BYTES) this.push(encrypt(key, sector, number));
      }
      done();
    },
    flush(done) {
      const { number, begin } = partAt(sizeBytes, 0);
      if (begin > 0) this.push(encrypt(key, sector.fill(0, begin), number));
      done();
    },
  });
  await pipeline(from, encrypting, createWriteStream(path, { mode: 0o600, highWaterMark: 1 * MIB }));
  return { key, sizeBytes };
}

/** For threads that may wait for a disk. */
export class ScratchFile {
  readonly #fd: number;
  readonly #key: Uint8Array;
  readonly #stored = new Uint8Array(SECTOR_BYTES);
  #sizeBytes: number;
  /** Used last, in the clear: its other pages are likely to be next. The file has the same. */
  #recent: { readonly number: number; readonly bytes: Uint8Array } | null = null;

  private constructor(fd: number, { key, sizeBytes }: ScratchKey) {
    this.#fd = fd;
    this.#key = key;
    this.#sizeBytes = sizeBytes;
  }

  /** What lies at `path` is gone. */
  static create(path: string, key: Uint8Array = newScratchKey()): ScratchFile {
    return new ScratchFile(openSync(path, 'w+', 0o600), { key, sizeBytes: 0 });
  }

  static open(path: string, key: ScratchKey): ScratchFile {
    return new ScratchFile(openSync(path, 'r'), key);
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** Says how many bytes there are: fewer than asked for at the end alone. */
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
    // What is cut off must not come back when the file grows again.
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
    const encrypted = encrypt(this.#key, bytes, number);
    for (let done = 0; done < SECTOR_BYTES; )
      done += writeSync(this.#fd, encrypted, done, SECTOR_BYTES - done, number * SECTOR_BYTES + done);
    this.#recent = { number, bytes };
  }
}

/** As many of `length` bytes from `offset` on as lie in one sector. */
function partAt(offset: number, length: number): Readonly<Record<'number' | 'begin' | 'count', number>> {
  const begin = offset % SECTOR_BYTES;
  return { number: (offset - begin) / SECTOR_BYTES, begin, count: Math.min(length, SECTOR_BYTES - begin) };
}

/**
 * Encrypts the extents of an encrypted directory. Each sector on the disk is one authenticated *frame*, which is bound to its
 * file and its position. A point read thus decrypts one or two frames, and a damaged sector loses only its own bytes.
 */
import { ENCRYPTION_OVERHEAD_BYTES, type Encryptor } from '../../../src/adapters/encryption/vault.ts';
import type { ExtentDisk } from './extent-disk.ts';

const FRAME_NUMBER_BYTES = 4;

export class EncryptedDisk implements ExtentDisk {
  /** The plaintext of one frame. All offsets and sizes above this layer count plaintext. */
  readonly sectorBytes: number;
  readonly #disk: ExtentDisk;
  readonly #encryptor: Encryptor;

  constructor(disk: ExtentDisk, encryptor: Encryptor) {
    this.sectorBytes = disk.sectorBytes - ENCRYPTION_OVERHEAD_BYTES;
    this.#disk = disk;
    this.#encryptor = encryptor;
  }

  names(): Promise<readonly string[]> {
    return this.#disk.names();
  }

  async sizeOf(name: string): Promise<number> {
    return Math.floor((await this.#disk.sizeOf(name)) / this.#disk.sectorBytes) * this.sectorBytes;
  }

  append(name: string, offset: number, parts: readonly Uint8Array[]): Promise<void> {
    const { sectorBytes } = this;
    const plain = Buffer.concat(parts);
    const first = offset / sectorBytes;
    const placeOf = placesIn(name);
    const frames: Uint8Array[] = [];
    for (let at = 0; at < plain.length; at += sectorBytes)
      frames.push(
        this.#encryptor.encrypt(plain.subarray(at, at + sectorBytes), placeOf(first + frames.length)),
      );
    return this.#disk.append(name, first * this.#disk.sectorBytes, frames);
  }

  async read(name: string, offset: number, lengthBytes: number): Promise<Uint8Array | null> {
    const { sectorBytes } = this;
    const frameBytes = this.#disk.sectorBytes;
    const first = Math.floor(offset / sectorBytes);
    const count = Math.ceil((offset + lengthBytes) / sectorBytes) - first;
    const frames = await this.#disk.read(name, first * frameBytes, count * frameBytes);
    if (frames === null) return null;
    const placeOf = placesIn(name);
    const plain = new Uint8Array(count * sectorBytes);
    for (let i = 0; i < count; i += 1) {
      const opened = this.#encryptor.decrypt(
        frames.subarray(i * frameBytes, (i + 1) * frameBytes),
        placeOf(first + i),
      );
      if (opened !== null) plain.set(opened, i * sectorBytes);
    }
    const start = offset - first * sectorBytes;
    return plain.subarray(start, start + lengthBytes);
  }

  remove(name: string): Promise<void> {
    return this.#disk.remove(name);
  }
}

/** Returns a function that gives a frame's associated data, which is valid until its next call. */
function placesIn(name: string): (frame: number) => Uint8Array {
  const place = Buffer.alloc(FRAME_NUMBER_BYTES + name.length);
  place.write(name, FRAME_NUMBER_BYTES, 'latin1');
  return (frame) => {
    place.writeUInt32BE(frame);
    return place;
  };
}

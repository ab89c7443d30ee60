/**
 * Encrypts the sectors of a temporary file as one AES-256-CTR stream, under a key that exists only in memory. Any number
 * of sectors takes one call, wherever they lie in the file. The caller keeps each sector's position in the stream.
 *
 * Invariant: no counter is used twice. A sector that is written again, even after a failed write, gets a new position.
 */
import { createCipheriv, createDecipheriv, createSecretKey, randomBytes } from 'node:crypto';
import { PAGE_SIZE_BYTES } from '../../base/limits.ts';

const CIPHER = 'aes-256-ctr';
const KEY_BYTES = 32;
const COUNTER_BYTES = 16;
const BLOCKS_PER_SECTOR = PAGE_SIZE_BYTES / COUNTER_BYTES;
/** Holds the counter while a cipher is created, which copies it. */
const counter = Buffer.alloc(COUNTER_BYTES);

export class SectorStream {
  readonly #key = createSecretKey(randomBytes(KEY_BYTES));
  #position = 1;
  readonly #cipher = createCipheriv(CIPHER, this.#key, counterAt(this.#position));

  /** The position that the next sector gets. It is never 0. */
  get position(): number {
    return this.#position;
  }

  /** Encrypts whole sectors, which get consecutive positions. The result has a buffer of its own. */
  encrypt(sectors: Uint8Array): Uint8Array {
    this.#position += sectors.length / PAGE_SIZE_BYTES;
    return this.#cipher.update(sectors);
  }

  /** Decrypts sectors that have consecutive positions. The result has a buffer of its own. */
  decrypt(sectors: Uint8Array, firstPosition: number): Uint8Array {
    return createDecipheriv(CIPHER, this.#key, counterAt(firstPosition)).update(sectors);
  }
}

function counterAt(position: number): Uint8Array {
  counter.writeUIntBE(position * BLOCKS_PER_SECTOR, COUNTER_BYTES - 6, 6);
  return counter;
}

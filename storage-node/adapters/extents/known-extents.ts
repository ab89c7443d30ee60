/**
 * Remembers which bytes in memory are also in an extent. The core holds a chunk's records as views of the bytes in which
 * they arrived, so a round's rows can point into the chunk's extent although the core never hears of it.
 *
 * Invariant: only durable extents are known, and none in a file that is retired. Such bytes are written again instead.
 */
import type { Extent } from './extent-files.ts';

interface Known extends Extent {
  readonly start: number;
  readonly end: number;
}

export class KnownExtents {
  /** One message may hold several chunks. */
  readonly #byBuffer = new WeakMap<ArrayBufferLike, Known[]>();

  add({ buffer, byteOffset, length }: Uint8Array, { file, offset }: Extent): void {
    const known = { file, offset, start: byteOffset, end: byteOffset + length };
    this.#byBuffer.set(buffer, [known, ...(this.#byBuffer.get(buffer) ?? [])]);
  }

  /** Returns where these bytes begin in a file, or null if they are in none. */
  find({ buffer, byteOffset, length }: Uint8Array): Extent | null {
    const known = this.#byBuffer
      .get(buffer)
      ?.find(({ file, start, end }) => !file.isRetired && start <= byteOffset && byteOffset + length <= end);
    return known === undefined ? null : { file: known.file, offset: known.offset + byteOffset - known.start };
  }
}

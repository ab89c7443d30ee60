/**
 * One thread's view of the memory that holds a cache's pages. Shared memory cannot shrink, so it comes in chunks,
 * which the main thread adds and takes away (volume-cache.ts).
 */
import { assert } from '../../../src/base/assert.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';

const CHUNK_BITS = 9;
export const CHUNK_PAGES = 1 << CHUNK_BITS;
export const CHUNK_BYTES = CHUNK_PAGES * PAGE_SIZE_BYTES;

/** One change of a cache's chunks: the first `kept` stay, and `added` follow them. */
export interface ChunkUpdate {
  readonly generation: number;
  readonly kept: number;
  readonly added: readonly SharedArrayBuffer[];
}

/** The origin of the updates for a cache that changes its size. */
export interface ChunkSource {
  /** Applies the updates that have been posted, without waiting for the event loop. */
  catchUp(): void;
  onDropped(chunks: readonly ArrayBufferLike[]): void;
}

export class PageFrames {
  readonly #chunks: Uint8Array[];
  readonly #source: ChunkSource | null;
  #generation = 0;

  constructor(chunks: readonly SharedArrayBuffer[], source: ChunkSource | null = null) {
    this.#chunks = chunks.map(viewOf);
    this.#source = source;
  }

  /** Returns the slot's frame, after applying the updates up to `generation`. */
  of(slot: number, generation: number): Uint8Array {
    const at = offsetOf(slot);
    return this.#chunkOf(slot, generation).subarray(at, at + PAGE_SIZE_BYTES);
  }

  /** Copies the slot's frame. A typed array's `set` would copy shared memory word by word, in twice the time. */
  copy(slot: number, generation: number, into: Uint8Array): void {
    const at = offsetOf(slot);
    Buffer.prototype.copy.call(this.#chunkOf(slot, generation), into, 0, at, at + PAGE_SIZE_BYTES);
  }

  #chunkOf(slot: number, generation: number): Uint8Array {
    if (this.#generation < generation) {
      this.catchUp();
      assert(this.#generation >= generation, 'a change of the page cache was announced before it was sent');
    }
    return this.#chunks[slot >>> CHUNK_BITS] as Uint8Array;
  }

  catchUp(): void {
    this.#source?.catchUp();
  }

  apply({ generation, kept, added }: ChunkUpdate): void {
    this.#generation = generation;
    this.dropFrom(kept);
    for (const chunk of added) this.#chunks.push(viewOf(chunk));
  }

  dropFrom(chunk: number): void {
    const dropped = this.#chunks.splice(chunk);
    if (dropped.length > 0) this.#source?.onDropped(dropped.map(({ buffer }) => buffer));
  }
}

function offsetOf(slot: number): number {
  return (slot & (CHUNK_PAGES - 1)) * PAGE_SIZE_BYTES;
}

/** A view with a fixed length is faster than one that follows a growable buffer. */
function viewOf(chunk: SharedArrayBuffer): Uint8Array {
  return new Uint8Array(chunk, 0, chunk.byteLength);
}

/**
 * V8 maps a growable buffer directly, so the system commits its memory as it is used and gets it back when it is
 * freed. An ordinary buffer may come from `malloc`, which does neither.
 */
export function mappedBuffer(bytes: number): SharedArrayBuffer {
  return new SharedArrayBuffer(bytes, { maxByteLength: bytes });
}

/**
 * The memory of a small page cache: a compact table, and frames that are used from the first one on. It passes from a
 * volume that falls asleep to one that wakes, because freeing it would take a full collection in each thread.
 *
 * Invariant: memory is reused only after all threads have given it up, and it then holds nothing but zeros.
 */
import { discard } from '../../../src/adapters/garbage.ts';
import { expectGarbage } from '../../../src/adapters/process-memory.ts';
import { MIB, PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { mappedBuffer } from './page-frames.ts';
import { sizesFor } from './page-slots.ts';
import { SharedPages } from './shared-pages.ts';

/** A cache is small until it has held this many pages. */
export const SMALL_PAGES = 128;
/** The other half takes the pages that arrive before the main thread has enlarged the cache. */
const FRAMES_BYTES = 2 * SMALL_PAGES * PAGE_SIZE_BYTES;
/** This covers the idle volumes that fall asleep in one tick while others keep waking. */
const MAX_SPARE_BYTES = 2 * MIB;

/** Shared memory is filled with a number byte by byte, but with a pattern in whole blocks. */
const ZEROS = Buffer.alloc(PAGE_SIZE_BYTES);

const spares: SmallMemory[] = [];
let spareBytes = 0;

export class SmallMemory {
  /** The main thread's view. */
  readonly pages: SharedPages;
  readonly #frames = mappedBuffer(FRAMES_BYTES);
  /** The most frames that an earlier volume has used. They stay resident. */
  #touchedFrames = 0;

  private constructor() {
    const { slots, indexBytes } = sizesFor(FRAMES_BYTES, true);
    const index = new SharedArrayBuffer(indexBytes);
    this.pages = new SharedPages({ slots, index, chunks: [this.#frames], file: null, isSmall: true });
  }

  static take(): SmallMemory {
    spareBytes -= spares.at(-1)?.residentBytes ?? 0;
    const memory = spares.pop() ?? new SmallMemory();
    memory.pages.slots.growTo(memory.pages.buffers.slots);
    return memory;
  }

  get residentBytes(): number {
    const { slots, buffers } = this.pages;
    return buffers.index.byteLength + Math.max(this.#touchedFrames, slots.touchedRows) * PAGE_SIZE_BYTES;
  }

  /** Call it only once no thread can touch the memory any more. */
  recycle(): void {
    if (spareBytes >= MAX_SPARE_BYTES) {
      this.discard();
      return;
    }
    const { slots, buffers } = this.pages;
    this.#touchedFrames = Math.max(this.#touchedFrames, slots.touchedRows);
    Buffer.from(this.#frames, 0, slots.touchedRows * PAGE_SIZE_BYTES).fill(ZEROS);
    Buffer.from(buffers.index).fill(ZEROS);
    spares.push(this);
    spareBytes += this.residentBytes;
  }

  discard(): void {
    discard([this.#frames], this.residentBytes);
    expectGarbage();
  }
}

/**
 * A sparse scratch file of page-sized sectors, with synchronous I/O. It encrypts, writes and reads many sectors at
 * once, because a call costs more than a sector's bytes do.
 *
 * Invariants
 * 1. The key exists only in memory. So does a checksum of each sector, because the cipher detects no damage, and a
 *    damaged page would be committed under a valid record checksum.
 * 2. A sector stays in memory until its whole batch is written, so a failed write loses nothing.
 * 3. Only `write` writes to the disk, so a read needs no free space.
 * 4. The batch and the runs each hold a small share of the file, so many small files take little memory.
 */
import { closeSync, ftruncateSync } from 'node:fs';
import { SectorStream } from '../../../src/adapters/encryption/sector-stream.ts';
import { freeNow } from '../../../src/adapters/garbage.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { pageChecksum } from '../cache/page-checksum.ts';
import type { ScratchSpace } from './scratch-space.ts';
import { ABSENT, SectorIndex, UNWRITTEN } from './sector-index.ts';

const MAX_BATCH_SECTORS = 64;
/** A run grows up to this length while its reader goes on in order. */
const MAX_RUN_SECTORS = 16;
/** SQLite's sorter merges 16 sorted lists at a time, and reads each in order. */
const MAX_RUNS = 20;
/** The batch, and all runs together, may each hold one in this many of the file's sectors, and at least one. */
const BUFFERED_ONE_IN = 16;

/** The files of a thread share this buffer. No call leaves anything in it that a later one needs. */
let staging: Uint8Array | null = null;

/** Consecutive sectors that were read, decrypted and verified together. */
interface Run {
  readonly first: number;
  readonly position: number;
  readonly count: number;
  readonly bytes: Uint8Array;
}

export class SectorFile {
  readonly #space: ScratchSpace;
  readonly #stream = new SectorStream();
  readonly #index = new SectorIndex();
  /** The sectors that are newer here than on the disk. */
  readonly #batch = new Map<number, Uint8Array>();
  readonly #freeFrames: Uint8Array[] = [];
  /** The newest run is first. A sector that is written again gets another position, so no run has a stale match. */
  readonly #runs: Run[] = [];
  #descriptor: number | null;
  /** The sectors that count against the quota. They exceed `count` only after a failed truncation. */
  #reserved = 0;

  /** Throws TOO_LARGE if the file cannot be created. */
  constructor(space: ScratchSpace) {
    this.#space = space;
    this.#descriptor = space.create();
  }

  /** The number of sectors that have content. */
  get count(): number {
    return this.#index.count;
  }

  has(number: number): boolean {
    return this.#index.positionOf(number) !== ABSENT;
  }

  /** Yields the numbers of the sectors that have content, in ascending order. */
  numbers(): Generator<number> {
    return this.#index.numbers();
  }

  /**
   * Returns the sector, or null if it has no content. The result must not be modified, and is valid until the next
   * `write`. Throws CORRUPT if the disk has changed the sector.
   */
  read(number: number): Uint8Array | null {
    const position = this.#index.positionOf(number);
    if (position === ABSENT) return null;
    if (position === UNWRITTEN) return this.#batch.get(number) as Uint8Array;
    const run = this.#runAt(position) ?? this.#readRun(number, position);
    return sectorIn(run.bytes, position - run.position);
  }

  /** Copies the sector. Throws TOO_LARGE if the quota or the disk is full, and the file is then unchanged. */
  write(number: number, bytes: Uint8Array): void {
    let frame = this.#batch.get(number);
    if (frame === undefined) {
      if (this.#batch.size >= this.#bufferedSectors(MAX_BATCH_SECTORS)) this.#writeBatch();
      if (this.count === this.#reserved && !this.has(number)) {
        this.#space.reserve();
        this.#reserved += 1;
      }
      frame = this.#freeFrames.pop() ?? new Uint8Array(PAGE_SIZE_BYTES);
      this.#batch.set(number, frame);
      this.#index.set(number, UNWRITTEN, 0);
    }
    frame.set(bytes);
  }

  /** Forgets the sectors from `first` on, and returns their space. It cannot fail. */
  discardFrom(first: number): void {
    this.#index.discardFrom(first);
    if (this.count === this.#reserved || this.#descriptor === null) return;
    for (const number of this.#batch.keys()) if (number >= first) this.#batch.delete(number);
    this.#freeFrames.length = 0;
    this.#runs.length = 0;
    try {
      ftruncateSync(this.#descriptor, first * PAGE_SIZE_BYTES);
    } catch {
      // The sectors still take disk space, so they count until the file is closed.
      return;
    }
    this.#space.release(this.#reserved - this.count);
    this.#reserved = this.count;
  }

  close(): void {
    if (this.#descriptor === null) return;
    closeSync(this.#descriptor);
    this.#descriptor = null;
    this.#index.discardFrom(0);
    this.#batch.clear();
    this.#freeFrames.length = 0;
    this.#runs.length = 0;
    this.#space.release(this.#reserved);
  }

  #bufferedSectors(most: number): number {
    return Math.min(most, Math.ceil(this.count / BUFFERED_ONE_IN));
  }

  #writeBatch(): void {
    const numbers = new Float64Array([...this.#batch.keys()]).sort();
    const { position } = this.#stream;
    if (position + numbers.length > UNWRITTEN)
      throw this.#space.writeError('one file has taken 16 TiB of writes');
    const plain = stagingFor(numbers.length);
    for (let i = 0; i < numbers.length; i += 1)
      plain.set(this.#batch.get(numbers[i] as number) as Uint8Array, i * PAGE_SIZE_BYTES);
    const encrypted = this.#stream.encrypt(plain);
    for (let from = 0, to = 1; from < numbers.length; from = to, to += 1) {
      const first = numbers[from] as number;
      while (numbers[to] === first + to - from) to += 1;
      const adjacent = encrypted.subarray(from * PAGE_SIZE_BYTES, to * PAGE_SIZE_BYTES);
      this.#space.write(this.#descriptor as number, adjacent, first * PAGE_SIZE_BYTES);
    }
    freeNow(encrypted.buffer as ArrayBuffer);
    for (let i = 0; i < numbers.length; i += 1)
      this.#index.set(numbers[i] as number, position + i, pageChecksum(sectorIn(plain, i)));
    this.#freeFrames.push(...this.#batch.values());
    this.#batch.clear();
  }

  #runAt(position: number): Run | null {
    for (const run of this.#runs)
      if (position >= run.position && position < run.position + run.count) return run;
    return null;
  }

  /** Reads the sector, and those after it if it continues an earlier run, which the new one then replaces. */
  #readRun(first: number, position: number): Run {
    const runs = this.#runs;
    const continued = runs.findIndex((run) => run.first + run.count === first);
    const length = this.#bufferedSectors(MAX_RUN_SECTORS);
    const wanted = continued < 0 ? 1 : Math.min(length, 4 * (runs.splice(continued, 1)[0] as Run).count);
    let count = 1;
    while (count < wanted && this.#index.positionOf(first + count) === position + count) count += 1;
    const stored = stagingFor(count);
    this.#space.read(this.#descriptor as number, stored, first * PAGE_SIZE_BYTES);
    const bytes = this.#stream.decrypt(stored, position);
    let intact = 0;
    while (intact < count && pageChecksum(sectorIn(bytes, intact)) === this.#index.checksumOf(first + intact))
      intact += 1;
    if (intact === 0) throw this.#space.readError();
    const run = { first, position, count: intact, bytes };
    const mostRuns = Math.floor(this.#bufferedSectors(MAX_RUNS * MAX_RUN_SECTORS) / length);
    if (runs.unshift(run) > mostRuns) runs.pop();
    return run;
  }
}

function stagingFor(sectors: number): Uint8Array {
  staging ??= new Uint8Array(MAX_BATCH_SECTORS * PAGE_SIZE_BYTES);
  return staging.subarray(0, sectors * PAGE_SIZE_BYTES);
}

function sectorIn(sectors: Uint8Array, index: number): Uint8Array {
  return new Uint8Array(sectors.buffer, sectors.byteOffset + index * PAGE_SIZE_BYTES, PAGE_SIZE_BYTES);
}

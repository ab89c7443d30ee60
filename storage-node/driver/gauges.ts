/**
 * What a storage node's process knows of its machine: memory, disk used, disk left. Read now and then, in the
 * background.
 *
 * What is left must never run out under LevelDB: a write that fails is fatal. So what was written since the
 * last reading counts against it, times what the store makes of a byte in the end, and there are two marks:
 * below the first nothing new is taken in, below the second the store grows no more by itself either. What
 * lies below them is for what gives space back: deletions, and the compactions that make them count.
 *
 * Writers hear of a shortage before that, above both marks: what they have begun still fits, and nobody is
 * left without the outcome of a commit.
 */
import type { FreeSpace, ReadFreeSpace } from '../../src/adapters/free-space.ts';
import type { Timer, Timers } from '../../src/env/env.ts';
import { MIB } from '../../src/base/limits.ts';
import type { DiskSpace } from '../../src/messages/status.ts';
import { isShort } from '../../src/messages/shortages.ts';
import type { JournalWrites } from '../adapters/journal-disk.ts';
import type { DiskRoom } from '../core/seam/effects.ts';

/**
 * Free space below which room is short: what was taken in by then, 64 MiB at most, is yet to be brought into
 * page form ...
 */
const SHORT_BYTES = 256 * MIB;
/**
 * ... and of it, what must be left for that to go on: LevelDB's largest compaction writes some 70 MiB before
 * it deletes, and flushes meanwhile.
 */
const GONE_SHARE = 0.5;
/** On a small disk no more than this share of it: such a one is for trying things out. */
const SHORT_SHARE = 0.5;
/** Free space for new transactions to begin, and on a small disk its share. */
const NEEDED_BYTES = 384 * MIB;
const NEEDED_SHARE = 0.6;
/** The store's own log, a table, and a compaction or two. */
const WRITTEN_PER_BYTE = 4;
const INTERVAL_MS = 2_000;
/** What is left is read every time; what is used, which looks at every file, every so many times. */
const USED_EVERY = 5;

export interface GaugesOptions {
  readonly directory: string;
  /** Of its disk. */
  readonly readSpace: ReadFreeSpace;
  readonly usedBytes: () => Promise<number>;
  readonly journal: { readonly writes: JournalWrites };
  /** Storage nodes that share the process. */
  readonly processNodes: number;
  readonly timers: Timers;
  /** Of the directory, as StatusReply tells it. */
  readonly masterKey?: () => string;
  readonly isKeyUnused?: () => boolean;
  /** After the first reading, each that finds too little, and the first that finds enough again. */
  readonly onShortage?: (shortage: DiskSpace | null) => void;
}

export class Gauges {
  readonly #options: GaugesOptions;
  #diskBytes = 0;
  #space: FreeSpace | null = null;
  #writtenBytes = 0;
  #timer: Timer | null = null;
  #readings = 0;
  #wasShort = false;

  constructor(options: GaugesOptions) {
    this.#options = options;
  }

  async start(): Promise<void> {
    await this.refresh();
    this.#timer = this.#options.timers.every(INTERVAL_MS, () => void this.refresh());
  }

  stop(): void {
    this.#timer?.cancel();
  }

  get diskBytes(): number {
    return this.#diskBytes;
  }

  get memoryBytes(): number {
    return Math.round(process.memoryUsage.rss() / this.#options.processNodes);
  }

  get journalWrites(): JournalWrites {
    return this.#options.journal.writes;
  }

  get isKeyUnused(): boolean {
    return this.#options.isKeyUnused?.() ?? false;
  }

  get masterKey(): string {
    return this.#options.masterKey?.() ?? '';
  }

  get diskRoom(): DiskRoom {
    if (this.#space === null) return 'enough';
    const { freeBytes, totalBytes } = this.#space;
    const shortBytes = Math.min(SHORT_BYTES, totalBytes * SHORT_SHARE);
    const leftBytes = freeBytes - this.#writtenBytes * WRITTEN_PER_BYTE;
    if (leftBytes >= shortBytes) return 'enough';
    return leftBytes >= shortBytes * GONE_SHARE ? 'short' : 'gone';
  }

  /** As it was read last; null: the file system does not say. */
  get disk(): DiskSpace | null {
    if (this.#space === null || !Number.isFinite(this.#space.totalBytes)) return null;
    const { freeBytes, totalBytes } = this.#space;
    const neededBytes = Math.floor(Math.min(NEEDED_BYTES, totalBytes * NEEDED_SHARE));
    return { path: this.#options.directory, freeBytes, totalBytes, neededBytes };
  }

  #tellShortage(): void {
    const { disk } = this;
    const shortage = disk !== null && isShort(disk) ? disk : null;
    if (shortage !== null || this.#wasShort || this.#readings === 0) this.#options.onShortage?.(shortage);
    this.#wasShort = shortage !== null;
  }

  /** So much is on its way to the disk. */
  noteWritten(sizeBytes: number): void {
    this.#writtenBytes += sizeBytes;
  }

  /** A reading that fails keeps the last one: a disk that is really gone is noticed by writes. */
  async refresh(): Promise<void> {
    // What the reading may not have seen yet stays counted until the next one.
    const beforeBytes = this.#writtenBytes;
    try {
      this.#space = await this.#options.readSpace();
      this.#writtenBytes -= beforeBytes;
      this.#tellShortage();
      if (this.#readings++ % USED_EVERY === 0) this.#diskBytes = await this.#options.usedBytes();
    } catch {
      return;
    }
  }
}

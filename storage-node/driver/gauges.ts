/**
 * Samples memory use, disk use and free disk space periodically in the background.
 *
 * LevelDB must never run out of space, because a failed write is fatal. Bytes written since the last sample
 * are therefore subtracted from the free space, multiplied by the store's write amplification. There are two
 * thresholds: below the first the node accepts no new data, and below the second the store's background work
 * stops growing it too. The remaining space is reserved for deletions and the compactions that free their
 * space.
 *
 * Writers are notified of a shortage earlier, above both thresholds, so that transactions in progress still
 * fit and every commit gets an outcome.
 */
import { unlessRunning } from '../../src/adapters/coalesced.ts';
import type { FreeSpace, ReadFreeSpace } from '../../src/adapters/free-space.ts';
import type { Timer, Timers } from '../../src/env/env.ts';
import { MIB } from '../../src/base/limits.ts';
import type { DiskSpace } from '../../src/messages/status.ts';
import { isShort } from '../../src/messages/shortages.ts';
import type { JournalWrites } from '../adapters/journal-disk.ts';
import { MachineLoad } from '../adapters/machine-load.ts';
import type { DiskFreeSpace } from '../core/api/effects.ts';

/**
 * Space is `short` below this much. The records accepted by then, at most 64 MiB, still have to be coalesced.
 */
const SHORT_BYTES = 256 * MIB;
/**
 * Coalescing needs this fraction of that threshold. LevelDB's largest compaction writes about 70 MiB before
 * it deletes anything, and flushes continue meanwhile.
 */
const GONE_SHARE = 0.5;
/** On a small disk, as used for trials, the threshold is at most this fraction of the disk. */
const SHORT_SHARE = 0.5;
/** The free space that new transactions need, and its cap as a fraction of a small disk. */
const NEEDED_BYTES = 384 * MIB;
const NEEDED_SHARE = 0.6;
/** The write amplification: the store's own log, a table, and one or two compactions. */
const WRITTEN_PER_BYTE = 4;
const INTERVAL_MS = 2_000;
/** Free space is read in every sample. Used space takes a look at every file, so it is read every Nth. */
const USED_EVERY = 5;

interface GaugesOptions {
  readonly directory: string;
  /** Reads the free space of the directory's disk. */
  readonly readSpace: ReadFreeSpace;
  readonly usedBytes: () => Promise<number>;
  readonly journal: { readonly writes: JournalWrites; readonly ringBytes?: number };
  readonly diskWatch?: { readonly hungMs: number };
  /** The node's address according to its own configuration. */
  readonly address?: string;
  /** The number of storage nodes that share the process. */
  readonly processNodes: number;
  readonly timers: Timers;
  /** Returns the directory's master key id, as StatusReply reports it. */
  readonly masterKey?: () => string;
  readonly isKeyUnused?: () => boolean;
  /** Called for the first sample, for each that finds a shortage, and for the first one after a shortage. */
  readonly onShortage?: (shortage: DiskSpace | null) => void;
}

export class Gauges {
  readonly machine = new MachineLoad();
  readonly #options: GaugesOptions;
  #diskBytes = 0;
  /** It is read at most once per sample, because every takeover asks for the status. */
  #memoryBytes: number | null = null;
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
    // On a hung disk, each further sample would occupy another thread of the pool.
    this.#timer = this.#options.timers.every(
      INTERVAL_MS,
      unlessRunning(() => this.refresh()),
    );
  }

  stop(): void {
    this.#timer?.cancel();
  }

  get diskBytes(): number {
    return this.#diskBytes;
  }

  get journalBytes(): number {
    return this.#options.journal.ringBytes ?? 0;
  }

  get memoryBytes(): number {
    this.#memoryBytes ??= Math.round(process.memoryUsage.rss() / this.#options.processNodes);
    return this.#memoryBytes;
  }

  get journalWrites(): JournalWrites {
    return this.#options.journal.writes;
  }

  get diskHungMs(): number {
    return this.#options.diskWatch?.hungMs ?? 0;
  }

  get address(): string {
    return this.#options.address ?? '';
  }

  get isKeyUnused(): boolean {
    return this.#options.isKeyUnused?.() ?? false;
  }

  get masterKey(): string {
    return this.#options.masterKey?.() ?? '';
  }

  get freeSpace(): DiskFreeSpace {
    if (this.#space === null) return 'enough';
    const { freeBytes, totalBytes } = this.#space;
    const shortBytes = Math.min(SHORT_BYTES, totalBytes * SHORT_SHARE);
    const leftBytes = freeBytes - this.#writtenBytes;
    if (leftBytes >= shortBytes) return 'enough';
    return leftBytes >= shortBytes * GONE_SHARE ? 'short' : 'gone';
  }

  /** The last sample of disk space, or null if the file system does not report it. */
  get disk(): DiskSpace | null {
    if (this.#space === null || !Number.isFinite(this.#space.totalBytes)) return null;
    const { freeBytes, totalBytes } = this.#space;
    const neededBytes = Math.floor(Math.min(NEEDED_BYTES, totalBytes * NEEDED_SHARE));
    return { path: this.#options.directory, freeBytes, totalBytes, neededBytes };
  }

  #reportShortage(): void {
    const { disk } = this;
    const shortage = disk !== null && isShort(disk) ? disk : null;
    if (shortage !== null || this.#wasShort || this.#readings === 0) this.#options.onShortage?.(shortage);
    this.#wasShort = shortage !== null;
  }

  /** Accounts for bytes queued for the disk. Those of an extent are written only once. */
  noteWritten(sizeBytes: number, isExtent = false): void {
    this.#writtenBytes += isExtent ? sizeBytes : sizeBytes * WRITTEN_PER_BYTE;
  }

  /** Takes a sample. On failure the last one is kept; writes will detect a disk that is really gone. */
  async refresh(): Promise<void> {
    this.#memoryBytes = null;
    // Bytes written during this sample stay counted until the next one.
    const beforeBytes = this.#writtenBytes;
    try {
      this.#space = await this.#options.readSpace();
      this.#writtenBytes -= beforeBytes;
      this.#reportShortage();
      if (this.#readings++ % USED_EVERY === 0) this.#diskBytes = await this.#options.usedBytes();
    } catch {
      return;
    }
  }
}

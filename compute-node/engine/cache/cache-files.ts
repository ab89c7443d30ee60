/**
 * The cache files of one compute node: those of its open volumes, and those kept from closed ones. It passes each file
 * on to its volume's next engine, and keeps all of them within the disk budget.
 *
 * Invariants
 * 1. A file belongs to a volume's id. A clone, or a volume that takes over a name, never inherits one.
 * 2. No failure here reaches a client. The node logs it, and works without the file.
 */
import { unlessRunning } from '../../../src/adapters/coalesced.ts';
import type { Timer } from '../../../src/env/env.ts';
import { fileError, isFileError } from '../../../src/adapters/file-errors.ts';
import { freeSpaceOf, type ReadFreeSpace } from '../../../src/adapters/free-space.ts';
import type { Logger } from '../../../src/adapters/logger.ts';
import { everyInBackground, nodeTimers } from '../../../src/adapters/timers.ts';
import { within } from '../../../src/adapters/within.ts';
import { formatBytes } from '../../../src/base/format-bytes.ts';
import { MIB, PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import { processCacheBudget } from './cache-budget.ts';
import type { CacheDirectory } from './cache-directory.ts';
import { CacheFile, type VolumeHistory } from './cache-file.ts';
import { type DiskLimits, diskLimits, type FileUse, fileToEmpty, leastActive } from './disk-budget.ts';
import { BUDGET, BUDGET_CELLS, ENTRY_BYTES, MAX_PARTS } from './file-index.ts';
import { FileKeys, type KeyOrigins } from './file-keys.ts';
import { type KeptFile, touch } from './kept-file.ts';

const INTERVAL_MS = 1_000;
/** The keys are checked once in this many intervals, and the directory is tidied once in the second. */
const KEY_CHECK_INTERVALS = 30;
const TIDY_INTERVALS = 3_600;
/** The open files are touched once in this many intervals, so that no process takes them for those of a crashed one. */
const TOUCH_INTERVALS = 4;
/** The weight of the last interval in a file's activity. */
const SMOOTHING = 0.1;
/** The indexes may take this share of the page caches' memory, and at least MIN_INDEX_BYTES. */
const INDEX_SHARE = 1 / 4;
const MIN_INDEX_BYTES = 8 * MIB;
/** This keeps an index, of which most is never touched, below 2 GiB. */
const MAX_SLOTS = 60 * MIB;
/** Under pressure, kept files are deleted until this share of the budget is free. */
const FREED_SHARE = 1 / 16;
/** A node reads the header of each kept file when it starts. */
const MAX_KEPT_FILES = 1_024;
/** A kept file is revived only if the budget has changed by less than this factor, since it fixes the number of slots. */
const TOLERATED_FACTOR = 1.25;
/** How long a new engine waits for the file of the volume's previous one, and a shutdown for all files. */
const HANDOVER_TIMEOUT_MS = 10_000;
const CLOSE_TIMEOUT_MS = 3_000;

export interface CacheFilesOptions extends KeyOrigins {
  readonly directory: CacheDirectory;
  /** The budget, or null for a share of the free space. */
  readonly diskBytes: number | null;
  /** The budget of the page caches, from which the indexes take their memory. */
  readonly memoryBytes: number;
  readonly logger: Logger;
  readonly readFreeSpace?: ReadFreeSpace;
}

export interface CacheFilesStatus {
  /** The disk space of all files, and their budget at present. */
  readonly bytes: number;
  readonly limitBytes: number;
  /** The number of files that are kept for closed volumes. */
  readonly keptFiles: number;
  /** The failed reads and writes, and the pages that were found damaged. */
  readonly errors: number;
}

const ELSEWHERE = 'choose another directory with --cache-dir, or set --cache-disk-bytes to 0';

class OpenFile implements FileUse {
  readonly file: CacheFile;
  activity = 0;
  refusals = 0;
  netRefusals = 0;
  /** Set while the volume's next engine waits for this file. */
  heir: ((kept: KeptFile | null) => void) | null = null;

  constructor(file: CacheFile) {
    this.file = file;
  }

  get used(): number {
    return this.file.index.get('used');
  }

  /** Takes the counts since the last call. */
  sample(): void {
    const hits = this.file.index.set('hits', 0);
    this.refusals = this.file.index.set('refusals', 0);
    this.netRefusals = Math.max(0, this.netRefusals + this.refusals - hits);
    this.activity += (hits + this.refusals - this.activity) * SMOOTHING;
  }
}

export class CacheFiles {
  readonly #options: CacheFilesOptions;
  readonly #directory: CacheDirectory;
  readonly #keys: FileKeys;
  readonly #readFreeSpace: ReadFreeSpace;
  readonly #budget = new Int32Array(new SharedArrayBuffer(BUDGET_CELLS * 4));
  /** The most slots that the indexes' memory can describe. */
  readonly #ceiling: number;
  readonly #open = new Set<OpenFile>();
  /** Each volume's latest open file. Its previous one may still be closing. */
  readonly #newest = new Map<VolumeId, OpenFile>();
  /** The files of closed volumes, oldest first. */
  readonly #kept = new Map<VolumeId, KeptFile>();
  readonly #removals = new Set<Promise<void>>();
  #limits: DiskLimits = { growTo: 0, keepAtMost: 0 };
  #timer: Timer | undefined;
  #isClosed = false;
  #errors = 0;
  #hasWarned = false;

  private constructor(options: CacheFilesOptions) {
    this.#options = options;
    this.#directory = options.directory;
    this.#keys = new FileKeys(options);
    this.#readFreeSpace = options.readFreeSpace ?? freeSpaceOf(options.directory.parent);
    const indexBytes = Math.max(MIN_INDEX_BYTES, options.memoryBytes * INDEX_SHARE);
    this.#ceiling = Math.min(MAX_SLOTS, Math.floor(indexBytes / ENTRY_BYTES));
    this.#budget[BUDGET.indexedLimit] = this.#ceiling;
  }

  /** Resolves with null if the directory cannot be used. */
  static async open(options: CacheFilesOptions): Promise<CacheFiles | null> {
    const files = new CacheFiles(options);
    try {
      await files.#start();
      return files;
    } catch (error) {
      const { parent } = options.directory;
      options.logger.log('warn', 'this compute node has no cache file, so it reads more pages from storage', {
        error: isFileError(error) ? fileError(`could not use ${parent}`, parent, error, ELSEWHERE) : error,
      });
      return null;
    }
  }

  get status(): CacheFilesStatus {
    const errors = [...this.#open].reduce((sum, { file }) => sum + file.index.get('errors'), this.#errors);
    const [bytes, limitBytes] = [this.#usedSlots * PAGE_SIZE_BYTES, this.#limits.growTo * PAGE_SIZE_BYTES];
    return { bytes, limitBytes, keptFiles: this.#kept.size, errors };
  }

  /** Returns true if the volume has a file that its next one would revive. */
  hasFileOf(volume: VolumeId): boolean {
    return this.#newest.has(volume) || this.#kept.has(volume);
  }

  /** Returns the file for an engine that opens now. It has no effect until the engine starts it. */
  fileFor(volume: VolumeId, history: VolumeHistory): CacheFile {
    const wanted = Math.max(1, Math.floor(this.#limits.growTo / MAX_PARTS)) * MAX_PARTS;
    const before =
      this.#newest.get(volume)?.file.index.slots ?? this.#kept.get(volume)?.header.slots ?? wanted;
    const isTolerated = before < wanted * TOLERATED_FACTOR && wanted < before * TOLERATED_FACTOR;
    const file = new CacheFile(
      this.#directory.newName(volume),
      isTolerated ? before : wanted,
      volume,
      history,
      {
        keys: this.#keys,
        budget: this.#budget,
        prepareDirectory: () => this.#directory.prepare(),
        takeKept: () => this.#admit(open),
        onClosed: (kept) => this.#onClosed(open, kept),
        onError: (error) => this.#warn(error),
      },
    );
    const open: OpenFile = new OpenFile(file);
    return file;
  }

  /** Deletes the kept files of the volumes that have been dropped. */
  forget(isDropped: (volume: VolumeId) => boolean): void {
    for (const [volume, kept] of this.#kept) if (isDropped(volume)) this.#remove(kept);
  }

  /** Resolves when the files have done what they have started. */
  async settled(): Promise<void> {
    await Promise.all([...this.#open].map(({ file }) => file.settled));
    await Promise.all(this.#removals);
  }

  /** Frees space if the budget has shrunk or is wanted elsewhere, and replaces deleted files. A timer calls this. */
  async maintain(checksAllFiles = true): Promise<void> {
    await this.#measure().catch((error: unknown) => this.#warn(error));
    const files = [...this.#open];
    for (const file of files) file.sample();
    if (this.status.errors > 0) this.#warn('a page could not be read or written, or was damaged');
    const { growTo, keepAtMost } = this.#limits;
    const isOver = this.#usedSlots > keepAtMost;
    const isWanted = files.some(({ refusals }) => refusals > 0);
    if (isOver || isWanted) {
      const hasKept = this.#kept.size > 0;
      const target = growTo * (1 - FREED_SHARE);
      for (const kept of this.#kept.values()) if (this.#usedSlots > target) this.#remove(kept);
      const emptied = isOver
        ? leastActive(files, this.#usedSlots - growTo)
        : [hasKept ? null : fileToEmpty(files)];
      for (const open of emptied.filter((file) => file !== null)) {
        open.netRefusals = 0;
        void open.file.empty().then(() => this.#account());
      }
    }
    // A deleted file still works through its handle, so that check can wait.
    for (const { file } of files) if (checksAllFiles || file.index.get('isWritable') !== 1) file.repair();
    this.#account();
  }

  /** Deletes or replaces the files that are plaintext although the cluster is encrypted now, or whose key is gone. */
  async checkKeys(): Promise<void> {
    if (this.#open.size + this.#kept.size === 0) return;
    await this.#keys.refresh();
    for (const kept of [...this.#kept.values()]) {
      const isAccepted = await this.#keys.accepts(kept.header.secretId);
      if (!isAccepted && this.#kept.get(kept.header.volume) === kept) this.#remove(kept);
    }
  }

  /** Call it once the engines have ended. It waits a bounded time for their files to be kept. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#timer?.cancel();
    for (const { file, heir } of this.#open) file.hurry(heir !== null);
    await within(nodeTimers, CLOSE_TIMEOUT_MS, this.#finish(), undefined);
  }

  async #finish(): Promise<void> {
    await this.settled();
    for (const kept of this.#kept.values())
      if (!this.#keys.outlivesProcess(kept.header.secretId)) this.#remove(kept);
    await this.settled();
    await this.#directory.removeIfEmpty();
  }

  async #start(): Promise<void> {
    const { diskBytes, logger } = this.#options;
    await this.#directory.prepare();
    const found = await this.#directory.findKept();
    for (const kept of found.sort((a, b) => a.header.keptAtMs - b.header.keptAtMs)) this.#addKept(kept);
    await this.#measure();
    this.#account();
    const mostBytes = this.#ceiling * PAGE_SIZE_BYTES;
    if (diskBytes !== null && diskBytes > mostBytes) {
      logger.log(
        'warn',
        `the cache files are limited to ${formatBytes(mostBytes)}, because their indexes take memory`,
        {
          nextStep: 'Raise --cache-memory-bytes to at least a thirty-second of --cache-disk-bytes.',
        },
      );
    }
    let interval = 0;
    const upkeep = unlessRunning(() => this.#upkeep(interval++));
    if (!this.#isClosed) this.#timer = everyInBackground(INTERVAL_MS, upkeep);
  }

  async #upkeep(interval: number): Promise<void> {
    if (interval % KEY_CHECK_INTERVALS === 0) void this.checkKeys();
    if (interval % TOUCH_INTERVALS === 0)
      for (const { file } of this.#open) void touch(file.index.buffers.path);
    await this.maintain(interval % TOUCH_INTERVALS === 0);
    if (interval % TIDY_INTERVALS === 0) await this.#directory.tidy().catch(() => undefined);
  }

  async #measure(): Promise<void> {
    const { diskBytes } = this.#options;
    const available = (await this.#readFreeSpace()).freeBytes / PAGE_SIZE_BYTES + this.#usedSlots;
    this.#limits = diskLimits(
      available,
      diskBytes === null ? null : Math.floor(diskBytes / PAGE_SIZE_BYTES),
      this.#ceiling,
    );
  }

  get #keptSlots(): number {
    return [...this.#kept.values()].reduce((sum, { header }) => sum + header.usedSlots, 0);
  }

  get #usedSlots(): number {
    return [...this.#open].reduce((sum, { used }) => sum + used, this.#keptSlots);
  }

  /** Tells the threads what is left of the budget. A count that races with this is corrected by the next call. */
  #account(): void {
    const keptSlots = this.#keptSlots;
    const indexed = [...this.#open].reduce((sum, { file }) => sum + file.index.get('indexed'), 0);
    Atomics.store(this.#budget, BUDGET.used, this.#usedSlots - keptSlots);
    Atomics.store(this.#budget, BUDGET.usedLimit, this.#limits.growTo - keptSlots);
    Atomics.store(this.#budget, BUDGET.indexed, indexed);
    processCacheBudget.setIndexBytes(
      Math.min(indexed * ENTRY_BYTES, this.#options.memoryBytes * INDEX_SHARE),
    );
  }

  /** Registers a file that has started, and returns the one that its volume had before. */
  #admit(open: OpenFile): KeptFile | null | Promise<KeptFile | null> {
    const { volume } = open.file;
    const [before, kept = null] = [this.#newest.get(volume), this.#kept.get(volume)];
    this.#open.add(open);
    this.#newest.set(volume, open);
    this.#kept.delete(volume);
    if (before === undefined) return kept;
    before.file.hurry(true);
    return new Promise((resolve) => {
      const timer = setTimeout(() => before.heir?.(null), HANDOVER_TIMEOUT_MS).unref();
      before.heir = (handed) => {
        clearTimeout(timer);
        before.heir = null;
        resolve(handed);
      };
    });
  }

  #onClosed(open: OpenFile, kept: KeptFile | null): void {
    const { volume, index } = open.file;
    const isNewest = this.#newest.get(volume) === open;
    this.#open.delete(open);
    if (isNewest) this.#newest.delete(volume);
    this.#errors += index.get('errors');
    if (open.heir !== null) open.heir(kept);
    else if (kept !== null && isNewest) this.#addKept(kept);
    else if (kept !== null) this.#remove(kept);
    this.#account();
  }

  #addKept(kept: KeptFile): void {
    const [oldest] = this.#kept.size < MAX_KEPT_FILES ? [] : this.#kept.values();
    const replaced = this.#kept.get(kept.header.volume) ?? oldest;
    if (replaced !== undefined) this.#remove(replaced);
    this.#kept.set(kept.header.volume, kept);
  }

  #remove(kept: KeptFile): void {
    if (this.#kept.get(kept.header.volume) === kept) this.#kept.delete(kept.header.volume);
    const removal = kept
      .remove()
      .catch((error: unknown) => this.#warn(error))
      .finally(() => this.#removals.delete(removal));
    this.#removals.add(removal);
  }

  /** Only the first failure is logged, because a bad disk repeats it every second. The metrics count all of them. */
  #warn(error: unknown): void {
    if (this.#hasWarned || this.#isClosed) return;
    this.#hasWarned = true;
    this.#options.logger.log('warn', 'a cache file has failed, so more pages are read from storage', {
      error,
      nextStep: `Check the disk of ${this.#directory.parent}.`,
    });
  }
}

/**
 * Opens the files of a node's store. Each part is checked and repaired before LevelDB opens it
 * (leveldb-files/). The log store is opened only once builds that do not know it refuse the directory.
 */
import { existsSync } from 'node:fs';
import type { Encryptor } from '../src/adapters/encryption/vault.ts';
import type { ReadFreeSpace } from '../src/adapters/free-space.ts';
import type { Logger } from '../src/adapters/logger.ts';
import { GIB, MIB } from '../src/base/limits.ts';
import type { Clock } from '../src/env/env.ts';
import type { VolumeId } from '../src/log/lsn.ts';
import type { DataDirectory } from './adapters/data-directory.ts';
import { EncryptedStore, type FileStore } from './adapters/encrypted-store.ts';
import { LEVEL_DEFAULTS, LevelStore, type LevelStoreOptions } from './adapters/level-store.ts';
import { type CheckedStore, checkedStore } from './adapters/leveldb-files/checked-store.ts';
import { ConfirmedStore } from './adapters/leveldb-files/confirmed-store.ts';
import { LiveTables, type TableFiles } from './adapters/leveldb-files/live-tables.ts';
import { TableErasure } from './adapters/leveldb-files/table-erasure.ts';
import { TablePurge } from './adapters/leveldb-files/table-purge.ts';
import type { UncheckedTables } from './adapters/leveldb-files/unchecked-tables.ts';
import {
  hasValueFiles,
  listsValueFiles,
  migrateValueFiles,
  NONE_LOST,
} from './adapters/value-files/migration.ts';
import { DividedStore, isDivided } from './driver/divided-store.ts';
import type { StoreFaults } from './driver/driver.ts';
import type { DiskThreads } from './adapters/disk-isolation.ts';

/**
 * The log is deleted soon after it is written, so compressing it is wasted work. LevelDB merges every four flushed
 * buffers, and with large ones, most of the log has been deleted by then.
 */
export const LOG_STORE = {
  isCompressed: false,
  writeBufferBytes: 16 * MIB,
} as const satisfies LevelStoreOptions;
/** A smaller journal flushes the log before such a buffer is full, so the tuning would only cost memory. */
const TUNED_FROM_JOURNAL_BYTES = 32 * MIB;
/** No node keeps this much log, unless a peer was down for a long time while its volumes were busy. */
const AMPLE_BYTES = 2 * GIB;

interface StoreFilesOptions {
  readonly directory: Pick<DataDirectory, 'storePath' | 'logStorePath'>;
  /** Encrypts the values. If it is null, they are stored unencrypted. */
  readonly encryptor: Encryptor | null;
  /** True if a store existed before. */
  readonly isExpected: boolean;
  /** The tables of a larger part are checked after it has opened. By default, all are checked first. */
  readonly deferAboveBytes?: number | undefined;
  /** The size of the node's journal. By default, it counts as small. */
  readonly journalBytes?: number;
  /** False if the node has too little memory for large write buffers. */
  readonly hasLargeBuffers?: boolean;
  /** The size of each part's cache of blocks. */
  readonly blockCacheBytes?: number;
  readonly threads?: DiskThreads;
  readonly logger: Logger;
  readonly clock: Clock;
  /** Reads the disk's free space. */
  readonly readSpace: ReadFreeSpace;
  readonly onProgress: (checkedBytes: number, totalBytes: number) => void;
}

/** The page store or the log store. */
interface Part {
  readonly store: FileStore;
  readonly purge: TablePurge;
  readonly erasure: TableErasure;
  readonly checked: CheckedStore;
}

export class StoreFiles {
  readonly store: DividedStore;
  readonly tables: TableFiles;
  readonly #purges: TablePurge[];
  readonly #erasures: TableErasure[];
  readonly #options: StoreFilesOptions;
  readonly #pages: FileStore;
  readonly #checked: CheckedStore[];
  #log: FileStore | null = null;
  #division: Promise<void> = Promise.resolve();

  private constructor(options: StoreFilesOptions, { store: pages, purge, erasure, checked }: Part) {
    const { storePath, logStorePath } = options.directory;
    this.store = new DividedStore(pages);
    this.#purges = [purge];
    this.#erasures = [erasure];
    this.tables = new LiveTables([storePath, logStorePath]);
    this.#options = options;
    this.#pages = pages;
    this.#checked = [checked];
  }

  static async open(options: StoreFilesOptions): Promise<StoreFiles> {
    return new StoreFiles(options, await openPart(options.directory.storePath, options));
  }

  /** Divides the store (DividedStore.divide). If the disk lacks the space, a later start tries again. */
  divide(): Promise<void> {
    this.#division = this.#division.then(() => this.#divide());
    return this.#division;
  }

  async #divide(): Promise<void> {
    if (this.#log !== null) return;
    const { logStorePath } = this.#options.directory;
    const isExpected = await isDivided(this.#pages);
    // A division that has begun must be finished, or the data already copied would become stale.
    const isBegun = isExpected || existsSync(logStorePath);
    if (!isBegun && !(await this.#hasSpaceForCopy())) {
      this.#options.logger.log(
        'warn',
        'the log stays in the page store: the disk has too little free space to copy it',
      );
      return;
    }
    const { journalBytes = 0, hasLargeBuffers = true } = this.#options;
    const tuning = hasLargeBuffers && journalBytes >= TUNED_FROM_JOURNAL_BYTES ? LOG_STORE : {};
    const { store, purge, erasure, checked } = await openPart(
      logStorePath,
      { ...this.#options, isExpected },
      tuning,
    );
    this.#log = store;
    this.#purges.push(purge);
    this.#erasures.push(erasure);
    this.#checked.push(checked);
    await this.store.divide(this.#log);
  }

  /** Checks for space to write the log twice, as write-ahead log and tables. The store's size bounds it. */
  async #hasSpaceForCopy(): Promise<boolean> {
    const space = await this.#options.readSpace().catch(() => null);
    if (space === null) return true;
    const { freeBytes } = space;
    return freeBytes >= AMPLE_BYTES || freeBytes >= 2 * (await this.#pages.sizeBytes());
  }

  /** A division adds one to this list. */
  get purges(): readonly TablePurge[] {
    return this.#purges;
  }

  /** Removes the deleted entries of these volumes from all files of both parts. */
  async *erase(isGone: (volume: VolumeId) => boolean): AsyncGenerator<void> {
    for (const erasure of this.#erasures) yield* erasure.erase(isGone);
  }

  /** The deferred checks of both parts. */
  get unchecked(): readonly UncheckedTables[] {
    return this.#checked.flatMap(({ unchecked }) => unchecked ?? []);
  }

  /** The faults found so far in both parts. */
  get faults(): StoreFaults {
    return {
      findings: this.#checked.flatMap(({ findings }) => findings),
      suspectRanges: this.#checked.flatMap(({ suspectRanges }) => suspectRanges),
      settle: () => {
        for (const checked of this.#checked) checked.settle();
      },
    };
  }

  async sizeBytes(): Promise<number> {
    return (await this.#pages.sizeBytes()) + ((await this.#log?.sizeBytes()) ?? 0);
  }

  async close(): Promise<void> {
    // Wait for a running division, or the store it opens would stay open. Its caller handles its failure.
    await this.#division.catch(() => undefined);
    await this.#log?.close();
    await this.#pages.close();
  }
}

/** Checks and opens a part. Compression is off for an encrypted one, because encrypted data does not compress. */
async function openPart(
  path: string,
  options: StoreFilesOptions,
  tuning: LevelStoreOptions = {},
): Promise<Part> {
  const { encryptor, threads, logger } = options;
  const isCompressed = encryptor === null;
  const cacheBytes = options.blockCacheBytes ?? LEVEL_DEFAULTS.cacheBytes;
  // The migration reads and writes all over the store, so it cannot rely on unchecked tables.
  const checked = await checkedStore(
    path,
    hasValueFiles(path) ? { ...options, deferAboveBytes: undefined } : options,
  );
  const tables = await LevelStore.open(path, { isCompressed, threads, cacheBytes, ...tuning });
  const index = checked.unchecked === null ? tables : new ConfirmedStore(tables, checked.unchecked);
  try {
    // A read through `index` would check tables that are meant to wait.
    const mayHaveValues = checked.unchecked === null || (await listsValueFiles(tables));
    const lost = mayHaveValues ? await migrateValueFiles(index, path, options) : NONE_LOST;
    for (const finding of lost.findings) logger.log('warn', 'the store has lost values', { finding });
    return {
      store: encryptor === null ? index : new EncryptedStore(index, encryptor),
      purge: new TablePurge(tables),
      erasure: new TableErasure(tables),
      checked: {
        ...checked,
        findings: [...checked.findings, ...lost.findings],
        suspectRanges: [...checked.suspectRanges, ...lost.suspectRanges],
      },
    };
  } catch (error) {
    await index.close();
    throw error;
  }
}

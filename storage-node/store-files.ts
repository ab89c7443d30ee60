/**
 * Opens the files of a node's store. Each part is checked and repaired before LevelDB opens it
 * (leveldb-files/), and converted if it has an old format (old-formats/).
 */
import { existsSync } from 'node:fs';
import type { Encryptor } from '../src/adapters/encryption/vault.ts';
import type { ReadFreeSpace } from '../src/adapters/free-space.ts';
import { MIB } from '../src/base/limits.ts';
import type { VolumeId } from '../src/log/lsn.ts';
import type { DataDirectory } from './adapters/data-directory.ts';
import { EncryptedStore, type FileStore } from './adapters/encrypted-store.ts';
import { LEVEL_DEFAULTS, LevelStore, type LevelStoreOptions } from './adapters/level-store.ts';
import {
  checkedStore,
  type CheckedStore,
  type CheckOptions,
} from './adapters/leveldb-files/checked-store.ts';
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
} from './old-formats/value-files/migration.ts';
import { DividedStore } from './driver/divided-store.ts';
import type { StoreFaults } from './driver/driver.ts';
import type { DiskThreads } from './adapters/disk-isolation.ts';
import { divideStore, isDivided, requireRoomToDivide } from './old-formats/undivided-store.ts';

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

interface StoreFilesOptions extends CheckOptions {
  readonly directory: Pick<DataDirectory, 'storePath' | 'logStorePath'>;
  /** Encrypts the values. If it is null, they are stored unencrypted. */
  readonly encryptor: Encryptor | null;
  /** The size of the node's journal. By default, it counts as small. */
  readonly journalBytes?: number;
  /** False if the node has too little memory for large write buffers. */
  readonly hasLargeBuffers?: boolean;
  /** The size of each part's cache of blocks. */
  readonly blockCacheBytes?: number;
  readonly threads?: DiskThreads;
  /** Reads the disk's free space. */
  readonly readSpace: ReadFreeSpace;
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
  readonly #parts: readonly Part[];

  private constructor({ storePath, logStorePath }: StoreFilesOptions['directory'], pages: Part, log: Part) {
    this.store = new DividedStore(pages.store, log.store);
    this.tables = new LiveTables([storePath, logStorePath]);
    this.#parts = [pages, log];
  }

  /** Rejects with DISK_FULL if there is no room for a conversion. */
  static async open(options: StoreFilesOptions): Promise<StoreFiles> {
    const { directory, journalBytes = 0, hasLargeBuffers = true } = options;
    const pages = await openPart(directory.storePath, options);
    let log: Part | null = null;
    try {
      const isExpected = await isDivided(pages.store);
      // A division that has begun has already taken some of its room.
      if (!isExpected && !existsSync(directory.logStorePath))
        await requireRoomToDivide(pages.store, directory.storePath, options.readSpace);
      const tuning = hasLargeBuffers && journalBytes >= TUNED_FROM_JOURNAL_BYTES ? LOG_STORE : {};
      log = await openPart(directory.logStorePath, { ...options, isExpected }, tuning);
      await divideStore(pages.store, log.store, options);
      return new StoreFiles(directory, pages, log);
    } catch (error) {
      await Promise.allSettled([log?.store.close(), pages.store.close()]);
      throw error;
    }
  }

  get purges(): readonly TablePurge[] {
    return this.#parts.map(({ purge }) => purge);
  }

  /** Removes the deleted entries of these volumes from all files of both parts. */
  async *erase(isGone: (volume: VolumeId) => boolean): AsyncGenerator<void> {
    for (const { erasure } of this.#parts) yield* erasure.erase(isGone);
  }

  /** The deferred checks of both parts. */
  get unchecked(): readonly UncheckedTables[] {
    return this.#parts.flatMap(({ checked }) => checked.unchecked ?? []);
  }

  /** The faults found so far in both parts. */
  get faults(): StoreFaults {
    return {
      findings: this.#parts.flatMap(({ checked }) => checked.findings),
      suspectRanges: this.#parts.flatMap(({ checked }) => checked.suspectRanges),
      settle: () => {
        for (const { checked } of this.#parts) checked.settle();
      },
    };
  }

  async sizeBytes(): Promise<number> {
    let sizeBytes = 0;
    for (const { store } of this.#parts) sizeBytes += await store.sizeBytes();
    return sizeBytes;
  }

  close(): Promise<void> {
    return this.store.close();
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

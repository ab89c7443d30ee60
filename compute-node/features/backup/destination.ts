/** Represents a compute node's configured backup destination: the store, its keys, and restores from it. */
import { matchesVolume } from '../../../src/access/roles.ts';
import { readMasterKeys } from '../../../src/adapters/encryption/key-source.ts';
import type { MasterKeys } from '../../../src/adapters/encryption/master-keys.ts';
import type { Logger } from '../../../src/adapters/logger.ts';
import { openObjectStore } from '../../../src/adapters/object-store/open.ts';
import { type FileWatch, watchFiles } from '../../../src/adapters/watched-files.ts';
import type { BackupLimits } from '../../../src/backup/limits.ts';
import { assert } from '../../../src/base/assert.ts';
import type { TidemarkError } from '../../../src/base/errors.ts';
import type { ObjectStore } from '../../../src/env/object-store.ts';
import { withBacklog } from '../../cluster/log-budgets.ts';
import type { ComputeNodeOptions } from '../../node-options.ts';
import { type Archive, archiveIn } from './archive/archive.ts';
import { DataKeys } from './archive/data-keys.ts';
import type { ArchivePlace } from './archive/volume-archive.ts';
import { AwaitedStore } from './awaited-store.ts';
import { Backups, type BackupsOptions } from './backups.ts';
import { type BackupConfig, limitsOf } from './config.ts';
import { unlessStorageEncrypts } from './plaintext-check.ts';
import type { RestoreSelection } from './restore/choose.ts';
import { type RebuildOptions, tryRebuild } from './restore/rebuild.ts';
import type { BackupStatus } from './status.ts';
import type { TrialOutcome } from './upload/context.ts';
import { withoutKeeperSuffix } from '../../timelines/keepers.ts';
import { WITHOUT_LIVES } from './restore/read-holders.ts';
import { refuseFirstKeyAmongOthers, refuseKeysOfOthers } from './shared-keys.ts';

export class BackupDestination {
  readonly archive: Archive;
  readonly #keys: DataKeys;
  readonly #awaited: AwaitedStore | null;
  readonly #config: BackupConfig;
  readonly #limits: BackupLimits;
  readonly #tempDirectory: string;
  readonly #watch: FileWatch | null = null;
  readonly #closed = new AbortController();
  #backups: Backups | null = null;
  /** Trial restores run one at a time, because each needs disk space for a whole database. */
  #trials: Promise<unknown> = Promise.resolve();
  #seeds: Promise<unknown> = Promise.resolve();

  /**
   * Sends no request to the store, so an unavailable store cannot keep a compute node from starting. Rejects
   * with BAD_REQUEST or IO_ERROR.
   */
  static async open(config: BackupConfig, tempDirectory: string, logger: Logger): Promise<BackupDestination> {
    const limits = limitsOf(config);
    const masters = config.keySource === null ? null : await readMasterKeys(config.keySource);
    return new BackupDestination(
      await openObjectStore(config.url),
      masters,
      config,
      limits,
      tempDirectory,
      logger,
    );
  }

  private constructor(
    store: ObjectStore,
    masters: MasterKeys | null,
    config: BackupConfig,
    limits: BackupLimits,
    tempDirectory: string,
    logger: Logger,
  ) {
    const { keySource } = config;
    const checkMasters = (): Promise<void> => new DataKeys(store, this.#keys.masters).refuseOtherMasters();
    this.#awaited = config.isUsed === true ? new AwaitedStore(store, checkMasters) : null;
    const { archive, keys } = archiveIn(this.#awaited ?? store, masters);
    this.archive = archive;
    this.#keys = keys;
    this.#config = config;
    this.#limits = limits;
    this.#tempDirectory = tempDirectory;
    if (keySource?.kind !== 'file') return;
    this.#watch = watchFiles([keySource.path], () =>
      this.#readKeys().catch((error: unknown) =>
        logger.log('warn', 'the backup does not use the new master key yet', { error }),
      ),
    );
  }

  get settings(): Omit<BackupStatus, 'volumes'> {
    const masterKey = this.#keys.masters?.newest.id ?? null;
    const otherLineages = this.#backups?.lineage.others ?? [];
    return {
      url: this.archive.store.url,
      keepMs: this.#limits.keepMs,
      masterKey,
      clusterId: this.#clusterId,
      ...(otherLineages.length > 0 && { otherLineages }),
    };
  }

  /** Why the node has not found the backup in a store that had one, or null. */
  get absence(): TidemarkError | null {
    return this.#awaited?.problem ?? null;
  }

  get backups(): Backups {
    assert(this.#backups !== null, 'a node starts its backups before its features');
    return this.#backups;
  }

  /** Returns the options with which a compute node uploads to this destination. */
  nodeOptions({ logLimits, clusterName }: ComputeNodeOptions): Partial<ComputeNodeOptions> {
    return {
      logLimits: withBacklog(logLimits),
      startBackups: (node) => this.start({ ...node, clusterName }),
      backupStore: this,
      backupDestination: this,
    };
  }

  start(node: Omit<BackupsOptions, 'archive' | 'limits' | 'tryRestore' | 'isIncluded'>): Backups {
    const { volumes: patterns = ['*'] } = this.#config;
    const backups = new Backups({
      ...node,
      archive: this.#keys.masters === null ? unlessStorageEncrypts(this.archive, node.clients) : this.archive,
      limits: this.#limits,
      tryRestore: (place, readsAll) => this.#tryRestore(place, readsAll),
      isIncluded: (name) =>
        patterns.some(
          (pattern) => matchesVolume(pattern, name) || matchesVolume(pattern, withoutKeeperSuffix(name)),
        ),
    });
    this.#backups = backups;
    return backups;
  }

  async rebuildOf(
    selection: RestoreSelection,
    signal: AbortSignal = this.#closed.signal,
  ): Promise<RebuildOptions> {
    // A cluster whose backup waits can still restore, but none of the store's lineages is known to be its own.
    const isKnown = await this.#backups?.lineage.confirm().then(
      () => true,
      () => false,
    );
    // The restore opens the store by itself, and would find no backup in an empty mount point.
    if (this.absence !== null) throw this.absence;
    return {
      url: this.archive.store.url,
      masters: this.#keys.masters,
      selection: { ...selection, ownCluster: isKnown === true ? this.#clusterId : undefined },
      signal,
      tempDirectory: this.#tempDirectory,
    };
  }

  /** Runs the restores for seeds one at a time, because clients with the role `branch` can ask for any number. */
  queueSeed<T>(restore: () => Promise<T>): Promise<T> {
    const seed = this.#seeds.then(restore);
    this.#seeds = seed.catch(() => undefined);
    return seed;
  }

  /**
   * Keeps this cluster from being the first to encrypt in a store that others use. Rejects with IN_USE or an error of
   * the store, and the rule holds for later uploads either way.
   */
  spareOtherClusters(ownCluster: string): Promise<void> {
    this.#keys.beforeFirstKey = () => refuseFirstKeyAmongOthers(this.archive, ownCluster);
    return this.#keys.checkFirstKey();
  }

  /** Rejects with IN_USE while the backup needs one of the `old` master keys. */
  async retireKeys(newest: string, old: readonly string[], nowMicros: number): Promise<void> {
    await this.#readKeys();
    await this.#backups?.lineage.look();
    const retired = old.filter((id) => id !== newest);
    await refuseKeysOfOthers(this.archive, this.#clusterId, retired, nowMicros);
    await this.#keys.retire(newest, old);
  }

  close(): void {
    this.#watch?.stop();
    this.#closed.abort();
    this.archive.store.close();
  }

  get #clusterId(): string {
    return this.#backups?.lineage.id ?? '';
  }

  async #readKeys(): Promise<void> {
    if (this.#config.keySource === null) return;
    this.#keys.setMasters(await readMasterKeys(this.#config.keySource));
    await this.#keys.toWrite();
  }

  #tryRestore(place: ArchivePlace, readsAll: boolean): Promise<TrialOutcome> {
    const selection = {
      ...WITHOUT_LIVES,
      fromCluster: this.#clusterId,
      name: place.name,
      id: this.archive.at(place).id,
      pointInTime: null,
    };
    const trial = this.#trials.then(async () =>
      tryRebuild({ ...(await this.rebuildOf(selection)), readsAll }),
    );
    this.#trials = trial.catch(() => undefined);
    return trial;
  }
}

/** A cluster and clusters from images of its disks, which all back up to one store, in time that can skip. */
import { Archive } from '../../../../compute-node/features/backup/archive/archive.ts';
import { Backups } from '../../../../compute-node/features/backup/backups.ts';
import {
  chooseState,
  type RestoreSelection,
} from '../../../../compute-node/features/backup/restore/choose.ts';
import { profileOfRecovery } from '../../../../compute-node/features/backup/restore/profile.ts';
import { replay } from '../../../../compute-node/features/backup/restore/replay.ts';
import { type BackupLimits, DAY_MS, DEFAULT_BACKUP_LIMITS } from '../../../../src/backup/limits.ts';
import { exactId } from '../../../../src/backup/lineage.ts';
import type { Lsn } from '../../../../src/log/lsn.ts';
import { SkippingCluster, type SkippingNode } from '../../compute/skipping-cluster.ts';
import { MemoryObjectStore, MemoryPages, plainCodec } from './memory-object-store.ts';

type Images = ReturnType<SkippingCluster['storage']['images']>;

interface SiteOptions extends Partial<BackupLimits> {
  readonly clusterName?: string;
}

/** One cluster with one compute node. */
export class Site {
  readonly cluster: SkippingCluster;
  node!: SkippingNode;
  isRunning = false;
  readonly #scene: CopyScene;

  constructor(scene: CopyScene, cluster: SkippingCluster) {
    this.#scene = scene;
    this.cluster = cluster;
  }

  /** The value for `--from-cluster`. */
  get id(): string {
    return exactId(this.node.backups!.lineage.id);
  }

  async start({ clusterName, ...limits }: SiteOptions = {}): Promise<this> {
    const options = {
      archive: this.#scene.archive,
      limits: { ...DEFAULT_BACKUP_LIMITS, verifyMs: 0, ...limits },
      tryRestore: async () => ({ problem: null, damaged: [] }),
      isIncluded: () => true,
      clusterName,
    };
    this.cluster.storage.nowMs = this.#scene.nowMs;
    this.node = await this.cluster.startNode('node', (node) => new Backups({ ...node, ...options }));
    this.isRunning = true;
    return this;
  }

  async stop(): Promise<void> {
    const { backups, volumes, kill } = this.node;
    await this.run(async () => {
      await backups!.stop(1_000);
      await volumes.close();
      await backups!.finish(1_000);
    });
    kill();
    this.isRunning = false;
  }

  run<T>(work: (node: SkippingNode) => Promise<T>): Promise<T> {
    this.cluster.storage.nowMs = this.#scene.nowMs;
    return this.cluster.finish(work(this.node));
  }

  /** Resolves once the commit is in the backup. */
  async write(name: string, byte: number): Promise<Lsn> {
    this.cluster.storage.nowMs = this.#scene.nowMs;
    const lsn = await this.node.write(name, byte);
    await this.run(({ backups }) => backups!.catchUp(name));
    return lsn;
  }
}

export class CopyScene {
  readonly store = new MemoryObjectStore();
  readonly archive = new Archive(this.store, plainCodec());
  readonly #sites: Site[] = [];

  get nowMs(): number {
    return Math.max(...this.#sites.map(({ cluster }) => cluster.storage.nowMs));
  }

  /** Starts a new cluster, or one from images. */
  start(images?: Images, options?: SiteOptions): Promise<Site> {
    const site = new Site(this, new SkippingCluster(images, this.#sites.length + 1));
    this.#sites.push(site);
    return site.start(options);
  }

  async pass(ms: number): Promise<void> {
    const skipMs = ms < DAY_MS ? 10_000 : DAY_MS;
    for (let passedMs = 0; passedMs < ms; passedMs += skipMs) {
      const { nowMs } = this;
      for (const { cluster, node } of this.#sites.filter(({ isRunning }) => isRunning)) {
        cluster.storage.nowMs = nowMs;
        await cluster.pass(skipMs, skipMs, () => node.backups!.lagging.some(({ isBusy }) => isBusy));
      }
    }
  }

  /** Returns the byte in the restored volume's page, and the tenant that a recovery would give it. */
  async restore(name: string, selection: Partial<RestoreSelection> = {}) {
    const request = { name, pointInTime: null, id: null, ...selection };
    const { survey, bound, holders } = await chooseState(this.archive, request, this.nowMs * 1_000);
    const pages = new MemoryPages();
    await replay(survey, bound, pages, { onProgress: () => {}, onDamaged: () => {} });
    const { tenant } = profileOfRecovery(survey, holders).profile;
    return { byte: pages.read(2)[0], tenant, isDropped: survey.droppedAtMicros !== null };
  }
}

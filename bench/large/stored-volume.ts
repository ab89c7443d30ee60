/** A large volume on a cluster of its own, and the steps that the suite `large` and its parts time on it. */
import { setTimeout as sleep } from 'node:timers/promises';
import { freeSpaceOf, requireFreeSpace } from '../../src/adapters/free-space.ts';
import { PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import { DEFAULT_JOURNAL_BYTES } from '../../storage-node/adapters/journal.ts';
import { AdminDriver } from '../drivers/admin.ts';
import type { WsTarget } from '../drivers/ws.ts';
import { request } from '../many-volumes.ts';
import { notOurs } from '../own-cluster.ts';
import { cpuTimeMs, processIo } from '../process-io.ts';
import type { ClusterOptions, OwnCluster, SuiteContext } from '../suite.ts';
import { timed } from '../timeline/setting.ts';
import { storageUse } from '../timeline/storage-use.ts';
import { DIGEST } from './statements.ts';

export const VOLUME = 'stored';
export const MB = 1e6;
/** A cache file would keep reads from the storage nodes. */
export const VALUE_FILES = { TIDEMARK_VALUE_FILES: 'yes', TIDEMARK_CACHE_DISK_BYTES: '0' };

/** Returns the volume's size in bytes, and with --full a second, larger one. */
export function sizesOf({ isQuick, shortLoad }: SuiteContext): readonly [number] | readonly [number, number] {
  return isQuick ? [200 * MB] : shortLoad === null ? [1_000 * MB, 5_000 * MB] : [1_000 * MB];
}

export async function requireScratch({ scratch }: SuiteContext, bytes: number): Promise<void> {
  requireFreeSpace(await freeSpaceOf(scratch)(), bytes, scratch);
}

/** Describes a cluster with two compute nodes, in which a volume of `bytes` has three protection groups. */
export function forFailovers(bytes: number, env: Readonly<Record<string, string>>): ClusterOptions {
  const pgPages = Math.floor(bytes / PAGE_SIZE_BYTES / 3);
  return { computeNodes: 2, computeArgs: [`--pg-pages=${pgPages}`, '--page-cache-bytes=256MiB'], env };
}

export class StoredVolume {
  readonly own: OwnCluster;
  readonly admin: AdminDriver;
  readonly target: WsTarget;

  private constructor(own: OwnCluster, target: WsTarget) {
    this.own = own;
    this.target = { ...target, volume: VOLUME };
    this.admin = new AdminDriver(this.target);
  }

  /** Runs `work` on a new cluster, which has a process per storage node and no volume yet. */
  static with<T>(
    context: SuiteContext,
    { computeArgs = [], env, ...others }: ClusterOptions,
    work: (volume: StoredVolume) => Promise<T>,
  ): Promise<T> {
    const options = {
      ...others,
      computeArgs: [`--temp-dir=${context.scratch}`, ...computeArgs],
      // A local cluster's small journals would be flushed before the log store's write buffer is full.
      env: { TIDEMARK_JOURNAL_BYTES: String(DEFAULT_JOURNAL_BYTES), ...env },
    };
    return context.withCluster(options, async ({ own, target }) => {
      if (own === null || target === null) throw notOurs('this suite reads the counters of local processes');
      const volume = new StoredVolume(own, target);
      return work(volume).finally(() => volume.admin.close());
    });
  }

  /** The mean over the storage nodes. */
  get writtenBytes(): number {
    const { storagePids, nodes } = this.own;
    return (
      storagePids.reduce((sum, pid) => sum + (processIo(pid)?.diskBytes ?? Number.NaN), 0) / nodes.length
    );
  }

  /** The mean over the storage nodes, without their journals. */
  get diskBytes(): number {
    return storageUse(this.own).reduce((sum, { storeBytes }) => sum + storeBytes, 0) / this.own.nodes.length;
  }

  /** Returns the first value of the result. */
  run(sql: string, volume = VOLUME): Promise<unknown> {
    return request({ ...this.target, volume }, sql);
  }

  /** Returns the time that the import took. */
  import(path: string): Promise<number> {
    return timed(() => this.admin.importFile(VOLUME, path));
  }

  /** Throws unless `sql` gives what it gave in plain SQLite. */
  async expect(expected: string, sql = DIGEST, volume = VOLUME): Promise<void> {
    const found = String(await this.run(sql, volume));
    if (found !== expected) throw new Error(`volume ${volume} has ${found}, and plain SQLite ${expected}`);
  }

  async emptyCaches(): Promise<void> {
    await this.own.restartCompute();
    await this.run('SELECT count(*) FROM sqlite_schema');
  }

  /** Waits until the storage nodes have used less than a twentieth of a core each for `quietMs`. */
  async untilQuiet(quietMs: number): Promise<void> {
    const { storagePids } = this.own;
    const samples: number[] = [];
    const seconds = Math.ceil(quietMs / 1_000);
    for (;;) {
      samples.push(cpuTimeMs(storagePids) ?? 0);
      const usedMs = (samples.at(-1) as number) - (samples.at(-1 - seconds) ?? Number.NEGATIVE_INFINITY);
      if (usedMs <= (storagePids.length * quietMs) / 20) return;
      await sleep(1_000);
    }
  }
}

/** A large volume on a cluster of its own, and the steps that the suite `large` and its parts time on it. */
import { join } from 'node:path';
import { freeSpaceOf, requireFreeSpace } from '../../src/adapters/free-space.ts';
import { PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import { DEFAULT_JOURNAL_BYTES } from '../../storage-node/adapters/journal.ts';
import { AdminDriver } from '../drivers/admin.ts';
import type { WsTarget } from '../drivers/ws.ts';
import { request } from '../many-volumes.ts';
import { notOurs } from '../own-cluster.ts';
import type { ClusterOptions, OwnCluster, SuiteContext } from '../suite.ts';
import { timed } from '../timeline/setting.ts';
import { blocksBytes } from '../timeline/storage-use.ts';
import { CostMeter } from './cost-meter.ts';
import { DIGEST } from './statements.ts';

export const VOLUME = 'stored';
export const MB = 1e6;
const OPEN = 'SELECT count(*) FROM sqlite_schema';
/** A cache file would keep reads from the storage nodes. */
export const NO_CACHE_FILE = { TIDEMARK_CACHE_DISK_BYTES: '0' };
/** As in `tidemark up`, a zone's two nodes share a process, and their journals are small. */
export const LIKE_UP: ClusterOptions = { storageProcesses: 3, env: { TIDEMARK_JOURNAL_BYTES: '16MiB' } };
/** What must not get worse may cost this many times as much as in the other release. */
export const KEPT_RATIO = 1.1;

/** Returns the volume's size in bytes, and with --full a second, larger one. */
export function sizesOf({
  isQuick,
  shortLoad,
  megabytes,
}: SuiteContext): readonly [number] | readonly [number, number] {
  if (megabytes !== null) return [megabytes * MB];
  return isQuick ? [200 * MB] : shortLoad === null ? [1_000 * MB, 5_000 * MB] : [1_000 * MB];
}

/** A round takes minutes, so there is only one unless a flag asks for more. */
export function roundsOf({ load, shortLoad }: SuiteContext): number {
  return shortLoad?.isTimeLimited === true ? 1 : load.rounds;
}

/** Returns null for this release, and then the directory of the other one if there is one. */
export function releasesOf({ beside }: SuiteContext): readonly (string | null)[] {
  return beside === null ? [null] : [null, beside];
}

export function nameOf(release: string | null): string {
  return release ?? 'this release';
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
  readonly release: string | null;
  readonly name: string;
  readonly meter: CostMeter;

  private constructor({ say }: SuiteContext, own: OwnCluster, target: WsTarget, release: string | null) {
    this.release = release;
    this.name = nameOf(release);
    this.meter = new CostMeter(
      {
        name: this.name,
        pids: (role) => (role === 'compute' ? own.computePids : own.storagePids),
        diskBytes: () => this.nodeBytes * own.nodes.length,
      },
      say,
    );
    this.own = own;
    this.target = { ...target, volume: VOLUME };
    this.admin = new AdminDriver(this.target);
  }

  /** Runs `work` on a new cluster, which has no volume yet. By default, each storage node has its own process. */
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
      const volume = new StoredVolume(context, own, target, others.release ?? null);
      return work(volume).finally(() => volume.admin.close());
    });
  }

  /** Runs `work` on a new cluster for each release. */
  static withEach<T>(
    context: SuiteContext,
    options: ClusterOptions,
    work: (volumes: readonly StoredVolume[]) => Promise<T>,
  ): Promise<T> {
    return StoredVolume.with(context, options, (ours) =>
      context.beside === null
        ? work([ours])
        : StoredVolume.with(context, { ...options, release: context.beside }, (theirs) =>
            work([ours, theirs]),
          ),
    );
  }

  /** The mean disk space of the storage nodes, without their journals. */
  get nodeBytes(): number {
    const { nodes, directory } = this.own;
    const bytesOf = (nodeId: string): number => blocksBytes(join(directory, 'nodes', nodeId), 'journal');
    return nodes.reduce((sum, { nodeId }) => sum + bytesOf(nodeId), 0) / nodes.length;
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
    await this.run(OPEN);
  }

  /** Restarts every process, and opens the volume. */
  async restart(): Promise<void> {
    await this.own.restart();
    await this.run(OPEN);
  }
}

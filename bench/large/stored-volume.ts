/** A large volume on a cluster of its own, and the steps that the suites `storage` and `largest` time on it. */
import { setTimeout as sleep } from 'node:timers/promises';
import { DEFAULT_JOURNAL_BYTES } from '../../storage-node/adapters/journal.ts';
import { AdminDriver } from '../drivers/admin.ts';
import type { WsTarget } from '../drivers/ws.ts';
import { notOurs } from '../own-cluster.ts';
import { cpuTimeMs, processIo } from '../process-io.ts';
import type { ClusterOptions, OwnCluster, SuiteContext } from '../suite.ts';
import { storageUse } from '../timeline/storage-use.ts';
import type { SqlClient } from '../ways/way.ts';
import { wsWay } from '../ways/ws.ts';
import { DIGEST } from './statements.ts';

export const VOLUME = 'stored';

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
    { release = null, computeArgs = [], env = {} }: ClusterOptions,
    work: (volume: StoredVolume) => Promise<T>,
  ): Promise<T> {
    const options = {
      release,
      computeArgs: [`--temp-dir=${context.scratch}`, ...computeArgs],
      env: {
        TIDEMARK_JOURNAL_BYTES: String(DEFAULT_JOURNAL_BYTES),
        TIDEMARK_VALUE_FILES: 'yes',
        // A cache file would keep reads from the storage nodes.
        TIDEMARK_CACHE_DISK_BYTES: '0',
        ...env,
      },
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

  connect(volume = VOLUME): Promise<SqlClient> {
    return wsWay({ ...this.target, volume }).connect();
  }

  /** Returns the first value of the result. */
  async run(sql: string, volume = VOLUME): Promise<unknown> {
    const client = await this.connect(volume);
    try {
      return (await client.query(sql, []))[0]?.[0];
    } finally {
      await client.close();
    }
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

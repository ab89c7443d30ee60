/** One release's cluster in the suite `commits`. It counts the updates that it acknowledges, and checks them. */
import { setTimeout as sleep } from 'node:timers/promises';
import { GrpcStorageNodeClient } from '../../src/adapters/grpc/client.ts';
import { totalsOf } from '../../src/messages/segment-totals.ts';
import type { StatusReply, StatusRequest } from '../../src/messages/status.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import { callOf, fill, times } from '../applications/application.ts';
import { lightHttpCaller } from '../applications/light-client.ts';
import { COMPUTE_NAMES, primaryOf } from '../compute-pair.ts';
import type { Crew } from '../contest.ts';
import type { WsTarget } from '../drivers/ws.ts';
import { Ending } from '../ending.ts';
import { inParallel } from '../many-volumes.ts';
import { startCpuWatch } from '../process-io.ts';
import type { SuiteContext } from '../suite.ts';
import { ROWS, STATEMENTS } from '../tenants/template.ts';
import { CLIENTS, type TenantCluster, tenantName, withTenantCluster } from '../tenants/tenant-cluster.ts';
import { contenderOf } from '../ways/crew.ts';
import { wsWay } from '../ways/ws.ts';
import { anyId, PAYLOAD_CHARS, payload } from '../workloads/rows.ts';
import { Delays } from '../zones/delays.ts';
import { routeAcrossZones } from '../zones/distant-zones.ts';

export const ZONE_DELAY_MS = 2;
const SINGLE = { volume: 'single', rows: 10_000 };
/** Volumes must not fall asleep during the other release's turn. */
const ENV = { TIDEMARK_IDLE_SLEEP_MS: '3600000', TIDEMARK_AUTH_TOKEN: '' };
/**
 * A storage node starts deferred work after a second of idleness, or after 30 s. An idle process uses at most `share`
 * of a core, and each open volume adds `volumeShare` to the cluster's total.
 */
const SETTLE = { firstMs: 1_200, windowMs: 400, share: 0.05, volumeShare: 0.0001, limitMs: 35_000 };
const STATUS_TIMEOUT_MS = 30_000;
export const TOTALS = { onlyTotals: true, maxSegments: 1 };

/** `release` is a built checkout. */
export function withSide<T>(
  context: SuiteContext,
  release: string,
  isDistant: boolean,
  work: (side: Side) => Promise<T>,
): Promise<T> {
  const routeTo = (nodes: readonly ClusterNode[]) =>
    routeAcrossZones(nodes, new Delays(ZONE_DELAY_MS), context);
  const shape = {
    release,
    env: ENV,
    storageProcesses: 3,
    ...(isDistant ? { routeTo } : { computeNodes: 2 }),
  };
  return withTenantCluster(context, shape, async (cluster) => {
    const side = new Side(release, cluster);
    try {
      await side.vacateStandby();
      await side.create(SINGLE.volume, [
        'CREATE TABLE counts (id INTEGER PRIMARY KEY, n INTEGER, v TEXT)',
        fill('counts', SINGLE.rows, `i, 0, hex(randomblob(${PAYLOAD_CHARS / 2}))`),
      ]);
      return await work(side);
    } finally {
      await side.close();
    }
  });
}

export function statusOf(
  client: GrpcStorageNodeClient,
  request: Partial<StatusRequest>,
): Promise<StatusReply> {
  return client.call('status', { clusterId: '', ...request }, { timeoutMs: STATUS_TIMEOUT_MS });
}

export class Side {
  readonly release: string;
  readonly cluster: TenantCluster;
  /** Runs when the current part ends. */
  readonly ending = new Ending();
  /** The index of the compute node that owns the volumes. */
  owner = 0;
  readonly acknowledged = { single: 0, clones: 0 };
  readonly #storage: readonly GrpcStorageNodeClient[];

  constructor(release: string, cluster: TenantCluster) {
    this.release = release;
    this.cluster = cluster;
    this.#storage = cluster.own.nodes.map((node) => new GrpcStorageNodeClient(node));
  }

  /** The zone that the parts disturb. */
  get lastZone(): { readonly az: string; readonly nodes: readonly ClusterNode[] } {
    const { nodes } = this.cluster.own;
    const { az } = nodes.at(-1)!;
    return { az, nodes: nodes.filter((node) => node.az === az) };
  }

  /**
   * The compute nodes race for the default volume at their start. A second node that keeps it sends heartbeats, which
   * would cost one release's cluster more CPU time than the other's for the whole run.
   */
  async vacateStandby(): Promise<void> {
    const { own, target, admin } = this.cluster;
    if ((await primaryOf(own, target)) === this.owner) return;
    await admin.json('POST', `/-/volumes/${target.volume}/failover`, { to: COMPUTE_NAMES[this.owner] });
  }

  async create(name: string, schema: readonly string[]): Promise<void> {
    await this.cluster.admin.json('POST', '/-/volumes', { name });
    for (const sql of schema) await this.cluster.client(name, this.owner).run(sql, []);
  }

  async growTo(clones: number): Promise<void> {
    if (this.cluster.size < clones) await this.cluster.growTo(clones);
  }

  /** Returns clients that update one row: of a single volume over WebSocket, or of a random clone over HTTP. */
  async updaters(volumes: number, clients: number): Promise<Crew> {
    if (volumes === 1) {
      return contenderOf(wsWay(this.#target(SINGLE.volume)), (client) => async () => {
        await client.run('UPDATE counts SET n = n + 1, v = ? WHERE id = ?', [payload(), anyId(SINGLE.rows)]);
        this.acknowledged.single += 1;
      }).crew(clients);
    }
    await this.growTo(volumes);
    const targets = times(volumes, (i) => this.#target(tenantName(i)));
    const callers = await Promise.all(times(clients, () => lightHttpCaller(targets)));
    return {
      operations: callers.map((caller) => async () => {
        await caller.run(callOf(STATEMENTS.update(''), [anyId(ROWS) - 1], 0));
        this.acknowledged.clones += 1;
      }),
      close: () => {
        for (const caller of callers) caller.close();
      },
    };
  }

  /** Asks the storage nodes directly, so that no compute node opens a volume. */
  statuses(request: Partial<StatusRequest>): Promise<StatusReply[]> {
    return Promise.all(this.#storage.map((client) => statusOf(client, request)));
  }

  /** Waits until the servers are idle and have coalesced every record. */
  async settle(): Promise<void> {
    const { pids, say, size } = this.cluster;
    const idleShare = pids.length * SETTLE.share + size * SETTLE.volumeShare;
    const endMs = performance.now() + SETTLE.limitMs;
    await sleep(SETTLE.firstMs);
    while (performance.now() < endMs) {
      const readCpu = startCpuWatch(pids);
      await sleep(SETTLE.windowMs);
      if (readCpu().allMicros / 1_000 > idleShare * SETTLE.windowMs) continue;
      // A node that has just restarted may not be connected yet.
      const statuses = await this.statuses(TOTALS).catch(() => null);
      if (statuses?.every((status) => totalsOf(status).uncoalescedRecords === 0)) return;
    }
    say(
      `The servers of ${this.release} have not settled in ${SETTLE.limitMs / 1_000} s, which distorts this part.`,
    );
  }

  async endPart(): Promise<void> {
    await this.ending.run();
    await this.#requireUpdates();
  }

  /** Checks the updates again with empty caches, so that the pages come from the storage nodes. */
  async requireStoredUpdates(): Promise<void> {
    await this.cluster.own.restartCompute();
    await this.#requireUpdates();
  }

  async queryNumber(volume: string, sql: string): Promise<number> {
    return Number((await this.cluster.client(volume, this.owner).query(sql, []))[0]?.[0]);
  }

  requireCount(what: string, found: number, acknowledged: number): void {
    if (found !== acknowledged)
      throw new Error(`${this.release} acknowledged ${acknowledged} ${what}, but has ${found}`);
  }

  async close(): Promise<void> {
    for (const client of this.#storage) client.close();
    await this.ending.run();
  }

  async #requireUpdates(): Promise<void> {
    const single = await this.queryNumber(SINGLE.volume, 'SELECT sum(n) FROM counts');
    this.requireCount('updates of one volume', single, this.acknowledged.single);
    let clones = 0;
    await inParallel(CLIENTS, 0, this.cluster.size, async (i) => {
      const sum = await this.queryNumber(tenantName(i), 'SELECT sum(amount) FROM records_0');
      clones += sum;
    });
    this.requireCount('updates of clones', clones, this.acknowledged.clones);
  }

  #target(volume: string): WsTarget {
    return { ...this.cluster.target, httpOrigin: this.cluster.own.computeUrls[this.owner]!, volume };
  }
}

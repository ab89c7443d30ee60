/** The cluster of `tenants`, `commits` and their parts. It grows by clones of one template, which clients reach over HTTP. */
import type { Agent } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { AdminDriver } from '../drivers/admin.ts';
import { agentOf } from '../drivers/request.ts';
import type { WsTarget } from '../drivers/ws.ts';
import { inParallel } from '../many-volumes.ts';
import { notOurs, ownCluster } from '../own-cluster.ts';
import { cpuTimeMs, processMemoryBytes } from '../process-io.ts';
import type { ClusterOptions, OwnCluster, SuiteContext } from '../suite.ts';
import { HttpClient } from '../ways/http.ts';
import type { SqlClient } from '../ways/way.ts';
import { TEMPLATE, TEMPLATE_VOLUME } from './template.ts';

export const CLIENTS = 16;
const MAKERS = 32;
const PROGRESS_STEP = 500;
const POLL_MS = 1_000;
const WAIT_LIMIT_MS = 600_000;
const WHY_OWN = 'this suite stops and kills servers, or reads their counters';

export const tenantName = (index: number): string => `tenant-${String(index).padStart(6, '0')}`;

/** Starts a cluster that lasts until the suite ends. */
export async function startTenantCluster(
  context: SuiteContext,
  options: ClusterOptions,
): Promise<TenantCluster> {
  const { own, target } = await ownCluster(context, WHY_OWN, { ...options, isApart: true });
  const cluster = new TenantCluster(own, target, context.say);
  context.closeLater(() => cluster.close());
  return cluster;
}

export function withTenantCluster<T>(
  context: SuiteContext,
  options: ClusterOptions,
  work: (cluster: TenantCluster) => Promise<T>,
): Promise<T> {
  return context.withCluster(options, ({ own, target }) => {
    if (own === null || target === null) throw notOurs(WHY_OWN);
    const cluster = new TenantCluster(own, target, context.say);
    return work(cluster).finally(() => cluster.close());
  });
}

export class TenantCluster {
  readonly own: OwnCluster;
  readonly target: WsTarget;
  readonly admin: AdminDriver;
  readonly say: (text: string) => void;
  size = 0;
  readonly #agent: Agent;

  constructor(own: OwnCluster, target: WsTarget, say: (text: string) => void) {
    this.own = own;
    this.target = target;
    this.admin = new AdminDriver(target);
    this.say = say;
    this.#agent = agentOf(target, { keepAlive: true });
  }

  get pids(): readonly number[] {
    return [...this.own.storagePids, ...this.own.computePids];
  }

  /** The resident memory of the compute node that owns the volumes. */
  get memoryBytes(): number {
    return processMemoryBytes(this.own.pid('compute')) ?? Number.NaN;
  }

  /** All clients share their sockets, as in an application server. */
  client(volume: string, computeNode = 0): Omit<SqlClient, 'close'> {
    const httpOrigin = this.own.computeUrls[computeNode]!;
    return new HttpClient({ ...this.target, httpOrigin, volume }, this.#agent);
  }

  /** Adds clones until there are `count`. Each is opened and gets its name into a row, unless `areUsed` is false. */
  async growTo(count: number, { areUsed = true } = {}): Promise<void> {
    if (this.size === 0) {
      await this.admin.json('POST', '/-/volumes', { name: TEMPLATE_VOLUME });
      const statements = TEMPLATE.map((sql) => ({ sql, args: [] }));
      await this.client(TEMPLATE_VOLUME).batch(statements, 'write');
    }
    await inParallel(MAKERS, this.size, count, async (index) => {
      const name = tenantName(index);
      await this.admin.json('POST', '/-/clones', { source: TEMPLATE_VOLUME, name });
      if (areUsed) await this.client(name).run('UPDATE records_0 SET status = ? WHERE id = 0', [name]);
      if ((index + 1) % PROGRESS_STEP === 0) this.say(`${index + 1} of ${count} volumes…`);
    });
    this.size = count;
  }

  /** Returns the CPU time that all processes use during `work`. */
  async cpuMsOf(work: () => Promise<unknown>): Promise<number> {
    const read = (): number => cpuTimeMs(this.pids) ?? Number.NaN;
    const beforeMs = read();
    await work();
    return read() - beforeMs;
  }

  /** Waits until a series of the first compute node's metrics has fallen to `most`. */
  async untilAtMost(series: string, most: number): Promise<void> {
    for (let waitedMs = 0; waitedMs < WAIT_LIMIT_MS; waitedMs += POLL_MS) {
      const lines = (await (await fetch(`${this.target.httpOrigin}/metrics`)).text()).split('\n');
      if (Number(lines.find((line) => line.startsWith(`${series} `))?.slice(series.length)) <= most) return;
      await sleep(POLL_MS);
    }
    throw new Error(`${series} did not fall to ${most}`);
  }

  close(): void {
    this.admin.close();
    this.#agent.destroy();
  }
}

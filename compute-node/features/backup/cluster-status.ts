/** Collects the status of the backups from the memory of all compute nodes, without reading the store. */
import { pageOf, queryOfPage } from '../../../src/access/paging.ts';
import { nodeClock } from '../../../src/adapters/clock.ts';
import { nodeTimers } from '../../../src/adapters/timers.ts';
import { within } from '../../../src/adapters/within.ts';
import { deadlinesOf } from '../../../src/base/deadlines.ts';
import type { PageRequest } from '../../../src/access/paging.ts';
import { type Concern, lagConcerns } from '../../monitoring/concerns.ts';
import { StaleCache } from '../../monitoring/stale-cache.ts';
import type { VolumesReport } from '../../monitoring/status-reporter.ts';
import type { FeatureHost } from '../../node-feature.ts';
import type { Timeline } from '../../timelines/history.ts';
import type { CatalogEntry } from '../../volumes/catalog.ts';
import type { Backups } from './backups.ts';
import type { BackupDestination } from './destination.ts';
import { type BackupStatus, statusOfOpen, type VolumeBackupStatus } from './status.ts';

const REQUEST_TIMEOUT_MS = 1_500;

/** The backups of a compute node that has a store. */
export interface BackupService {
  readonly destination: BackupDestination;
  readonly volumes: Backups;
  readonly status: ClusterBackupStatus;
}

type Host = Pick<FeatureHost, 'context' | 'catalog' | 'computeNodes' | 'credentials'>;

export class ClusterBackupStatus {
  readonly #cache = new StaleCache(nodeClock, nodeTimers);
  readonly #destination: BackupDestination;
  readonly #host: Host;

  constructor(destination: BackupDestination, host: Host) {
    this.#destination = destination;
    this.#host = host;
  }

  /** Returns the status of this node's own volumes, which other compute nodes request. */
  own(page: PageRequest | null): { readonly volumes: readonly VolumeBackupStatus[] } {
    const all = this.#destination.backups.held.map((held) => ({ name: held.log.name, held }));
    return {
      volumes: (page === null ? all : pageOf(all, page).entries).map(({ held }) => statusOfOpen(held)),
    };
  }

  async ofAll(): Promise<BackupStatus> {
    const [listed, elsewhere] = await Promise.all([
      this.#cache.get('volumes', () => this.#host.catalog.list().catch(() => null)),
      this.#cache.get('elsewhere', () => this.#elsewhere(null)),
    ]);
    return this.#joined(listed, [...elsewhere, ...this.own(null).volumes]);
  }

  /** If the `listed` volumes are those of a page, the nodes report only that page. */
  async of(listed: readonly CatalogEntry[], page: PageRequest | null): Promise<BackupStatus> {
    // Without a quorum, the search for the other nodes takes longer than a status may.
    const elsewhere = await within(nodeTimers, 2 * REQUEST_TIMEOUT_MS, this.#elsewhere(page), []);
    return this.#joined(listed, [...elsewhere, ...this.own(page).volumes]);
  }

  async withEarlier(status: BackupStatus): Promise<BackupStatus> {
    return { ...status, volumes: await this.#destination.backups.withEarlierRanges(status.volumes) };
  }

  async backedUpTimes(name: string): Promise<Timeline['backups']> {
    const request = { limit: 1, after: null, pattern: name, order: 'name' };
    const { entries } = pageOf(await this.#host.catalog.list(), request);
    const [status] = (await this.withEarlier(await this.of(entries, request))).volumes;
    return (
      status?.backup?.restorable.map(({ from, to }) => ({ fromMicros: from.micros, toMicros: to.micros })) ??
      []
    );
  }

  async #elsewhere(page: PageRequest | null): Promise<readonly VolumeBackupStatus[]> {
    const { computeNodes, credentials, context } = this.#host;
    const path = `/-/backup?${new URLSearchParams({ own: 'true', ...(page && queryOfPage(page)) })}`;
    const timeoutMs = REQUEST_TIMEOUT_MS * deadlinesOf(context.timers).factor;
    const responses = await computeNodes
      .requestFromOthers({ path, body: null, timeoutMs, credentials })
      .catch(() => []);
    return responses.flatMap((response) =>
      response.status === 'fulfilled' ? (response.value as Pick<BackupStatus, 'volumes'>).volumes : [],
    );
  }

  #joined(listed: readonly CatalogEntry[] | null, open: readonly VolumeBackupStatus[]): BackupStatus {
    const { settings, backups } = this.#destination;
    const held = new Map(open.map((status) => [status.name, status]));
    const all = listed?.map((named) => held.get(named.name) ?? backups.statusOfClosed(named));
    return { ...settings, volumes: all ?? [...held.values()] };
  }
}

export function backupReport(status: BackupStatus): VolumesReport {
  return {
    concerns: status.volumes.flatMap(backupConcerns),
    fields: (isListed) => ({
      backup: { ...status, volumes: status.volumes.filter(({ name }) => isListed(name)) },
    }),
  };
}

function backupConcerns({ name, state, lagMs, error, backup }: VolumeBackupStatus): Concern[] {
  if (error !== null) return [{ name, kind: 'failing', text: `its backup is failing: ${error.message}` }];
  const problem = backup?.verified?.problem;
  if (problem != null) return [{ name, kind: 'failing', text: `its trial restore failed: ${problem}` }];
  if (state === 'waiting') return [{ name, kind: 'behind', text: 'its backup is waiting' }];
  return lagConcerns(name, 'its backup', lagMs ?? 0);
}

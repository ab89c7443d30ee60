/** Produces a compute node's reports: the cluster status and redundancy, a volume's live status, and the topology. */
import { EVERY_VOLUME } from '../../src/access/roles.ts';
import { nodeClock } from '../../src/adapters/clock.ts';
import { nodeTimers } from '../../src/adapters/timers.ts';
import type { Credentials } from '../cluster/io/compute-node-request.ts';
import type { ComputeNodes } from '../cluster/io/compute-nodes.ts';
import type { VolumeDirectory } from '../cluster/io/directory.ts';
import type { StorageNodeClients } from '../cluster/io/registers.ts';
import type { StorageLinks } from '../cluster/io/storage-links.ts';
import type { ComputeContext } from '../timelines/context.ts';
import type { OpenVolumes } from '../volumes/open.ts';
import type { PartitionWatch } from '../volumes/partitions/partition-watch.ts';
import type { VolumeLocator } from '../volumes/routing/locator.ts';
import type { ReadReplicas } from '../volumes/routing/read-replicas.ts';
import type { RedundancyReport } from '../../src/quorum/redundancy.ts';
import { presentNodes } from '../../src/register/node-states.ts';
import { readTotals, type SurveyContext, surveyCluster } from '../operations/cluster-survey.ts';
import type { Healer } from '../operations/healer.ts';
import { concernsOfLogs } from './concerns.ts';
import { StorageLags } from './lag.ts';
import { isMissing, ownLiveStatus, type LiveStatus, liveStatusOfPrimary, withDisks } from './live-status.ts';
import { RedundancyWatch } from './redundancy/redundancy-watch.ts';
import { StaleCache } from './stale-cache.ts';
import {
  type FeatureStatus,
  fieldsOf,
  narrowingBy,
  type StatusReporter,
  volumesReports,
} from './status-reporter.ts';
import { type ComputeNodeStatus, queryTotals, readStatus, withSizes } from './status.ts';
import { readStatusPage, type StatusPage, type StatusPageOptions } from './status-page.ts';
import { type OwnTopology, ownPage, readTopology, type Topology, type TopologyRequest } from './topology.ts';
import { VolumeSeries } from './volume-series.ts';
import type { Deadlines } from '../../src/base/deadlines.ts';
import type { ClusterClock } from '../cluster/io/time/cluster-clock.ts';

interface MonitorOptions {
  readonly self: Omit<OwnTopology, 'volumes'>;
  readonly context: ComputeContext;
  readonly directory: VolumeDirectory;
  readonly clients: StorageNodeClients;
  readonly links: Pick<StorageLinks, 'isConnected' | 'heartbeats'>;
  readonly volumes: Pick<OpenVolumes, 'opened' | 'stateOf' | 'watchUse'>;
  readonly replicas: Pick<ReadReplicas, 'logs'>;
  readonly partitions: PartitionWatch;
  readonly locator: VolumeLocator;
  readonly computeNodes: ComputeNodes;
  readonly credentials: Credentials;
  readonly deadlines: Deadlines;
  readonly clock: ClusterClock;
  readonly surveying: SurveyContext;
  readonly healer: Healer | null;
  readonly clusterName: string | undefined;
  readonly metricsVolumes: number | undefined;
  readonly reporters: readonly StatusReporter[];
}

interface WithRedundancy {
  readonly redundancy: RedundancyReport;
}

export interface Activity {
  readonly nodes: ComputeNodeStatus['nodes'];
  readonly computeNodes: Topology['nodes'];
}

export class Monitor {
  /** Cached responses of other nodes, for status requests. */
  readonly cache = new StaleCache(nodeClock, nodeTimers);
  readonly series: VolumeSeries;
  readonly #options: MonitorOptions;
  readonly #redundancy: RedundancyWatch;
  readonly #lags = new StorageLags();

  constructor(options: MonitorOptions) {
    this.#options = options;
    this.series = new VolumeSeries(options.volumes, nodeClock, options.metricsVolumes);
    const { surveying, healer, clients, clusterName } = options;
    this.#redundancy = new RedundancyWatch({
      ...surveying,
      healer,
      clusterName,
      isOnMachine: options.reporters.some(({ isOnMachine }) => isOnMachine),
      survey: (responding) =>
        surveyCluster({
          ...surveying,
          clients: new Map([...clients].filter(([node]) => responding.includes(node))),
        }),
    });
  }

  async status(): Promise<ComputeNodeStatus & WithRedundancy & FeatureStatus> {
    const { directory, clients, volumes, reporters } = this.#options;
    const [status, reports] = await Promise.all([
      readStatus(directory, clients, volumes.opened(), this.cache).then((read) => this.#completed(read)),
      volumesReports(reporters, null, null),
    ]);
    return { ...status, ...fieldsOf(reports, () => true) };
  }

  /** Reports on the nodes only. It neither lists nor surveys the volumes, so it can be polled. */
  async activity(): Promise<Activity> {
    const { directory, clients } = this.#options;
    const [nodes, topology] = await Promise.all([
      queryTotals(directory.cluster, clients, 0),
      this.topology({ page: { limit: 1, after: null, pattern: EVERY_VOLUME, order: 'name' } }),
    ]);
    return { nodes, computeNodes: topology.nodes };
  }

  async redundancy(): Promise<RedundancyReport> {
    const { cluster } = this.#options.directory;
    return this.#redundancy.report(
      await readTotals(this.#options, { ...cluster, nodes: presentNodes(cluster) }),
    );
  }

  async #completed<T extends ComputeNodeStatus>(report: T): Promise<T & WithRedundancy> {
    const responses = report.nodes.flatMap(({ nodeId, status }) =>
      status !== null && [report.clusterId, ''].includes(status.clusterId) ? [[nodeId, status] as const] : [],
    );
    const [redundancy, volumes] = await Promise.all([
      this.#redundancy.report(new Map(responses)),
      withSizes(this.#options.context, report.volumes),
    ]);
    return { ...report, volumes, redundancy };
  }

  async statusPage(options: StatusPageOptions): Promise<StatusPage & WithRedundancy> {
    const { clock } = this.#options;
    // The page waits for the same storage nodes, so their times arrive meanwhile.
    void clock.measure();
    const page = await readStatusPage(
      { ...this.#options, topology: (request) => this.topology(request), timers: nodeTimers },
      options,
    );
    const computeNodes = page.computeNodes.map((node, i) =>
      i === 0 ? { ...node, clocks: clock.offsets } : node,
    );
    return this.#completed({ ...page, computeNodes });
  }

  /** Returns the volume's live status from memory. With `own`, it does not query the primary. */
  async liveStatus(name: string, { own }: { readonly own: boolean }): Promise<LiveStatus> {
    const { self, directory, links, volumes, replicas, locator, computeNodes, credentials } = this.#options;
    const local = ownLiveStatus(name, {
      computeId: self.computeId,
      cluster: directory.cluster,
      metadataNodes: directory.metadata.members,
      isConnected: (node) => links.isConnected(node),
      held: volumes.stateOf(name).volume?.log ?? null,
      replicaLog: replicas.logs().find((log) => log.name === name) ?? null,
      otherObstacle:
        this.#options.reporters.map((reporter) => reporter.writeObstacle?.(name)).find(Boolean) ?? null,
    });
    const { hungDisks } = this.#options.partitions;
    if (own || local.role === 'holder') return withDisks(local, hungDisks, links.heartbeats.shortages);
    const search = { primary: locator.primaryOf(name), others: computeNodes, credentials };
    const isClosedHere = local.role === null;
    const [ofPrimary, isGone] = await Promise.all([
      liveStatusOfPrimary(name, search),
      isClosedHere && isMissing(directory, name),
    ]);
    const found = {
      ...(ofPrimary ?? { ...local, ...this.#unreached(), ...(isGone && { isMissing: isGone }) }),
      ...(isClosedHere && { isClosedHere }),
    };
    return withDisks(found, hungDisks, links.heartbeats.shortages);
  }

  #unreached(): Pick<OwnTopology, 'unreachedPeers'> {
    const { unreachedNames } = this.#options.partitions;
    return unreachedNames.length === 0 ? {} : { unreachedPeers: unreachedNames };
  }

  ownTopology({ page, hasConcerns }: TopologyRequest): OwnTopology {
    const { self, volumes, replicas, clock, partitions, reporters } = this.#options;
    const opened = volumes.opened();
    const asPrimary = opened.map(({ name, log }) => ({ name, role: 'holder' as const, vdl: log.vdl }));
    const asReplica = replicas.logs().map(({ name, vdl }) => ({
      name,
      role: 'follower' as const,
      vdl,
    }));
    const ofFeatures = reporters.flatMap((reporter) => reporter.ownTopology?.() ?? []);
    const own: OwnTopology = {
      ...self,
      volumes: [...asPrimary, ...asReplica],
      lags: this.#lags.measure(opened.map(({ log }) => log)),
      ...this.#unreached(),
      ...(partitions.withdrawal !== null && { withdrawal: partitions.withdrawal }),
      clocks: clock.offsets,
      ...Object.assign({}, ...ofFeatures.map(({ concerns: _, ...fields }) => fields)),
      ...(hasConcerns && {
        concerns: [
          ...concernsOfLogs(opened, clock.now().wallMicros),
          ...ofFeatures.flatMap(({ concerns = [] }) => concerns),
        ],
      }),
    };
    return page == null ? own : ownPage(own, page, narrowingBy(reporters));
  }

  topology(request: TopologyRequest = {}): Promise<Topology> {
    return readTopology(
      this.ownTopology(request),
      this.#options.computeNodes,
      this.#options.partitions.running,
      this.#options.credentials,
      this.#options.deadlines,
      request,
      narrowingBy(this.#options.reporters),
    );
  }
}

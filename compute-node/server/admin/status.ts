/** The admin routes that report the state of the cluster, and the route that raises its level. */
import { type PageRequest, readChoice, readPageRequest } from '../../../src/access/paging.ts';
import type { StartProgress } from '../../../src/adapters/grpc/starting-server.ts';
import { nodeTimers } from '../../../src/adapters/timers.ts';
import { within } from '../../../src/adapters/within.ts';
import { badRequest } from '../../../src/base/errors.ts';
import type { Timers } from '../../../src/env/env.ts';
import type { RedundancyReport } from '../../../src/quorum/redundancy.ts';
import type { LevelReport } from '../../cluster/level-report.ts';
import type { EngineStatus } from '../../engine/api.ts';
import type { RunningStatement } from '../../engine/running-batches.ts';
import type { VolumeLogStatus } from '../../log/volume-log.ts';
import { type Examination, PROBE_PATTERN } from '../../monitoring/doctor/doctor.ts';
import type { LiveStatus } from '../../monitoring/live-status.ts';
import type { StatusPage } from '../../monitoring/status-page.ts';
import type { FeatureStatus } from '../../monitoring/status-reporter.ts';
import type { StorageNodeStatus } from '../../monitoring/status.ts';
import type { TopologyNode } from '../../monitoring/topology.ts';
import type { HistoryWindow, Timelines } from '../../timelines/api.ts';
import { type Identity, route, type RouteContext } from './route.ts';
import { runningStatements } from './statements.ts';

const WINDOW_TIMEOUT_MS = 1_500;
/** Each window takes several calls to storage nodes. */
const MAX_WINDOWS = 64;

export interface LiveStatusReport extends LiveStatus {
  /** True if all storage nodes have the same host in their addresses. */
  readonly isOnOneHost: boolean;
}

export const STATUS_ROUTES = {
  'GET /-/status': route({
    what: 'returns the cluster status and running statements',
    need: { cluster: 'read' },
    handle: async (context): Promise<ClusterReport> => {
      const isAttention = readChoice(context.search, 'attention', ['true']) !== null;
      const orders = isAttention ? ['name', 'urgency'] : ['name'];
      const request = readPageRequest(context.search, { orders, filters: ['attention'] });
      const report = await (request === null
        ? clusterReport(context)
        : clusterPage(context, request, isAttention));
      return { ...report, ...(await context.node.doctor.examine(report.computeNodes)) };
    },
  }),
  'GET /-/fingerprints': route({
    what: 'returns what the status compares among compute nodes',
    need: { cluster: 'read' },
    handle: ({ node, search }) => {
      const probe = search.get('probe');
      if (probe !== null && !PROBE_PATTERN.test(probe))
        throw badRequest('"probe" is not the name of a probe');
      return node.doctor.ownFacts(probe);
    },
  }),
  'GET /-/activity': route({
    what: 'returns the state and lag of the nodes',
    need: { cluster: 'read' },
    handle: ({ node }) => node.monitor.activity(),
  }),
  'GET /-/redundancy': route({
    what: 'returns the missing copies, and the progress of repairs',
    need: { cluster: 'read' },
    handle: ({ node }) => node.monitor.redundancy(),
  }),
  'GET /-/pulse': route({
    what: 'returns live status, including the durable LSN',
    need: { query: { volume: 'read' } },
    present: true,
    handle: async ({ node, search, isOwn }): Promise<LiveStatusReport> => {
      const volume = search.get('volume') ?? '';
      if (volume === '') throw badRequest('specify the volume: /-/pulse?volume=NAME');
      const hosts = new Set(node.directory.cluster.nodes.map(({ address }) => address.replace(/:\d+$/, '')));
      return { ...(await node.monitor.liveStatus(volume, { own: isOwn })), isOnOneHost: hosts.size === 1 };
    },
  }),
  'GET /-/topology': route({
    what: 'lists the compute nodes and their volumes',
    need: { cluster: 'read' },
    handle: async ({ node: { monitor }, isOwn, search }) => {
      const page = readPageRequest(search);
      return isOwn
        ? monitor.ownTopology({ page, hasConcerns: search.has('concerns') })
        : await monitor.topology({ page });
    },
  }),
  'GET /-/level': route({
    what: 'returns the compatibility level of the cluster',
    need: { cluster: 'read' },
    handle: ({ node }) => node.level.report(),
  }),
  'POST /-/level': route({
    what: 'raises the compatibility level',
    need: { cluster: 'admin' },
    handle: ({ node }) => node.level.raise(),
  }),
};

export interface NodeReport extends Omit<StorageNodeStatus, 'nodeId' | 'error' | 'starting'> {
  readonly nodeId: string;
  readonly error?: string | null;
  /** The node's startup progress. */
  readonly starting?: StartProgress | null;
}

export interface VolumeReport {
  readonly name: string;
  readonly open: boolean;
  readonly status: VolumeLogStatus | null;
  readonly engine: EngineStatus | null;
}

/** The fields that only a page of the status has. */
type PageFields = Partial<Pick<StatusPage, 'next' | 'total' | 'isComplete' | 'attention'>>;

/** The examination is absent if the compute node runs the previous release. */
export interface ClusterReport
  extends Omit<Identity, 'tokenIssuer'>,
    PageFields,
    Partial<Examination>,
    FeatureStatus {
  readonly clusterId: string;
  /** The cluster's compatibility level. */
  readonly level: LevelReport;
  readonly nodes: readonly NodeReport[];
  readonly redundancy: RedundancyReport;
  readonly volumes: readonly VolumeReport[];
  /** The history windows of the compute node's most recently used volumes, where they could be read. */
  readonly windows: Readonly<Record<string, HistoryWindow>>;
  readonly computeNodes: readonly TopologyNode[];
  /** The running statements, oldest first. */
  readonly statements: readonly RunningStatement[];
}

async function clusterReport({ node, identity }: RouteContext): Promise<ClusterReport> {
  const { tokenIssuer: _, ...shown } = identity;
  const names = node.recentlyUsed(MAX_WINDOWS);
  const [status, windows, { nodes: computeNodes }] = await Promise.all([
    node.monitor.status(),
    node.monitor.cache.get('windows', () => windowsOf(node.timelines, names, nodeTimers)),
    node.monitor.cache.get('compute nodes', () => node.monitor.topology()),
  ]);
  return {
    ...shown,
    ...status,
    computeNodes,
    windows,
    statements: runningStatements(node.running),
  };
}

async function clusterPage(
  { node, identity }: RouteContext,
  request: PageRequest,
  isAttention: boolean,
): Promise<ClusterReport> {
  const status = await node.monitor.statusPage({
    request,
    isAttention,
    describeAll: () => node.volumeList.all(),
  });
  const open = isAttention ? [] : status.volumes.filter(({ open }) => open).map(({ name }) => name);
  const windows = await windowsOf(node.timelines, open.slice(0, MAX_WINDOWS), nodeTimers);
  const { tokenIssuer: _, ...shown } = identity;
  return { ...shown, ...status, windows, statements: runningStatements(node.running) };
}

/**
 * Returns the history windows of open volumes. It omits those that take too long, because the status must
 * also work during an outage.
 */
async function windowsOf(
  timelines: Pick<Timelines, 'window'>,
  names: readonly string[],
  timers: Timers,
): Promise<Readonly<Record<string, HistoryWindow>>> {
  const windowOf = (name: string) =>
    within(
      timers,
      WINDOW_TIMEOUT_MS,
      timelines.window(name).catch(() => null),
      null,
    );
  const windows = await Promise.all(names.map(async (name) => [name, await windowOf(name)]));
  return Object.fromEntries(windows.filter(([, window]) => window !== null));
}

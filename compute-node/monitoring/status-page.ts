/**
 * The cluster status for one page of volumes. Storage nodes send their totals, and only the segments of that page.
 * Like the whole status, it also works without a quorum.
 */
import { type PageEnd, type PageRequest, pageOf } from '../../src/access/paging.ts';
import { matchesVolume } from '../../src/access/roles.ts';
import { within } from '../../src/adapters/within.ts';
import { isTidemarkError } from '../../src/base/errors.ts';
import type { Timers } from '../../src/env/env.ts';
import { isUnhealthy, totalsOf } from '../../src/messages/segment-totals.ts';
import { SEGMENTS_PER_STATUS, type SegmentStatus } from '../../src/messages/status.ts';
import { WRITE_QUORUM } from '../../src/quorum/quorum.ts';
import type { VolumeDirectory } from '../cluster/io/directory.ts';
import type { StorageNodeClients } from '../cluster/io/registers.ts';
import { visitSegments } from '../cluster/io/status/visit-segments.ts';
import type { VolumeSummary } from '../timelines/listing/volume-list.ts';
import type { CatalogEntry } from '../volumes/catalog.ts';
import type { OpenVolumes } from '../volumes/open.ts';
import {
  type Concern,
  type ConcernKind,
  concernsByName,
  listedConcerns,
  segmentConcern,
  urgencyOf,
} from './concerns.ts';
import {
  type FeatureStatus,
  fieldsOf,
  narrowingBy,
  type StatusReporter,
  volumesReports,
} from './status-reporter.ts';
import {
  type ComputeNodeStatus,
  queryTotals,
  STATUS_TIMEOUT_MS,
  type StorageNodeStatus,
  volumeStatus,
} from './status.ts';
import { narrowedTo, type Topology, type TopologyNode, type TopologyRequest } from './topology.ts';

/** A client waits 15 s for the status. */
const LISTING_TIMEOUT_MS = 8_000;

export interface Attention {
  /** The number of volumes that match the pattern, with or without a concern. */
  readonly volumes: number;
  /** How many of them have a concern of each kind. */
  readonly counts: Partial<Record<ConcernKind, number>>;
  /** The concerns of the page's volumes. */
  readonly concerns: readonly Concern[];
}

export interface StatusPage extends ComputeNodeStatus, PageEnd, FeatureStatus {
  readonly computeNodes: readonly TopologyNode[];
  readonly attention?: Attention;
}

export interface StatusPageOptions {
  readonly request: PageRequest;
  /** If true, only the volumes that need attention are listed, and the order may be `urgency`. */
  readonly isAttention: boolean;
  readonly describeAll: () => Promise<readonly VolumeSummary[]>;
}

export interface StatusSources {
  readonly directory: VolumeDirectory;
  readonly clients: StorageNodeClients;
  readonly volumes: Pick<OpenVolumes, 'opened' | 'stateOf'>;
  readonly topology: (request: TopologyRequest) => Promise<Topology>;
  readonly timers: Timers;
  readonly reporters: readonly StatusReporter[];
}

export async function readStatusPage(
  sources: StatusSources,
  options: StatusPageOptions,
): Promise<StatusPage> {
  const { directory, clients, volumes, timers, reporters } = sources;
  const { request, isAttention } = options;
  const asking = queryTotals(directory.cluster, clients, isAttention ? SEGMENTS_PER_STATUS : 0);
  const hasQuorum = asking.then(
    (all) =>
      all.filter(({ nodeId, reachable }) => reachable && directory.metadata.members.includes(nodeId))
        .length >= WRITE_QUORUM,
  );
  const [nodes, topology, described, named] = await Promise.all([
    asking,
    sources.topology(isAttention ? { hasConcerns: true } : { page: request }),
    isAttention ? unlessOutage(options.describeAll(), hasQuorum, timers) : null,
    isAttention ? null : unlessOutage(directory.list(), hasQuorum, timers),
  ]);
  const listed: readonly CatalogEntry[] | null = described ?? named;
  const all = (listed ?? volumes.opened().map(({ name, log }) => ({ name, volume: log.volume }))).filter(
    ({ name }) => matchesVolume(request.pattern, name),
  );
  const reportsOfAll = isAttention ? await volumesReports(reporters, all, null) : null;
  const { entries, ...end } = isAttention
    ? pageByConcerns(all, request, [
        ...topology.nodes.flatMap(({ concerns = [] }) => concerns),
        ...(described ?? []).flatMap(listedConcerns),
        ...reporters.flatMap((reporter) => reporter.concerns?.(all, topology.nodes) ?? []),
        ...(reportsOfAll ?? []).flatMap(({ concerns }) => concerns),
        ...segmentConcerns(all, nodes),
      ])
    : pageOf(all, request);
  const names = new Set(entries.map(({ name }) => name));
  const ids = entries.map(({ volume }) => volume);
  const [reports, nodesOfPage] = await Promise.all([
    reportsOfAll ?? volumesReports(reporters, entries, request),
    Promise.all(nodes.map((node) => withSegmentsOf(clients, node, ids))),
  ]);
  return {
    clusterId: directory.cluster.clusterId,
    level: directory.level.reportBy(new Map(nodes.map(({ nodeId, status }) => [nodeId, status]))),
    nodes: nodesOfPage,
    volumes: entries.map(({ name }) => volumeStatus(name, volumes.stateOf(name).volume ?? undefined)),
    computeNodes: topology.nodes.map(({ concerns: _, ...node }) =>
      narrowedTo(node, names, request.pattern, narrowingBy(reporters)),
    ),
    ...fieldsOf(reports, (name) => names.has(name)),
    isComplete: listed !== null,
    ...end,
  };
}

/** Returns null if the listing fails or is late, and as soon as too few metadata nodes respond for it to succeed. */
function unlessOutage<T>(
  listing: Promise<T>,
  hasQuorum: Promise<boolean>,
  timers: Timers,
): Promise<T | null> {
  const listed = listing.catch((error: unknown) => (isTidemarkError(error) ? null : Promise.reject(error)));
  const unlessImpossible = hasQuorum.then((isPossible) => (isPossible ? listed : null));
  return within(timers, LISTING_TIMEOUT_MS, Promise.race([listed, unlessImpossible]), null);
}

function segmentConcerns(all: readonly CatalogEntry[], nodes: readonly StorageNodeStatus[]): Concern[] {
  const names = new Map(all.map(({ volume, name }) => [volume, name]));
  return nodes.flatMap(({ nodeId, status }) =>
    (status?.segments ?? []).filter(isUnhealthy).flatMap((segment) => {
      const name = names.get(segment.volume);
      return name === undefined ? [] : segmentConcern(name, nodeId, segment);
    }),
  );
}

function pageByConcerns(
  all: readonly CatalogEntry[],
  request: PageRequest,
  concerns: readonly Concern[],
): PageEnd & { readonly entries: readonly CatalogEntry[]; readonly attention: Attention } {
  const byName = concernsByName(concerns);
  const concernsOf = ({ name }: CatalogEntry): readonly Concern[] => byName.get(name) ?? [];
  const concerned = all.filter(({ name }) => byName.has(name));
  const counts: Attention['counts'] = {};
  for (const { kind } of concerned.flatMap(concernsOf)) counts[kind] = (counts[kind] ?? 0) + 1;
  const page = pageOf(concerned, request, (entry) => Math.max(...concernsOf(entry).map(urgencyOf)));
  return { ...page, attention: { volumes: all.length, counts, concerns: page.entries.flatMap(concernsOf) } };
}

async function withSegmentsOf(
  clients: StorageNodeClients,
  node: StorageNodeStatus,
  onlyVolumes: readonly string[],
): Promise<StorageNodeStatus> {
  if (node.status === null) return node;
  const segments: SegmentStatus[] = [];
  await visitSegments(
    clients.get(node.nodeId),
    { clusterId: '', onlyVolumes },
    STATUS_TIMEOUT_MS,
    (segment) => segments.push(segment),
  );
  return { ...node, status: { ...node.status, totals: totalsOf(node.status), segments } };
}

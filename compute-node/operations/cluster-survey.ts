/** Collects the facts for the planner of moves (move-plan.ts), from the storage nodes' statuses and the cached listing. */
import type { Clock, Random, Timers } from '../../src/env/env.ts';
import type { NodeId, VolumeId } from '../../src/log/lsn.ts';
import { totalsOf } from '../../src/messages/segment-totals.ts';
import type { SegmentStatus } from '../../src/messages/status.ts';
import { WRITE_QUORUM } from '../../src/quorum/quorum.ts';
import { decodeManifest } from '../../src/register/manifest-codec.ts';
import { everyNode, isLost } from '../../src/register/node-states.ts';
import type { ClusterValue } from '../../src/register/values.ts';
import type { NamedVolume, VolumeDirectory } from '../cluster/io/directory.ts';
import type { StorageNodeClients } from '../cluster/io/registers.ts';
import { readStatuses, type Statuses } from '../cluster/io/status/read-statuses.ts';
import { visitSegments } from '../cluster/io/status/visit-segments.ts';
import type { StorageHealth } from '../cluster/storage-health.ts';
import { DroppedMembers, droppedParents } from './dropped-members.ts';
import type { ClusterFacts, NodeFacts, VolumeCopies } from './move-facts.ts';
import { type MembersVisit, readAtPrimary } from './segment-mover.ts';

const PAGE_TIMEOUT_MS = 5_000;

export interface SurveyContext {
  readonly directory: VolumeDirectory;
  readonly clients: StorageNodeClients;
  readonly health: StorageHealth;
  /** Gives access to the membership of a named volume. */
  readonly visit: (volume: string) => MembersVisit;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
}

export interface ClusterSurvey extends ClusterFacts {
  readonly cluster: ClusterValue;
  /** The volumes whose facts are only the newest that some node has accepted, and may never be committed. */
  readonly unproven: readonly string[];
  /** The segments that are being copied or are quarantined, by `NODE/VOLUME/PG`. */
  readonly hydrating: ReadonlyMap<string, SegmentStatus>;
  /** Gives access to the membership of a volume by its label. */
  readonly visit: (label: string) => MembersVisit;
}

interface AskedNodes {
  readonly clusterId: string;
  readonly nodes: readonly { readonly nodeId: NodeId }[];
}

/** Returns the status, with totals, of each of the nodes that responds. It asks them to call the `probed` ones. */
export function readTotals(
  { clients }: Pick<SurveyContext, 'clients'>,
  { clusterId, nodes }: AskedNodes,
  probed: readonly NodeId[] = [],
): Promise<Statuses> {
  return readStatuses(clients, nodes, { clusterId, onlyTotals: true, probed });
}

/** Like `readTotals`, and records who has responded. */
export async function checkHealth(
  context: Pick<SurveyContext, 'clients' | 'health' | 'clock'>,
  asked: AskedNodes,
  probed: readonly NodeId[] = [],
): Promise<Statuses> {
  const statuses = await readTotals(context, asked, probed);
  const nodes = asked.nodes.map(({ nodeId }) => nodeId);
  context.health.onStatuses(nodes, statuses, context.clock.now().monotonicMs);
  return statuses;
}

export function nodeFactsOf(cluster: ClusterValue, statuses: Statuses): readonly NodeFacts[] {
  return everyNode(cluster).map((node) => {
    const { nodeId, az } = node;
    const status = statuses.get(nodeId);
    return {
      nodeId,
      az,
      isUp: status !== undefined && !status.diskHungMs,
      isLost: isLost(cluster, nodeId) || !cluster.nodes.includes(node),
      isDraining: cluster.draining.includes(nodeId),
      hasReturned: cluster.returned?.some((entry) => entry.nodeId === nodeId) === true,
      segments: status === undefined ? 0 : totalsOf(status).segments,
      disk: status?.disk ?? null,
    };
  });
}

/**
 * Lists the named volumes, and the dropped ones that clones still read. It opens none. Rejects with NO_QUORUM if
 * the metadata is unreadable.
 */
export async function surveyCluster(context: SurveyContext): Promise<ClusterSurvey> {
  const { directory } = context;
  const cluster = await directory.view.refresh();
  const asked = cluster.nodes.filter(({ nodeId }) => !isLost(cluster, nodeId));
  const statuses = await readTotals(context, { ...cluster, nodes: asked });
  const named = (await directory.list()).map((record) => [record.name, record] as const);
  const isReadable = ({ registerMembers }: NamedVolume): boolean =>
    registerMembers.filter((node) => statuses.has(node)).length >= WRITE_QUORUM;
  const dropped = new Map<string, NamedVolume>(
    (await droppedParents(directory, isReadable)).map((record) => [
      `${record.name} (dropped, ${record.volume})`,
      record,
    ]),
  );
  const all = [...named, ...dropped];
  const [proven, { sizes, hydrating }] = await Promise.all([
    directory.listing.provenManifests(all.map(([, record]) => record)),
    readSegments(context, cluster.clusterId, [...statuses.keys()]),
  ]);
  const volumes = all.map(([label, { volume, registerMembers }]): VolumeCopies => {
    const bytes = proven.get(volume);
    const manifest = bytes === undefined ? directory.listing.manifest(volume) : decodeManifest(bytes);
    const parent = manifest?.runs[0]?.parent?.volume ?? volume;
    const groups = (manifest?.pgs ?? []).map((config) => ({
      ...config,
      bytes: sizes.get(`${volume}/${config.pg}`) ?? 0,
    }));
    return { label, volume, parent: parent === volume ? null : parent, groups, registers: registerMembers };
  });
  return {
    cluster,
    nodes: nodeFactsOf(cluster, statuses),
    metadata: directory.metadata.members,
    volumes,
    unproven: all.filter(([, { volume }]) => !proven.has(volume)).map(([label]) => label),
    hydrating,
    visit: (label) => {
      const record = dropped.get(label);
      if (record === undefined) return context.visit(label);
      return { access: () => DroppedMembers.open(context, record.volume), end: async () => {} };
    },
  };
}

/** Asks the primaries of the unproven volumes among `labels`, and opens those that have none. */
export async function proveSurvey(
  context: Pick<SurveyContext, 'clock' | 'timers'>,
  survey: ClusterSurvey,
  isAbandoned: () => boolean,
  labels: readonly string[] = survey.unproven,
): Promise<ClusterSurvey> {
  const volumes = new Map(survey.volumes.map((volume) => [volume.label, volume]));
  for (const label of labels) {
    const listed = volumes.get(label) as VolumeCopies;
    const reading = await readAtPrimary({ ...context, isAbandoned, visit: survey.visit }, listed);
    const groups =
      reading?.pgs.map((config) => ({ ...config, bytes: listed.groups[config.pg]?.bytes ?? 0 })) ?? [];
    if (reading === null) volumes.delete(label);
    else volumes.set(label, { ...listed, groups, registers: reading.registers.members });
  }
  return {
    ...survey,
    volumes: [...volumes.values()],
    unproven: survey.unproven.filter((label) => !labels.includes(label)),
  };
}

async function readSegments(
  { clients }: SurveyContext,
  clusterId: string,
  nodes: readonly NodeId[],
): Promise<
  Pick<ClusterSurvey, 'hydrating'> & { readonly sizes: ReadonlyMap<`${VolumeId}/${number}`, number> }
> {
  const sizes = new Map<`${VolumeId}/${number}`, number>();
  const hydrating = new Map<string, SegmentStatus>();
  const note = (node: NodeId, segment: SegmentStatus): void => {
    const key = `${segment.volume}/${segment.pg}` as const;
    sizes.set(key, Math.max(sizes.get(key) ?? 0, segment.storedBytes + segment.pageBytes));
    if (!segment.hydrated || segment.quarantined) hydrating.set(`${node}/${key}`, segment);
  };
  await Promise.all(
    nodes.map((node) =>
      visitSegments(clients.get(node), { clusterId }, PAGE_TIMEOUT_MS, (one) => note(node, one)),
    ),
  );
  return { sizes, hydrating };
}

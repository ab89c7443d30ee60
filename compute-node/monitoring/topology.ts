/** Lists the compute nodes, and the volumes for which each is the primary or a read replica. */
import { type PageEnd, type PageRequest, pageOfNames, queryOfPage } from '../../src/access/paging.ts';
import { matchesVolume } from '../../src/access/roles.ts';
import { nodeTimers } from '../../src/adapters/timers.ts';
import { within } from '../../src/adapters/within.ts';
import { isTidemarkError, orElse } from '../../src/base/errors.ts';
import type { Lsn } from '../../src/log/lsn.ts';
import { callComputeNode, type Credentials } from '../cluster/io/compute-node-request.ts';
import { nameOfIncarnation } from '../cluster/incarnation.ts';
import type { ComputeNodes } from '../cluster/io/compute-nodes.ts';
import type { ComputeNodeEntry } from '../../src/register/values.ts';
import type { Deadlines } from '../../src/base/deadlines.ts';
import type { Peer } from '../peers/messages.ts';
import type { Concern } from './concerns.ts';
import type { NodeLag } from './lag.ts';
import type { ClockOffset } from '../cluster/io/time/cluster-clock.ts';

const REQUEST_TIMEOUT_MS = 1_000;

interface VolumeAtNode {
  readonly name: string;
  readonly role: 'holder' | 'follower';
  /** The volume's VDL as that compute node knows it. */
  readonly vdl: Lsn;
}

/** What a compute node reports about itself. Features add their fields, with `declare module`. */
export interface OwnTopology {
  readonly computeId: string;
  readonly url: string;
  readonly label: string | null;
  readonly volumes: readonly VolumeAtNode[];
  /** The node's own clock and those of the storage nodes. Absent for a node that does not respond. */
  readonly clocks?: readonly ClockOffset[];
  /** The storage nodes that lag behind its volumes (lag.ts). Absent in the same case, and from the previous release. */
  readonly lags?: readonly NodeLag[];
  /** The running compute nodes that this one cannot reach. Absent if there are none. */
  readonly unreachedPeers?: readonly string[];
  /** Why the node has left its clients to another, if it has. */
  readonly withdrawal?: string;
  /** In a page: the number of the node's volumes that match the pattern, by role. */
  readonly counts?: Readonly<Record<VolumeAtNode['role'], number>>;
  /** In the page of a single node: the cursor of its next one. */
  readonly next?: string | null;
  /** On request: the concerns that only the primary of a volume knows. */
  readonly concerns?: readonly Concern[];
}

/** Returns the features' fields that list volumes, with only the named ones. */
export type NarrowFeatures = (node: OwnTopology, names: ReadonlySet<string>) => Partial<OwnTopology>;

export interface TopologyRequest {
  readonly page?: PageRequest | null;
  readonly hasConcerns?: boolean;
}

export interface TopologyNode extends OwnTopology {
  /** False if the node is registered in the cluster but does not respond. */
  readonly reachable: boolean;
}

/** The `total` of a page counts a volume once for each node that has it open. */
export interface Topology extends Partial<PageEnd> {
  /** The node that received the request comes first. */
  readonly nodes: readonly TopologyNode[];
}

export async function readTopology(
  own: OwnTopology,
  others: ComputeNodes,
  running: readonly Peer[],
  credentials: Credentials,
  { factor }: Deadlines,
  { page, hasConcerns }: TopologyRequest,
  narrow: NarrowFeatures,
): Promise<Topology> {
  const query = new URLSearchParams({
    own: 'true',
    ...(page && queryOfPage(page)),
    ...(hasConcerns && { concerns: 'true' }),
  });
  const timeoutMs = REQUEST_TIMEOUT_MS * factor;
  // Without a quorum this node still knows the running nodes, and the caller needs a quick response.
  const known = running.map(({ computeId, url }) => ({ incarnation: computeId, url, label: null }));
  const listing: Promise<readonly Omit<ComputeNodeEntry, 'seenAtMicros'>[]> = others.others();
  const listed = await within(nodeTimers, timeoutMs, listing, known).catch(orElse(known));
  const requested = listed.map(async ({ incarnation, url, label }): Promise<TopologyNode> => {
    const nodeRequest = {
      path: `/-/topology?${query}`,
      body: null,
      credentials,
      timeoutMs,
    };
    try {
      const message = (await callComputeNode({ computeId: incarnation, url }, nodeRequest)) as OwnTopology;
      return { ...message, reachable: true };
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      return { computeId: nameOfIncarnation(incarnation), url, label, volumes: [], reachable: false };
    }
  });
  const all = [{ ...own, reachable: true }, ...(await Promise.all(requested))];
  const nodes = all.filter((node, i) => {
    const isRunning = running.some(({ computeId }) => computeId === listed[i - 1]?.incarnation);
    return node.reachable || !isReplaced(node, isRunning, all);
  });
  return page == null ? { nodes } : joinedPage(nodes, page, narrow);
}

/** Two running processes may have one id, but not one URL. */
function isReplaced(silent: TopologyNode, isRunning: boolean, all: readonly TopologyNode[]): boolean {
  return all.some(
    ({ reachable, computeId, url }) =>
      reachable && (url === silent.url || (computeId === silent.computeId && !isRunning)),
  );
}

export function ownPage(own: OwnTopology, page: PageRequest, narrow: NarrowFeatures): OwnTopology {
  const { names, next } = pageOfNames(namesOf(own), page);
  return { ...narrowedTo(own, new Set(names), page.pattern, narrow), next };
}

/** Joins the nodes' own pages. */
export function joinedPage(
  all: readonly TopologyNode[],
  page: PageRequest,
  narrow: NarrowFeatures,
): Topology {
  const { names, next } = pageOfNames(all.flatMap(namesOf), page);
  const hasMore = next !== null || all.some((node) => node.next != null);
  const nodes = all.map(({ next: _, ...node }) => narrowedTo(node, new Set(names), page.pattern, narrow));
  const total = nodes.reduce((sum, { counts }) => sum + counts.holder + counts.follower, 0);
  return { nodes, next: hasMore ? (names.at(-1) ?? null) : null, total };
}

/** Keeps only the named volumes, and counts those that match the pattern. */
export function narrowedTo<Node extends OwnTopology>(
  node: Node,
  names: ReadonlySet<string>,
  pattern: string,
  narrow: NarrowFeatures,
): Node & Required<Pick<OwnTopology, 'counts'>> {
  const { volumes } = node;
  const count = (role: VolumeAtNode['role']): number =>
    volumes.filter((volume) => volume.role === role && matchesVolume(pattern, volume.name)).length;
  return {
    ...node,
    volumes: volumes.filter(({ name }) => names.has(name)),
    ...narrow(node, names),
    counts: node.counts ?? { holder: count('holder'), follower: count('follower') },
  };
}

function namesOf({ volumes }: OwnTopology): readonly string[] {
  return volumes.map(({ name }) => name);
}

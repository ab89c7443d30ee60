/** Lists the compute nodes, and the volumes for which each is the primary or a read replica. */
import { nodeTimers } from '../../src/adapters/timers.ts';
import { isTidemarkError } from '../../src/base/errors.ts';
import type { Lsn } from '../../src/log/lsn.ts';
import type { BalanceStatus } from '../balance/balancer.ts';
import { callComputeNode, type Credentials } from '../cluster/io/compute-node-request.ts';
import { nameOfIncarnation } from '../cluster/incarnation.ts';
import type { ComputeNodes } from '../cluster/io/compute-nodes.ts';
import { pause } from '../cluster/io/pause.ts';
import type { GlobalStatus } from '../global/api.ts';
import type { Deadlines } from '../../src/base/deadlines.ts';

const REQUEST_TIMEOUT_MS = 1_000;

interface VolumeAtNode {
  readonly name: string;
  readonly role: 'holder' | 'follower';
  /** The volume's VDL as that compute node knows it. */
  readonly vdl: Lsn;
}

/** What a compute node reports about itself. */
export interface OwnTopology {
  readonly computeId: string;
  readonly url: string;
  readonly label: string | null;
  readonly volumes: readonly VolumeAtNode[];
  /** Absent for an older release, and for a node that does not respond. */
  readonly balance?: BalanceStatus;
  /** The global volumes whose primary is this node. Absent if there are none. */
  readonly global?: readonly GlobalStatus[];
}

export interface TopologyNode extends OwnTopology {
  /** False if the node is registered in the cluster but does not respond. */
  readonly reachable: boolean;
}

export interface Topology {
  /** The node that received the request comes first. */
  readonly nodes: readonly TopologyNode[];
}

export async function readTopology(
  own: OwnTopology,
  others: ComputeNodes,
  credentials: Credentials,
  { factor }: Deadlines,
): Promise<Topology> {
  const timeoutMs = REQUEST_TIMEOUT_MS * factor;
  // Without a quorum this node can still report on itself, and the caller needs a quick response.
  const late = pause(nodeTimers, timeoutMs).then(() => []);
  const listed = await Promise.race([others.others(), late]).catch((error: unknown) => {
    if (!isTidemarkError(error)) throw error;
    return [];
  });
  const requested = listed.map(async ({ incarnation, url, label }): Promise<TopologyNode> => {
    const nodeRequest = {
      path: '/-/topology?own=true',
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
  return { nodes: [{ ...own, reachable: true }, ...(await Promise.all(requested))] };
}

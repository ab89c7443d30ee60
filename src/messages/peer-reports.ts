/**
 * Compute nodes tell each other what they can reach. The storage nodes pass these reports on, so they arrive without a
 * quorum and without a link between the compute nodes. Only liveness depends on them.
 */
import type { NodeId } from '../log/lsn.ts';

/** A report names at most this many volumes or nodes in each list. Further volumes follow as these move. */
export const MAX_REPORTED = 128;

export interface PeerReport {
  /** The id of the compute node's incarnation. */
  readonly computeId: string;
  readonly url: string;
  /** It rises with each report of the incarnation. */
  readonly sequence: number;
  /** The time since the storage node received the report, and 0 in a request. */
  readonly ageMs: number;
  /** False if the node asks load balancers to avoid it. */
  readonly isReady: boolean;
  /** True if the node is the primary of any volume. */
  readonly isPrimary: boolean;
  /** True if four of the six storage nodes with the cluster's registers answer the node. */
  readonly hasWriteQuorum: boolean;
  /** The running compute nodes to which it cannot open a link. */
  readonly unreachedPeers: readonly string[];
  /** The names of the volumes whose primary it is, and for which it has no write quorum. */
  readonly strandedVolumes: readonly string[];
  /** The storage nodes that refuse records of those volumes, and would refuse another primary's too. */
  readonly refusingNodes: readonly NodeId[];
}

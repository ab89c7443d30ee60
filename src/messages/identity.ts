/**
 * A copy of a storage node has the node's id, its cluster id and its recorded addresses, so only the running process
 * tells the two apart. Before a process uses an address, it asks which process is there, and whether that one belongs with
 * the processes that the caller knows (docs/adr/0019-a-copy-is-another-cluster.md).
 */
import type { NodeId } from '../log/lsn.ts';
import type { Refusal } from './refusal.ts';

/** One run of a storage node. Every start chooses a new random seed, which no copy of the disk has. */
export interface NodeProcess {
  readonly nodeId: NodeId;
  readonly seed: string;
}

export interface CallingNode extends NodeProcess {
  readonly az: string;
  /** The caller's address according to its own configuration. */
  readonly address: string;
  /** True if the caller's disk belongs to no cluster, so that it is no copy. */
  readonly isEmpty: boolean;
}

export interface IdentifyRequest {
  readonly clusterId: '';
  /** The caller's name, for the log. */
  readonly who: string;
  /** True if the operator has given the caller the address that it has called. Otherwise a record had it. */
  readonly isListed: boolean;
  /** The storage nodes that the caller uses. */
  readonly vouchers: readonly NodeProcess[];
  /** Null unless a storage node asks to be admitted. */
  readonly caller: CallingNode | null;
}

export interface IdentifyReply {
  readonly seed: string;
  readonly clusterId: string;
  readonly hasIncarnation: boolean;
  /** Why the caller must not use this node: WRONG_CLUSTER if it is a stranger, UNAVAILABLE if it may be one. */
  readonly refusal: Refusal | null;
}

/** Asks only which process is at an address. */
export const WHO_IS_THERE: IdentifyRequest = {
  clusterId: '',
  who: '',
  isListed: true,
  vouchers: [],
  caller: null,
};

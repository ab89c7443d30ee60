/**
 * A crash vector lists the latest incarnation that a storage node knows of each node, itself included. Every vote
 * carries one, so that no quorum counts a process that has been replaced (docs/adr/0016-one-vote-for-each-id.md).
 */
import type { NodeId } from '../log/lsn.ts';

export interface CrashVector {
  /** A wrong address may lead to another cluster that has the same ids. */
  readonly clusterId: string;
  readonly incarnations: Map<NodeId, string>;
}

/** A reply has no vector while its node is starting. */
export interface Vote {
  readonly crashVector?: Uint8Array;
}

const ENTRY = /^[\w.-]{1,64}=\d{1,15}\.[^=]{1,64}$/;

export function encodeCrashVector(
  clusterId: string,
  incarnations: readonly (readonly [string, string])[],
): Uint8Array {
  return new TextEncoder().encode([clusterId, ...incarnations.map((entry) => entry.join('='))].join(' '));
}

/** Skips malformed entries. */
export function decodeCrashVector(bytes: Uint8Array): CrashVector {
  const [clusterId = '', ...entries] = new TextDecoder().decode(bytes).split(' ');
  const pairs = entries
    .filter((entry) => ENTRY.test(entry))
    .map((entry) => entry.split('=') as [NodeId, string]);
  return { clusterId, incarnations: new Map(pairs) };
}

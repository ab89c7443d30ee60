/**
 * A crash vector lists the latest incarnation that a storage node knows of each node, itself included. Every vote
 * carries one, so that no quorum counts a process that has been replaced (docs/adr/0016-one-vote-for-each-id.md).
 */
import type { NodeId } from '../log/lsn.ts';

export type CrashVector = ReadonlyMap<NodeId, string>;

/** A reply has no vector while its node is starting, or if the node runs a release before 0.8.0. */
export interface Vote {
  readonly crashVector?: Uint8Array;
}

export function encodeCrashVector(vector: Iterable<readonly [NodeId, string]>): Uint8Array {
  return new TextEncoder().encode([...vector].map((entry) => entry.join('=')).join(' '));
}

/** Skips malformed entries. */
export function decodeCrashVector(bytes: Uint8Array): CrashVector {
  const entries = new TextDecoder()
    .decode(bytes)
    .split(' ')
    .filter((entry) => /^[\w.-]{1,64}=\d{1,15}\.[^=]{1,64}$/.test(entry));
  return new Map(entries.map((entry) => entry.split('=') as [NodeId, string]));
}

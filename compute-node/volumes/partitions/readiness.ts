/**
 * Decides which of two separated compute nodes withdraws from the load balancer. It is pure.
 *
 * Invariant: a node withdraws only in favour of one that is ready and ranks higher. The highest node therefore stays.
 */
import type { PeerReport } from '../../../src/messages/peer-reports.ts';

export type Standing = Pick<
  PeerReport,
  'computeId' | 'isReady' | 'isPrimary' | 'hasWriteQuorum' | 'unreachedPeers'
>;

/** Returns the node in favour of which `self` withdraws, if there is one. */
export function preferredPeer<Peer extends Standing>(
  self: Standing,
  peers: readonly Peer[],
): Peer | undefined {
  const all = [self, ...peers];
  return peers.find(
    (peer) => peer.isReady && (misses(self, peer) || misses(peer, self)) && outranks(peer, self, all),
  );
}

/** Returns true if `node` cannot serve the volumes of `other`. */
function misses(node: Standing, other: Standing): boolean {
  return other.isPrimary && node.unreachedPeers.includes(other.computeId);
}

/** A write quorum counts most, then contact with many nodes, and then contact with many primaries. */
function outranks(one: Standing, other: Standing, all: readonly Standing[]): boolean {
  const separations = ({ computeId, unreachedPeers }: Standing): number =>
    all.filter((peer) => unreachedPeers.includes(peer.computeId) || peer.unreachedPeers.includes(computeId))
      .length;
  const missed = (node: Standing): number => all.filter((peer) => misses(node, peer)).length;
  const lead =
    Number(one.hasWriteQuorum) - Number(other.hasWriteQuorum) ||
    separations(other) - separations(one) ||
    missed(other) - missed(one);
  return lead === 0 ? one.computeId < other.computeId : lead > 0;
}

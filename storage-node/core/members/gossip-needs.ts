/** Decides whether a segment needs gossip (gossip.ts), and with which peers. A healthy segment needs none. */
import type { NodeId } from '../../../src/log/lsn.ts';
import type { NodeContext } from '../segment/context.ts';
import { peersOf } from '../segment/manifests.ts';
import type { Segment } from '../segment/segment.ts';
import { areBasesWhole } from './bases.ts';
import { learnFromSummaries } from './summaries.ts';

/** A newcomer must remember this many peers before it counts. Every write quorum includes one of them. */
const MIN_REMEMBERED_PEERS = 3;

/** Returns whether an exchange is due, or becomes due if nothing changes. */
export function needsGossip(ctx: NodeContext, segment: Segment): boolean {
  if (segment.manifest === null || !segment.isInForce) return false;
  if (lacksRecords(ctx, segment) || peersWithNews(segment).length > 0) return true;
  return gossipPeers(ctx, segment).some((peer) => isPolled(ctx, peer) || omits(ctx, peer, segment));
}

/** Updates the segment's schedule, and returns the peers of which it should ask one now. */
export function peersToAsk(ctx: NodeContext, segment: Segment): readonly NodeId[] {
  if (segment.manifest === null || !segment.isInForce) return [];
  const { gossip } = segment;
  const nowMs = ctx.now.monotonicMs;
  learnFromSummaries(segment);
  const peers = gossipPeers(ctx, segment);
  const omitting = peers.filter((peer) => omits(ctx, peer, segment));
  gossip.look(segment, lacksRecords(ctx, segment), nowMs, ctx.limits);
  gossip.noteOmitted(omitting.length > 0, nowMs);
  if (!gossip.isDue(nowMs)) return [];
  const withNews = peersWithNews(segment);
  const mustCatchUp = segment.isQuarantined ? canCatchUp(ctx, segment) : gossip.isGapOld(nowMs, ctx.limits);
  if (mustCatchUp || peers.some((peer) => isPolled(ctx, peer)))
    return ctx.peerNodes.preferUp([...new Set([...peers, ...withNews])]);
  if (withNews.length > 0) return withNews;
  return gossip.isOmissionOld(nowMs) ? omitting : [];
}

export function gossipPeers(ctx: NodeContext, { manifest, pg }: Segment): readonly NodeId[] {
  return manifest === null ? [] : peersOf(manifest.value, pg, ctx.options.nodeId);
}

/** Returns whether the segment lacks records that gossip can bring. */
export function lacksRecords({ leases }: NodeContext, segment: Segment): boolean {
  if (segment.isQuarantined) return !wantsPages(segment);
  if (!segment.isInEpoch) return false;
  const { scl, tail, held, peers, volume } = segment;
  if (scl < tail) return true;
  // The writer may have acknowledged orphaned records, and the next takeover may come much later.
  if (peers.all.some((peer) => peer.node.isUp && Math.min(peer.scl, peer.orphanedLsn ?? 0) > scl))
    return true;
  // A writer that died may have left a gap that no peer can fill. It stays until the next takeover.
  return held.hasGap && (leases.primaryOf(volume) !== null || peers.all.some((peer) => peer.scl > scl));
}

/** Returns whether pages are being copied. No records are needed yet: the log starts where the copy ends. */
export function wantsPages(segment: Segment): boolean {
  return segment.quarantine?.kind === 'hydrating';
}

/** Returns whether the node has what a hydrating segment needs besides its own pages and records. */
export function hasSurroundings(ctx: NodeContext, segment: Segment): boolean {
  return ctx.rememberedOf(segment) >= MIN_REMEMBERED_PEERS && areBasesWhole(ctx, segment);
}

/** Returns false if the quarantine waits for something that no exchange brings. */
function canCatchUp(ctx: NodeContext, segment: Segment): boolean {
  const { quarantine, isHydrated, scl, tail } = segment;
  if (wantsPages(segment)) return false;
  return isHydrated || quarantine?.kind !== 'missing' || scl < tail || hasSurroundings(ctx, segment);
}

function peersWithNews({ peers }: Segment): readonly NodeId[] {
  return peers.all.filter(({ node, news }) => news !== null && node.isUp).map(({ node }) => node.nodeId);
}

function isPolled(ctx: NodeContext, peer: NodeId): boolean {
  const node = ctx.peerNodes.get(peer);
  return node.isPolled && node.isUp;
}

/** Returns whether the peer has reported all but this segment, which may have missed its removal or drop. */
function omits(ctx: NodeContext, peer: NodeId, segment: Segment): boolean {
  const { isUp, hasReportedAll, generation } = ctx.peerNodes.get(peer);
  return isUp && hasReportedAll && segment.peers.of(peer)?.generation !== generation;
}

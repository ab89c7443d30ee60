/**
 * Discovery asks peers which segments this node should have. A node that was down when a protection group was
 * created, or whose journal lost one, learns of it here and adopts the manifest that names it as a member.
 * Gossip then fills the segment.
 */
import { isTidemarkError } from '../../../src/base/errors.ts';
import { compareEpochs } from '../../../src/log/epoch.ts';
import { NO_LSN, type NodeId } from '../../../src/log/lsn.ts';
import type { NodeContext } from '../segment/context.ts';
import { discardSegment } from './drops.ts';
import type { DurableOp } from '../api/effects.ts';
import { type Coroutine, callPeer } from '../api/coroutine.ts';
import { configOf, hostsOf } from '../segment/manifests.ts';
import { adoptManifest, keepBases, leaveIfNoHost, openSegment, readManifest, whyLeft } from './membership.ts';

/** The node asks one peer per interval. */
const INTERVAL_MS = 5_000;

export class Discovery {
  #nextAtMs = 0;
  #cursor = 0;

  /** Postpones the next request by a full interval. Startup calls this after its own discovery. */
  schedule(ctx: NodeContext): void {
    this.#nextAtMs = ctx.now.monotonicMs + INTERVAL_MS;
  }

  onTick(ctx: NodeContext): void {
    if (ctx.now.monotonicMs < this.#nextAtMs) return;
    keepBases(ctx);
    this.schedule(ctx);
    const peers = ctx.options.peers.filter(({ nodeId }) => nodeId !== ctx.options.nodeId);
    const peer = peers[this.#cursor % Math.max(1, peers.length)];
    this.#cursor += 1;
    if (peer !== undefined) ctx.run(this.#request(ctx, peer.nodeId));
  }

  *#request(ctx: NodeContext, peer: NodeId): Coroutine<void> {
    yield* discoverFrom(ctx, peer);
  }
}

/** Adopts missing segments that `peer` knows of. Returns whether the peer reported all that it knows. */
export function* discoverFrom(ctx: NodeContext, peer: NodeId): Coroutine<boolean> {
  if (ctx.clusterId === '') return false;
  try {
    const reply = yield* callPeer(peer, { method: 'status', body: { clusterId: ctx.clusterId } });
    if (reply.method !== 'status' || reply.body.refusal !== null) return false;
    for (const { volume, pg, configVersion, isBase } of reply.body.segments) {
      const left = ctx.segments.known(volume, pg)?.left ?? null;
      if (isBase || left?.isDropped === true || (left !== null && left.configVersion >= configVersion))
        continue;
      if (ctx.segments.get(volume, pg)?.manifest == null && !(yield* adoptFrom(ctx, peer, volume, pg)))
        return false;
    }
    // Also ask about leftover segments without a manifest: damaged hard state may have lost the record that
    // their volume was dropped.
    for (const { volume, pg, manifest, isQuarantined } of [...ctx.segments.all()]) {
      if (manifest === null && isQuarantined) yield* adoptFrom(ctx, peer, volume, pg);
    }
    return true;
  } catch (error) {
    if (isTidemarkError(error, 'UNAVAILABLE')) return false;
    throw error;
  }
}

type SegmentKey = Parameters<NodeContext['segments']['get']>;

/** Adopts one segment's manifest from the peer. Returns whether the peer reported all that it knows of it. */
function* adoptFrom(
  ctx: NodeContext,
  peer: NodeId,
  volume: SegmentKey[0],
  pg: SegmentKey[1],
): Coroutine<boolean> {
  const nothing = {
    afterLsn: NO_LSN,
    throughLsn: NO_LSN,
    maxBytes: 0,
    scl: NO_LSN,
    vdl: NO_LSN,
    tail: NO_LSN,
    configVersion: 0,
  };
  const body = { clusterId: ctx.clusterId, volume, pg, ...nothing };
  const reply = yield* callPeer(peer, { method: 'pullRecords', body });
  if (reply.method !== 'pullRecords') return false;
  if (reply.body.refusal?.code === 'VOLUME_DROPPED') {
    const remains = ctx.segments.get(volume, pg);
    if (remains !== null) discardSegment(ctx, remains);
    return true;
  }
  if (reply.body.refusal !== null && reply.body.refusal.code !== 'QUARANTINED') return false;
  // A segment that was fenced but never installed has no manifest, so nothing can have been lost.
  if (reply.body.manifest.length === 0) return true;
  const manifest = readManifest(reply.body.manifest);
  if (manifest === null || manifest.volume !== volume) return false;
  const known = ctx.segments.known(volume, pg);
  if (known !== null && compareEpochs(manifest.epoch, known.promised) < 0) return true;
  const config = configOf(manifest, pg);
  if (config === null || whyLeft(ctx, volume, pg, config.configVersion) !== null) return true;
  if (!hostsOf(manifest, pg).includes(ctx.options.nodeId)) {
    if (known !== null) leaveIfNoHost(ctx, known, manifest);
    return true;
  }
  const ops: DurableOp[] = [];
  const segment = openSegment(ctx, volume, pg, config.configVersion, ops);
  ctx.persist([...ops, ...adoptManifest(ctx, segment, peer, reply.body.manifest)], []);
  ctx.log('info', 'discovered a segment that is missing on this node', { segment: segment.name, peer });
  return true;
}

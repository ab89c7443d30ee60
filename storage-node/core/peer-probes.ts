/**
 * Finds out for how long other storage nodes have been unreachable from this one. A compute node asks about those that it
 * cannot reach itself, and each question starts a call whose result the next reply reports.
 */
import { isTidemarkError } from '../../src/base/errors.ts';
import type { NodeId } from '../../src/log/lsn.ts';
import { MAX_PROBED, NO_VOLUME, type PeerSilence } from '../../src/messages/status.ts';
import { type Coroutine, callPeer } from './api/coroutine.ts';
import type { NodeContext } from './segment/context.ts';

/** The peer may have been up during a longer gap between two questions. */
const MAX_GAP_MS = 30_000;

interface Probe {
  askedAtMs: number;
  isCalling: boolean;
  /** When the first of the latest failed calls began, or null after a response. */
  failingSinceMs: number | null;
  /** Null until the first call has ended. */
  silentMs: number | null;
}

export class PeerProbes {
  readonly #probes = new Map<NodeId, Probe>();

  ask(ctx: NodeContext, peers: readonly NodeId[]): PeerSilence[] {
    const nowMs = ctx.now.monotonicMs;
    for (const [peer, { askedAtMs }] of this.#probes)
      if (nowMs - askedAtMs > MAX_GAP_MS) this.#probes.delete(peer);
    return peers.flatMap((nodeId) => {
      const known = this.#probes.get(nodeId);
      if (nodeId === ctx.options.nodeId || (known === undefined && this.#probes.size >= MAX_PROBED))
        return [];
      const probe = known ?? { askedAtMs: nowMs, isCalling: false, failingSinceMs: null, silentMs: null };
      this.#probes.set(nodeId, Object.assign(probe, { askedAtMs: nowMs }));
      if (!probe.isCalling) ctx.run(call(ctx, nodeId, probe));
      return probe.silentMs === null ? [] : { nodeId, silentMs: probe.silentMs };
    });
  }
}

function* call(ctx: NodeContext, peer: NodeId, probe: Probe): Coroutine<void> {
  const sentMs = ctx.now.monotonicMs;
  probe.isCalling = true;
  try {
    yield* callPeer(peer, { method: 'status', body: { clusterId: '', onlyVolume: NO_VOLUME } });
    probe.failingSinceMs = null;
    probe.silentMs = 0;
  } catch (error) {
    if (!isTidemarkError(error, 'UNAVAILABLE')) throw error;
    const heardAtMs = ctx.peerNodes.caller(peer)?.heardAtMs ?? Number.NEGATIVE_INFINITY;
    probe.failingSinceMs = Math.max(probe.failingSinceMs ?? sentMs, heardAtMs);
    probe.silentMs = Math.max(1, Math.round(ctx.now.monotonicMs - probe.failingSinceMs));
  } finally {
    probe.isCalling = false;
  }
}

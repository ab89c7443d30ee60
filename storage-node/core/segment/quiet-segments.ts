/**
 * A round, and a summary for each peer, cost far more than the commit that causes them. So a segment is *quiet* while a
 * live writer merely extends its healthy log: it starts no round, and does not call `onChange`. The node's progress
 * number stands in for its watermark meanwhile (recovery/progress-number.ts).
 *
 * Invariants
 * 1. Only a writer's appends and VDLs go unannounced.
 * 2. They are announced as soon as a peer may need them: when the writer falls silent, or cannot reach that peer.
 * 3. Records that stay above the VDL are announced too. Only their watermark can restore them after a rollback.
 * 4. A segment whose quiet has ended has its round before it is quiet again.
 * 5. No copy of pages waits for a deferred round.
 */
import type { Now } from '../../../src/env/env.ts';
import type { Lsn, NodeId } from '../../../src/log/lsn.ts';
import type { Leases } from '../api/leases.ts';
import type { CoreLimits } from '../api/limits.ts';
import type { PeerNodes } from '../api/peer-nodes.ts';
import { hasBacklog, isBacklogFull } from './backlog.ts';
import type { Segment } from './segment.ts';
import type { SegmentTable } from './segment-table.ts';

/** A node without appends, or a writer without heartbeats, counts as idle or silent after this time. */
const SILENCE_MS = 1_000;
/** The VDL normally follows an append within one heartbeat. */
const UNSETTLED_MS = 300;
/** A tick ends this many quiets, or this share of all. A burst of rounds would slow down a failover or a peer's start. */
const ENDS_PER_TICK = { least: 4, share: 1 / 300 };
/** About what a held boxcar takes in memory besides its bytes. */
const BOXCAR_OVERHEAD_BYTES = 512;

interface Host {
  readonly segments: SegmentTable;
  readonly peerNodes: PeerNodes;
  readonly leases: Leases;
  readonly limits: CoreLimits;
  readonly now: Now;
  readonly isShortOfSpace: boolean;
  readonly heldLimitBytes: number;
}

export class QuietSegments {
  /** Counts the boxcars that were taken without an announcement. */
  unannouncedBoxcars = 0;
  readonly #node: Host;
  /** The quiet segments, oldest first. */
  readonly #quiet = new Map<Segment, { readonly sinceMs: number; bytes: number }>();
  readonly #unannounced = new Set<Segment>();
  /** The segments with records above the VDL, and their SCLs at some time. */
  readonly #unsettled = new Map<Segment, { readonly scl: Lsn; readonly atMs: number }>();
  /** Each segment's coalesced LSN when its last quiet ended with a backlog. */
  readonly #owedRounds = new WeakMap<Segment, Lsn>();
  #bytes = 0;
  #appendedAtMs = 0;
  #checkAtMs = 0;
  /** The writers that, since the last check, could not reach a peer that this node can reach. */
  readonly #cutOffWriters = new Set<string>();

  constructor(node: Host) {
    this.#node = node;
    node.segments.onGone((segment) => {
      this.#end(segment);
      this.#unsettled.delete(segment);
    });
  }

  /** Returns whether the segment's round and its hot pages may wait. */
  has(segment: Segment): boolean {
    return this.#quiet.has(segment) && !segment.isDropped;
  }

  isUnannounced(segment: Segment): boolean {
    return this.#unannounced.has(segment);
  }

  /** Takes the place of `onChange` after the writer has sent a VDL, and perhaps a boxcar of this size. */
  onProgress(segment: Segment, boxcarBytes = 0): void {
    const { segments, now } = this.#node;
    const atMs = now.monotonicMs;
    if (boxcarBytes > 0) this.#appendedAtMs = atMs;
    if (segment.scl <= segment.vdl) this.#unsettled.delete(segment);
    else if (!this.#unsettled.has(segment)) this.#unsettled.set(segment, { scl: segment.scl, atMs });
    const isQuiet = this.#keepQuiet(segment, boxcarBytes);
    if (!isQuiet || !isHealthy(segment)) {
      segment.onChange(segment);
      return;
    }
    this.#unannounced.add(segment);
    if (boxcarBytes === 0) return;
    this.unannouncedBoxcars += 1;
    segments.onRecordsAdded(segment);
    if (segment.chains.isRefreshUrgent) segments.woken.add(segment);
  }

  /** Lets a backlog from before a restart wait for its turn. Most segments may have one. */
  onLoaded(segment: Segment): void {
    const { limits, now } = this.#node;
    if (!hasBacklog(segment) || isBacklogFull(segment, limits) || !isHealthy(segment)) return;
    const { bytes } = segment.held;
    this.#quiet.set(segment, { sinceMs: now.monotonicMs - limits.quietMs, bytes });
    this.#bytes += bytes;
  }

  /** Starts the segment's round now, because a peer waits for its pages. */
  onPagesWanted(segment: Segment): void {
    if (!hasBacklog(segment)) return;
    segment.hurryRound();
    this.#end(segment);
  }

  /** Takes note of the storage nodes to which a writer has no connection. */
  onUnreached(computeId: string, unreached: readonly NodeId[]): void {
    for (const { nodeId, isUp, heardAtMs } of this.#node.peerNodes.all())
      if (isUp && heardAtMs !== null && unreached.includes(nodeId)) this.#cutOffWriters.add(computeId);
  }

  get needsTick(): boolean {
    return this.#quiet.size > 0 || this.#unsettled.size > 0;
  }

  onTick(): void {
    const nowMs = this.#node.now.monotonicMs;
    this.#endOldest(nowMs);
    this.#checkUnsettled(nowMs);
    if (nowMs >= this.#checkAtMs) this.#checkWriters(nowMs);
  }

  #keepQuiet(segment: Segment, boxcarBytes: number): boolean {
    const { limits, now } = this.#node;
    if (isBacklogFull(segment, limits)) {
      this.#end(segment);
      return false;
    }
    let quiet = this.#quiet.get(segment);
    if (quiet === undefined) {
      if (this.#owedRounds.get(segment) === segment.coalesced || this.#liveWriterOf(segment) === null)
        return false;
      quiet = { sinceMs: now.monotonicMs, bytes: 0 };
      this.#quiet.set(segment, quiet);
    }
    const bytes = boxcarBytes === 0 ? 0 : boxcarBytes + BOXCAR_OVERHEAD_BYTES;
    quiet.bytes += bytes;
    this.#bytes += bytes;
    return true;
  }

  #endOldest(nowMs: number): void {
    const { limits, isShortOfSpace } = this.#node;
    const isHurried = isShortOfSpace || nowMs - this.#appendedAtMs >= SILENCE_MS;
    const maxBytes = Math.min(limits.quietBytes, this.#node.heldLimitBytes / 2);
    let left = Math.max(ENDS_PER_TICK.least, this.#quiet.size * ENDS_PER_TICK.share);
    for (const [segment, { sinceMs }] of this.#quiet) {
      const isDue = left > 0 && (isHurried || nowMs - sinceMs >= limits.quietMs);
      if (!isDue && this.#bytes <= maxBytes) return;
      left -= 1;
      this.#end(segment);
    }
  }

  #checkUnsettled(nowMs: number): void {
    for (const [segment, { scl, atMs }] of this.#unsettled) {
      if (nowMs - atMs < UNSETTLED_MS) continue;
      if (segment.vdl < scl) this.#announce(segment);
      if (segment.scl <= segment.vdl) this.#unsettled.delete(segment);
      else if (this.#liveWriterOf(segment) === null) this.#orphan(segment);
      else if (segment.vdl >= scl) this.#unsettled.set(segment, { scl: segment.scl, atMs: nowMs });
    }
  }

  /** The writer may have acknowledged these records, and died before it could send the VDL. */
  #orphan(segment: Segment): void {
    this.#unsettled.delete(segment);
    if (this.#node.leases.primaryOf(segment.volume) !== null) segment.markOrphaned();
  }

  #checkWriters(nowMs: number): void {
    this.#checkAtMs = nowMs + SILENCE_MS;
    for (const segment of this.#unannounced) {
      const writer = this.#liveWriterOf(segment);
      if (writer === null || this.#cutOffWriters.has(writer)) this.#announce(segment);
    }
    this.#cutOffWriters.clear();
  }

  #liveWriterOf({ volume }: Segment): string | null {
    const { leases, now } = this.#node;
    const primary = leases.primaryOf(volume);
    return primary !== null && now.monotonicMs - primary.atMs < SILENCE_MS ? primary.computeId : null;
  }

  #announce(segment: Segment): void {
    if (this.#unannounced.delete(segment)) segment.onChange(segment);
  }

  #end(segment: Segment): void {
    const quiet = this.#quiet.get(segment);
    if (quiet === undefined) return;
    this.#bytes -= quiet.bytes;
    this.#quiet.delete(segment);
    this.#unannounced.delete(segment);
    if (hasBacklog(segment)) this.#owedRounds.set(segment, segment.coalesced);
    segment.onChange(segment);
  }
}

function isHealthy({ isQuarantined, held, tail }: Segment): boolean {
  return !isQuarantined && !held.hasGap && held.scl >= tail;
}

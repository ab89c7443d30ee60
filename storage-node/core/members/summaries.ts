/**
 * A summary tells a segment's peers what a gossip reply without records would. Summaries travel with the peer
 * memory (recovery/memory-exchange.ts), which sends only changes, repeats them until they have arrived, and
 * starts over when either node restarts. Healthy segments therefore need no gossip.
 *
 * Invariants
 * 1. A summary's VDL is accepted only with the same installed epoch and head run. A VDL from an unknown run
 *    would make this node's ghosts look durable.
 * 2. A summary never ends a quarantine or a hydration. That takes replies to requests that were sent later.
 * 3. A peer sends a summary only once, so it is kept until it was applied or the peer was asked about it.
 */
import { compareEpochs } from '../../../src/log/epoch.ts';
import { NO_LSN, type RunId } from '../../../src/log/lsn.ts';
import type { SegmentSummary } from '../../../src/messages/memory.ts';
import type { PeerNode } from '../api/peer-nodes.ts';
import { UniqueQueue } from '../api/unique-queue.ts';
import type { NodeContext } from '../segment/context.ts';
import type { Segment } from '../segment/segment.ts';

export interface Received {
  readonly node: PeerNode;
  readonly generation: number;
  readonly summary: SegmentSummary;
  readonly atMs: number;
}

export function summaryOf(ctx: NodeContext, segment: Segment): SegmentSummary {
  const { volume, pg, installedEpoch: installed, configVersion, scl, isQuarantined } = segment;
  // A damaged store may have brought back an older manifest than the one that the VDL belongs to.
  const { vdl, tail } = isQuarantined ? { vdl: NO_LSN, tail: NO_LSN } : segment;
  const flushedLsn = isQuarantined || ctx.whyUnverified(segment) !== null ? NO_LSN : segment.flushedLsn;
  const isDropped = segment.left?.isDropped === true;
  return {
    volume,
    pg,
    installed,
    headRun: headRunOf(segment),
    configVersion,
    scl,
    vdl,
    tail,
    flushedLsn,
    isDropped,
    orphanedLsn: segment.orphanedLsn,
  };
}

/** Holds the summaries that arrive during startup, or for segments that have no manifest here. */
export class SummaryInbox {
  /** The names of the segments with held summaries. Discovery takes them, and puts back those that must wait. */
  readonly names = new UniqueQueue<string>();
  readonly #held = new Map<string, readonly Received[]>();

  receive(ctx: NodeContext, node: PeerNode, summaries: readonly SegmentSummary[], isSettled: boolean): void {
    for (const summary of summaries) {
      const received = { node, generation: node.generation, summary, atMs: ctx.now.monotonicMs };
      const segment = ctx.segments.get(summary.volume, summary.pg);
      if (isSettled && segment?.manifest != null) {
        this.deliver(ctx, segment);
        apply(ctx, segment, received);
        continue;
      }
      const name = `${summary.volume}/${summary.pg}`;
      const held = this.heldFor(name);
      // A busy volume's summaries replace each other, which must not postpone its discovery.
      received.atMs = held[0]?.atMs ?? received.atMs;
      this.#held.set(name, held.filter((other) => other.node !== node).concat(received));
      this.names.add(name);
    }
  }

  heldFor(name: string): readonly Received[] {
    return this.#held.get(name) ?? [];
  }

  /** Applies the segment's held summaries, if it can use them by now. */
  deliver(ctx: NodeContext, segment: Segment): void {
    if (!segment.isInForce || segment.manifest === null) return;
    for (const received of this.heldFor(segment.name)) apply(ctx, segment, received);
    this.#held.delete(segment.name);
  }

  discard(name: string, isUseless: (received: Received) => boolean): void {
    const kept = this.heldFor(name).filter((received) => !isUseless(received));
    if (kept.length === 0) this.#held.delete(name);
    else this.#held.set(name, kept);
  }
}

function apply(ctx: NodeContext, segment: Segment, { node, generation, summary }: Received): void {
  const { installed, scl, flushedLsn } = summary;
  const hasSegment = installed !== null;
  const orphanedLsn = compareRuns(summary, segment) === 0 ? (summary.orphanedLsn ?? NO_LSN) : NO_LSN;
  segment.peers.receive({
    node,
    generation,
    source: 'summary',
    hasSegment,
    scl,
    flushedLsn,
    orphanedLsn,
    news: summary,
  });
  learnFromSummaries(segment);
  if (segment.peers.of(node.nodeId)?.news === summary) segment.gossip.hurry();
  ctx.segments.woken.add(segment);
}

/** Uses up the summaries that need no exchange. The segment may have got their manifest since they arrived. */
export function learnFromSummaries(segment: Segment): void {
  for (const report of segment.peers.all) {
    const { news } = report;
    if (news === null) continue;
    const order = compareRuns(news, segment);
    if (order === 0 && segment.isInEpoch) segment.learnVdl(news.vdl, news.tail);
    if (order <= 0 && !news.isDropped && news.configVersion <= segment.configVersion) report.news = null;
  }
}

/** Returns a positive number if the peer has later runs. A backtrack adds a run without a new epoch. */
function compareRuns({ installed, headRun }: SegmentSummary, segment: Segment): number {
  if (installed === null || segment.installedEpoch === null) return -1;
  return compareEpochs(installed, segment.installedEpoch) || headRun - headRunOf(segment);
}

function headRunOf({ runs }: Segment): RunId {
  return runs.at(-1)?.id ?? (0 as RunId);
}

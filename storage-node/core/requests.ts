/** Checks that a request is meant for this node's cluster and dispatches it to its handler. */
import { assertNever } from '../../src/base/assert.ts';
import { incarnationCounter, incarnationSeed } from '../../src/log/incarnation.ts';
import type { Refusal } from '../../src/messages/refusal.ts';
import { firstSeats, isMetadataKey } from '../../src/register/metadata.ts';
import { onAppend } from './writes/append.ts';
import { onReportRetention } from './members/drops.ts';
import { onBeginBulkLoad, onCheckBulkLoad, onLoadPages } from './writes/bulk-load.ts';
import { onPullRecords } from './members/gossip.ts';
import { onHeartbeat } from './writes/heartbeats.ts';
import { onFence, onInstall, onInventory } from './writes/take-over.ts';
import { onChangedPages } from './pages/change-index.ts';
import { onFindCommit } from './pages/commit-index.ts';
import { onDigestPages } from './pages/digests.ts';
import { onPullHistory } from './pages/history.ts';
import { onPullPages } from './pages/page-copies.ts';
import { onReadPages } from './pages/read-requests.ts';
import type { ItemLimit } from './recovery/item-limit.ts';
import type { MemoryExchange } from './recovery/memory-exchange.ts';
import {
  CLUSTER_KEY,
  clusterOf,
  type Registers,
  joinCluster,
  onRegisterAccept,
  onRegisterPrepare,
  whyNoVote,
} from './registers/acceptor.ts';
import { onRegisterList, onRegisterScan } from './registers/listing.ts';
import type { SeatCopy } from './registers/seat-copy.ts';
import { onPeek } from './peek.ts';
import type { PeerProbes } from './peer-probes.ts';
import type { ComputeReports } from './compute-reports.ts';
import { onSalvage } from './salvage.ts';
import { type Scrub, onScrub } from './scrub/scrub.ts';
import type { NodeRequest, ReplyTo } from './api/effects.ts';
import { refusal, refuse } from './api/refusals.ts';
import type { NodeContext } from './segment/context.ts';
import type { Segment } from './segment/segment.ts';
import type { SegmentCounter } from './segment/segment-counter.ts';
import { statusOf } from './status.ts';
import type { Coroutine } from './api/coroutine.ts';
import type { Forgetting } from './forget/forgetting.ts';

/** The parts of the node that handle requests, apart from its segments. */
export interface RequestHandlers {
  readonly registers: Registers;
  readonly exchange: MemoryExchange;
  readonly forgetting: Forgetting;
  readonly scrub: Scrub;
  readonly reports: ComputeReports;
  readonly probes: PeerProbes;
  readonly seatCopy: SeatCopy;
  readonly itemLimit: ItemLimit;
  /** The segments that have changed since the standing leases were last checked. */
  readonly unchecked: Set<Segment>;
  readonly counter: SegmentCounter;
}

export function serve(ctx: NodeContext, handlers: RequestHandlers, to: ReplyTo, request: NodeRequest): void {
  const { registers, exchange, forgetting, scrub, itemLimit, unchecked } = handlers;
  const foreign = whyForeign(ctx, registers, request) ?? whyUnseated(ctx, request);
  if (foreign !== null) {
    ctx.reply(to, refuse(request, foreign, ctx));
    return;
  }
  switch (request.method) {
    case 'append':
      onAppend(ctx, { to, body: request.body });
      return;
    case 'readPages':
      onReadPages(ctx, { to, body: request.body });
      return;
    case 'heartbeat': {
      const { body } = request;
      const names = mayReportNames(ctx, registers) ? registers.names : null;
      const progress = body.relays === true ? exchange.onRelay(ctx, body.progress ?? []) : null;
      onHeartbeat(ctx, unchecked, { names, progress }, { to, body });
      return;
    }
    case 'registerPrepare':
      onRegisterPrepare(ctx, registers, { to, body: request.body });
      return;
    case 'registerAccept': {
      const full = itemLimit.whyRefused(ctx, request.body);
      if (full === null) onRegisterAccept(ctx, registers, { to, body: request.body });
      else ctx.reply(to, refuse(request, full, ctx));
      return;
    }
    case 'registerList':
      onRegisterList(ctx, registers, { to, body: request.body });
      return;
    case 'registerScan':
      onRegisterScan(ctx, registers, { to, body: request.body });
      return;
    case 'peek':
      onPeek(ctx, registers, { to, body: request.body });
      return;
    case 'fence':
      ctx.run(unlessForgotten(ctx, to, request, () => onFence(ctx, registers, { to, body: request.body })));
      return;
    case 'inventory':
      onInventory(ctx, { to, body: request.body });
      return;
    case 'install':
      ctx.run(unlessForgotten(ctx, to, request, () => onInstall(ctx, { to, body: request.body })));
      return;
    case 'findCommit':
      onFindCommit(ctx, { to, body: request.body });
      return;
    case 'changedPages':
      onChangedPages(ctx, { to, body: request.body });
      return;
    case 'pullHistory':
      onPullHistory(ctx, { to, body: request.body });
      return;
    case 'pullRecords':
      onPullRecords(ctx, { to, body: request.body });
      return;
    case 'exchangeMemory':
      exchange.onExchange(ctx, { to, body: request.body });
      return;
    case 'pullPages':
      onPullPages(ctx, { to, body: request.body });
      return;
    case 'digestPages':
      onDigestPages(ctx, { to, body: request.body });
      return;
    case 'beginBulkLoad':
      ctx.run(unlessForgotten(ctx, to, request, () => onBeginBulkLoad(ctx, { to, body: request.body })));
      return;
    case 'loadPages':
      onLoadPages(ctx, { to, body: request.body });
      return;
    case 'checkBulkLoad':
      onCheckBulkLoad(ctx, { to, body: request.body });
      return;
    case 'salvage':
      ctx.run(onSalvage(ctx, registers, { to, body: request.body }));
      return;
    case 'scrub':
      onScrub(ctx, scrub, { to, body: request.body });
      return;
    case 'reportRetention':
      onReportRetention(ctx, { to, body: request.body });
      return;
    case 'forget':
      ctx.run(forgetting.onForget({ to, body: request.body }));
      return;
    case 'identify': {
      const { clusterId, incarnation } = ctx;
      const hasIncarnation = incarnationCounter(incarnation) > 0;
      const body = { seed: incarnationSeed(incarnation), clusterId, hasIncarnation, refusal: null };
      ctx.reply(to, { method: 'identify', body });
      return;
    }
    case 'status': {
      const sources = { ...handlers, runsTwice: exchange.succession.runsTwice(ctx) };
      ctx.reply(to, { method: 'status', body: statusOf(ctx, sources, request.body) });
      return;
    }
    default:
      assertNever(request, 'request');
      return;
  }
}

function mayReportNames(ctx: NodeContext, registers: Registers): boolean {
  return whyNoVote(ctx, registers) === null && !ctx.metadata.isCopying;
}

/** Refuses a request for the metadata that names an outdated place, or that comes before this node has its copy. */
function whyUnseated(ctx: NodeContext, request: NodeRequest): Refusal | null {
  switch (request.method) {
    case 'registerPrepare':
    case 'registerAccept':
      if (!isMetadataKey(request.body.key)) return null;
      break;
    case 'registerList':
    case 'registerScan':
      if (!isMetadataKey(request.body.prefix)) return null;
      break;
    case 'peek':
      break;
    default:
      return null;
  }
  ctx.learnMetadata(request.body.metadata);
  return ctx.metadata.whyNoVote(request.body.metadata);
}

/** Guards the requests that can create a segment. */
function* unlessForgotten(
  ctx: NodeContext,
  to: ReplyTo,
  request: Extract<NodeRequest, { method: 'fence' | 'install' | 'beginBulkLoad' }>,
  handle: () => void,
): Coroutine<void> {
  const because = yield* ctx.whyForgotten(request.body.volume);
  if (because === null) handle();
  else ctx.reply(to, refuse(request, because, ctx));
}

/**
 * Refuses a request for another cluster. A sender without a cluster id may only inspect the node or bootstrap
 * the cluster. A node without a cluster joins the first one that requests a durable change, unless it may have lost its
 * disk: a sender that names a cluster knows that it is committed and includes this node.
 */
function whyForeign(ctx: NodeContext, registers: Registers, request: NodeRequest): Refusal | null {
  const { clusterId } = request.body;
  if (clusterId === '') {
    const isOpen =
      request.method === 'status' ||
      request.method === 'identify' ||
      request.method === 'exchangeMemory' ||
      request.method === 'scrub' ||
      request.method === 'salvage' ||
      (request.method === 'forget' && request.body.round.length === 0) ||
      ((request.method === 'registerPrepare' || request.method === 'registerAccept') &&
        request.body.key === CLUSTER_KEY);
    return isOpen ? null : refusal('WRONG_CLUSTER', 'the request has no cluster id');
  }
  if (request.method === 'exchangeMemory') ctx.hearCluster(clusterId);
  if (ctx.clusterId === '' && (ctx.heardClusterId || clusterId) === clusterId) {
    const introduced =
      request.method === 'registerAccept' && request.body.key === CLUSTER_KEY
        ? clusterOf(request.body.value)
        : null;
    if (introduced !== null)
      ctx.sightSeats(clusterId, introduced.metadata?.seats ?? firstSeats(introduced.nodes), introduced.nodes);
    const unproven =
      request.method === 'status' || request.method === 'exchangeMemory' ? null : ctx.whyNoMember(clusterId);
    if (unproven !== null) return unproven;
    const isDurable =
      request.method === 'fence' ||
      request.method === 'install' ||
      request.method === 'beginBulkLoad' ||
      request.method === 'registerAccept';
    if (isDurable) ctx.persist(joinCluster(ctx, registers, clusterId), []);
    return null;
  }
  if (clusterId === ctx.clusterId) return null;
  return refusal('WRONG_CLUSTER', `this node belongs to cluster ${ctx.heardClusterId}, not ${clusterId}`);
}

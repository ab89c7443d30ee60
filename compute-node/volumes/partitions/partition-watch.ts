/**
 * Keeps clients served while compute nodes reach only parts of the cluster. It exchanges reports with the other compute
 * nodes, moves volumes to a node with a write quorum (stranded.ts), and withdraws this node from the load balancer if
 * another can serve more (readiness.ts). Its requests keep the health of the metadata nodes current, because heartbeats cover only
 * open volumes. A node that is embedded in an application never starts it.
 */
import { deadlinesOf } from '../../../src/base/deadlines.ts';
import type { Clock, Timer } from '../../../src/env/env.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { PeerReport } from '../../../src/messages/peer-reports.ts';
import { NO_VOLUME } from '../../../src/messages/status.ts';
import { READ_QUORUM } from '../../../src/quorum/quorum.ts';
import { nameOfIncarnation } from '../../cluster/incarnation.ts';
import { readStatuses } from '../../cluster/io/status/read-statuses.ts';
import type { StorageHealth } from '../../cluster/storage-health.ts';
import type { PeerLinks } from '../../peers/links.ts';
import type { Peer } from '../../peers/messages.ts';
import type { OpenVolumes } from '../open.ts';
import { NONE_STRANDED, findStranded, StrandedTaker, type StrandedTakerOptions } from './stranded.ts';
import { PeerTable } from './peer-table.ts';
import { preferredPeer } from './readiness.ts';

const TICK_MS = 500;
const EXCHANGE_INTERVAL_MS = 2_000;
const EXCHANGE_TIMEOUT_MS = 2_000;
/** Two reports travel within this time: this node's, which makes an idle peer check its own quorum, and the answer. */
const ROUND_TRIP_MS = 4_000;

interface PartitionWatchOptions extends StrandedTakerOptions {
  readonly self: Peer;
  readonly volumes: Pick<OpenVolumes, 'get' | 'lookup' | 'opened' | 'counts'>;
  readonly peers: Pick<PeerLinks, 'to'>;
  readonly clock: Clock;
}

export class PartitionWatch {
  readonly #options: PartitionWatchOptions;
  readonly #table: PeerTable;
  readonly #taker: StrandedTaker;
  #own: PeerReport;
  /** Empty unless it has been started. */
  #timers: readonly Timer[] = [];
  #withdrawal: string | null = null;
  /** How long a ready peer has had the write quorum that this node lacks. */
  #outdoneMs = 0;
  /** The last peer in favour of which this node withdrew because they were separated. */
  #favoured = { computeId: '', untilMs: 0 };

  constructor(options: PartitionWatchOptions) {
    this.#options = options;
    this.#table = new PeerTable(options);
    this.#taker = new StrandedTaker(options);
    const standing = { isReady: true, isPrimary: false, hasWriteQuorum: true, unreachedPeers: [] };
    this.#own = { ...options.self, sequence: 1, ageMs: 0, ...standing, ...NONE_STRANDED };
  }

  start(): void {
    const { timers } = this.#options;
    this.#timers = [
      timers.every(TICK_MS, () => this.#onTick()),
      timers.every(EXCHANGE_INTERVAL_MS, () => this.#exchangeWithAll()),
    ];
    this.#exchangeWithAll();
  }

  /** Tells the nodes that have withdrawn in favour of this one to return. */
  stop(): void {
    if (this.#timers.length === 0) return;
    for (const timer of this.#timers) timer.cancel();
    this.#timers = [];
    this.#own = { ...this.#own, sequence: this.#own.sequence + 1, isReady: false };
    this.#exchangeWithAll();
  }

  /** Why a load balancer should prefer the other compute nodes, or null. */
  get withdrawal(): string | null {
    return this.#withdrawal;
  }

  /** Why a load balancer should avoid this compute node, or null. With a read quorum, it stays unless another can do more. */
  get outage(): string | null {
    const { reachable } = this;
    return reachable >= READ_QUORUM
      ? this.#withdrawal
      : `only ${reachable} of ${this.#seats.length} storage nodes respond`;
  }

  /** This and the next two are about the metadata nodes. No volume can be opened without their quorum. */
  get reachable(): number {
    return this.#health.reachable(this.#seats).length;
  }

  get hungDisks(): ReadonlySet<NodeId> {
    return new Set(this.#health.withHungDisks(this.#seats));
  }

  get hasWriteQuorum(): boolean {
    return this.#health.hasWriteQuorum(this.#seats, deadlinesOf(this.#options.timers).stalledMs);
  }

  /** Names the peers that this node cannot reach, or is null. */
  get warning(): string | null {
    const { unreached } = this.#table;
    return unreached.length === 0 ? null : `it cannot reach ${unreached.map(peerText).join(' or ')}`;
  }

  /** The other compute nodes that are running. This list needs no quorum. */
  get running(): readonly Peer[] {
    return this.#table.reports.map(peerOf);
  }

  /** The names of the running nodes that this one cannot reach. */
  get unreachedNames(): readonly string[] {
    return this.#table.unreached.map(({ computeId }) => nameOfIncarnation(computeId));
  }

  /** The nodes that can open volumes for this one while it has no write quorum. */
  get standIns(): readonly Peer[] {
    const { hasWriteQuorum, unreachedPeers } = this.#own;
    if (hasWriteQuorum) return [];
    return this.#table.reports
      .filter((peer) => canServe(peer) && !unreachedPeers.includes(peer.computeId))
      .map(peerOf);
  }

  /** Returns the nodes that this one may depose as the volume's primary, although they send heartbeats. */
  givingWay(name: string): readonly string[] {
    const reporting = this.#taker.hasAccepted(name)
      ? this.#table.reports.filter(({ strandedVolumes }) => strandedVolumes.includes(name))
      : [];
    const withdrawn = canServe(this.#own) ? this.#table.unreached.filter(({ isReady }) => !isReady) : [];
    return [...reporting, ...withdrawn].map(({ computeId }) => computeId);
  }

  get #health(): StorageHealth {
    return this.#options.links.heartbeats.health;
  }

  get #seats(): readonly NodeId[] {
    return this.#options.directory.metadata.members;
  }

  /** The silent seats that still count as reachable. Only failed requests can decide that, so they get one on every tick. */
  get #suspects(): readonly NodeId[] {
    const silent = this.#health.silentFor(TICK_MS);
    return this.#health.reachable(this.#seats).filter((node) => silent.has(node));
  }

  /** Leaves this node's report at a storage node, and collects the others. */
  async #exchange(node: NodeId): Promise<void> {
    const { links, directory, clock } = this.#options;
    const request = { clusterId: directory.cluster.clusterId, onlyVolume: NO_VOLUME, report: this.#own };
    const statuses = await readStatuses(links.clients, [node], request, EXCHANGE_TIMEOUT_MS);
    if (this.#timers.length === 0) return;
    this.#health.onStatuses([node], statuses, clock.now().monotonicMs);
    if (!statuses.has(node)) links.heartbeats.ping([node]);
    for (const report of statuses.get(node)?.peerReports ?? []) this.#table.take(report);
  }

  #exchangeWithAll(): void {
    for (const node of this.#seats) void this.#exchange(node);
  }

  #onTick(): void {
    const before = this.#own;
    const { reports } = this.#table;
    this.#own = this.#assess(reports);
    this.#taker.onTick(TICK_MS, reports.filter(hasStranded));
    const isTroubled = [this.#own, ...reports].some(
      (report) => !report.hasWriteQuorum || hasStranded(report),
    );
    const { heartbeats, clients } = this.#options.links;
    heartbeats.ping(isTroubled ? clients.keys() : this.#health.silentFor(1));
    const isUrgent = isTroubled || newsOf(before) !== newsOf(this.#own);
    if (isUrgent && reports.length > 0) this.#exchangeWithAll();
    else for (const node of this.#suspects) void this.#exchange(node);
  }

  #assess(reports: readonly PeerReport[]): PeerReport {
    const { links, volumes, timers } = this.#options;
    const { heartbeats } = links;
    const silent = this.#health.silentFor(deadlinesOf(timers).stalledMs);
    const answering = this.#seats.filter((node) => !silent.has(node));
    const mayBeStranded = silent.size > 0 && reports.length > 0;
    const own: PeerReport = {
      ...this.#own,
      ...(mayBeStranded
        ? findStranded(volumes.opened(), silent, heartbeats.shortages.keys())
        : NONE_STRANDED),
      sequence: this.#own.sequence + 1,
      isPrimary: volumes.counts.volumes > 0,
      hasWriteQuorum: this.hasWriteQuorum,
      unreachedPeers: this.#table.unreached.map(({ computeId }) => computeId),
    };
    this.#setWithdrawal(this.#whyWithdraw(own, reports));
    return { ...own, isReady: this.#withdrawal === null && answering.length >= READ_QUORUM };
  }

  #whyWithdraw(own: PeerReport, reports: readonly PeerReport[]): string | null {
    const abler = own.hasWriteQuorum ? undefined : reports.find(canServe);
    this.#outdoneMs = abler === undefined ? 0 : this.#outdoneMs + TICK_MS;
    if (abler !== undefined && this.#outdoneMs > deadlinesOf(this.#options.timers).stalledMs + ROUND_TRIP_MS)
      return `fewer than four storage nodes answer this node, while ${peerText(abler)} has a write quorum`;
    const preferred = preferredPeer(own, reports);
    const nowMs = this.#options.clock.now().monotonicMs;
    if (preferred === undefined) {
      // While the peer takes this node's last volume over, neither reports that it is a primary.
      const { computeId, untilMs } = this.#favoured;
      const lingers = nowMs < untilMs && reports.some((peer) => peer.computeId === computeId && peer.isReady);
      return lingers ? this.#withdrawal : null;
    }
    this.#favoured = { computeId: preferred.computeId, untilMs: nowMs + ROUND_TRIP_MS };
    return own.unreachedPeers.includes(preferred.computeId)
      ? `this node cannot reach ${peerText(preferred)}, which stays in service`
      : `${peerText(preferred)} cannot reach this node, and stays in service`;
  }

  #setWithdrawal(reason: string | null): void {
    const { logger } = this.#options;
    if (reason === this.#withdrawal) return;
    this.#withdrawal = reason;
    if (reason === null) logger.log('info', 'this compute node no longer leaves its clients to another');
    else logger.log('warn', 'this compute node is not ready, and leaves its clients to another', { reason });
  }
}

/** It omits the address, because /readyz needs no token. */
function peerText({ computeId }: Peer): string {
  return `compute node ${nameOfIncarnation(computeId)}`;
}

function peerOf({ computeId, url }: PeerReport): Peer {
  return { computeId, url };
}

function canServe({ isReady, hasWriteQuorum }: PeerReport): boolean {
  return isReady && hasWriteQuorum;
}

function hasStranded({ strandedVolumes }: PeerReport): boolean {
  return strandedVolumes.length > 0;
}

function newsOf(report: PeerReport): string {
  return JSON.stringify({ ...report, sequence: 0 });
}

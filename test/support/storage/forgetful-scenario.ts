/**
 * Rolls back or wipes the disks of one or two of a volume's six storage nodes at a time, between ordinary
 * crashes, takeovers, appends and votes, and records every response. A node's later responses must be
 * consistent with everything that it reported a second or more before a rollback, and with everything that it
 * reported before an ordinary crash. A node that lost nothing must never become suspect.
 */
import { type Epoch, NO_EPOCH, compareEpochs } from '../../../src/log/epoch.ts';
import { type Lsn, NO_LSN, type NodeId, type PgIndex } from '../../../src/log/lsn.ts';
import { incarnationCounter } from '../../../src/log/incarnation.ts';
import type { AppendRequest } from '../../../src/messages/log.ts';
import { encodeCluster } from '../../../src/register/codec.ts';
import { clampToRuns } from '../../../storage-node/core/segment/manifests.ts';
import { SeededRandom } from '../seeded-random.ts';
import { StorageCluster, TEST_CLUSTER, TEST_NODES } from './storage-cluster.ts';
import type { TestDisk } from './storage-disk.ts';
import { TestVolume } from './storage-volume.ts';

/** The lag of peer memory, plus a margin. */
const REPORTED_MS = 1_200;
/** A node recovers what it lost within this time if all others are up. */
const HEALED_WITHIN_MS = 20_000;
/** A peer that has just started calls again within this time. */
const NEXT_CALLS_MS = 600;
const KEYS = ['name/a', 'name/b'];

interface Reported {
  /** The counter of the node's newest incarnation. */
  incarnation: number;
  promised: Epoch;
  scl: Lsn;
  readonly registers: Map<string, { promised: Epoch; accepted: Epoch }>;
}

export class ForgetfulScenario {
  readonly random: SeededRandom;
  readonly cluster: StorageCluster;
  readonly volume = new TestVolume('vol00000', { pgPages: 6 });
  /** The violations that were found. */
  readonly faults: string[] = [];
  /** How often a node was rolled back or lost its disk. */
  lapses = 0;
  private readonly reported = new Map<NodeId, Reported>();
  /** What each node reported long enough ago that its peers know it. */
  private known = new Map<NodeId, Reported>();
  private readonly images = new Map<NodeId, TestDisk[]>();
  private ballot = 1;
  private vdl: Lsn = NO_LSN;

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
    this.cluster = new StorageCluster({
      chance: () => this.random.next(),
      limits: { roundRecords: 5, roundAgeMs: 50, chainRecords: 3 },
      ringEntries: 4 + this.random.below(30),
    });
    for (const node of this.cluster.nodeIds) this.reported.set(node, nothingReported());
    const value = encodeCluster({
      format: 1,
      clusterId: TEST_CLUSTER,
      nodes: TEST_NODES,
      draining: [],
      constants: { lal: 1000, leaseTermMs: 500, defaultPgPages: 6 },
    });
    const first = { clusterId: '', key: 'cluster', ballot: { number: 1, writerId: 'p' }, version: 1, value };
    for (const node of this.cluster.nodeIds) {
      this.cluster.ask(node, 'registerAccept', first);
      this.install(node);
    }
    this.settle();
  }

  step(): void {
    const dice = this.random.next();
    if (dice < 0.35) this.append();
    else if (dice < 0.55) this.vote();
    else if (dice < 0.62) this.takeOver();
    else if (dice < 0.72) this.cluster.advance(50 + this.random.below(600));
    else if (dice < 0.8) this.takeImages();
    else if (dice < 0.9) this.crash();
    else this.forget();
  }

  /** Lets the cluster settle, and checks that no node lacks anything. */
  finish(): void {
    this.heal();
    for (const node of this.cluster.nodeIds) this.look(node);
  }

  private append(): void {
    const records = Array.from({ length: 1 + this.random.below(4) }, () =>
      this.volume.write(1 + this.random.below(6), this.random.below(999)),
    );
    const request = this.volume.append(records, { vdl: this.durable() });
    // Some nodes miss the append. Gossip delivers it later, or a takeover cuts it.
    const share = this.random.pick([1, 1, 0.8, 0.4]);
    for (const node of this.cluster.nodeIds) {
      if (!this.random.chance(share)) continue;
      this.send(node, request);
    }
  }

  /** The response may be delayed by one lease term. */
  private send(node: NodeId, request: AppendRequest): void {
    const owed = this.reportedBy(node).scl;
    this.cluster.send(node, 'append', request, (reply) => {
      if (reply.refusal === null) this.noteScl(node, reply.scl, 'acknowledged an append', owed);
    });
    this.cluster.pump();
  }

  private vote(): void {
    const key = this.random.pick(KEYS);
    const ballot = { number: this.ballot++, writerId: 'p' };
    const body = { clusterId: TEST_CLUSTER, key, ballot };
    const isOld = this.random.below(3) === 0;
    const requested = isOld
      ? { ...ballot, number: Math.max(1, ballot.number - this.random.below(8)) }
      : ballot;
    for (const node of this.cluster.nodeIds) {
      if (this.random.below(4) === 0) continue;
      const reported = this.registerOf(node, key);
      const prepared = this.cluster.call(node, 'registerPrepare', { ...body, ballot: requested });
      if (prepared === null || prepared.refusal !== null) continue;
      if (prepared.promised && compareEpochs(requested, reported.promised) < 0)
        this.fault(node, `promised ballot ${requested.number} after ${reported.promised.number} for ${key}`);
      if (compareEpochs(prepared.acceptedBallot ?? NO_EPOCH, reported.accepted) < 0)
        this.fault(node, `forgot what it accepted of ${key} at ballot ${reported.accepted.number}`);
      if (prepared.promised) reported.promised = later(reported.promised, requested);
      if (!prepared.promised || this.random.below(2) === 0) continue;
      const value = Uint8Array.of(requested.number);
      const accepted = this.cluster.call(node, 'registerAccept', {
        ...body,
        ballot: requested,
        version: 1,
        value,
      });
      if (accepted?.accepted !== true) continue;
      reported.accepted = later(reported.accepted, requested);
    }
  }

  private takeOver(): void {
    this.cluster.pump();
    const before = this.volume.epoch;
    this.volume.takeOver(`w${before.number + 1}`, this.durable());
    for (const node of this.cluster.nodeIds) this.fence(node);
    // The old writer tries again. Every node that promised the new epoch must refuse.
    for (const node of this.cluster.nodeIds) {
      const late = this.cluster.call(node, 'fence', this.volume.fence(0, before));
      if (late?.promised === true && compareEpochs(this.reportedBy(node).promised, before) > 0)
        this.fault(node, `promised epoch ${before.number} after ${this.reportedBy(node).promised.number}`);
    }
    for (const node of this.cluster.nodeIds) this.install(node);
  }

  private fence(node: NodeId): void {
    const reply = this.cluster.call(node, 'fence', this.volume.fence());
    if (reply === null || !reply.promised) return;
    const reported = this.reportedBy(node);
    if (reply.intact && reply.watermark <= reply.scl) this.noteScl(node, reply.scl, 'called itself intact');
    reported.promised = later(reported.promised, this.volume.epoch);
  }

  private install(node: NodeId): void {
    const reported = this.reportedBy(node);
    const reply = this.cluster.call(node, 'install', this.volume.install());
    if (reply?.installed === true) reported.promised = later(reported.promised, this.volume.epoch);
  }

  private takeImages(): void {
    for (const node of this.cluster.nodeIds) {
      const images = this.images.get(node) ?? [];
      images.push(this.cluster.disk(node).copy());
      this.images.set(node, images.slice(-4));
    }
  }

  /** An ordinary crash, which keeps all synced data. Sometimes all six nodes crash at once. */
  private crash(): void {
    const nodes = this.random.below(6) === 0 ? this.cluster.nodeIds : [this.anyNode()];
    // Peers must not remember state that is not durable yet.
    const [stalled] = nodes;
    if (stalled !== undefined && this.random.chance(0.3)) this.cluster.stalledDisks.add(stalled);
    const records = [this.volume.write(1, this.random.below(999))];
    for (const node of nodes) this.cluster.send(node, 'append', this.volume.append(records), () => {});
    for (let tasks = this.random.below(12); tasks > 0; tasks -= 1) this.cluster.runOne();
    if (this.cluster.stalledDisks.size > 0) this.cluster.advance(REPORTED_MS);
    this.cluster.stalledDisks.clear();
    for (const node of nodes) this.cluster.crash(node);
    for (const node of nodes) this.cluster.restart(node, { chance: () => this.random.next() });
    const logged = this.cluster.logs.length;
    this.cluster.pump();
    this.cluster.advance(2_500);
    for (const { node, message } of this.cluster.logs.slice(logged)) {
      if (message.includes('may have lost promised or acknowledged state'))
        this.fault(node, 'was suspected without a reason');
    }
  }

  /** Rolls back one or two nodes. The others are intact, and either stay up or restart at the same time. */
  private forget(): void {
    this.heal();
    if (this.random.chance(0.4)) this.takeImages();
    if (this.random.chance(0.5)) this.append();
    if (this.random.chance(0.5)) this.vote();
    if (this.random.chance(0.5)) this.settle();
    const nodes = new Set([this.anyNode(), ...(this.random.chance(0.5) ? [this.anyNode()] : [])]);
    const others = this.random.chance(0.3) ? this.cluster.nodeIds.filter((node) => !nodes.has(node)) : [];
    for (const node of [...nodes, ...others]) this.cluster.crash(node);
    for (const node of others) this.cluster.restart(node, { chance: () => this.random.next() });
    const isLonely = this.random.chance(0.3);
    for (const node of isLonely ? nodes : []) this.isolate(node);
    for (const node of nodes) this.putBack(node);
    for (const node of nodes) this.surprise(node);
    if (isLonely) this.cluster.advance(400);
    this.cluster.heal();
    this.cluster.pump();
    if (isLonely) this.cluster.advance(400);
    for (const node of nodes) this.look(node);
    if (this.random.chance(0.5)) this.append();
    if (this.random.chance(0.3)) for (const node of nodes) this.restartSuspect(node);
    if (this.random.chance(0.5)) this.vote();
    if (this.random.chance(0.5)) this.takeOver();
    this.heal();
  }

  private putBack(node: NodeId): void {
    const image = this.random.pick([...(this.images.get(node) ?? []), undefined]);
    this.reported.set(node, copyOf(this.known.get(node) ?? nothingReported()));
    this.images.delete(node);
    if (image === undefined) this.cluster.wipe(node);
    else this.cluster.putBack(node, image);
    this.lapses += 1;
  }

  private isolate(node: NodeId): void {
    for (const other of this.cluster.nodeIds) if (other !== node) this.cluster.cut(node, other);
  }

  /** Sends stale requests while the node starts. None may succeed before its peers have responded. */
  private surprise(node: NodeId): void {
    const { promised, scl } = this.reportedBy(node);
    const old = { number: Math.max(0, promised.number - 1), writerId: 'old' };
    this.cluster.send(node, 'fence', this.volume.fence(0, old), (reply) => {
      if (reply.promised && compareEpochs(old, promised) < 0)
        this.fault(node, `promised epoch ${old.number} after ${promised.number}`);
      else if (reply.promised && reply.intact && reply.watermark <= reply.scl)
        this.noteScl(node, reply.scl, `called itself intact at ${scl}`);
    });
    for (const key of KEYS) {
      const register = this.registerOf(node, key);
      const ballot = { number: Math.max(1, register.promised.number - 1), writerId: 'o' };
      this.cluster.send(node, 'registerPrepare', { clusterId: TEST_CLUSTER, key, ballot }, (reply) => {
        if (reply.promised && compareEpochs(ballot, register.promised) < 0)
          this.fault(node, `promised ballot ${ballot.number} after ${register.promised.number} for ${key}`);
      });
    }
  }

  /** Restarts a suspect node before it is repaired. It must still be suspect afterwards. */
  private restartSuspect(node: NodeId): void {
    const wasWhole = this.cluster.core(node)?.isIntact;
    this.cluster.restart(node);
    this.cluster.pump();
    if (wasWhole === false && this.cluster.core(node)?.isIntact === true)
      this.fault(node, 'stopped being suspect after a restart');
  }

  /** Checks everything that the node must not have forgotten. */
  private look(node: NodeId): void {
    const counter = () => incarnationCounter(this.cluster.core(node)?.incarnation ?? '');
    // An empty disk, or one that has had a successor, takes its incarnation with its peers' next calls.
    for (let ms = 0; ms < NEXT_CALLS_MS && counter() === 0; ms += 50) this.cluster.advance(50);
    const reported = this.reportedBy(node);
    const incarnation = counter();
    if (incarnation < reported.incarnation)
      this.fault(node, `uses incarnation ${incarnation} after ${reported.incarnation}`);
    const old = { number: reported.promised.number - 1, writerId: 'old' };
    const reply =
      reported.promised.number === 0 ? null : this.cluster.call(node, 'fence', this.volume.fence(0, old));
    if (reply?.promised === true)
      this.fault(node, `promised epoch ${old.number} after ${reported.promised.number}`);
    for (const key of KEYS) {
      const register = this.registerOf(node, key);
      const peek = this.cluster.call(node, 'registerPrepare', {
        clusterId: TEST_CLUSTER,
        key,
        ballot: NO_EPOCH,
      });
      if (peek === null || peek.refusal !== null) continue;
      if (compareEpochs(peek.promisedBallot ?? NO_EPOCH, register.promised) < 0)
        this.fault(node, `forgot its promise of ballot ${register.promised.number} for ${key}`);
      if (compareEpochs(peek.acceptedBallot ?? NO_EPOCH, register.accepted) < 0)
        this.fault(node, `forgot what it accepted of ${key} at ballot ${register.accepted.number}`);
    }
  }

  private heal(): void {
    this.cluster.pump();
    for (const node of this.cluster.nodeIds) {
      this.install(node);
      this.resend(node);
    }
    for (let ms = 0; ms < HEALED_WITHIN_MS; ms += 500) {
      this.cluster.advance(500);
      if (this.cluster.nodeIds.every((node) => this.cluster.core(node)?.isIntact)) break;
    }
    for (const node of this.cluster.nodeIds) {
      if (this.cluster.core(node)?.isIntact !== true) this.fault(node, 'was not repaired');
    }
    this.settle();
  }

  /** The current writer resends the records that are not known to be durable. */
  private resend(node: NodeId): void {
    const { epoch, log, headRun } = this.volume;
    const rest = log.filter(({ record, run }) => run === headRun && record.lsn > this.vdl);
    if (rest.length === 0) return;
    this.send(node, this.volume.append(rest, { epoch }));
  }

  /** Waits until all peers have learned everything that was reported. */
  private settle(): void {
    for (const [node, reported] of this.reported)
      reported.incarnation = incarnationCounter(this.cluster.core(node)?.incarnation ?? '');
    this.cluster.advance(REPORTED_MS);
    this.known = new Map([...this.reported].map(([node, reported]) => [node, copyOf(reported)]));
  }

  private noteScl(node: NodeId, scl: Lsn, what: string, before: Lsn = this.reportedBy(node).scl): void {
    const reported = this.reportedBy(node);
    const clamped = (lsn: Lsn) => clampToRuns(this.volume.runs, 0 as PgIndex, lsn);
    if (clamped(scl) < clamped(before)) this.fault(node, `${what} with SCL ${scl} after ${before}`);
    reported.scl = Math.max(clamped(reported.scl), clamped(scl)) as Lsn;
  }

  /** Returns VDL: the highest LSN that four nodes have ever acknowledged. */
  private durable(): Lsn {
    const scls = [...this.reported.values()].map(({ scl }) =>
      clampToRuns(this.volume.runs, 0 as PgIndex, scl),
    );
    this.vdl = Math.max(this.vdl, scls.sort((a, b) => b - a)[3] ?? NO_LSN) as Lsn;
    return this.vdl;
  }

  private registerOf(node: NodeId, key: string): { promised: Epoch; accepted: Epoch } {
    const { registers } = this.reportedBy(node);
    const register = registers.get(key) ?? { promised: NO_EPOCH, accepted: NO_EPOCH };
    registers.set(key, register);
    return register;
  }

  private reportedBy(node: NodeId): Reported {
    return this.reported.get(node) as Reported;
  }

  private anyNode(): NodeId {
    return this.random.pick([...this.cluster.nodeIds]);
  }

  private fault(node: NodeId, what: string): void {
    this.faults.push(`${node} ${what}`);
  }
}

function nothingReported(): Reported {
  return { incarnation: 0, promised: NO_EPOCH, scl: NO_LSN, registers: new Map() };
}

function copyOf(reported: Reported): Reported {
  return {
    ...reported,
    registers: new Map([...reported.registers].map(([key, value]) => [key, { ...value }])),
  };
}

function later(a: Epoch, b: Epoch): Epoch {
  return compareEpochs(a, b) >= 0 ? a : b;
}

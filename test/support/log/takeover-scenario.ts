/**
 * Successive and competing epochs of one volume, with real storage node cores and the real takeover. Appends
 * reach only some nodes, takeovers run over a lossy network while nodes crash and restart, candidates die
 * midway, and deposed writers keep writing. Every manifest is checked against a ledger of acknowledged
 * commits, durability is checked on the nodes' disks, and at the end every page is read from every node.
 */
import type { TakeOverOutcome } from '../../../compute-node/log/take-over/take-over.ts';
import { compareEpochs, formatEpoch, sameEpoch } from '../../../src/log/epoch.ts';
import {
  type Lsn,
  type NodeId,
  type PgIndex,
  pgOfPage,
  toPageNumber,
  toPgIndex,
} from '../../../src/log/lsn.ts';
import type { RegisterAcceptRequest } from '../../../src/messages/registers.ts';
import type { InstallRequest } from '../../../src/messages/take-over.ts';
import { decodeManifest } from '../../../src/register/manifest-codec.ts';
import type { ManifestValue } from '../../../src/register/values.ts';
import { placeOf, registerKey } from '../../../src/register/place.ts';
import type { NodeRequest } from '../../../storage-node/core/api/effects.ts';
import { headRun } from '../../../src/timeline/visibility.ts';
import { LAL, PG_COUNT, SIM_NAME, startAttempt } from './takeover-attempt.ts';
import { TakeOverCluster } from './takeover-cluster.ts';
import { epoch, NODE_IDS, VOLUME } from './takeover-fixtures.ts';
import { Ledger, PAGES, SimWriter } from './takeover-writer.ts';

const PGS = Array.from({ length: PG_COUNT }, (_, pg) => toPgIndex(pg));
const SEGMENTS = NODE_IDS.flatMap((node) => PGS.map((pg) => `${node}/${pg}`));
/** A volume stays available with four of six nodes. */
const MAX_DOWN = 2;
/** Two nodes may lose acknowledged data, which leaves two of the four that had it. */
const MAX_HURT = 2;
const ATTEMPT_TIMEOUT_MS = 600;
const LONGEST_ATTEMPT_MS = 2 * ATTEMPT_TIMEOUT_MS;
const MANIFEST_KEY = registerKey('manifest', VOLUME, placeOf(SIM_NAME));
const CALM_ATTEMPTS = 6;
const CALM_MS = 3_000;
const WRITE_QUORUM = 4;

export class TakeOverScenario {
  /** The violations that were found. */
  readonly faults: string[] = [];
  takeOvers = 0;
  readonly #sim: TakeOverCluster;
  readonly #ledger = new Ledger();
  /** The writers, newest first. The others do not know yet that they are deposed. */
  #writers: SimWriter[] = [];
  readonly #down = new Set<NodeId>();
  /** The segments (`node/pg`) that appends do not reach. */
  #deafToWriters = new Set<string>();
  /**
   * The segments that fences do not reach. The fewer respond to a fence, the more it matters which ones do.
   */
  #deafToFences = new Set<string>();
  /** If true, nodes learn VDL late. */
  #areHeartbeatsLost = false;
  /** When a node's disk last lost what it had acknowledged. */
  readonly #hurtAtMs = new Map<NodeId, number>();
  #epochs = 0;
  /** The manifests that candidates have proposed to acceptors, by ballot and version. */
  readonly #proposals = new Map<string, RegisterAcceptRequest>();

  readonly #losesWhatWasReported: boolean;

  /**
   * `judgesInstalls` checks that every installed manifest is already committed, even if segments would
   * compensate. With `losesAcknowledgedData`, two nodes sometimes lose what they have just acknowledged, and a
   * candidate reaches those two.
   */
  constructor(seed: number, { judgesInstalls = false, losesAcknowledgedData = false } = {}) {
    this.#losesWhatWasReported = losesAcknowledgedData;
    this.#sim = new TakeOverCluster(seed);
    this.#sim.intercept = (node, request) => {
      if (request.method === 'install') this.#onInstall(request.body, judgesInstalls);
      if (request.method === 'registerAccept') this.#onProposal(request.body);
      return this.#isLost(node, request) ? 'lose' : null;
    };
    this.#wait(60);
  }

  step(): void {
    const { random } = this.#sim;
    if (this.#losesWhatWasReported && random.chance(0.1)) this.#loseWhatWasReported();
    const drawn = random.next();
    if (drawn < 0.35) this.#write();
    else if (drawn < 0.5) this.#changeNetwork();
    else if (drawn < 0.6) this.#crash();
    else if (drawn < 0.7) this.#start();
    else if (drawn < 0.9) this.#takeOver();
    this.#wait(2 + random.below(25));
  }

  /**
   * Ends the faults. The volume must open and accept writes, and every node must show exactly what was
   * acknowledged.
   */
  finish(): void {
    if (this.faults.length > 0) return;
    this.#sim.faults = { loss: 0, maxDelayMs: 4 };
    this.#deafToWriters = new Set();
    this.#deafToFences = new Set();
    this.#areHeartbeatsLost = false;
    for (const node of NODE_IDS) this.#sim.start(node);
    this.#wait(200);
    const before = this.takeOvers;
    for (let attempt = 0; attempt < CALM_ATTEMPTS; attempt += 1) {
      this.#takeOver();
      this.#wait(LONGEST_ATTEMPT_MS);
      if (this.takeOvers > before && !this.#isFenced()) break;
    }
    const [writer] = this.#writers;
    if (writer === undefined || this.takeOvers === before) {
      this.faults.push('the volume no longer opens');
      return;
    }
    writer.write(LAL);
    const isSettled = (): boolean =>
      writer.vdl === writer.headLsn &&
      PGS.every((pg) =>
        NODE_IDS.every((node) => {
          const segment = this.#sim.coreOf(node)?.segments.get(VOLUME, pg);
          return segment?.vdl === writer.vdl && segment.scl >= segment.tail;
        }),
      );
    if (!this.#sim.runUntil(isSettled, CALM_MS)) {
      this.faults.push('the nodes do not converge');
      return;
    }
    this.#judge(writer, 'at the end');
    this.#readAll(writer);
  }

  /** True if a candidate fenced the newest writer and then stopped, so that no writer is active. */
  #isFenced(): boolean {
    const epoch = this.#writers[0]?.takenOver.epoch;
    return NODE_IDS.some((node) =>
      PGS.some((pg) => {
        const promised = this.#sim.coreOf(node)?.segments.get(VOLUME, pg)?.promised;
        return epoch !== undefined && promised !== undefined && compareEpochs(promised, epoch) > 0;
      }),
    );
  }

  #write(): void {
    const { random } = this.#sim;
    const writer = random.chance(0.8) ? this.#writers[0] : this.#writers[random.below(this.#writers.length)];
    for (let mtrs = 1 + random.below(5); mtrs > 0; mtrs -= 1) writer?.write(LAL);
  }

  #changeNetwork(): void {
    const { random } = this.#sim;
    const some = (max: number): Set<NodeId> =>
      new Set(Array.from({ length: random.below(max + 1) }, () => NODE_IDS[random.below(6)] as NodeId));
    this.#deafToWriters = this.#share([0, 0.2, 0.35, 0.7][random.below(4)] ?? 0);
    this.#areHeartbeatsLost = random.chance(0.5);
    this.#deafToFences = random.chance(0.25)
      ? // Invert the cut: the next candidate cannot reach the segments that the writer reached.
        new Set(SEGMENTS.filter((segment) => !this.#deafToWriters.has(segment)))
      : this.#share([0, 0, 0.5, 0.6][random.below(4)] ?? 0);
    this.#sim.faults = {
      loss: random.chance(0.5) ? 0 : random.next() * 0.15,
      maxDelayMs: [1, 4, 20][random.below(3)] ?? 4,
      isolated: random.chance(0.7) ? new Set() : some(2),
      isGossipCut: random.chance(0.5),
    };
  }

  #isLost(node: NodeId, request: NodeRequest): boolean {
    switch (request.method) {
      case 'append':
        return !request.body.recovery && this.#deafToWriters.has(`${node}/${request.body.pg}`);
      case 'heartbeat':
        return this.#areHeartbeatsLost;
      case 'fence':
        return this.#deafToFences.has(`${node}/${request.body.pg}`);
      default:
        return false;
    }
  }

  /** Picks single segments, or whole nodes with all their segments, each with this probability. */
  #share(probability: number): Set<string> {
    const { random } = this.#sim;
    const byNode = random.chance(0.5);
    return new Set(
      NODE_IDS.flatMap((node) => {
        const isTaken = random.chance(probability);
        return PGS.filter(() => (byNode ? isTaken : random.chance(probability))).map((pg) => `${node}/${pg}`);
      }),
    );
  }

  #crash(): void {
    const node = NODE_IDS[this.#sim.random.below(6)] as NodeId;
    if (this.#down.size >= MAX_DOWN) return;
    this.#down.add(node);
    const { random } = this.#sim;
    const hurt = this.#hurt();
    const mayLose = random.chance(0.5) && (hurt.includes(node) || hurt.length < MAX_HURT);
    if (mayLose) this.#hurtAtMs.set(node, this.#sim.nowMs);
    this.#sim.crash(node, mayLose ? { loseChunks: 1 + random.below(4) } : {});
  }

  /** Returns the nodes that have lost acknowledged data and not recovered it. */
  #hurt(): readonly NodeId[] {
    return [...this.#hurtAtMs.keys()].filter(
      (node) =>
        this.#down.has(node) ||
        PGS.some((pg) => this.#sim.coreOf(node)?.segments.get(VOLUME, pg)?.isQuarantined === true),
    );
  }

  /**
   * Four of six nodes have the acknowledged records, and two of those lose them. The next candidate hears
   * from those two and from the two that never had them. The commits survive only because the first two know
   * of their loss.
   */
  #loseWhatWasReported(): void {
    const [writer] = this.#writers;
    if (writer === undefined || this.#down.size > 0 || this.#hurt().length > 0) return;
    const { random } = this.#sim;
    const first = random.below(NODE_IDS.length);
    const pair = (at: number): readonly NodeId[] =>
      [0, 1].map((next) => NODE_IDS[(first + at + next) % NODE_IDS.length] as NodeId);
    const segmentsOf = (nodes: readonly NodeId[]): Set<string> =>
      new Set(nodes.flatMap((node) => PGS.map((pg) => `${node}/${pg}`)));
    this.#sim.faults = { loss: 0, maxDelayMs: 4, isGossipCut: true };
    this.#deafToFences = new Set();
    this.#deafToWriters = segmentsOf(pair(0));
    for (let mtrs = 3; mtrs > 0; mtrs -= 1) writer.write(LAL);
    this.#wait(60);
    for (const node of pair(2)) {
      this.#hurtAtMs.set(node, this.#sim.nowMs);
      this.#sim.crash(node, { loseChunks: 1 + random.below(4) });
      this.#sim.start(node);
    }
    this.#wait(60);
    this.#deafToFences = segmentsOf(pair(4));
    this.#takeOver({ keepsRunning: false });
  }

  #start(): void {
    const [node] = this.#down;
    if (node === undefined) return;
    this.#down.delete(node);
    this.#sim.start(node);
  }

  /** The previous writer may be dead, or may not know that it is deposed. */
  #takeOver({ keepsRunning = this.#sim.random.chance(0.5) } = {}): void {
    const { random } = this.#sim;
    if (!keepsRunning) this.#writers[0]?.stop();
    // It may also keep writing during the takeover.
    for (let writes = random.chance(0.5) ? 6 : 0; writes > 0; writes -= 1)
      this.#sim.later(random.below(80), () => this.#write());
    const outcomes: TakeOverOutcome[] = [];
    const candidates = random.chance(0.25) ? 2 : 1;
    for (let i = 0; i < candidates; i += 1) {
      this.#epochs += 1;
      startAttempt(
        this.#sim,
        {
          epoch: epoch(this.#epochs),
          timeoutMs: ATTEMPT_TIMEOUT_MS,
          keptRuns: 1,
          ...(random.chance(0.2) ? { diesAfterMs: random.below(80) } : {}),
        },
        (outcome) => {
          outcomes.push(outcome);
          if (outcome.kind === 'done')
            this.#opened(new SimWriter(this.#sim, this.#ledger, outcome.takenOver));
        },
      );
    }
    this.#sim.runUntil(
      () => outcomes.length === candidates,
      random.chance(0.7) ? 2 * ATTEMPT_TIMEOUT_MS : 60,
    );
  }

  #opened(writer: SimWriter): void {
    this.takeOvers += 1;
    this.#writers = [writer, ...this.#writers].sort(
      (a, b) => b.takenOver.epoch.number - a.takenOver.epoch.number,
    );
    this.#judge(writer, 'after a take-over');
    for (const pg of PGS) {
      const installed = NODE_IDS.filter((node) => this.#hasInstalled(node, pg, writer));
      if (installed.length + this.#down.size < WRITE_QUORUM)
        this.faults.push(`opened with PG ${pg} installed at ${installed.length} nodes`);
    }
    const disks = NODE_IDS.map(
      (node) => new Set(PGS.flatMap((pg) => [...this.#sim.onDisk(node, VOLUME, pg)])),
    );
    const sinceMs = this.#sim.nowMs - LONGEST_ATTEMPT_MS;
    const hurtMeanwhile = [...this.#hurtAtMs].filter(([, atMs]) => atMs >= sinceMs).map(([node]) => node);
    // Records that were already durable are not resent. These nodes get them back by gossip.
    const excused = new Set([...hurtMeanwhile, ...this.#hurt()]).size;
    const { closedAtLsn } = writer.takenOver;
    for (const { record } of this.#ledger.surviving(writer.manifest)) {
      const pg = pgOfPage(record.page, writer.manifest.pgPages);
      const copies = NODE_IDS.filter(
        (node, index) => disks[index]?.has(record.lsn) === true || this.#hasInPages(node, pg, record.lsn),
      ).length;
      if (record.lsn <= closedAtLsn && copies + excused < WRITE_QUORUM)
        this.faults.push(`record ${record.lsn}, kept by a take-over, is on ${copies} disks`);
    }
  }

  /**
   * A manifest may be committed but never installed, if its candidate died or only the next one completed its
   * commit. The next candidate may seal the runs that it closed, which hides where they ended. So the ledger
   * must learn of the manifest first.
   */
  #onProposal(proposal: RegisterAcceptRequest): void {
    const name = `${formatEpoch(proposal.ballot)}/${proposal.version}`;
    if (proposal.key !== MANIFEST_KEY || this.#proposals.has(name)) return;
    for (const { ballot, version, value } of this.#proposals.values()) {
      const acceptors = NODE_IDS.filter(
        (node) =>
          sameEpoch(this.#sim.acceptedBallot(node, MANIFEST_KEY), ballot) &&
          this.#sim.acceptedVersion(node, MANIFEST_KEY) === version,
      );
      if (acceptors.length >= WRITE_QUORUM) this.#ledger.learn(decodeManifest(value));
    }
    this.#proposals.set(name, proposal);
  }

  #onInstall({ manifest }: InstallRequest, isJudged: boolean): void {
    const value = decodeManifest(manifest);
    this.#ledger.learn(value);
    if (isJudged) this.#judgeInstall(value);
  }

  /** An install cuts records, so four acceptors must already have that manifest or a newer one. */
  #judgeInstall({ epoch: by }: ManifestValue): void {
    const primaries = NODE_IDS.filter(
      (node) => compareEpochs(this.#sim.acceptedBallot(node, MANIFEST_KEY), by) >= 0,
    );
    if (primaries.length < WRITE_QUORUM)
      this.faults.push(`the manifest of epoch ${by.number} was installed with ${primaries.length} acceptors`);
  }

  #hasInstalled(node: NodeId, pg: PgIndex, { takenOver }: SimWriter): boolean {
    const manifest = this.#sim.coreOf(node)?.segments.get(VOLUME, pg)?.manifest?.value;
    return manifest !== undefined && compareEpochs(manifest.epoch, takenOver.epoch) >= 0;
  }

  #hasInPages(node: NodeId, pg: PgIndex, lsn: Lsn): boolean {
    return (this.#sim.coreOf(node)?.segments.get(VOLUME, pg)?.coalesced ?? 0) >= lsn;
  }

  #judge(writer: SimWriter, when: string): void {
    for (const { epoch: by, lsns } of this.#ledger.lostBy(writer.manifest))
      this.faults.push(`${when}: commit ${lsns.at(-1)} that epoch ${by.number} acknowledged is lost`);
    const torn = this.#ledger
      .surviving(writer.manifest)
      .filter(({ record }) => record.lsn <= writer.takenOver.closedAtLsn)
      .at(-1);
    if (torn !== undefined && !torn.record.isCpl)
      this.faults.push(`${when}: the volume ends in the middle of an MTR, at ${torn.record.lsn}`);
  }

  /** Checks every page on every node against a replay of the ledger. */
  #readAll(writer: SimWriter): void {
    const { manifest, vdl } = writer;
    const wanted = this.#ledger.replay(manifest, vdl);
    let isAnswered = 0;
    let requestId = 0;
    for (const node of NODE_IDS) {
      for (let number = 1; number <= PAGES; number += 1) {
        const page = toPageNumber(number);
        const pg = pgOfPage(page, manifest.pgPages);
        const body = {
          clusterId: 'sim-cluster',
          volume: VOLUME,
          pg,
          run: headRun(manifest.runs).id,
          lsn: vdl,
          requiredScl: writer.requiredScl(pg),
          requestId: ++requestId,
          pages: [page],
        };
        this.#sim.call(node, { method: 'readPages', body }, 200, (reply) => {
          isAnswered += 1;
          if (reply?.method !== 'readPages') return;
          if (reply.body.refusal !== null) {
            this.faults.push(`${node} holds all and does not show it: ${reply.body.refusal.message}`);
            return;
          }
          const data = reply.body.pages[0]?.data ?? new Uint8Array(0);
          const expected = wanted.get(page) ?? new Uint8Array(0);
          if (!Buffer.from(data).equals(Buffer.from(expected)))
            this.faults.push(`page ${page} at ${node} is not what was written, read at ${vdl as Lsn}`);
        });
      }
    }
    this.#sim.runUntil(() => isAnswered === NODE_IDS.length * PAGES, 2_000);
  }

  #wait(ms: number): void {
    this.#sim.runUntil(() => false, ms);
  }
}

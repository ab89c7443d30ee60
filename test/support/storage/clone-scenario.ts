/**
 * A random scenario for a volume with clones, and clones of clones, on a small cluster. It has writes,
 * coalescing, thinning, GC, takeovers, backtracks (also to a clone's branch point), crashes of single nodes
 * and optionally damaged tables. Reads, rounds and writes also overlap. Every read must equal a plain replay
 * byte for byte.
 */
import { strict as assert } from 'node:assert';
import type { Lsn, NodeId, RunId } from '../../../src/log/lsn.ts';
import type { ReadPagesReply } from '../../../src/messages/pages.ts';
import type { RetentionValue } from '../../../src/register/values.ts';
import { newestSameLsn } from '../../../src/timeline/retained.ts';
import type { ReadPoint } from '../../../src/log/run.ts';
import type { KeyRange } from '../../../storage-node/core/api/effects.ts';
import { parseKey } from '../../../storage-node/core/api/keys.ts';
import type { CoreLimits } from '../../../storage-node/core/api/limits.ts';
import { chanceFrom } from '../chance.ts';
import { type LivingVolume, LIMITS, PAGES, pickPoint, restartNode } from './page-scenario.ts';
import { StorageCluster } from './storage-cluster.ts';
import { type TestRecord, TestVolume } from './storage-volume.ts';

const ALL_PAGES = Array.from({ length: PAGES }, (_, i) => i + 1);
const MAX_VOLUMES = 5;
const WRITE_QUORUM = 4;
const MAX_WRITE_TRIES = 50;
const MAX_INSTALL_TRIES = 30;
/** Long enough for a node to query every peer in turn, after any backoff. */
const SETTLE_MS = 12_000;
/**
 * These limits give long chains that rounds coalesce a few at a time, and a cache with pages of several
 * volumes.
 */
const CLONE_LIMITS: Partial<CoreLimits> = {
  ...LIMITS,
  storedChainRecords: 12,
  keptImageDeltaBytes: 200,
  pageCacheBytes: 5 * 4096,
  roundImages: 3,
};

interface Member extends LivingVolume {
  vdl: Lsn;
  retention: RetentionValue;
}

export class CloneScenario {
  readonly chance: () => number;
  readonly cluster: StorageCluster;
  reads = 0;
  /** The number of times that a table was damaged. */
  damages = 0;
  readonly refusals = new Map<string, number>();
  /** The first volume and its descendants, in the order of their creation. */
  private readonly family: Member[] = [];
  private unanswered = 0;
  private readonly damagesTables: boolean;
  /** The damaged key ranges of each node. Every start reports them until the node is repaired. */
  private readonly damaged = new Map<NodeId, readonly KeyRange[]>();

  constructor(seed: number, { damagesTables = false } = {}) {
    this.chance = chanceFrom(seed);
    this.damagesTables = damagesTables;
    this.cluster = new StorageCluster({
      chance: this.chance,
      limits: CLONE_LIMITS,
      ringEntries: 4 + this.pick(60),
    });
    this.add(new TestVolume('vol00000', { pgPages: PAGES }));
  }

  get clones(): number {
    return this.family.length - 1;
  }

  step(): void {
    const dice = this.chance();
    if (dice < 0.5) this.write();
    else if (dice < 0.7) this.cluster.advance(50 + this.pick(4) * 100);
    else if (dice < 0.76) this.restart(this.anyNode());
    else if (dice < 0.82) this.takeOver();
    else if (dice < 0.87) this.raiseFloor();
    else if (dice < 0.92) this.clone();
    else if (dice < 0.94 && this.damagesTables) this.damage();
    else this.cluster.advance(600);
    for (let i = 0; i < 5; i += 1) {
      this.read(this.anyMember(), this.anyNode(), 0.4);
      this.pumpReads();
    }
    if (this.chance() < 0.6) this.mingle();
    for (const node of this.damaged.keys()) if (this.cluster.core(node)?.isIntact) this.damaged.delete(node);
  }

  /** Checks that every node finally serves the head of every volume twice, the second time from its cache. */
  settle(): void {
    this.cluster.advance(SETTLE_MS);
    for (const member of this.family) {
      // Report VDL as a heartbeat would. A node that lacks the last records cannot know it otherwise.
      member.vdl = member.volume.lastLsn;
      this.sendAll(member, []);
    }
    this.cluster.advance(SETTLE_MS);
    for (const member of this.family) {
      for (const node of [...this.cluster.nodeIds, ...this.cluster.nodeIds]) {
        const point = headOf(member);
        const reply = this.cluster.ask(node, 'readPages', member.volume.readPages(ALL_PAGES, point));
        assert.equal(reply.refusal, null, `${node}: ${reply.refusal?.message}`);
        this.check(member, point, ALL_PAGES, reply, node);
      }
    }
    const doubt = this.cluster.logs.find(
      ({ level, message }) => level === 'error' && message === 'found suspect pages',
    );
    if (!this.damagesTables) assert.equal(doubt, undefined, 'pages became suspect without damage');
  }

  private pick(count: number): number {
    return Math.floor(this.chance() * count);
  }

  private anyNode(): NodeId {
    return this.cluster.nodeIds[this.pick(this.cluster.nodeIds.length)] as NodeId;
  }

  /** Picks a volume, favouring the newest clone. */
  private anyMember(): Member {
    const index = this.chance() < 0.5 ? this.family.length - 1 : this.pick(this.family.length);
    return this.family[index] as Member;
  }

  private point(member: Member): ReadPoint {
    return pickPoint(member, (count) => this.pick(count));
  }

  private add(volume: TestVolume): void {
    const member = { volume, vdl: volume.lastLsn, retention: volume.retention(0) };
    this.family.push(member);
    this.install(member);
  }

  /** Installs on all nodes, and retries those that are still querying their peers after a restart. */
  private install({ volume, retention }: Member): void {
    for (const node of this.cluster.nodeIds) {
      let isInstalled = false;
      for (let tries = 0; !isInstalled && tries < MAX_INSTALL_TRIES; tries += 1) {
        if (tries > 0) this.cluster.advance(200);
        const reply = this.cluster.call(node, 'install', volume.install(0, retention));
        const code = reply?.refusal?.code ?? 'UNAVAILABLE';
        assert.equal(code, 'UNAVAILABLE', `${node}: ${reply?.refusal?.message}`);
        isInstalled = reply?.installed === true;
      }
      assert.ok(isInstalled, `${node} does not take the manifest of ${volume.volume}`);
    }
  }

  /** Clones any volume at any retained point, and pins that point. */
  private clone(): void {
    if (this.family.length >= MAX_VOLUMES) return;
    const parent = this.anyMember();
    const { volume, retention } = parent;
    const point = this.point(parent);
    if (point.lsn < 1) return;
    const name = `clone${String(this.family.length).padStart(3, '0')}`;
    parent.retention = volume.retention(retention.floor, [...retention.pins, { name, point }]);
    this.install(parent);
    const cloneOf = { of: volume, run: point.run, lsn: point.lsn };
    this.add(new TestVolume(name, { pgPages: PAGES, cloneOf }));
  }

  /** Half of the time all records change one page, which makes long chains. */
  private makeRecords(volume: TestVolume): readonly TestRecord[] {
    const onlyPage = this.chance() < 0.5 ? 1 + this.pick(PAGES) : null;
    return Array.from({ length: 1 + this.pick(9) }, () =>
      volume.write(onlyPage ?? 1 + this.pick(PAGES), this.pick(1000), { image: this.chance() < 0.05 }),
    );
  }

  private sendAll({ volume, vdl }: Member, records: readonly TestRecord[], onHeld = () => {}): void {
    const append = volume.append(records, { vdl });
    for (const node of this.cluster.nodeIds) {
      this.cluster.send(node, 'append', append, ({ refusal }) => {
        if (refusal === null) onHeld();
      });
    }
  }

  private write(): void {
    const member = this.anyMember();
    const records = this.makeRecords(member.volume);
    let held = 0;
    for (let tries = 0; held < WRITE_QUORUM && tries < MAX_WRITE_TRIES; tries += 1) {
      // Some nodes may be querying their peers after a restart, so the writer retries.
      if (tries > 0) this.cluster.advance(200);
      held = 0;
      this.sendAll(member, records, () => {
        held += 1;
      });
      this.cluster.pump();
    }
    assert.ok(held >= WRITE_QUORUM, 'too few take a write');
    if (this.chance() < 0.8) member.vdl = member.volume.lastLsn;
  }

  /** Interleaves writes, ticks and reads on one node, each starting while earlier ones are in flight. */
  private mingle(): void {
    const node = this.anyNode();
    for (let i = 0; i < 12; i += 1) {
      const member = this.anyMember();
      const dice = this.chance();
      if (dice < 0.3) {
        const records = this.makeRecords(member.volume);
        member.vdl = member.volume.lastLsn;
        this.sendAll(member, records);
      } else if (dice < 0.5) this.cluster.advance(50 + this.pick(3) * 50, { pump: false });
      else this.read(member, node, 0.6);
      for (let tasks = this.pick(25); tasks > 0 && this.cluster.runOne(); tasks -= 1);
    }
    this.pumpReads();
  }

  private restart(node: NodeId): void {
    restartNode(this.cluster, node, this.chance, this.damaged.get(node));
  }

  /** Damages only one node at a time, so that the others have what it lost. */
  private damage(): void {
    const node = this.anyNode();
    if (this.damaged.size > 0 && !this.damaged.has(node)) return;
    this.cluster.crash(node);
    const range = this.cluster.disk(node).damageTable((key) => parseKey(key)?.kind === 'page', this.chance);
    if (range !== null) {
      this.damages += 1;
      this.damaged.set(node, [...(this.damaged.get(node) ?? []), range]);
    }
    this.restart(node);
  }

  /**
   * The new writer often backtracks to an older point of any run, or to before the first record, which
   * returns a clone to its initial state.
   */
  private takeOver(): void {
    const member = this.anyMember();
    const { volume, retention } = member;
    this.cluster.advance(600);
    let target: { run: RunId; lsn: Lsn } | null = null;
    if (this.chance() < 0.6) {
      target = this.point(member);
      const start = ((volume.runs[0]?.firstLsn ?? 1) - 1) as Lsn;
      if (this.chance() < 0.4 && retention.floor <= start) target = { run: 0 as RunId, lsn: start };
    }
    volume.takeOver(`w${volume.epoch.number + 1}`, volume.lastLsn, target);
    for (const node of this.cluster.nodeIds) this.cluster.send(node, 'fence', volume.fence(), () => {});
    this.cluster.pump();
    this.install(member);
    this.cluster.advance(600);
    member.vdl = volume.lastLsn;
  }

  private raiseFloor(): void {
    const member = this.anyMember();
    const { volume, vdl, retention } = member;
    const floor = Math.max(retention.floor, Math.min(this.point(member).lsn, vdl));
    member.retention = volume.retention(floor, retention.pins);
    this.install(member);
    this.cluster.advance(300);
  }

  /** Reads some pages at the head or another point, and checks the response when it arrives. */
  private read(member: Member, node: NodeId, headShare: number): void {
    const point = this.chance() < headShare ? headOf(member) : this.point(member);
    const pages = ALL_PAGES.filter(() => this.chance() < 0.7);
    this.reads += 1;
    this.unanswered += 1;
    this.cluster.send(node, 'readPages', member.volume.readPages(pages, point), (reply) => {
      this.unanswered -= 1;
      if (reply.refusal === null) this.check(member, point, pages, reply, node);
      else this.explain(member, point, reply.refusal);
    });
  }

  private pumpReads(): void {
    this.cluster.pump();
    assert.equal(this.unanswered, 0, 'a read got no answer');
  }

  private check(
    { volume }: Member,
    point: ReadPoint,
    pages: readonly number[],
    reply: ReadPagesReply,
    node: NodeId,
  ): void {
    const where = `${volume.volume} at (${point.run}, ${point.lsn}) of ${node}`;
    assert.deepEqual(
      reply.pages.map(({ page }) => page),
      pages,
      `pages of ${where}`,
    );
    for (const { page, data } of reply.pages) {
      const expected = volume.replay(point, page) ?? new Uint8Array(0);
      assert.equal(Buffer.compare(data, expected), 0, `bytes of page ${page} of ${where}`);
    }
  }

  private explain(
    { volume, retention }: Member,
    { run, lsn }: ReadPoint,
    { code, message }: { readonly code: string; readonly message: string },
  ): void {
    this.refusals.set(code, (this.refusals.get(code) ?? 0) + 1);
    switch (code) {
      case 'GONE':
        assert.ok(newestSameLsn(volume.runs, run, lsn) < retention.floor, message);
        return;
      case 'CORRUPT':
        assert.ok(this.damagesTables, message);
        return;
      case 'BEHIND':
      case 'QUARANTINED':
      case 'UNAVAILABLE':
        return;
      default:
        assert.fail(`${code}: ${message}`);
    }
  }
}

function headOf({ volume, vdl }: Member): ReadPoint {
  return { volume: volume.volume, run: volume.headRun, lsn: vdl };
}

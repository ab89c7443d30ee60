/**
 * A random scenario for a small cluster. It has writes that some nodes miss, coalescing, thinning, GC, pins,
 * takeovers, backtracks, and crashes of single nodes that lose unsynced data. After every step, random reads
 * must equal a plain replay byte for byte, or be refused for a valid reason.
 */
import { strict as assert } from 'node:assert';
import { withOldRunsSealed } from '../../../compute-node/log/take-over/seal.ts';
import { type Lsn, NO_LSN, type NodeId, type PgIndex, type RunId } from '../../../src/log/lsn.ts';
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import { unpackBoxcar } from '../../../src/log/codec.ts';
import { encodeManifest } from '../../../src/register/manifest-codec.ts';
import type { RetentionValue } from '../../../src/register/values.ts';
import type { ReadPoint } from '../../../src/log/run.ts';
import { isVisible, newestVisibleLsn, runById, visiblePath } from '../../../src/timeline/visibility.ts';
import type { KeyRange } from '../../../storage-node/core/api/effects.ts';
import { compareKeys, parseKey, parsePageKey, trailingLsn } from '../../../storage-node/core/api/keys.ts';
import type { CoreLimits } from '../../../storage-node/core/api/limits.ts';
import { newestSameLsn } from '../../../src/timeline/retained.ts';
import { StorageCluster, TEST_CLUSTER } from './storage-cluster.ts';
import { type TestRecord, TestVolume } from './storage-volume.ts';
import { chanceFrom } from '../chance.ts';

export const PAGES = 6;
const FIRST_PG = 0 as PgIndex;
const MAX_AWAY = 2;
const MAX_TRIES = 50;
/** Long enough for a node to query every peer in turn, after any backoff. */
const SETTLE_MS = 12_000;
/**
 * This many of the newest writes always belong to cached rounds. If the store loses one, the round is redone
 * and no read notices.
 */
const CACHED_WRITES = 3;
/** The limits are small enough that a short scenario reaches all of them. */
export const LIMITS: Partial<CoreLimits> = {
  roundRecords: 12,
  roundAgeMs: 100,
  chainRecords: 4,
  keptImageDeltaBytes: 120,
  pageHeads: 4,
  pageCacheBytes: 3 * 4096,
  cacheFromRecords: 2,
  collectIntervalMs: 100,
  collectBatch: 3,
  cachedRounds: 5,
  flushAfterRuns: 1,
  flushAfterLogBytes: 3_000,
};

/** A volume, the VDL that its writer has reported, and its retention. */
export interface LivingVolume {
  readonly volume: TestVolume;
  readonly vdl: Lsn;
  readonly retention: RetentionValue;
}

/** Picks a read point of any run at or above the GC horizon. `pick(n)` returns a number below n. */
export function pickPoint(
  { volume, vdl, retention }: LivingVolume,
  pick: (count: number) => number,
): ReadPoint {
  for (let tries = 0; tries < 20; tries += 1) {
    const run = volume.runs[pick(volume.runs.length)];
    if (run === undefined) continue;
    const from = Math.max(run.firstLsn - 1, retention.floor);
    const to = Math.min(run.lastLsn ?? vdl, vdl);
    if (to < from) continue;
    return { volume: volume.volume, run: run.id, lsn: (from + pick(to - from + 1)) as Lsn };
  }
  return { volume: volume.volume, run: volume.headRun, lsn: vdl };
}

/** Restarts a node after a crash in which its store may have lost some of the newest writes. */
export function restartNode(
  cluster: StorageCluster,
  node: NodeId,
  chance: () => number,
  suspectRanges: readonly KeyRange[] = [],
): void {
  const loseWrite = chance() < 0.4 ? Math.floor(chance() * CACHED_WRITES) : undefined;
  cluster.restart(node, { chance, suspectRanges, ...(loseWrite === undefined ? {} : { loseWrite }) });
  cluster.pump();
}

export class PageScenario {
  readonly chance: () => number;
  readonly cluster: StorageCluster;
  readonly volume = new TestVolume('vol00000', { pgPages: PAGES });
  vdl = 0 as Lsn;
  retention: RetentionValue = this.volume.retention(0);
  reads = 0;
  private readonly isImpatient: boolean;
  private nextPin = 1;
  refusals = new Map<string, number>();
  /** The unreachable nodes, each with the number of steps until it returns. */
  private readonly away = new Map<NodeId, number>();

  constructor(seed: number) {
    this.chance = chanceFrom(seed);
    // In this mode runs are sealed before the last node has them in page form, so that node must copy its
    // pages.
    this.isImpatient = this.chance() < 0.7;
    this.cluster = new StorageCluster({
      chance: this.chance,
      limits: this.isImpatient ? { ...LIMITS, sealWaitManifestBytes: 0 } : LIMITS,
      ringEntries: 4 + this.pick(60),
    });
    for (const node of this.cluster.nodeIds) this.cluster.ask(node, 'install', this.volume.install());
  }

  pick(count: number): number {
    return Math.floor(this.chance() * count);
  }

  step(): void {
    const dice = this.chance();
    if (dice < 0.5) this.write();
    else if (dice < 0.7) this.cluster.advance(50 + this.pick(4) * 100);
    else if (dice < 0.78) this.restart();
    else if (dice < 0.84) this.takeOver();
    else if (dice < 0.92) this.raiseFloor();
    else if (dice < 0.95) this.vanish();
    else if (dice < 0.965) this.damage();
    else if (dice < 0.98) this.loseAllPower();
    else if (dice < 0.99) this.crashBehindTheOthers();
    else this.cluster.advance(600);
    for (let i = 0; i < 4; i += 1) this.read();
    this.comeBack();
    for (const node of this.damaged.keys()) if (this.cluster.core(node)?.isIntact) this.damaged.delete(node);
  }

  /** Reconnects all nodes, and checks that every copy repairs itself and has the same data. */
  settle(): void {
    this.away.clear();
    this.cluster.heal();
    const { volume } = this;
    this.cluster.advance(SETTLE_MS);
    // Report VDL as a heartbeat would. A node that lacks the last records cannot know it otherwise.
    const news = volume.append([], { vdl: volume.lastLsn });
    for (const node of this.cluster.nodeIds) this.cluster.send(node, 'append', news, () => {});
    this.cluster.advance(SETTLE_MS);
    const tail = volume.tail(FIRST_PG, volume.lastLsn);
    for (const node of this.cluster.nodeIds) {
      const segment = this.cluster.core(node)?.segments.get(volume.volume, FIRST_PG);
      assert.ok(segment, `${node} has no segment`);
      assert.equal(
        segment.quarantine,
        null,
        `${node} is in quarantine: ${JSON.stringify(segment.quarantine)}`,
      );
      assert.equal(segment.held.hasGap, false, `${node} holds records beyond a gap`);
      assert.equal(segment.scl, tail, `SCL of ${node}`);
      const pages = Array.from({ length: PAGES }, (_, i) => i + 1);
      const reply = this.cluster.ask(node, 'readPages', {
        ...volume.readPages(pages, { run: volume.headRun, lsn: volume.lastLsn }),
        clusterId: TEST_CLUSTER,
      });
      assert.equal(reply.refusal, null, `${node}: ${reply.refusal?.message}`);
      const point = { volume: volume.volume, run: volume.headRun, lsn: volume.lastLsn };
      for (const { page, data } of reply.pages) {
        const expected = volume.replay(point, page) ?? new Uint8Array(0);
        assert.equal(Buffer.compare(data, expected), 0, `page ${page} of ${node} in the end`);
      }
    }
  }

  /** Checks that nodes refuse a manifest that moves the end of a closed run, whichever process sends it. */
  rewriteHistory(): void {
    const { volume } = this;
    const manifestBefore = volume.manifest();
    const closed = manifestBefore.runs.findLast((run) => run.lastLsn !== null);
    if (closed?.lastLsn == null) return;
    const epoch = { number: volume.epoch.number + 1, writerId: 'rogue' };
    const elsewhere = { ...closed, lastLsn: (closed.lastLsn + 1) as Lsn };
    const runs = manifestBefore.runs.map((run) => (run === closed ? elsewhere : run));
    const manifest = encodeManifest({ ...manifestBefore, epoch, runs });
    for (const node of this.cluster.nodeIds) {
      const reply = this.cluster.ask(node, 'install', { ...volume.install(), epoch, manifest });
      assert.equal(reply.installed, false, `${node} lets history be rewritten`);
    }
  }

  /** Cuts the node off from writers and peers. Readers can still reach it. */
  private goAway(node: NodeId): void {
    if (this.away.size >= MAX_AWAY || this.away.has(node)) return;
    this.away.set(node, 1 + this.pick(10));
    for (const other of this.cluster.nodeIds) if (other !== node) this.cluster.cut(node, other);
  }

  private comeBack(): void {
    for (const [node, steps] of this.away) {
      if (steps > 1) this.away.set(node, steps - 1);
      else this.away.delete(node);
    }
    this.cluster.heal();
    for (const node of this.away.keys())
      for (const other of this.cluster.nodeIds) if (other !== node) this.cluster.cut(node, other);
  }

  /** The nodes that a writer can reach. */
  private get reached(): readonly NodeId[] {
    return this.cluster.nodeIds.filter((node) => !this.away.has(node));
  }

  /** The `stalled` node receives every append but does not respond. */
  private write(stalled: NodeId | null = null): void {
    const records: TestRecord[] = [];
    for (let i = this.pick(9); i >= 0; i -= 1) {
      records.push(this.volume.write(1 + this.pick(PAGES), this.pick(1000), { image: this.chance() < 0.07 }));
    }
    const answering = this.reached.filter((node) => node !== stalled);
    const sure = answering[this.pick(answering.length)];
    const append = this.volume.append(records, { vdl: this.vdl });
    let isHeld = false;
    for (let tries = 0; !isHeld && tries < MAX_TRIES; tries += 1) {
      // All recipients may be querying their peers after a restart, so the writer retries.
      if (tries > 0) this.cluster.advance(200);
      for (const node of this.reached) {
        if (tries === 0 && node !== sure && this.chance() < 0.15) continue;
        this.cluster.send(node, 'append', append, ({ refusal }) => {
          isHeld ||= refusal === null;
        });
      }
      this.cluster.pump();
    }
    assert.ok(isHeld, 'no node accepts a write');
    if (this.chance() < 0.8) this.vdl = this.volume.lastLsn;
  }

  /** The damaged key ranges of each node. Every start reports them until the node is repaired. */
  private readonly damaged = new Map<NodeId, readonly KeyRange[]>();

  /** Loses part of a page's history, possibly its newest entries, in a way that the rest does not reveal. */
  private damage(): void {
    const node = this.cluster.nodeIds[this.pick(6)] as NodeId;
    if (this.damaged.size > 0 && !this.damaged.has(node)) return;
    this.cluster.crash(node);
    const range = this.cluster.disk(node).damageTable((key) => parseKey(key)?.kind === 'page', this.chance);
    if (range !== null) this.damaged.set(node, [...(this.damaged.get(node) ?? []), range]);
    this.restart(node);
  }

  private restart(node = this.cluster.nodeIds[this.pick(6)] as NodeId): void {
    restartNode(this.cluster, node, this.chance, this.damaged.get(node));
    this.checkLog(node);
    // The journal has whatever the store lost, so the node does not need its peers.
    const segment = this.cluster.core(node)?.segments.get(this.volume.volume, FIRST_PG);
    const quarantine = segment?.quarantine?.kind ?? null;
    if (this.isImpatient && quarantine !== 'missing') return;
    assert.equal(quarantine, null, `${node} lacks what it acknowledged, after a crash`);
  }

  /**
   * Stalls a node's journal while records become durable on the others, reports that VDL to it, and crashes
   * it.
   */
  private crashBehindTheOthers(): void {
    const node = this.cluster.nodeIds[this.pick(6)] as NodeId;
    this.cluster.stalledDisks.add(node);
    this.write(node);
    const news = this.volume.append([], { vdl: this.vdl });
    for (const other of this.reached) this.cluster.send(other, 'append', news, () => {});
    this.cluster.advance(300);
    this.cluster.crash(node);
    this.cluster.stalledDisks.delete(node);
    this.restart(node);
  }

  /**
   * Checks that after a crash the log still has every record that redoing a round or serving a peer may need.
   */
  private checkLog(node: NodeId): void {
    const segment = this.cluster.core(node)?.segments.get(this.volume.volume, FIRST_PG);
    if (segment == null || segment.manifest === null || !segment.isHydrated) return;
    let reached = Math.max(segment.log.neededFrom, segment.sealedTail);
    const chunks = [...this.cluster.disk(node).entries()]
      .filter(([key]) => parseKey(key)?.kind === 'chunk')
      .sort(([a], [b]) => compareKeys(a, b));
    for (const [key, value] of chunks) {
      if (trailingLsn(key) <= reached) continue;
      const { prevLsn } = unpackBoxcar(value, nodeCrc32).records;
      if (prevLsn > reached) break;
      reached = trailingLsn(key);
    }
    assert.ok(
      reached >= segment.coalesced,
      `the log of ${node} ends at ${reached}, pages at ${segment.coalesced}`,
    );
  }

  /**
   * Every node loses what its store had not flushed. No node promises anything to a new writer until the
   * nodes have exchanged their peer memory.
   */
  private loseAllPower(): void {
    for (const node of this.cluster.nodeIds) this.cluster.crash(node);
    for (const node of this.cluster.nodeIds) this.restart(node);
    this.cluster.advance(3_000);
  }

  /**
   * The new writer finds the reported VDL or a higher one. Half of the time it backtracks to an older point
   * of any run.
   */
  private takeOver(): void {
    this.cluster.advance(400);
    for (let i = this.pick(3); i > 0; i -= 1) this.goAway(this.cluster.nodeIds[this.pick(6)] as NodeId);
    const found = this.chance() < 0.5 ? this.volume.lastLsn : this.vdl;
    const target = this.chance() < 0.5 ? this.point() : null;
    this.volume.takeOver(`w${this.volume.epoch.number + 1}`, Math.max(this.vdl, found) as Lsn, target);
    const sealable = new Map<NodeId, Lsn>();
    for (const node of this.reached) {
      this.cluster.send(node, 'fence', this.volume.fence(), (reply) => sealable.set(node, reply.sealableLsn));
    }
    this.cluster.pump();
    const options = {
      retention: this.retention,
      keptRuns: 0,
      sealableLsn: (_: PgIndex, node: NodeId) => sealable.get(node) ?? NO_LSN,
    };
    this.volume.relist((manifest) => withOldRunsSealed(manifest, options));
    for (const node of this.reached) {
      this.cluster.send(node, 'install', this.volume.install(0, this.retention), (reply) => {
        const isRequesting = reply.refusal?.code === 'UNAVAILABLE';
        assert.ok(reply.installed || isRequesting, reply.refusal?.message);
      });
    }
    this.cluster.pump();
    this.cluster.advance(600);
    this.vdl = this.volume.lastLsn;
  }

  /**
   * Makes LevelDB silently lose one entry of a page, as a flipped bit in a table does. A read of the head
   * must then return the right bytes or report damage. The loss of the newest entry is detectable only if the
   * page's head is cached.
   */
  private vanish(): void {
    const { volume } = this;
    this.cluster.pump();
    const node = this.cluster.nodeIds[this.pick(6)] as NodeId;
    const segment = this.cluster.core(node)?.segments.get(volume.volume, FIRST_PG);
    if (segment === undefined || segment === null || segment.manifest === null) return;
    const disk = this.cluster.disk(node);
    const entries = [...disk.entries()].filter(([key]) => parseKey(key)?.kind === 'page');
    const [key] = entries[this.pick(entries.length)] ?? [];
    if (key === undefined) return;
    const { page } = parsePageKey(key);
    const path = visiblePath(volume.runs, volume.headRun, this.vdl, volume.volume);
    const upToLsn = newestVisibleLsn(path, volume.volume) ?? 0;
    const ofPage = entries.filter(
      ([other]) => parsePageKey(other).page === page && parsePageKey(other).lsn <= upToLsn,
    );
    const isNewest = ofPage.every(([other]) => compareKeys(other, key) <= 0);
    const head = segment.chains.heads.get(page);
    if (isNewest && (head === null || head.newestLsn > upToLsn)) return;
    disk.hide(key, () => {
      const reply = this.cluster.ask(node, 'readPages', {
        ...volume.readPages([page], { run: volume.headRun, lsn: this.vdl }),
        clusterId: TEST_CLUSTER,
      });
      for (const { data } of reply.pages) {
        const point = { volume: volume.volume, run: volume.headRun, lsn: this.vdl };
        const expected = volume.replay(point, page) ?? new Uint8Array(0);
        assert.equal(Buffer.compare(data, expected), 0, `page ${page} after an entry vanished`);
      }
    });
  }

  private raiseFloor(): void {
    const point = this.point();
    const pin = { name: `p${this.nextPin++}`, point: this.point() };
    const kept = this.retention.pins.filter(() => this.chance() < 0.7);
    const pins = pin.point.lsn >= this.retention.floor && this.chance() < 0.5 ? [...kept, pin] : kept;
    const floor = Math.max(this.retention.floor, Math.min(point.lsn, this.vdl)) as Lsn;
    this.retention = this.volume.retention(floor, pins);
    for (const node of this.reached) {
      this.cluster.send(node, 'install', this.volume.install(0, this.retention), () => {});
    }
    this.cluster.advance(300);
  }

  private point(): ReadPoint {
    return pickPoint(this, (count) => this.pick(count));
  }

  private read(): void {
    const { volume, retention } = this;
    const pin = retention.pins[this.pick(retention.pins.length + 2)];
    const dice = this.chance();
    const point =
      pin?.point ??
      (dice < 0.3 ? { volume: volume.volume, run: volume.headRun, lsn: this.vdl } : this.point());
    const lsn = this.chance() < 0.1 && pin === undefined ? (this.pick(point.lsn + 1) as Lsn) : point.lsn;
    const run =
      pin === undefined && lsn < (runById(volume.runs, point.run)?.firstLsn ?? 0) - 1
        ? (0 as RunId)
        : point.run;
    const pages = Array.from({ length: PAGES }, (_, i) => i + 1).filter(() => this.chance() < 0.7);
    const node = this.cluster.nodeIds[this.pick(6)] as NodeId;
    const reply = this.cluster.ask(node, 'readPages', {
      ...volume.readPages(pages, { run, lsn }),
      clusterId: TEST_CLUSTER,
    });
    this.reads += 1;
    if (reply.refusal !== null) {
      this.explain(reply.refusal.code, run, lsn, pin !== undefined, reply.refusal.message);
      return;
    }
    // This is not a read point. A node that knows the run's end responds CUT, but one that was away cannot
    // know.
    const closing = runById(volume.runs, run)?.lastLsn ?? null;
    if (closing !== null && lsn > closing) return;
    const path = visiblePath(volume.runs, run, lsn, volume.volume);
    for (const version of reply.pages) {
      const expected = volume.replay({ volume: volume.volume, run, lsn }, version.page);
      const newest = volume.log.findLast(
        ({ record }) => record.page === version.page && isVisible(path, volume.volume, record.lsn),
      );
      assert.equal(
        version.lsn,
        newest?.record.lsn ?? 0,
        `page ${version.page} at (${run}, ${lsn}) of ${node}`,
      );
      assert.equal(
        Buffer.compare(version.data, expected ?? new Uint8Array(0)),
        0,
        `bytes of page ${version.page}`,
      );
    }
  }

  private explain(code: string, run: RunId, lsn: Lsn, isPinned: boolean, message: string): void {
    this.refusals.set(code, (this.refusals.get(code) ?? 0) + 1);
    const closing = runById(this.volume.runs, run)?.lastLsn ?? null;
    switch (code) {
      case 'GONE':
        assert.ok(!isPinned, message);
        assert.ok(lsn < this.retention.floor, message);
        // An LSN beyond the end of its run is no read point, so no later run continues from it.
        if (closing !== null && lsn > closing) return;
        assert.ok(newestSameLsn(this.volume.runs, run, lsn) < this.retention.floor, message);
        return;
      case 'CUT':
        assert.ok(closing !== null && lsn > closing, `${message} (closed at ${closing})`);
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

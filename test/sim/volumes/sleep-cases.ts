/** Fixed cases of summaries and sleeping segments. They are unit tests, and the arena of their mutants. */
import assert from 'node:assert/strict';
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import { unpackBoxcar } from '../../../src/log/codec.ts';
import type { Lsn, NodeId, PageNumber, PgIndex } from '../../../src/log/lsn.ts';
import { encodeRetention } from '../../../src/register/codec.ts';
import type { RetentionValue } from '../../../src/register/values.ts';
import { Leases } from '../../../storage-node/core/api/leases.ts';
import type { CoreLimits } from '../../../storage-node/core/api/limits.ts';
import { InstalledManifest } from '../../../storage-node/core/segment/installed-manifest.ts';
import type { Segment } from '../../../storage-node/core/segment/segment.ts';
import { whyUrgent } from '../checks/sleep.ts';
import { StorageCluster, TEST_CLUSTER, TEST_NODES } from '../../support/storage/storage-cluster.ts';
import { TestVolume } from '../../support/storage/storage-volume.ts';

const PG = 0 as PgIndex;
const PAGE = 1 as PageNumber;
const SIX = TEST_NODES.map(({ nodeId }) => nodeId);
const [FIRST, ...OTHERS] = SIX as [NodeId, ...NodeId[]];
const SPARE = 'az1-c' as NodeId;

/** Six nodes and a spare, with one written volume. The audit is off, because it would hide a missing wake-up. */
class IdleCluster extends StorageCluster {
  readonly volume = new TestVolume();

  constructor(limits: Partial<CoreLimits> = {}) {
    const nodes = [...TEST_NODES, { nodeId: SPARE, az: 'az1', address: 'az1-c:7100' }];
    super({ nodes, bootstrap: TEST_NODES, limits: { auditStepMs: Number.POSITIVE_INFINITY, ...limits } });
    this.install(SIX);
    this.write(SIX);
    this.rest();
  }

  get pulls(): number {
    return this.callCounts.get('pullRecords') ?? 0;
  }

  segment(node = FIRST, { volume } = this.volume): Segment {
    return this.core(node)?.segments.known(volume, PG) ?? assert.fail(`${node} lacks ${volume}`);
  }

  install(nodes: readonly NodeId[], volume = this.volume): void {
    for (const node of nodes) this.call(node, 'install', volume.install());
  }

  write(nodes: readonly NodeId[], volume = this.volume, records = 2): void {
    const append = volume.append(volume.writeMany(records, 4), { vdl: volume.lastLsn });
    for (const node of nodes) assert.equal(this.ask(node, 'append', append).refusal, null);
  }

  /** Writes for three seconds as a live primary, which keeps the segments quiet. */
  writeQuietly(nodes: readonly NodeId[]): void {
    for (let commit = 0; commit < 6; commit += 1) {
      const primary = { computeId: 'one', computeUrl: '', atMs: this.nowMs };
      for (const node of nodes) this.core(node)?.leases.heard(this.volume.volume, primary);
      this.write(nodes);
      this.advance(500);
    }
    assert.ok(this.core(FIRST)?.quiet.isUnannounced(this.segment()));
  }

  tell(nodes: readonly NodeId[], value: RetentionValue): void {
    const body = { clusterId: TEST_CLUSTER, volume: value.volume, retention: encodeRetention(value) };
    for (const node of nodes) this.ask(node, 'reportRetention', body);
  }

  tickAsNeeded(ms: number): void {
    for (let passed = 0; passed < ms; passed += 100) {
      this.nowMs += 100;
      for (const node of SIX) if (this.core(node)?.needsTick) this.inject(node, { kind: 'tick' });
      this.pump();
    }
  }

  isolateFirst(): void {
    for (const other of [...OTHERS, SPARE]) this.cut(FIRST, other);
  }

  /** Lets time pass, after which all segments must be asleep, and rightly so. */
  rest(ms = 8_000): void {
    this.advance(ms);
    for (const core of this.nodeIds.flatMap((node) => this.core(node) ?? [])) {
      assert.equal(core.awakeSegments, 0, `segments are awake on ${core.options.nodeId}`);
      for (const segment of core.segments.all()) assert.equal(core.whyNeglected(segment), null);
    }
  }
}

function keepsGhostOut(openRun: (volume: TestVolume, vdl: Lsn) => void): void {
  const cluster = new IdleCluster();
  const { volume } = cluster;
  const vdl = volume.lastLsn;
  cluster.ask(FIRST, 'append', volume.append([volume.write(1, 9)]));
  cluster.rest();
  openRun(volume, vdl);
  cluster.install(OTHERS);
  cluster.write(OTHERS);
  cluster.rest();
  assert.equal(cluster.segment().coalesced, volume.lastLsn);
  const at = { volume: volume.volume, run: volume.headRun, lsn: volume.lastLsn };
  const [page] = cluster.ask(FIRST, 'readPages', volume.readPages([1], at)).pages;
  assert.deepEqual([...(page?.data ?? [])], [...(volume.replay(at, 1) ?? [])]);
}

function learnsOfRemoval(restarted: readonly NodeId[]): void {
  const cluster = new IdleCluster();
  cluster.isolateFirst();
  cluster.volume.propose(FIRST, SPARE);
  cluster.install([...OTHERS, SPARE]);
  cluster.advance(1_200);
  assert.ok(cluster.segment(SPARE).isHydrated);
  cluster.volume.endChange('new');
  cluster.install([...OTHERS, SPARE]);
  for (const node of restarted) cluster.restart(node);
  cluster.rest();
  cluster.heal();
  cluster.rest();
  assert.equal(cluster.segment().isInForce, false);
}

export const SLEEP_CASES: Readonly<Record<string, () => void>> = {
  'healthy segments do not gossip, even after a restart'() {
    const cluster = new IdleCluster();
    cluster.restart(FIRST);
    cluster.rest(70_000);
    assert.equal(cluster.pulls, 0);
  },

  'the cores of an idle cluster come to rest, also after a restart'() {
    const cluster = new IdleCluster();
    cluster.writeQuietly(SIX);
    cluster.restart(FIRST);
    cluster.rest();
    for (let ms = 0; ms < 20_000; ms += 500) {
      assert.deepEqual(
        SIX.filter((node) => cluster.core(node)?.needsTick),
        [],
      );
      cluster.advance(500);
    }
  },

  'a core needs ticks while a segment is quiet or awake'() {
    const cluster = new IdleCluster();
    const core = cluster.core(FIRST)!;
    const expectTicksWhileUrgent = (): void => {
      for (let ms = 0; ms < 4_000; ms += 50) {
        assert.ok(core.needsTick || whyUrgent(core) === null, `it rests although ${whyUrgent(core)}`);
        cluster.advance(50);
      }
    };
    cluster.writeQuietly(SIX);
    expectTicksWhileUrgent();
    core.segments.woken.add(cluster.segment());
    expectTicksWhileUrgent();
  },

  'a core needs ticks while it holds a reply'() {
    const cluster = new IdleCluster();
    const { volume } = cluster;
    const core = cluster.core(FIRST)!;
    core.leases = new Leases(8_000, cluster.nowMs, false);
    const append = volume.append(volume.writeMany(2, 4), { vdl: volume.lastLsn });
    assert.equal(cluster.call(FIRST, 'append', append), null);
    cluster.rest(7_000);
    assert.ok(core.needsTick);
    cluster.rest(2_000);
    assert.ok(!core.needsTick);
  },

  'a core needs ticks until its peers have a change, and they until they have stored it'() {
    const cluster = new IdleCluster();
    const image = cluster.disk(FIRST).copy();
    const ballot = { number: 2, writerId: 'w2' };
    cluster.ask(FIRST, 'registerPrepare', { clusterId: TEST_CLUSTER, key: 'name/main', ballot });
    cluster.tickAsNeeded(300);
    for (const node of SIX) cluster.crash(node);
    for (const node of OTHERS) cluster.restart(node);
    cluster.putBack(FIRST, image);
    cluster.advance(300);
    assert.ok(cluster.logs.some(({ message }) => message.includes('may have lost promised')));
  },

  'a copy that missed the last write and a new volume is repaired'() {
    const cluster = new IdleCluster();
    const created = new TestVolume('vol00001');
    cluster.isolateFirst();
    cluster.install(OTHERS, created);
    for (const volume of [cluster.volume, created]) cluster.write(OTHERS, volume);
    cluster.rest(30_000);
    cluster.heal();
    cluster.rest();
    for (const volume of [cluster.volume, created])
      assert.equal(cluster.segment(FIRST, volume).coalesced, volume.lastLsn);
  },

  'a newcomer copies a quiet segment, and its memory alone exposes an old disk image'() {
    const cluster = new IdleCluster();
    const [leaver, ...stayers] = OTHERS as [NodeId, ...NodeId[]];
    const members = [FIRST, ...stayers, SPARE];
    cluster.writeQuietly(SIX);
    cluster.volume.propose(leaver, SPARE);
    cluster.install([...SIX, SPARE]);
    cluster.writeQuietly(SIX);
    assert.ok(cluster.segment(SPARE).isHydrated);
    cluster.volume.endChange('new');
    cluster.install([...SIX, SPARE]);
    cluster.writeQuietly(members);
    assert.equal(cluster.segment(SPARE).scl, cluster.volume.lastLsn);
    const image = cluster.disk(FIRST).copy();
    for (const other of OTHERS) cluster.cut(FIRST, other);
    cluster.writeQuietly(members);
    cluster.heal();
    cluster.putBack(FIRST, image);
    cluster.pump();
    assert.ok(cluster.segment().isQuarantined);
  },

  'a VDL from another epoch does not make a ghost durable': () =>
    keepsGhostOut((volume, vdl) => volume.takeOver('w2', vdl)),
  'a VDL from another run does not make a ghost durable': () =>
    keepsGhostOut((volume, vdl) => volume.branch(vdl)),
  'a node that missed its removal is told by its former peers': () => learnsOfRemoval([]),
  'a node that missed its removal asks the peers that have restarted since': () =>
    learnsOfRemoval([...OTHERS, SPARE]),

  'a segment sleeps with a gap that no peer can fill, and fills it once a peer can'() {
    const cluster = new IdleCluster();
    const { volume } = cluster;
    const [lost, later] = [volume.write(1, 1), volume.write(1, 2)];
    cluster.ask(FIRST, 'append', volume.append([later]));
    cluster.rest();
    cluster.ask(OTHERS[0]!, 'append', volume.append([lost]));
    cluster.rest();
    assert.equal(cluster.segment().scl, volume.lastLsn);
  },

  'a segment polls peers that respond to its node but cannot call it'() {
    const cluster = new IdleCluster();
    const core = cluster.core(FIRST)!;
    const step = core.step.bind(core);
    core.step = (event, now) => (event.kind === 'request' ? [] : step(event, now));
    cluster.write(OTHERS);
    cluster.advance(90_000);
    assert.equal(cluster.segment().scl, cluster.volume.lastLsn);
  },

  'a fenced segment takes no records from its peers'() {
    const cluster = new IdleCluster();
    const { scl } = cluster.segment();
    cluster.write(OTHERS);
    cluster.write(SIX);
    cluster.ask(FIRST, 'fence', cluster.volume.fence(PG, { number: 2, writerId: 'w2' }));
    cluster.rest();
    assert.equal(cluster.segment().scl, scl);
  },

  'a segment takes no cut records from a peer that missed the takeover'() {
    const cluster = new IdleCluster();
    const { volume } = cluster;
    const [stale, ...current] = OTHERS as [NodeId, ...NodeId[]];
    const vdl = volume.lastLsn;
    cluster.ask(stale, 'append', volume.append([volume.write(1, 9)]));
    // A higher promise keeps the peer from adopting the manifest.
    cluster.ask(stale, 'fence', volume.fence(PG, { number: 3, writerId: 'w3' }));
    volume.takeOver('w2', vdl);
    cluster.install([FIRST, ...current]);
    cluster.write(current);
    cluster.rest();
    assert.equal(cluster.segment().coalesced, volume.lastLsn);
  },

  'a new GC horizon is collected in a sleeping segment'() {
    const cluster = new IdleCluster();
    cluster.tell(SIX, cluster.volume.retention(2));
    cluster.rest();
    assert.equal(cluster.segment().collected, 1);
  },

  'a sleeping segment deletes the log that it kept for a peer that stays away'() {
    const cluster = new IdleCluster({ cachedRounds: 1, flushAfterLogBytes: 1, absentLogMs: 90_000 });
    cluster.crash(FIRST);
    for (let round = 0; round < 2; round += 1) {
      cluster.write(OTHERS);
      cluster.rest(30_000);
    }
    assert.equal(cluster.segment(OTHERS[0]).log.collected, 2);
    cluster.rest(40_000);
    assert.equal(cluster.segment(OTHERS[0]).log.collected, 4);
  },

  'the scrub finds damage in a sleeping segment, which repairs it'() {
    const cluster = new IdleCluster({ scrubIntervalMs: 60_000 });
    const range = cluster.segment().keys.pagesBetween(PAGE, 8 as PageNumber);
    const stored = () => [...(cluster.disk(FIRST).query([range])[0] ?? [])];
    const before = stored();
    cluster.disk(FIRST).put(before[0]!.key, before[0]!.value.toReversed());
    cluster.rest();
    assert.deepEqual(stored(), before);
  },

  'the audit makes up for a forgotten wake-up'() {
    const cluster = new IdleCluster({ auditStepMs: 5_000 });
    const segment = cluster.segment();
    const { onChange } = segment;
    segment.onChange = () => {};
    cluster.write([FIRST]);
    segment.onChange = onChange;
    assert.equal(cluster.core(FIRST)?.whyNeglected(segment), 'sleeps although it has work');
    // A pass of the audit takes ten steps.
    cluster.rest(55_000);
    assert.equal(segment.coalesced, cluster.volume.lastLsn);
  },

  'the segments that were idle longest lose their page heads first'() {
    const cluster = new IdleCluster({ nodePageHeads: 3 });
    const busy = new TestVolume('vol00001');
    cluster.install(SIX, busy);
    cluster.write(SIX, busy);
    cluster.rest();
    assert.deepEqual(
      [cluster.volume, busy].map((volume) => cluster.segment(FIRST, volume).chains.heads.size),
      [1, 2],
    );
  },

  'every change of a segment is announced'() {
    const cluster = new IdleCluster();
    const { volume } = cluster;
    const segment = cluster.segment();
    const changed = cluster.core(FIRST)!.segments.watch();
    const boxcar = volume.boxcar([volume.write(1, 9)]);
    const admission = segment.sift(unpackBoxcar(boxcar, nodeCrc32));
    assert.ok(admission.kind === 'admitted');
    const { lastLsn, epoch } = volume;
    segment.storedPages.forget();
    for (const change of [
      () => segment.take(admission, boxcar, 0),
      () => segment.learnVdl(lastLsn, lastLsn),
      () => segment.endRound({ endLsn: lastLsn, logBytes: 1 }, 0, 0),
      () => segment.noteFlushed(lastLsn, lastLsn),
      () => segment.mayStore(PAGE),
      () => segment.install(new InstalledManifest(volume.manifest(), volume.install().manifest, PG)),
      () => segment.promise({ ...epoch, number: 2 }),
      () => segment.learnRetention(volume.retention(1), Uint8Array.of(1)),
      () => segment.recall({ promised: epoch, watermark: 9 as Lsn }),
      () => segment.markOrphaned(),
      () => segment.markSuspect(),
      () => segment.notePeer(SPARE, lastLsn, true, epoch),
      () => segment.distrust('a test'),
      () => segment.hydrate('1'),
      () => segment.rebase(lastLsn, 1),
      () => segment.leave({ configVersion: 2, isBase: true, isDropped: false }),
      () => segment.rejoin(),
    ]) {
      changed.clear();
      change();
      assert.ok(changed.has(segment), `${change} announces nothing`);
    }
  },
};

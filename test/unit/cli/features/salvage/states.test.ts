/** Checks which state a salvage takes from disks that are behind, damaged, or of two histories. */
import { describe, expect, it } from 'vitest';
import type { Disk } from '../../../../../cli/features/salvage/disk.ts';
import type { Salvaged } from '../../../../../cli/features/salvage/report.ts';
import { requireEmpty } from '../../../../../cli/features/salvage/salvage.ts';
import { type NodeId, toPageNumber, toPgIndex } from '../../../../../src/log/lsn.ts';
import { SegmentKeys } from '../../../../../storage-node/core/api/keys.ts';
import { TestDisk } from '../../../../support/storage/storage-disk.ts';
import {
  afterSql,
  NO_FILE,
  NODE_IDS,
  SalvageRig,
  startImage,
} from '../../../../support/features/salvage/salvage-rig.ts';
import { type SalvagedStore, salvaged } from '../../../../support/features/salvage/salvaged-store.ts';

const [A, B, C, D] = NODE_IDS as [NodeId, NodeId, NodeId, NodeId];
const PG_0 = toPgIndex(0);
/** The table `near` is in PG 0, and `far` in PG 2. */
const FIRST = afterSql(
  NO_FILE,
  `CREATE TABLE near AS SELECT 0 AS n; CREATE TABLE filler AS SELECT zeroblob(140000); CREATE TABLE far AS SELECT 0 AS n`,
);
const both = (file: Buffer, n: number): Buffer =>
  afterSql(file, `UPDATE near SET n = ${n}; UPDATE far SET n = ${n}`);
const near = (file: Buffer, n: number): Buffer => afterSql(file, `UPDATE near SET n = ${n}`);
const SECOND = both(FIRST, 1);

async function begun(): Promise<SalvageRig> {
  const rig = await SalvageRig.start();
  await rig.commit('main', NO_FILE, FIRST);
  await rig.pass(3_000);
  return rig;
}

/** Keeps the node from filling its gaps. */
function isolate(rig: SalvageRig, nodeId: NodeId): void {
  for (const other of NODE_IDS) rig.cluster.storage.cut(nodeId, other);
}

async function expectFile(
  disks: readonly Disk[],
  file: Buffer,
  outcome: Partial<Salvaged> = {},
): Promise<void> {
  const store = await salvaged(disks);
  expect(store.volumes).toMatchObject([{ state: 'salvaged', ...outcome }]);
  expect((await store.restore('main')).equals(file)).toBe(true);
}

/** Returns the disk with other entries in its store, and an empty journal. */
function withEntries(image: TestDisk, change: (key: Uint8Array, value: Uint8Array) => Uint8Array): TestDisk {
  const recovery = image.crash({ chance: () => 0 });
  const entries = [...image.entries()].map(([key, value]) => ({ key, value: change(key, value) }));
  return TestDisk.of(entries, { ...recovery, entries: [] });
}

/** Hides a node's segments of one PG, as if they were on other nodes. */
function withoutPg(disk: Disk, hidden: (pg: number) => boolean): Disk {
  return {
    name: disk.name,
    ask: async (request) => {
      const { listing, ...reply } = await disk.ask(request);
      return {
        ...reply,
        listing: listing && { ...listing, segments: listing.segments.filter(({ pg }) => !hidden(pg)) },
      };
    },
  };
}

describe('a commit in several PGs', () => {
  it('is left out if one PG lacks a record, and taken once another disk has it', async () => {
    const rig = await begun();
    rig.loses = (nodeId, method, { pg }) => method === 'append' && nodeId !== (pg === 0 ? A : B);
    for (const nodeId of [A, B]) isolate(rig, nodeId);
    await rig.attempt('main', FIRST, SECOND);
    await expectFile(rig.disks([A]), FIRST);
    await expectFile(rig.disks([B]), FIRST);
    await expectFile(rig.disks([A, B]), SECOND, { mayLackCommits: true });
  });

  it('is not completed by three older images that lack its record', async () => {
    const rig = await begun();
    const old = rig.disks([B, C, D]);
    isolate(rig, A);
    rig.loses = (nodeId, method, { pg }) => method === 'append' && nodeId === A && pg === 2;
    await rig.commit('main', FIRST, SECOND);
    await rig.commit('main', SECOND, near(SECOND, 2));
    await expectFile([...old, ...rig.disks([A])], FIRST, { mayLackCommits: true });
  });

  it('is left out while a large commit is only partly sent', async () => {
    const rig = await begun();
    const grown = afterSql(FIRST, 'INSERT INTO near VALUES (zeroblob(200000))');
    rig.loses = (_, method, { pg }) => method === 'append' && pg === 4;
    await rig.attempt('main', FIRST, grown, { isLarge: true });
    await rig.pass(1_000);
    expect(
      rig.cluster.storage.core(A)?.segments.get((await rig.logOf('main')).volume, PG_0)?.vdl,
    ).toBeGreaterThan(FIRST.length / 4_096);
    await expectFile(rig.disks(), FIRST);
  });
});

describe('a PG without recent writes', () => {
  async function withoutHistory() {
    const rig = await begun();
    await rig.finish(rig.node.timelines.setWindow('main', 0));
    let file = FIRST;
    for (let n = 1; n <= 40; n += 1) {
      const next = afterSql(file, `UPDATE near SET n = randomblob(3000)`);
      await rig.commit('main', file, next);
      file = next;
      await rig.pass(1_000);
    }
    await rig.pass(90_000);
    return { rig, file };
  }

  it('is proven current by the records of the others', async () => {
    const rig = await begun();
    await rig.commit('main', FIRST, near(FIRST, 1));
    await rig.pass(3_000);
    await expectFile(rig.disks([A]), near(FIRST, 1));
  });

  it('is proven current on one disk after that history has expired', async () => {
    const { rig, file } = await withoutHistory();
    await expectFile(rig.disks([A]), file);
  });

  it('needs a declaration if only disks without the other PGs have it, with an outdated VDL', async () => {
    const rig = await begun();
    const cold = rig.disks([A, B, C]).map((disk) => withoutPg(disk, (pg) => pg === 0));
    const { rig: later, file } = await withoutHistory();
    const disks = [...cold, withoutPg(later.disks([D])[0]!, (pg) => pg > 0)];
    expect((await salvaged(disks)).volumes).toMatchObject([
      { state: 'failed', why: expect.stringContaining('PG 1') },
    ]);
    expect((await (await salvaged(disks, { haveStoppedTogether: true })).restore('main')).equals(file)).toBe(
      true,
    );
  });
});

describe('what was cut off', () => {
  it('is left out once one disk knows of the takeover', async () => {
    const rig = await begun();
    isolate(rig, A);
    rig.loses = (nodeId, method) => method === 'append' && nodeId !== A;
    await rig.attempt('main', FIRST, SECOND);
    const withGhost = rig.disks([A]);
    rig.stop(A);
    await rig.restartCompute();
    await rig.logOf('main');
    await expectFile(withGhost, SECOND);
    await expectFile([...withGhost, ...rig.disks([B])], FIRST);
    await expectFile([...withGhost, withoutPg(rig.disks([B])[0]!, () => true)], FIRST);
  });

  it('is left out if only the register has the backtrack', async () => {
    const rig = await begun();
    const { vdl: lsn } = await rig.logOf('main');
    await rig.commit('main', FIRST, SECOND);
    isolate(rig, A);
    rig.loses = (nodeId, method) => method === 'install' && nodeId === A;
    await rig.finish(rig.node.timelines.backtrack('main', { kind: 'lsn', lsn }));
    await expectFile(rig.disks([A]), FIRST);
  });

  it('does not return from a segment that has lost the manifest of a backtrack', async () => {
    const rig = await begun();
    const { vdl: lsn, volume } = await rig.logOf('main');
    await rig.commit('main', FIRST, SECOND);
    const old = rig.cluster.storage.core(A)!.segments.get(volume, PG_0)!.manifest!.bytes;
    await rig.finish(rig.node.timelines.backtrack('main', { kind: 'lsn', lsn }));
    await rig.commit('main', FIRST, near(FIRST, 2));
    await rig.pass(30_000);
    const image = withEntries(rig.imageOf(A), (key, value) =>
      key[0] === new SegmentKeys(volume, PG_0).manifest[0] ? old : value,
    );
    const { listing } = await startImage(A, image).ask({
      clusterId: '',
      listing: { afterKey: '', afterPosition: 0 },
    });
    expect(listing?.segments.map(({ isReadable }) => isReadable)).toEqual([false, false, false]);
  });

  it('does not return from a segment whose run has since been sealed', async () => {
    const rig = await begun();
    isolate(rig, A);
    rig.loses = (nodeId, method) => method === 'append' && nodeId !== A;
    await rig.attempt('main', FIRST, SECOND);
    const withGhost = rig.disks([A]);
    rig.stop(A);
    await rig.restartCompute();
    const kept = near(FIRST, 2);
    await rig.commit('main', FIRST, kept);
    rig.cluster.storage.heal();
    rig.restart(A);
    for (let opening = 0; opening < 40; opening += 1) {
      await rig.node.close('main');
      await rig.logOf('main');
      await rig.pass(opening % 8 === 0 ? 10_000 : 100);
    }
    const { volume } = await rig.logOf('main');
    expect(rig.cluster.storage.core(B)?.segments.get(volume, PG_0)?.sealedTail).toBeGreaterThan(0);
    await expectFile([...withGhost, ...rig.disks([B])], kept);
    const { volumes } = await salvaged([...withGhost, withoutPg(rig.disks([B])[0]!, (pg) => pg === 2)]);
    expect(volumes).toMatchObject([{ state: 'failed' }]);
  });
});

describe('a cluster and its copy', () => {
  async function forked() {
    const original = await begun();
    await original.finish(original.node.timelines.createSnapshot('main', 'common', null));
    const copy = await SalvageRig.start(2, original.cluster.storage.images());
    const copied = both(FIRST, 99);
    await copy.commit('main', FIRST, copied);
    await copy.pass(3_000);
    return { original, copy, copied };
  }

  it.each([
    ['has only gone on writing', false],
    ['was taken over too', true],
  ])('give two backups if the original %s', async (_, isReopened) => {
    const { original, copy, copied } = await forked();
    if (isReopened) await original.restartCompute();
    await original.commit('main', FIRST, SECOND);
    await original.commit('main', SECOND, near(SECOND, 2));
    const store = await salvaged([...original.disks([A, B, C]), ...copy.disks([D])]);
    const outcomes = store.volumes as Salvaged[];
    expect(outcomes).toMatchObject([1, 2].map(() => ({ mayLackCommits: true, snapshots: ['common'] })));
    const files = await Promise.all(outcomes.map(({ id }) => store.restore('main', id)));
    expect([near(SECOND, 2), copied].map((file) => files.some((each) => each.equals(file)))).toEqual([
      true,
      true,
    ]);
    await expect(store.restore('main')).rejects.toThrow(/several volumes/);
  });

  it.each([
    ['has written another volume', 'salvaged'],
    ['has done nothing else', 'doubtful'],
  ])('keep a volume that only the copy has dropped, if that %s', async (_, state) => {
    const original = await begun();
    await original.commit('shop', NO_FILE, FIRST);
    await original.pass(3_000);
    const copy = await SalvageRig.start(2, original.cluster.storage.images());
    if (state === 'salvaged') await copy.commit('main', FIRST, both(FIRST, 99));
    await copy.finish(copy.node.timelines.drop('shop', { force: true }));
    await copy.pass(3_000);
    for (const name of ['main', 'shop']) await original.commit(name, FIRST, SECOND);
    await original.commit('main', SECOND, near(SECOND, 2));
    await original.pass(3_000);
    const shopIn = ({ volumes }: SalvagedStore) => volumes.filter(({ name }) => name === 'shop');
    const store = await salvaged([...original.disks([A, B, C]), ...copy.disks([A, B, C])]);
    expect(shopIn(store)).toMatchObject([{ state, notes: [expect.stringContaining('copy')] }]);
    expect((await store.restore('shop')).equals(SECOND)).toBe(true);

    // A disk that has merely missed the original's own drop does not bring the volume back.
    const behind = original.disks([D]);
    await original.finish(original.node.timelines.drop('shop', { force: true }));
    await original.pass(3_000);
    const later = await salvaged([...behind, ...original.disks([A, B, C]), ...copy.disks([A, B, C])]);
    expect(shopIn(later).map((each) => each.state)).not.toContain('salvaged');
  });

  it("give the original's rows if only its register has the copy's manifest", async () => {
    const { original, copy } = await forked();
    await original.commit('main', FIRST, SECOND);
    await original.commit('main', SECOND, near(SECOND, 2));
    await expectFile([...original.disks([A]), withoutPg(copy.disks([B])[0]!, () => true)], near(SECOND, 2));
  });

  it('give no clone whose branch point is in both', async () => {
    const { original, copy } = await forked();
    await original.restartCompute();
    await original.commit('main', FIRST, SECOND);
    await original.finish(original.node.timelines.clone({ name: 'main', pointInTime: null }, 'branch'));
    const { volumes } = await salvaged([...original.disks([A]), ...copy.disks([B])]);
    expect(volumes[0]).toMatchObject({
      name: 'branch',
      state: 'failed',
      why: expect.stringContaining('two histories'),
    });
  });

  it('give no snapshot of one that lies inside a commit of the other', async () => {
    const { original, copy, copied } = await forked();
    await copy.finish(copy.node.timelines.createSnapshot('main', 'foreign', null));
    await copy.commit('main', copied, near(copied, 3));
    await original.restartCompute();
    const grown = afterSql(FIRST, 'INSERT INTO near VALUES (zeroblob(30000))');
    await original.commit('main', FIRST, grown);
    const disks = [...original.disks([A]), withoutPg(copy.disks([B])[0]!, () => true)];
    await expectFile(disks, grown, { snapshots: ['common'], lostSnapshots: ['foreign'] });
  });
});

describe('damage', () => {
  /** Flips a bit in every stored version of the page. */
  async function damaged(rig: SalvageRig, nodeId: NodeId, page: number) {
    const { gte, lt } = new SegmentKeys((await rig.logOf('main')).volume, PG_0).pagesBetween(
      toPageNumber(page),
      toPageNumber(page),
    );
    const isOfPage = (key: Uint8Array) => Buffer.compare(key, gte) >= 0 && Buffer.compare(key, lt) < 0;
    const flipped = (value: Uint8Array) =>
      value.map((byte, at) => (at === value.length - 1 ? byte ^ 1 : byte));
    return startImage(
      nodeId,
      withEntries(rig.imageOf(nodeId), (key, value) => (isOfPage(key) ? flipped(value) : value)),
    );
  }

  it('is read around page by page, and is not recorded on the disks', async () => {
    const rig = await begun();
    await rig.pass(30_000);
    const disks = [await damaged(rig, A, 2), await damaged(rig, B, 3)];
    await expectFile(disks, FIRST);
    expect(disks.flatMap(({ writes }) => writes)).toEqual([]);
  });

  it('on the only current disk leads to the state of an older one', async () => {
    const rig = await begun();
    const old = rig.disks([B]);
    await rig.commit('main', FIRST, SECOND);
    await rig.pass(30_000);
    await expectFile([await damaged(rig, A, 2), ...old], FIRST, { mayLackCommits: true });
  });

  it('on every disk fails the volume, which the store still lists', async () => {
    const rig = await begun();
    await rig.pass(30_000);
    const store = await salvaged([await damaged(rig, A, 2)]);
    expect(store.volumes).toMatchObject([{ state: 'failed', why: expect.stringContaining('page 2') }]);
    await expect(store.restore('main')).rejects.toThrow(/no complete base copy/);
    await expect(requireEmpty(store.archive)).rejects.toThrow(/already has backups/);
  });

  it('does not make a state out of collected history', async () => {
    const rig = await begun();
    await rig.finish(rig.node.timelines.setWindow('main', 0));
    const old = withoutPg(rig.disks([B])[0]!, (pg) => pg === 0);
    let file = FIRST;
    for (let n = 1; n <= 3; n += 1) {
      const next = afterSql(file, `UPDATE near SET n = randomblob(4000); UPDATE far SET n = ${n}`);
      await rig.commit('main', file, next);
      file = next;
    }
    await rig.pass(120_000);
    const [disk] = rig.disks([A]);
    const { volume } = await rig.logOf('main');
    const { runs } = (await rig.logOf('main')).past.manifest;
    const layer = { volume, run: runs[0]!.id, lsn: FIRST.length / 4_096, requiredScl: 0 } as never;
    const reply = await disk!.ask({
      clusterId: '',
      read: { pg: PG_0, layers: [layer], pages: [toPageNumber(2)] },
    });
    expect(reply.refusal?.code).toBe('GONE');
    expect((await salvaged([withoutPg(disk!, (pg) => pg > 0), old])).volumes).toMatchObject([
      { state: 'failed' },
    ]);
  });

  it('leads to the newest snapshot if the disk lacks the only state that has not expired', async () => {
    const rig = await begun();
    await rig.finish(rig.node.timelines.createSnapshot('main', 'kept', null));
    await rig.finish(rig.node.timelines.setWindow('main', 0));
    await rig.commit('main', FIRST, SECOND);
    await rig.pass(45_000);
    isolate(rig, A);
    rig.loses = (nodeId, method, { pg }) => method === 'append' && nodeId === A && pg === 2;
    await rig.commit('main', SECOND, both(SECOND, 2));
    await rig.pass(45_000);
    await expectFile(rig.disks([A]), FIRST, { mayLackCommits: true, snapshots: ['kept'] });
  });

  it('does not make a state out of a segment that has only a part of its pages', async () => {
    const rig = await begun();
    const { volume } = await rig.logOf('main');
    const [disk] = rig.disks([A]);
    disk!.storage.core(A)!.segments.get(volume, PG_0)!.hydrate('again');
    expect((await salvaged([disk!])).volumes).toMatchObject([{ state: 'failed' }]);
  });
});

describe('the report', () => {
  it('does not present the empty state of a volume that has been written', async () => {
    const rig = await SalvageRig.start();
    await rig.logOf('main');
    await rig.pass(1_000);
    isolate(rig, A);
    rig.loses = (nodeId, method) => method === 'append' && nodeId === A;
    await rig.commit('main', NO_FILE, FIRST);
    await rig.finish(rig.node.timelines.createSnapshot('main', 'written', null));
    for (const disk of [...rig.disks([A]), withoutPg(rig.disks([B])[0]!, () => true)])
      expect((await salvaged([disk])).volumes).toMatchObject([{ state: 'failed' }]);
  });

  it('promises every commit only from three intact disks that have all that is known', async () => {
    const rig = await begun();
    const old = rig.disks([B, C, D]);
    await expectFile(old, FIRST, { mayLackCommits: false });
    await expectFile(old.slice(1), FIRST, { mayLackCommits: true });
    await expectFile([...old.slice(1), ...rig.disks([C])], FIRST, { mayLackCommits: true });
    await rig.commit('main', FIRST, SECOND);
    await rig.commit('main', SECOND, near(SECOND, 2));
    await expectFile([...old, ...rig.disks([A])], near(SECOND, 2), { mayLackCommits: true });
    for (const segment of old[0]!.storage.core(B)!.segments.all()) segment.markSuspect();
    await expectFile(old, FIRST, { mayLackCommits: true });
  });

  it('has a volume that was never written, and a clone of a dropped parent that was never opened', async () => {
    const rig = await begun();
    await rig.finish(rig.node.catalog.ensure('empty'));
    await rig.finish(rig.node.timelines.clone({ name: 'main', pointInTime: null }, 'heir'));
    await rig.commit('main', FIRST, SECOND);
    await rig.finish(rig.node.timelines.drop('main', { force: true }));
    await rig.pass(60_000);
    const store = await salvaged(rig.disks([A, B, C]));
    expect(store.volumes).toMatchObject([
      { name: 'empty', state: 'salvaged', bytes: 0, mayLackCommits: false },
      { name: 'heir', state: 'salvaged', mayLackCommits: false },
      { name: 'main', state: 'dropped' },
    ]);
    expect((await store.restore('heir')).equals(FIRST)).toBe(true);
    expect(await store.restore('empty')).toHaveLength(0);
  });
});

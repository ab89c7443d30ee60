/** The core's rules for rows, and those of the intake before it. They run in a unit test, and as the arena of their mutants. */
import assert from 'node:assert/strict';
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { type Lsn, NO_LSN, type NodeId, type PageNumber, type VolumeId } from '../../../src/log/lsn.ts';
import { PageBatches } from '../../../compute-node/bulk-load/page-batches.ts';
import { parseKey, parsePageKey } from '../../../storage-node/core/api/keys.ts';
import { isRecordEntry } from '../../../storage-node/core/api/rows.ts';
import { ExtentIntake } from '../../../storage-node/driver/extent-intake.ts';
import { ExtentRig, PG, settle, span, VOLUME } from './extent-rig.ts';
import { type ClusterOptions, StorageCluster, TEST_CLUSTER, TEST_NODES } from './storage-cluster.ts';
import { type TestRecord, TestVolume } from './storage-volume.ts';

const PAGES = span(1, 20);
const NODE = TEST_NODES[0]?.nodeId as NodeId;
const LIMITS = { roundAgeMs: 50, cacheFromRecords: 1, collectIntervalMs: 100 };

function bulkCommit(volume: TestVolume, fill: number, image: boolean): TestRecord[] {
  return PAGES.map((page) => volume.write(page, fill, { image, isCpl: page === PAGES.length }));
}

function opened(options: ClusterOptions = {}) {
  const cluster = new StorageCluster({ limits: LIMITS, ...options });
  const volume = new TestVolume(VOLUME, { pgPages: 64 });
  for (const node of cluster.nodeIds) cluster.ask(node, 'install', volume.install());
  const commit = (records: readonly TestRecord[]): void => {
    for (const node of cluster.nodeIds)
      cluster.ask(node, 'append', volume.append(records, { vdl: volume.lastLsn }));
    cluster.advance(200);
  };
  const check = (node = NODE, lsn = volume.lastLsn): void => {
    const { refusal, pages } = cluster.ask(node, 'readPages', volume.readPages(PAGES, { lsn }));
    assert.equal(refusal, null);
    for (const { page, data } of pages) {
      const expected = volume.replay({ volume: VOLUME, run: volume.headRun, lsn }, page);
      assert(expected !== null && Buffer.from(expected).equals(data), `page ${page} is wrong`);
    }
  };
  const stored = (node = NODE) =>
    [...cluster.disk(node).entries()].filter(([key]) => parseKey(key)?.kind === 'page');
  return { cluster, volume, commit, check, stored };
}

function bulkLoad() {
  const cluster = new StorageCluster();
  const of = { clusterId: TEST_CLUSTER, volume: VOLUME, pg: PG, epoch: { number: 1, writerId: 'filler' } };
  cluster.ask(NODE, 'beginBulkLoad', of);
  const batches = new PageBatches(of, nodeCrc32);
  const [batch] = batches.of(1 as PageNumber, new Uint8Array(PAGES.length * PAGE_SIZE_BYTES).fill(7));
  const [stretch] = batches.unchecked;
  assert(batch !== undefined && stretch !== undefined);
  const { digest, ...range } = stretch;
  return {
    block: batch.rows,
    send: (rows: Uint8Array) => cluster.ask(NODE, 'loadPages', { ...of, rows }).refusal?.code,
    isWhole: () =>
      cluster.ask(NODE, 'checkBulkLoad', {
        ...of,
        ...range,
        isOfRows: true,
        committedAtMicros: 1,
        isEarly: true,
      }).digest === digest,
  };
}

export const ROW_CASES: Readonly<Record<string, () => void | Promise<void>>> = {
  'makes rows of a bulk write': () => {
    const { volume, commit, check, stored } = opened();
    commit(bulkCommit(volume, 1, true));
    commit([volume.write(1, 2)]);
    check();
    assert.equal(stored().filter(([, value]) => isRecordEntry(value)).length, PAGES.length);
  },

  'reads every point of a history in which rows and small commits alternate': () => {
    const { cluster, volume, commit, check } = opened();
    const points: Lsn[] = [];
    for (let turn = 0; turn < 6; turn += 1) {
      commit(bulkCommit(volume, turn, turn % 3 === 0));
      check();
      points.push(volume.lastLsn);
      commit(PAGES.slice(0, 5).map((page) => volume.write(page, 50 + turn)));
      check();
      // After a restart, the heads of the pages come from the store.
      if (turn % 2 === 1) cluster.restart(NODE);
      cluster.advance(3_000);
    }
    for (const lsn of points) check(NODE, lsn);
  },

  'collects the history under rows': () => {
    const { cluster, volume, commit, check, stored } = opened();
    // The first pass sweeps all pages, and the second has only the marks. The image under the GC horizon's own record stays.
    for (const fill of [1, 2]) {
      commit(bulkCommit(volume, fill, true));
      for (const node of cluster.nodeIds)
        cluster.ask(node, 'install', volume.install(0, volume.retention(volume.lastLsn)));
      cluster.advance(5_000);
    }
    for (const node of cluster.nodeIds) {
      assert.deepEqual(
        stored(node).map(([key]) => parsePageKey(key).lsn),
        span(20, 21),
      );
      check(node);
    }
  },

  'scans no damaged row': () => {
    const { cluster, volume, commit, stored } = opened();
    commit(bulkCommit(volume, 1, true));
    stored()[3]?.[1].fill(0, 100, 101);
    const reply = cluster.ask(NODE, 'readPages', volume.readPages(PAGES, { lsn: volume.lastLsn }));
    assert.equal(reply.refusal?.code, 'CORRUPT');
  },

  'scans no row that a backtrack has rewound': () => {
    const { cluster, volume, commit, check } = opened();
    commit(bulkCommit(volume, 1, true));
    const before = { run: volume.headRun, lsn: volume.lastLsn };
    commit(bulkCommit(volume, 2, true));
    volume.takeOver('later', volume.lastLsn, before);
    for (const node of cluster.nodeIds) cluster.ask(node, 'install', volume.install());
    commit([volume.write(PAGES.length + 1, 3, { image: true })]);
    check();
  },

  'sends no damaged row to a peer': () => {
    const { cluster, volume, commit, stored } = opened();
    commit(bulkCommit(volume, 1, true));
    stored()[3]?.[1].fill(0, 100, 101);
    const all = {
      throughLsn: NO_LSN,
      atLeastLsn: NO_LSN,
      firstPage: 0,
      lastPage: 0,
      cursor: null,
      maxBytes: 900_000,
    };
    const reply = cluster.ask(NODE, 'pullPages', { clusterId: TEST_CLUSTER, volume: VOLUME, pg: PG, ...all });
    assert.equal(reply.refusal?.code, 'CORRUPT');
  },

  'takes no damaged block in a bulk load, and shows which rows it has': () => {
    const { block, send, isWhole } = bulkLoad();
    assert.deepEqual([send(block.with(-1, 255)), isWhole()], ['CORRUPT', false]);
    assert.deepEqual([send(block), isWhole()], [undefined, true]);
  },

  'delays only the volume whose extent is being written, and keeps its order': async () => {
    const rig = await new ExtentRig().start();
    const intake = new ExtentIntake({
      extents: rig.extents,
      limits: { bulkRecords: 16 },
      mayWrite: () => true,
      onFatal: assert.fail,
    });
    const volume = new TestVolume(VOLUME, { pgPages: 64 });
    const [bulk, small] = [
      volume.boxcar(bulkCommit(volume, 1, true)),
      volume.boxcar([volume.write(1, 2, { image: true })]),
    ];
    const delivered: string[] = [];
    const release = rig.hold('disk write');
    intake.offer(VOLUME, PG, [bulk], () => delivered.push('bulk'));
    intake.offer(VOLUME, PG, [small], () => delivered.push('next'));
    intake.offer('other000' as VolumeId, PG, [small], () => delivered.push('other'));
    await settle();
    assert.deepEqual([delivered, intake.queuedBytes], [['other'], bulk.length + small.length]);
    release();
    await settle();
    assert.deepEqual(
      [delivered, intake.queuedBytes, rig.fileNames.length],
      [['other', 'bulk', 'next'], 0, 1],
    );
  },
};

/**
 * Opens a volume many times, with real takeovers and storage-node cores, in virtual time and with instant
 * responses. Each opening adds a run to the manifest. The manifest must not keep growing, and written data
 * must survive.
 */
import { describe, expect, test } from 'vitest';
import { nextManifest, originManifest } from '../../../../../compute-node/cluster/manifests.ts';
import { KEPT_RUNS, withOldRunsSealed } from '../../../../../compute-node/log/take-over/seal.ts';
import {
  TakeOver,
  type TakeOverEffect,
  type TakeOverEvent,
} from '../../../../../compute-node/log/take-over/take-over.ts';
import type { TakenOver } from '../../../../../compute-node/log/take-over/taken-over.ts';
import { nodeCrc32 } from '../../../../../src/adapters/crc32.ts';
import {
  DEFAULT_WINDOW_MS,
  KIB,
  MAX_REGISTER_BYTES,
  PAGE_SIZE_BYTES,
} from '../../../../../src/base/limits.ts';
import { encodeBoxcar, recordContext, checksumRecord } from '../../../../../src/log/codec.ts';
import { type Epoch, NO_EPOCH } from '../../../../../src/log/epoch.ts';
import {
  type Lsn,
  NO_LSN,
  type NodeId,
  toLsn,
  toPageNumber,
  toPgIndex,
  type VolumeId,
} from '../../../../../src/log/lsn.ts';
import { isSealed } from '../../../../../src/log/run.ts';
import { placeOf, registerKey } from '../../../../../src/register/place.ts';
import { headRun } from '../../../../../src/timeline/visibility.ts';
import { encodeManifest } from '../../../../../src/register/manifest-codec.ts';
import {
  type ClusterValue,
  type ManifestValue,
  REGISTER_FORMAT,
} from '../../../../../src/register/values.ts';
import { StorageCluster, TEST_CLUSTER, TEST_NODES } from '../../../../support/storage/storage-cluster.ts';

const VOLUME = 'vol0000000000001' as VolumeId;
const NODE_IDS = TEST_NODES.map(({ nodeId }) => nodeId);
const PG_PAGES = 8;
const IMAGE = new Uint8Array(PAGE_SIZE_BYTES).fill(7);
/** The number of openings until written data is flushed in page form. */
const LAG = 20;
const CLUSTER: ClusterValue = {
  format: REGISTER_FORMAT,
  clusterId: TEST_CLUSTER,
  nodes: TEST_NODES,
  draining: [],
  constants: { lal: 10_000_000, leaseTermMs: 500, defaultPgPages: PG_PAGES },
};
const NAME = {
  format: REGISTER_FORMAT,
  name: 'main',
  volume: VOLUME,
  registerMembers: NODE_IDS,
  registerGeneration: 0,
} as const;

const epoch = (number: number): Epoch => ({ number, writerId: 'w' });

function origin(pgCount: number): ManifestValue {
  const made = originManifest({ volume: VOLUME, epoch: NO_EPOCH, pgPages: PG_PAGES, members: NODE_IDS });
  const pgs = Array.from({ length: pgCount }, (_, pg) => ({
    ...(made.pgs[0] as ManifestValue['pgs'][number]),
    pg: toPgIndex(pg),
  }));
  return { ...made, pgs };
}

/** Runs a takeover to completion, synchronously. */
function open(cluster: StorageCluster, number: number, pgCount: number): TakenOver {
  const core = new TakeOver({
    name: NAME,
    cluster: CLUSTER,
    epoch: epoch(number),
    origin: origin(pgCount),
    rewindTo: null,
    crc32: nodeCrc32,
    timeoutMs: 10_000,
  });
  const events: TakeOverEvent[] = [{ kind: 'start' }];
  for (;;) {
    const event = events.shift() ?? { kind: 'tick' };
    if (event.kind === 'tick') cluster.advance(50);
    const now = { monotonicMs: cluster.nowMs, wallMicros: cluster.nowMs * 1_000 };
    for (const effect of core.step(event, now) as readonly TakeOverEffect[]) {
      if (effect.kind === 'failed') throw effect.error;
      if (effect.kind === 'done') return effect.takenOver;
      const body = cluster.call(effect.node, effect.method, effect.body as never);
      events.push(
        body === null
          ? { kind: 'unanswered', token: effect.token, message: 'no answer' }
          : ({ kind: 'answered', token: effect.token, body } as TakeOverEvent),
      );
    }
  }
}

/** Writes one record to every PG. */
function write(cluster: StorageCluster, { epoch, manifest, vdl, tails }: TakenOver): void {
  for (const { pg, members } of manifest.pgs) {
    const context = recordContext(VOLUME, pg, epoch, nodeCrc32);
    const lsn = toLsn(vdl + 1 + pg);
    const isCpl = pg === manifest.pgs.length - 1;
    const change = { page: toPageNumber(pg * PG_PAGES + 1), kind: 'image', body: IMAGE } as const;
    const record = { ...change, lsn, prevLsn: tails[pg] ?? NO_LSN, isCpl, commitTimeMicros: isCpl ? lsn : 0 };
    const records = [checksumRecord(record, context, nodeCrc32)];
    const boxcar = encodeBoxcar({ volume: VOLUME, pg, birthEpoch: epoch, records }, nodeCrc32);
    const reported = { vdl: NO_LSN, tail: NO_LSN, recovery: false, configVersion: 1 };
    for (const node of members)
      cluster.ask(node, 'append', {
        clusterId: TEST_CLUSTER,
        volume: VOLUME,
        pg,
        epoch,
        boxcar,
        ...reported,
      });
  }
}

const sizeOf = (manifest: ManifestValue): number => encodeManifest(manifest).length;

describe('a manifest', () => {
  test.each([
    [20_000, 1],
    [1_500, 100],
  ])('is as small after %i openings of a volume with %i PGs as after a few', (openings, pgCount) => {
    const retention = {
      format: REGISTER_FORMAT,
      volume: VOLUME,
      floor: NO_LSN,
      windowMs: DEFAULT_WINDOW_MS,
      dropped: false,
      pins: [],
    } as const;
    let manifest = origin(pgCount);
    const lately: Lsn[] = [];
    let largest = 0;
    for (let number = 1; number <= openings; number += 1) {
      const { firstLsn } = headRun(manifest.runs);
      // Every third opening writes something, which reaches page form a few openings later.
      const vdl = toLsn(firstLsn - 1 + (number > 1 && number % 3 === 0 ? 5 : 0));
      const tails = manifest.pgs.map(() => vdl);
      lately.push(vdl);
      const sealable = lately.length > LAG ? (lately.shift() as Lsn) : NO_LSN;
      const tenure = {
        epoch: epoch(number),
        lal: 10_000_000,
        wallMicros: number * 1_000_000,
        rewindTo: null,
      };
      manifest = withOldRunsSealed(nextManifest(manifest, { vdl, tails, lastCommitTimeMicros: 0 }, tenure), {
        retention,
        keptRuns: KEPT_RUNS,
        sealableLsn: () => sealable,
      });
      if (number % 50 === 0) largest = Math.max(largest, sizeOf(manifest));
    }
    expect(largest).toBeLessThan(64 * KIB);
    expect(manifest.runs.length).toBeLessThan(2 * KEPT_RUNS + LAG + 3);
  });

  test('shrinks based on reports from real storage nodes, and a node that was down catches up fully', () => {
    const cluster = new StorageCluster({ ringEntries: 200, limits: { roundAgeMs: 100 } });
    const [away] = NODE_IDS as [NodeId];
    let opened = open(cluster, 2, 2);
    for (let number = 3; number < 60; number += 1) {
      write(cluster, opened);
      cluster.advance(150);
      opened = open(cluster, number, 2);
    }
    expect(opened.manifest.runs.length).toBeLessThan(2 * KEPT_RUNS + LAG);
    expect(opened.manifest.runs.filter(isSealed).length).toBe(1);
    // An empty disk knows nothing of any run.
    cluster.wipe(away);
    cluster.advance(20_000);
    for (const pg of [0, 1].map(toPgIndex)) {
      const segment = cluster.core(away)?.segments.get(VOLUME, pg);
      expect(segment?.quarantine).toBeNull();
      expect(segment?.scl).toBe(opened.tails[pg]);
    }
  });

  test('that the first release left near the size limit still opens', () => {
    const cluster = new StorageCluster();
    const first = open(cluster, 2, 1);
    write(cluster, first);
    cluster.advance(5_000);
    let { manifest } = open(cluster, 3, 1);
    let number = 3;
    while (sizeOf(manifest) < MAX_REGISTER_BYTES - 20 * KIB) {
      for (let i = 0; i < 200; i += 1) {
        number += 1;
        const vdl = toLsn(headRun(manifest.runs).firstLsn - 1);
        const found = { vdl, tails: first.tails.map(() => toLsn(first.vdl + 1)), lastCommitTimeMicros: 0 };
        const tenure = { epoch: epoch(number), lal: 10_000_000, wallMicros: number, rewindTo: null };
        manifest = nextManifest(manifest, found, tenure);
      }
    }
    const key = registerKey('manifest', VOLUME, placeOf(NAME));
    const value = encodeManifest(manifest);
    for (const node of NODE_IDS) {
      const accepted = { clusterId: TEST_CLUSTER, key, ballot: manifest.epoch, version: 1, value };
      expect(cluster.ask(node, 'registerAccept', accepted).accepted).toBe(true);
      const install = { clusterId: TEST_CLUSTER, volume: VOLUME, pg: toPgIndex(0), epoch: manifest.epoch };
      const retention = new Uint8Array(0);
      expect(cluster.ask(node, 'install', { ...install, manifest: value, retention }).installed).toBe(true);
    }
    cluster.advance(300);
    const opened = open(cluster, number + 1, 1);
    expect(sizeOf(opened.manifest)).toBeLessThan(64 * KIB);
    expect(opened.tails).toEqual([first.vdl + 1]);
  });
});

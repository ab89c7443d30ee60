/**
 * Tests how open points in time are reported to their volume's writer, which keeps their history while they
 * are read, but not forever.
 */
import { describe, expect, it } from 'vitest';
import type { ComputeContext } from '../../../../compute-node/timelines/context.ts';
import type { ResolvedPoint } from '../../../../compute-node/timelines/point-in-time-resolver.ts';
import { OpenPointsInTime } from '../../../../compute-node/timelines/open-points-in-time.ts';
import { OpenVolumes, type OpenVolumesOptions } from '../../../../compute-node/volumes/open.ts';
import type { OpenedVolume } from '../../../../compute-node/volumes/registry.ts';
import { originManifest } from '../../../../compute-node/cluster/manifests.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import type { Timers } from '../../../../src/env/env.ts';
import type { Lsn, NodeId, RunId, VolumeId } from '../../../../src/log/lsn.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const VOLUME = 'volume' as VolumeId;
const MINUTE_MS = 60_000;

function opened() {
  const clock = new ManualClock();
  const reported: string[] = [];
  let reportAll = (): void => {};
  let epoch: string | null = 'first epoch';
  const timers: Pick<Timers, 'every'> = {
    every: (_intervalMs, run) => {
      reportAll = run;
      return { cancel: () => {} };
    },
  };
  const past = {
    holdReadPoint: (_primary: string, lsn: Lsn, forMs: number) =>
      reported.push(`${epoch}: ${lsn} for ${Math.round(forMs / MINUTE_MS)} min`),
  };
  const engine = { status: () => ({ connections: 0, transfers: 0 }), close: async () => {} };
  const volumes = new OpenVolumes({
    maxOpenVolumes: 10,
    directory: { listing: { names: { onChange: () => {} } } },
    links: {},
    engines: { openPast: async () => engine },
    timers: { every: () => ({ cancel: () => {} }) },
    logger: silentLogger,
  } as unknown as OpenVolumesOptions);
  volumes.peek = () =>
    epoch === null ? null : Promise.resolve({ log: { past, volume: VOLUME } } as unknown as OpenedVolume);
  const context = {
    clock,
    timers,
    links: { joinRead: () => () => {} },
    volumes,
  } as unknown as ComputeContext;
  const manifest = originManifest({
    volume: VOLUME,
    epoch: { number: 2, writerId: 'w' },
    pgPages: 8,
    members: ['a', 'b', 'c', 'd', 'e', 'f'] as NodeId[],
  });
  const resolved = {
    name: 'main',
    point: { volume: VOLUME, run: 0 as RunId, lsn: 5 as Lsn },
    committedAtMicros: null,
    manifest: { ...manifest, runs: [{ ...manifest.runs[0]!, lastLsn: null }] },
    requiredScls: [5 as Lsn],
  } as unknown as ResolvedPoint;
  const pointsInTime = new OpenPointsInTime(context);
  return {
    clock,
    open: () => pointsInTime.open(resolved),
    volumes,
    takeReported: async () => {
      await new Promise((resolve) => setImmediate(resolve));
      return reported.splice(0);
    },
    flushReports: () => reportAll(),
    begin: (next: string | null) => {
      epoch = next;
    },
  };
}

describe('an open point in time', () => {
  it('is reported to the writer before it is read, again to a new epoch, and once more when it closes', async () => {
    const pointsInTime = opened();
    const { release } = await pointsInTime.open();
    expect(await pointsInTime.takeReported()).toEqual(['first epoch: 5 for 15 min']);
    pointsInTime.begin(null);
    pointsInTime.flushReports();
    expect(await pointsInTime.takeReported()).toEqual([]);
    pointsInTime.begin('second epoch');
    pointsInTime.clock.advance(5 * MINUTE_MS);
    pointsInTime.flushReports();
    expect(await pointsInTime.takeReported()).toEqual(['second epoch: 5 for 10 min']);
    release();
    await pointsInTime.volumes.endDropped({ name: 'main', volume: VOLUME });
    expect((await pointsInTime.takeReported())[0]).toMatch(/^second epoch: 5 for -/);
    pointsInTime.flushReports();
    expect(await pointsInTime.takeReported()).toEqual([]);
  });

  it('holds back the GC horizon for a limited time after each use', async () => {
    const pointsInTime = opened();
    await pointsInTime.open();
    pointsInTime.clock.advance(14 * MINUTE_MS);
    await pointsInTime.open();
    await pointsInTime.takeReported();
    pointsInTime.clock.advance(14 * MINUTE_MS);
    pointsInTime.flushReports();
    expect(await pointsInTime.takeReported()).toEqual(['first epoch: 5 for 1 min']);
    pointsInTime.clock.advance(2 * MINUTE_MS);
    pointsInTime.flushReports();
    expect(await pointsInTime.takeReported()).toEqual(['first epoch: 5 for -1 min']);
    pointsInTime.flushReports();
    expect(await pointsInTime.takeReported()).toEqual([]);
  });
});

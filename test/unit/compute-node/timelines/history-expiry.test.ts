import { describe, expect, it, vi } from 'vitest';
import type { NamedVolume } from '../../../../compute-node/cluster/io/directory.ts';
import type { ComputeContext } from '../../../../compute-node/timelines/context.ts';
import { HistoryExpiry } from '../../../../compute-node/timelines/history-expiry/history-expiry.ts';
import { TaskScheduler } from '../../../../compute-node/timelines/scheduling/scheduler.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { toLsn } from '../../../../src/log/lsn.ts';
import type { FindCommitRequest } from '../../../../src/messages/history.ts';
import { decodeRetention, encodeRetention } from '../../../../src/register/codec.ts';
import { encodeManifest } from '../../../../src/register/manifest-codec.ts';
import { TEST_NODES } from '../../../support/storage/storage-cluster.ts';
import { TestVolume } from '../../../support/storage/storage-volume.ts';

const HOUR_MS = 3_600_000;
const STARTED_MICROS = 1_700_000_000_000_000;
/** The volume has one commit per minute, the last of them when the process started. */
const VDL = 1_000;
const stampOf = (lsn: number): number => STARTED_MICROS - (VDL - lsn) * 60_000_000;

function closedVolume({ aheadMs = 0, isHeld = false, laggard = '', settled = VDL, hasSpan = false } = {}) {
  const test = new TestVolume();
  const { volume, epoch } = test;
  const base = test.manifest();
  const span = { afterLsn: toLsn(VDL), lastLsn: toLsn(2 * VDL), afterMicros: stampOf(VDL) };
  const get = vi.fn();
  const manifest = {
    ...base,
    ...(hasSpan && { span }),
    runs: base.runs.map((run) => ({ ...run, openedAtMicros: stampOf(0) })),
  };
  let retention = encodeRetention({ ...test.retention(0), windowMs: HOUR_MS });
  const reported = new Map<string, number>();
  const clientOf = (nodeId: string) => ({
    call: async (method: string, request: FindCommitRequest & { readonly retention: Uint8Array }) => {
      if (method === 'reportRetention') reported.set(nodeId, decodeRetention(request.retention).floor);
      const installedEpoch = nodeId === laggard ? { ...epoch, number: 0 } : epoch;
      const lsn = Math.min(VDL, Math.floor((request.throughMicros - stampOf(0)) / 60_000_000));
      const segments = [{ volume, vdl: settled, installedEpoch, isBase: false }];
      return { refusal: null, segments, lsn, commitTimeMicros: stampOf(lsn) };
    },
  });
  const named = {
    name: 'main',
    volume,
    registerMembers: [],
    registerGeneration: 0,
  } as unknown as NamedVolume;
  let nowMs = 0;
  let tick = (): void => {};
  const context = {
    logger: silentLogger,
    clock: { now: () => ({ monotonicMs: nowMs, wallMicros: STARTED_MICROS + (nowMs + aheadMs) * 1_000 }) },
    timers: {
      every: (_ms: number, run: () => void) => {
        tick = run;
      },
      after: () => ({ cancel: () => {} }),
    },
    clients: new Map(TEST_NODES.map(({ nodeId }) => [nodeId, clientOf(nodeId)])),
    volumes: { get, withId: () => null, isRead: () => false, findPrimary: async () => (isHeld ? {} : null) },
    directory: {
      cluster: { clusterId: 'c', nodes: TEST_NODES },
      listing: {
        refresh: async () => {},
        watch: () => new Set([volume]),
        named: () => named,
        retention: () => decodeRetention(retention),
        manifest: () => manifest,
      },
      registers: {
        readVolume: async (register: string) => ({
          content: { value: register === 'manifest' ? encodeManifest(manifest) : retention },
        }),
        changeVolume: async (
          _r: string,
          _v: string,
          _p: unknown,
          change: (bytes: Uint8Array) => Uint8Array | null,
        ) => {
          retention = change(retention) ?? retention;
          return { content: { value: retention } };
        },
      },
    },
  } as unknown as ComputeContext;
  new HistoryExpiry(context, new TaskScheduler(context));
  const floorAfter = async (minutes: number): Promise<number> => {
    nowMs = minutes * 60_000;
    tick();
    await new Promise((resolve) => setImmediate(resolve));
    return decodeRetention(retention).floor;
  };
  return { floorAfter, reported, get };
}

describe('the history of a volume that is not open', () => {
  it.each([0, 400 * 24 * HOUR_MS])('expires with its window, with the clock %d ms ahead', async (aheadMs) => {
    const { floorAfter, reported } = closedVolume({ aheadMs });
    expect(await floorAfter(1)).toBe(VDL - 60);
    expect(await floorAfter(31)).toBe(VDL - 30);
    expect(await floorAfter(61)).toBe(VDL);
    expect([...reported.values()]).toEqual(TEST_NODES.map(() => VDL));
  });

  it('never expires into a large commit that a crash left unfinished', async () => {
    const { floorAfter } = closedVolume({ settled: VDL + 500 });
    await floorAfter(1);
    expect(await floorAfter(120)).toBe(VDL);
  });

  it.each([
    [{ settled: VDL + 500 }, true],
    [{ settled: VDL + 500, isHeld: true }, false],
    [{ settled: 2 * VDL }, false],
  ])('opens the volume if only a takeover can end its large commit: %j', async (state, isOpened) => {
    const { floorAfter, get } = closedVolume({ ...state, hasSpan: true });
    await floorAfter(1);
    expect(get).not.toHaveBeenCalled();
    await floorAfter(120);
    expect(get.mock.calls.length > 0).toBe(isOpened);
  });

  it('expires with a clock that is behind once it was watched for a whole window', async () => {
    const { floorAfter } = closedVolume({ aheadMs: -400 * 24 * HOUR_MS });
    expect([await floorAfter(1), await floorAfter(58), await floorAfter(61)]).toEqual([0, 0, VDL]);
  });

  it('is left to another compute node that has opened it', async () => {
    expect(await closedVolume({ isHeld: true }).floorAfter(1)).toBe(0);
  });

  it('is not released on a storage node that lacks the newest manifest', async () => {
    const { floorAfter, reported } = closedVolume({ laggard: 'az2-a' });
    await floorAfter(1);
    expect([reported.size, reported.has('az2-a')]).toEqual([5, false]);
  });
});

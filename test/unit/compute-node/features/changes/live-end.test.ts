/** How the streams of a volume follow its durable end, with scripted primaries and a fake clock. */
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import {
  LiveEnd,
  type LiveEndContext,
  OUTAGE_TIMEOUT_MS,
} from '../../../../../compute-node/features/changes/live-end.ts';
import type { DurableEnd } from '../../../../../compute-node/log/read/durable-end.ts';
import { nodeTimers } from '../../../../../src/adapters/timers.ts';
import { type ErrorCode, TidemarkError } from '../../../../../src/base/errors.ts';
import type { Lsn } from '../../../../../src/log/lsn.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const manifestOf = (volume: string) => ({ volume, pgPages: 8, pgs: [{ pg: 0 }, { pg: 1 }] });
const settle = (): Promise<unknown> => vi.advanceTimersByTimeAsync(1_000);

/** One epoch of a volume. It serves both as the primary's own log and as a feed to another node. */
class Primary {
  vdl: number;
  /** The LSN at which the streams hold back the GC horizon. */
  heldLsn: number | null = null;
  end = (): void => {};
  readonly past;
  #announce = (_firstLsn: number, _pages: readonly number[]): void => {};

  constructor(vdl: number, volume = 'v') {
    this.vdl = vdl;
    this.past = {
      manifest: manifestOf(volume),
      requiredScl: (_pg: number, lsn: number) => lsn,
      holdReadPoint: (_holder: string, lsn: number, forMs: number) => {
        this.heldLsn = forMs > 0 ? lsn : this.vdl;
      },
    };
  }

  commit(...pages: number[]): void {
    this.vdl += pages.length;
    this.#announce(this.vdl - pages.length + 1, pages);
  }

  onVdl(listener: () => void): () => void {
    this.#announce = listener;
    return () => {};
  }

  onEnded(listener: () => void): () => void {
    this.end = listener;
    return () => {};
  }

  follow(_name: string, listener: Record<'onBegin' | 'onChanged' | 'onEnd', (message: object) => void>) {
    this.#announce = (firstLsn, pages) => listener.onChanged({ firstLsn, pages });
    this.end = () => listener.onEnd(new TidemarkError('DEPOSED', 'another node took over'));
    const { vdl, past } = this;
    queueMicrotask(() => listener.onBegin({ manifest: past.manifest, vdl, requiredScls: [vdl, vdl] }));
    return { end: () => {}, reportReadPoint: (lsn: number) => past.holdReadPoint('feed', lsn, 1) };
  }
}

async function following(isHere: boolean) {
  const state = {
    primary: new Primary(10),
    refusal: null as ErrorCode | null,
    isKeptOpen: false,
    isFrozen: false,
    wakeUps: 0,
  };
  const context = {
    names: {
      confirm: async () => {
        if (state.isFrozen) throw new TidemarkError('DEPOSED', 'the volume is being switched');
      },
      wasSwitched: async () => false,
    },
    volumes: {
      peek: async () => ({ log: state.primary }),
      keepOpen: (_name: string, work: () => Promise<void>) => {
        state.isKeptOpen = true;
        return work().finally(() => {
          state.isKeptOpen = false;
        });
      },
    },
    locator: {
      connect: async () => {
        if (state.refusal !== null) throw new TidemarkError(state.refusal, 'the volume cannot be opened');
        return { connection: { close: async () => {} }, isHere };
      },
      primaryOf: () => ({}),
      hasMoved: () => {},
    },
    peers: { to: async () => state.primary },
    clock: { now: () => ({ monotonicMs: Date.now() }) },
    timers: nodeTimers,
  } as unknown as LiveEndContext;
  const known = { manifest: manifestOf('v'), lsn: 10, requiredScls: [10, 10] } as unknown as DurableEnd;
  const end = new LiveEnd(context, 'main', known);
  onTestFinished(() => end.close());
  const onAdvance = (): void => {
    state.wakeUps += 1;
  };
  end.watchers.add({ onAdvance, heldLsn: () => null });
  await settle();
  const replacePrimary = (next: Primary): Promise<unknown> => {
    state.primary.end();
    state.primary = next;
    return settle();
  };
  return { end, state, replacePrimary };
}

const PLACES = [
  ['at the primary', true],
  ['at another node', false],
] as const;

test.each(PLACES)('%s, the end is VDL, also after a failover, and never moves back', async (_, isHere) => {
  const { end, state, replacePrimary } = await following(isHere);
  state.wakeUps = 0;
  state.primary.commit(1, 9);
  expect([end.current.lsn, state.wakeUps]).toEqual([12, 1]);
  await replacePrimary(new Primary(11));
  expect(end.current.lsn).toBe(12);
  await replacePrimary(new Primary(1_000));
  state.primary.commit(1);
  expect([end.current.lsn, end.failure]).toEqual([1_001, null]);
});

test('a feed determines which records each PG must have', async () => {
  const { end, state } = await following(false);
  state.primary.commit(12, 2, 3);
  expect(end.current.requiredScls).toEqual([13, 11]);
});

test.each(PLACES)('%s, the GC horizon is held for the oldest stream that advances', async (_, isHere) => {
  const { end, state, replacePrimary } = await following(isHere);
  const held: (number | null)[] = [7, 4];
  for (const index of held.keys())
    end.watchers.add({ onAdvance: () => {}, heldLsn: () => held[index] as Lsn | null });
  await replacePrimary(new Primary(20));
  expect(state.primary.heldLsn).toBe(4);
  for (const [index, expected] of [
    [1, 7],
    [0, 20],
  ] as const) {
    held[index] = null;
    await vi.advanceTimersByTimeAsync(5_000);
    expect(state.primary.heldLsn).toBe(expected);
  }
});

test.each(PLACES)('%s, another volume of the same name is never followed', async (_, isHere) => {
  const { end, replacePrimary } = await following(isHere);
  await replacePrimary(new Primary(50, 'other'));
  expect(end.failure).toMatchObject({ code: 'VOLUME_DROPPED' });
  expect(end.current.lsn).toBe(10);
});

test.each(PLACES)(
  '%s, the end of a frozen volume counts only if its switch is given up',
  async (_, isHere) => {
    const { end, state, replacePrimary } = await following(isHere);
    state.isFrozen = true;
    await replacePrimary(new Primary(50));
    expect([end.current.lsn, end.failure]).toEqual([10, null]);
    state.isFrozen = false;
    await replacePrimary(new Primary(90));
    expect(end.current.lsn).toBe(90);
  },
);

test.each(['UNAVAILABLE', 'NO_QUORUM', 'DATA_AT_RISK'] as const)(
  '%s is a pause, unless it lasts',
  async (code) => {
    const { end, state, replacePrimary } = await following(true);
    state.refusal = code;
    await replacePrimary(new Primary(20));
    state.refusal = null;
    await settle();
    expect([end.current.lsn, end.failure]).toEqual([20, null]);
    state.refusal = code;
    await replacePrimary(new Primary(30));
    await vi.advanceTimersByTimeAsync(OUTAGE_TIMEOUT_MS);
    expect(end.failure).toMatchObject({ code });
  },
);

test('the volume stays open until the last stream ends', async () => {
  const { end, state } = await following(true);
  expect(state.isKeptOpen).toBe(true);
  end.close();
  await settle();
  expect(state.isKeptOpen).toBe(false);
});

/** A compute node keeps the cluster's time, whatever its own clock or one zone's shows. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { longestElapsedMs, readClocks } from '../../../../compute-node/cluster/clock-readings.ts';
import { ComputeNodes } from '../../../../compute-node/cluster/io/compute-nodes.ts';
import type { NamedVolume } from '../../../../compute-node/cluster/io/directory.ts';
import type { Registers, StorageNodeClients } from '../../../../compute-node/cluster/io/registers.ts';
import { ClusterClock } from '../../../../compute-node/cluster/io/time/cluster-clock.ts';
import { expiryAfter } from '../../../../compute-node/timelines/clone-expiry.ts';
import type { ComputeContext } from '../../../../compute-node/timelines/context.ts';
import { type Logger, silentLogger } from '../../../../src/adapters/logger.ts';
import { nodeTimers as timers } from '../../../../src/adapters/timers.ts';
import type { Clock } from '../../../../src/env/env.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';

const DAY_MS = 86_400_000;
const START_MS = 20_000 * DAY_MS;
const voters = ['a', 'b', 'c', 'd', 'e', 'f'] as NodeId[];

/** A storage node's offset in milliseconds. An old release tells no time. */
type StorageClock = number | 'down' | 'hung' | 'old';

beforeEach(() => void vi.useFakeTimers({ now: START_MS }));
afterEach(() => void vi.useRealTimers());

/** `Date.now()` is the true time. */
function start(aheadMs: number, storage: StorageClock[] = [0, 0, 0, 0, 0, 0]) {
  const state = { aheadMs, storage, suspendedMs: 0, delayMs: 0 };
  const machine: Clock = {
    now: () => ({
      monotonicMs: Date.now() - START_MS - state.suspendedMs,
      wallMicros: (Date.now() + state.aheadMs) * 1_000,
    }),
    uptimeMs: () => Date.now() - START_MS,
  };
  const respond = async (told: StorageClock = 'down') => {
    if (told === 'down') throw new Error('unreachable');
    if (told === 'hung') return new Promise(() => {});
    const nowMicros = told === 'old' ? 0 : (Date.now() + told) * 1_000;
    if (state.delayMs > 0) await new Promise((resolve) => setTimeout(resolve, state.delayMs));
    return { refusal: null, nowMicros };
  };
  const clients = new Map(
    voters.map((node, i) => [node, { call: () => respond(state.storage[i]) }]),
  ) as unknown as StorageNodeClients;
  const logged: string[] = [];
  const logger: Logger = { ...silentLogger, log: (_level, message) => void logged.push(message) };
  const clock = new ClusterClock({ machine, computeId: 'c1', clients, voters, timers, logger });
  return { state, machine, clients, clock, logged, errorMs: () => clock.nowMs() - Date.now() };
}

it.each<[string, number, StorageClock[]]>([
  ['its clock ahead', DAY_MS, [0, 0, 0, 0, 0, 0]],
  ['its clock behind, and a zone that hangs', -DAY_MS, ['hung', 'hung', 0, 0, 0, 0]],
  ['the wrong clock of the zone that responds first', DAY_MS, [DAY_MS, DAY_MS, 0, 0, 0, 0]],
  ['a tie with a zone that is ahead', 0, [DAY_MS, DAY_MS, 0, 0, 'down', 'down']],
  ['a tie with a zone that is behind', 0, [-DAY_MS, -DAY_MS, 0, 0, 'down', 'down']],
  ['too few nodes that tell their time', 0, [DAY_MS, DAY_MS, 0, 'old', 'old', 'old']],
])('starts at the true time with %s', async (_, aheadMs, storage) => {
  const { clock, errorMs } = start(aheadMs, storage);
  await clock.confirm();
  expect(errorMs()).toBe(0);
});

it('does not start without four responses', async () => {
  const { clock } = start(DAY_MS, [0, 0, 0, 'down', 'down', 'down']);
  await expect(clock.confirm()).rejects.toMatchObject({ code: 'NO_QUORUM' });
});

it('keeps a clock that is nearly right, however slow the responses are', async () => {
  const { state, errorMs, logged } = start(900);
  state.delayMs = 1_900;
  await vi.advanceTimersByTimeAsync(40_000);
  expect([errorMs(), logged]).toEqual([900, []]);
});

it('ignores a jump of its own clock at once, but shows it to leases', async () => {
  const { clock, state, errorMs } = start(0);
  await clock.confirm();
  const before = clock.now();
  state.aheadMs = DAY_MS;
  expect(errorMs()).toBe(0);
  expect(readClocks(clock).wallMs).toBe(START_MS + DAY_MS);
  expect(longestElapsedMs(before, clock.now())).toBe(DAY_MS);
});

it('follows a jump of all clocks without waiting for the next measurement', async () => {
  const { clock, state, errorMs, logged } = start(0);
  await vi.advanceTimersByTimeAsync(1);
  state.aheadMs = DAY_MS;
  state.storage.fill(DAY_MS);
  state.delayMs = 1_900;
  clock.now();
  await vi.advanceTimersByTimeAsync(2_000);
  expect([errorMs(), logged]).toEqual([DAY_MS, []]);
});

it('counts the time for which the machine was suspended', async () => {
  const { clock, state, errorMs } = start(DAY_MS);
  await clock.confirm();
  vi.setSystemTime(START_MS + 60_000);
  state.suspendedMs = 60_000;
  expect(errorMs()).toBe(0);
});

it('logs each wrong clock once, and its correction', async () => {
  const { clock, state, logged } = start(600_000, [0, 0, 0, 0, 0, -400 * DAY_MS]);
  await vi.advanceTimersByTimeAsync(60_000);
  expect(clock.offsets.map(({ offsetMs }) => offsetMs)).toEqual([600_000, 0, 0, 0, 0, 0, -400 * DAY_MS]);
  state.storage.fill(0);
  await vi.advanceTimersByTimeAsync(60_000);
  expect(logged).toEqual([
    "the clock of compute node c1 is 10.0 minutes ahead of the cluster's time",
    "the clock of storage node f is 400.0 days behind the cluster's time",
    'the clock of storage node f is right again',
  ]);
});

it('gives a clone its whole lifetime while one zone is behind and another is down', async () => {
  const { clock, clients } = start(0, [-DAY_MS, -DAY_MS, 0, 0, 'down', 'down']);
  const context = { clock, clients, timers } as unknown as ComputeContext;
  const named = { registerMembers: voters } as unknown as NamedVolume;
  expect(await expiryAfter(context, named, 5)).toBe((START_MS + 5) * 1_000);
});

it('lists compute nodes with different clocks, and forgets an entry from the future', async () => {
  let value: Uint8Array | null = null;
  const registers = {
    read: async () => ({ value }),
    change: async (...[, , change]: Parameters<Registers['change']>) => {
      value = change(value);
    },
  } as unknown as Registers;
  const enter = async (url: string, clock: Clock, every = timers.every): Promise<ComputeNodes> => {
    await vi.advanceTimersByTimeAsync(1);
    const self = { incarnation: url, url, label: null };
    const nodes = new ComputeNodes({
      self,
      registers,
      members: voters,
      storageStart: { before: async () => 0 },
      isReporting: () => false,
      clock,
      timers: { ...timers, every },
      logger: silentLogger,
    });
    await nodes.enter();
    return nodes;
  };
  await enter('crashed', start(DAY_MS).machine, () => ({ cancel: () => {} }));
  await enter('right', start(0).clock);
  const ahead = await enter('ahead', start(600_000).clock);
  expect(await ahead.others()).toMatchObject([{ url: 'crashed' }, { url: 'right' }]);
  await vi.advanceTimersByTimeAsync(360_000);
  expect(await ahead.others()).toMatchObject([{ url: 'right' }]);
});

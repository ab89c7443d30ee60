import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { Trains } from '../../../../../compute-node/cluster/io/trains.ts';
import { nodeClock } from '../../../../../src/adapters/clock.ts';
import { nodeTimers } from '../../../../../src/adapters/timers.ts';
import type { Lsn, NodeId, VolumeId } from '../../../../../src/log/lsn.ts';
import type { AppendRequest } from '../../../../../src/messages/log.ts';

const NODE = 'az1-a' as NodeId;
let trains: Trains;
let sent: string;
let lsn: number;

beforeEach(() => {
  vi.useFakeTimers({
    toFake: ['setTimeout', 'clearTimeout', 'setImmediate', 'clearImmediate', 'performance'],
  });
  sent = '';
  lsn = 0;
  const send = (_: NodeId, { volume }: AppendRequest) => {
    sent += volume;
  };
  trains = new Trains({ send, onDeparture: () => {}, clock: nodeClock, timers: nodeTimers });
});
afterEach(() => void vi.useRealTimers());

/** Each letter is a volume. */
function commit(volumes: string, bytes = 100) {
  for (const volume of volumes)
    trains.add(NODE, { volume, boxcar: new Uint8Array(bytes) } as AppendRequest, ++lsn as Lsn);
}

function sentWithin(ms: number) {
  vi.advanceTimersByTime(ms);
  const volumes = sent;
  sent = '';
  return volumes;
}

const acknowledge = (volume: string) => trains.onDurable(volume as VolumeId, lsn as Lsn);

/** The quickest train takes 2 ms, and the following ones `ms`. */
function runTrains(ms: number) {
  for (let train = 0; train < 40; train += 1) {
    commit('abcdefgh');
    sentWithin(train === 0 ? 2 : ms);
    acknowledge('h');
  }
  sentWithin(100);
}

it('sends the appends of a lone volume at once', () => {
  commit('aaa');
  expect(sent).toBe('aaa');
});

it('does not wait for a train that is slow only because of the distance', () => {
  runTrains(2);
  for (const volumes of ['abcdefgh', 'i', 'j']) {
    commit(volumes);
    expect(sentWithin(0)).toBe(volumes);
  }
});

it('does not make a few volumes wait', () => {
  runTrains(15);
  for (const volume of 'abcd') {
    commit(volume);
    expect(sentWithin(0)).toBe(volume);
  }
});

it('waits for the previous train and its clients while trains queue', () => {
  runTrains(15);
  commit('abcdef');
  expect(sentWithin(0)).toBe('abcdef');
  commit('g');
  expect(sentWithin(15)).toBe('');
  acknowledge('a');
  commit('abc');
  expect(sentWithin(2)).toBe('');
  commit('def');
  expect(sentWithin(0)).toBe('gabcdef');
});

it('waits only briefly for a train that gets no quorum', () => {
  runTrains(15);
  commit('abcdef');
  sentWithin(0);
  commit('g');
  expect(sentWithin(3 * 15)).toBe('g');
});

it('keeps the order when a large boxcar leaves at once', () => {
  commit('abc');
  commit('d', 100_000);
  expect(sent).toBe('abcd');
});

it('discards what waits for a stream that has ended', () => {
  runTrains(2);
  commit('ab');
  trains.onDown(NODE);
  expect(sentWithin(100)).toBe('');
});

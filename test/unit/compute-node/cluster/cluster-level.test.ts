import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { ClusterLevel, type ClusterLevelOptions } from '../../../../compute-node/cluster/io/cluster-level.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { OLDEST_PEER_LEVEL } from '../../../../src/level/levels.ts';
import { ProcessLevel } from '../../../../src/level/process-level.ts';
import { decodeLevel, encodeLevel } from '../../../../src/register/codec.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** Returns the report on a cluster whose only storage node is unreachable for the first `failures` calls. */
async function reportAfter(failures: number) {
  let calls = 0;
  const call = async () => {
    if (calls++ < failures) throw new TidemarkError('UNAVAILABLE', 'not connected');
    return { refusal: null, version: '1', highestLevel: 5, olderProcesses: [] };
  };
  const value = { nodes: [{ nodeId: 'a' }], draining: [] };
  const options = {
    level: { inForce: 4, highest: 5 },
    clients: new Map([['a', { call }]]),
    view: { value, refresh: async () => value },
    timers: nodeTimers,
  };
  const report = new ClusterLevel(options as unknown as ClusterLevelOptions).report();
  await vi.runAllTimersAsync();
  return report;
}

it('waits for the connection to a storage node that has just restarted', async () => {
  expect(await reportAfter(10)).toMatchObject({ possible: 5, hindrances: [] });
});

it('reports a storage node that stays unreachable', async () => {
  expect(await reportAfter(Number.POSITIVE_INFINITY)).toMatchObject({
    possible: 4,
    hindrances: ['storage node a does not respond'],
  });
});

/** Returns the register's level after a start that found `stored` in it. */
async function levelAfterStart(stored: number | null, isWritable = true): Promise<number | null> {
  let value = stored === null ? null : encodeLevel(stored);
  const registers = {
    read: async () => ({ value }),
    change: async (
      _key: string,
      _members: unknown,
      next: (bytes: Uint8Array | null) => Uint8Array | null,
    ) => {
      if (!isWritable) throw new TidemarkError('DISK_FULL', 'the disks are full');
      value = next(value) ?? value;
      return { content: { value } };
    },
  };
  const options = { level: new ProcessLevel({ who: 'compute node' }), registers, logger: silentLogger };
  await new ClusterLevel(options as unknown as ClusterLevelOptions).recordLowest();
  return value && decodeLevel(value);
}

it.each([null, 3, OLDEST_PEER_LEVEL - 1])('records the lowest level over %s', async (stored) => {
  expect(await levelAfterStart(stored)).toBe(OLDEST_PEER_LEVEL);
});

it('keeps a higher level, and starts even if it cannot record the lowest', async () => {
  expect(await levelAfterStart(OLDEST_PEER_LEVEL + 1)).toBe(OLDEST_PEER_LEVEL + 1);
  expect(await levelAfterStart(3, false)).toBe(3);
});

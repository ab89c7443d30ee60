import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { ClusterLevel, type ClusterLevelOptions } from '../../../../compute-node/cluster/io/cluster-level.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';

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

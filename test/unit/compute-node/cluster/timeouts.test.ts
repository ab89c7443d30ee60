import { afterEach, expect, it, vi } from 'vitest';
import { openDirectory } from '../../../../compute-node/cluster/io/directory.ts';
import { withinDeadline } from '../../../../compute-node/cluster/io/pause.ts';
import { readStorageTime } from '../../../../compute-node/cluster/io/time/storage-times.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import { within } from '../../../../src/adapters/within.ts';
import { scaledDeadlines } from '../../../../src/base/deadlines.ts';
import { common } from '../../../support/features/global/memory-regions.ts';
import { MemoryTransport } from '../../../support/log/writer-memory-transport.ts';
import { TEST_NODES } from '../../../support/storage/storage-cluster.ts';

const timersWith = (factor: number) => ({ ...nodeTimers, deadlines: scaledDeadlines(factor) });

afterEach(() => void vi.useRealTimers());

it('leaves no timer behind, and applies the deadline factor only to a deadline', async () => {
  vi.useFakeTimers();
  const timers = timersWith(4);
  expect(await within(timers, 100, Promise.resolve('done'), 'late')).toBe('done');
  await expect(within(timers, 100, Promise.reject(new Error('failed')), 'late')).rejects.toThrow('failed');
  await vi.advanceTimersByTimeAsync(0);
  expect(vi.getTimerCount()).toBe(0);
  const ended: string[] = [];
  for (const wait of [within, withinDeadline])
    void wait(timers, 100, new Promise<string>(() => {}), wait.name).then((name) => ended.push(name));
  await vi.advanceTimersByTimeAsync(399);
  expect(ended).toEqual(['within']);
  await vi.advanceTimersByTimeAsync(1);
  expect(ended).toEqual(['within', 'withinDeadline']);
});

it("leaves the deadline factor of a call to the storage node's client", async () => {
  const timeoutsAt = async (factor: number): Promise<Set<string>> => {
    const transport = new MemoryTransport();
    const { clients } = transport;
    const sources = { ...common, timers: timersWith(factor), clients };
    (await openDirectory({ ...sources, nodes: TEST_NODES })).close();
    const spies = [...clients.values()].map((client) => vi.spyOn(client, 'call'));
    await readStorageTime(sources, TEST_NODES[0]!.nodeId);
    (await openDirectory({ ...sources, nodes: TEST_NODES })).close();
    transport.close();
    return new Set(
      spies.flatMap(({ mock }) => mock.calls.map(([method, , { timeoutMs }]) => `${method} ${timeoutMs}`)),
    );
  };
  expect(await timeoutsAt(4)).toEqual(await timeoutsAt(1));
});

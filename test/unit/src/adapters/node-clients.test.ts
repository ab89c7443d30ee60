import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { NodeClients } from '../../../../src/adapters/node-clients.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';
import type { StorageNodeClient } from '../../../../src/messages/transport.ts';

const at = (address: string) => [{ nodeId: 'az1-a' as NodeId, az: 'az1', address }];
beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

describe.each(['configured', 'learned'])('a %s address', (kind) => {
  /** `clusters` has the cluster id of the node that responds at each address. */
  function rig(clusters: Record<string, string>) {
    const open = new Set<string>();
    const nodes = new NodeClients(
      ({ address }) => {
        open.add(address);
        const call = async () =>
          address in clusters ? { clusterId: clusters[address] } : Promise.reject(new Error('down'));
        return { address, call, close: () => open.delete(address) } as unknown as StorageNodeClient;
      },
      kind === 'configured' ? at('own') : [],
    );
    const learn = (address: string): void =>
      nodes.learn({ clusterId: 'ours', nodes: at(address) }, { timers: nodeTimers, logger: silentLogger });
    learn('own');
    const expectInUse = async (address: string): Promise<void> => {
      await vi.advanceTimersByTimeAsync(3_000);
      expect([...nodes.clients.values()]).toMatchObject([{ address }]);
      expect([...open]).toEqual([address]);
    };
    return { nodes, learn, expectInUse, open };
  }

  it.each<[string, Record<string, string>]>([
    ['while it works', { own: 'ours', other: 'ours' }],
    ['if the other one fails too', {}],
    ['if the other one leads to another cluster', { other: 'theirs' }],
  ])('stays %s', async (_, clusters) => {
    const { learn, expectInUse } = rig(clusters);
    learn('other');
    await expectInUse('own');
  });

  it('gives way once the node has moved, and returns after any number of visitors', async () => {
    const clusters: Record<string, string> = {};
    const { nodes, learn, expectInUse } = rig(clusters);
    learn('other');
    await expectInUse('own');
    clusters.other = '';
    await expectInUse('other');
    for (let i = 0; i < 10; i++) learn(`visitor-${i}`);
    await expectInUse('other');
    delete clusters.other;
    clusters.own = 'ours';
    await expectInUse('own');
    nodes.close();
    expect(vi.getTimerCount()).toBe(0);
  });

  it('is closed and no longer checked once its node is removed, until that is added again', async () => {
    const { nodes, learn, expectInUse, open } = rig({ own: 'ours' });
    const reported: string[] = [];
    nodes.onRemoved((node) => reported.push(`${node} with ${open.size} open`));
    learn('other');
    const without = { clusterId: 'ours', nodes: [], removed: at('own') };
    for (let i = 0; i < 2; i++) nodes.learn(without, { timers: nodeTimers, logger: silentLogger });
    await vi.advanceTimersByTimeAsync(3_000);
    expect(reported).toEqual(['az1-a with 1 open']);
    expect([nodes.clients.size, open.size, vi.getTimerCount()]).toEqual([0, 0, 0]);
    learn('own');
    await expectInUse('own');
  });
});

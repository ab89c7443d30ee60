import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { AddressNet, CLUSTER, nodeAt } from '../../../support/storage/address-net.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

describe.each(['configured', 'learned'])('a %s address', (kind) => {
  /** `clusters` has the cluster id of the node that responds at each address. It admits every caller. */
  function rig(clusters: Record<string, string>) {
    const net = new AddressNet();
    const start = (place: string, clusterId: string) => {
      const process = net.start(place, `${place}/a`, [], [], clusterId);
      vi.spyOn(process.peers, 'judge').mockResolvedValue(null);
      return process;
    };
    const running = Object.entries(clusters).map(([place, clusterId]) => start(place, clusterId));
    const { nodes, ...compute } = net.compute(kind === 'configured' ? ['own/a'] : []);
    const learn = (place: string): void => compute.learn([`${place}/a`]);
    learn('own');
    const expectInUse = async (place: string): Promise<void> => {
      await vi.advanceTimersByTimeAsync(3_000);
      expect(net.open).toEqual([`${place}/a`]);
    };
    return { net, start, running, nodes, learn, expectInUse };
  }

  it.each<[string, Record<string, string>]>([
    ['while it works', { own: CLUSTER, other: CLUSTER }],
    ['if the other one fails too', {}],
    ['if the other one leads to another cluster', { other: 'theirs' }],
  ])('stays %s', async (_, clusters) => {
    const { learn, expectInUse } = rig(clusters);
    learn('other');
    await expectInUse('own');
  });

  it('gives way if it leads to another cluster', async () => {
    const { learn, expectInUse } = rig({ own: 'theirs', other: CLUSTER });
    learn('other');
    await expectInUse('other');
  });

  it('gives way once the node has moved, and returns after any number of visitors', async () => {
    const { net, start, nodes, learn, expectInUse } = rig({});
    learn('other');
    await expectInUse('own');
    const other = start('other', '');
    await expectInUse('other');
    for (let i = 0; i < 10; i++) learn(`visitor-${i}`);
    await expectInUse('other');
    net.stop(other);
    start('own', CLUSTER);
    await expectInUse('own');
    nodes.close();
    expect(vi.getTimerCount()).toBe(0);
  });

  it('is closed and no longer checked once its node is removed, until that is added again', async () => {
    const { net, nodes, learn, expectInUse } = rig({ own: CLUSTER });
    const reported: string[] = [];
    nodes.onRemoved((node) => reported.push(`${node} with ${net.open.length} open`));
    learn('other');
    for (let i = 0; i < 2; i++) nodes.learn({ clusterId: CLUSTER, nodes: [], removed: [nodeAt('own/a')] });
    await vi.advanceTimersByTimeAsync(3_000);
    expect(reported).toEqual(['a with 1 open']);
    expect([nodes.clients.size, net.open.length, vi.getTimerCount()]).toEqual([0, 0, 0]);
    learn('own');
    await expectInUse('own');
  });
});

/** The balancers of whole clusters, in the simulator. */
import { describe, expect, it } from 'vitest';
import { BalanceModel, type NodeChoices } from '../../../../sim/balance/cluster.ts';
import { scaledRuns } from '../../../../support/property-runs.ts';

/** Longer than a moved volume must stay, so that only the plan keeps it in place. */
const STEADY_S = 360;

function crowded(volumes: number, others: readonly NodeChoices[], load = 0.02, seed = 1) {
  const model = new BalanceModel(seed);
  const first = model.addNode();
  for (let i = 0; i < volumes; i += 1) model.addVolume(first, load);
  for (const choices of others) model.addNode(choices);
  return model;
}

const counts = ({ nodes }: BalanceModel) => nodes.map(({ volumes }) => volumes.size);

describe('balancing', () => {
  it('spreads 32 volumes over two new nodes within 30 s, and then rests', async () => {
    const model = crowded(32, [{}, {}]);
    await model.run(30);
    expect(model.imbalance()).toBeLessThan(1.15);
    const moved = model.moves.length;
    await model.run(STEADY_S);
    expect(model.moves).toHaveLength(moved);
    const { status } = model.nodes[0]!.balancer;
    expect(status.moved).toBe(moved);
    expect(status.moves.at(-1)?.reason).toMatch(/^the nodes had loads of 0\.\d\d and 0\.\d\d, with a mean/);
  });

  it('spreads a load that consists of a thousand tiny ones', async () => {
    const model = crowded(1_000, [{}], 0.0004);
    await model.run(180);
    expect(model.imbalance()).toBeLessThan(1.25);
  });

  it('settles 10,000 skewed volumes when 10 nodes become 50, and moves none twice', async () => {
    const model = new BalanceModel(2);
    for (let i = 0; i < 50; i += 1) model.addNode();
    for (let i = 0; i < 10_000; i += 1)
      model.addVolume(model.nodes[i % 10]!, 0.0001 + 0.2 * model.random.next() ** 30);
    await model.run(180);
    expect(model.imbalance()).toBeLessThan(1.3);
    const moved = model.moves.length;
    await model.run(STEADY_S);
    expect(model.moves).toHaveLength(moved);
    expect(new Set(model.moves.map(({ volume }) => volume)).size).toBe(moved);
  });

  it('comes to rest in random clusters, although the loads are noisy', async () => {
    for (let seed = 1; seed <= scaledRuns(100); seed += 1) {
      const model = new BalanceModel(seed);
      const { random } = model;
      for (let i = 2 + random.below(8); i > 0; i -= 1) model.addNode();
      const busy = model.nodes.slice(0, 1 + random.below(model.nodes.length));
      for (let i = 1 + random.below(100); i > 0; i -= 1)
        model.addVolume(random.pick(busy), random.next() ** 4);
      const before = model.imbalance();
      await model.run(5 * STEADY_S);
      // A volume could move six times. A second move can be right, once the first moves have changed the cluster.
      const most = Math.max(
        ...model.volumes.map((one) => model.moves.filter(({ volume }) => volume === one).length),
      );
      expect(most, `seed ${seed}`).toBeLessThanOrEqual(2);
      expect(model.imbalance()).toBeLessThanOrEqual(before * 1.05);
    }
  });

  it('fills one new node beside eight that are equally busy', async () => {
    const model = new BalanceModel(3);
    for (let i = 0; i < 9; i += 1) model.addNode();
    for (let i = 0; i < 320; i += 1) model.addVolume(model.nodes[i % 8]!, 0.02);
    await model.run(90);
    expect(counts(model)[8]).toBeGreaterThan(15);
  });

  it.each([
    ['a load that is low', () => crowded(32, [{}], 0.002)],
    ['a single volume', () => crowded(1, [{}], 1)],
    ['a node with another label', () => crowded(32, [{ label: 'reports' }])],
    ['a node that has balancing off', () => crowded(32, [{ isEnabled: false }])],
  ])('moves nothing for %s', async (_, make) => {
    const model = make();
    await model.run(60);
    expect(model.moves).toHaveLength(0);
  });

  it('ignores a short burst', async () => {
    const model = crowded(32, [{}], 0);
    await model.run(10);
    for (const volume of model.volumes) volume.load = 0.015;
    await model.run(2);
    for (const volume of model.volumes) volume.load = 0;
    await model.run(60);
    expect(model.moves).toHaveLength(0);
  });

  it('gives nothing to a node that is stopping, and no more than its room to another', async () => {
    const model = crowded(32, [{}, { maxOpenVolumes: 3 }]);
    model.nodes[1]!.balancer.stop();
    await model.run(60);
    expect(counts(model)).toEqual([29, 0, 3]);
    expect(() => model.nodes[1]!.balancer.onArrival('late', 'balance')).toThrow(/stopping/);
  });

  it('leaves volumes that have client state, or that are only read', async () => {
    const model = crowded(9, [{}, {}], 0.1);
    for (const volume of model.volumes.slice(0, 4)) volume.hasState = true;
    for (const volume of model.volumes.slice(4, 8)) volume.writeShare = 0;
    await model.run(60);
    expect(model.moves.map(({ volume }) => volume.name)).toEqual(['volume-8']);
  });

  it("respects an operator's failover for an hour", async () => {
    const model = crowded(8, [{}], 0.1);
    for (const volume of model.volumes) model.failOver(volume, model.nodes[1]!, 'operator');
    await model.run(3_500);
    expect(counts(model)).toEqual([0, 8]);
    await model.run(200);
    expect(counts(model)).toEqual([4, 4]);
  });
});

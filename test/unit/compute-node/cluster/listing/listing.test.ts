import { describe, expect, it } from 'vitest';
import { Agenda } from '../../../../../compute-node/cluster/io/listing/agenda.ts';
import { CachedRegisters } from '../../../../../compute-node/cluster/io/listing/cached-registers.ts';
import { decodeRetention, encodeRetention } from '../../../../../src/register/codec.ts';
import { placeOf } from '../../../../../src/register/place.ts';
import { AcceptorCluster, NINE, SIX } from '../../../../support/storage/acceptor-cluster.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';

function start() {
  const cluster = new AcceptorCluster();
  const newCache = () => new CachedRegisters(cluster.options, 'name/', ([byte], key) => `${key}=${byte}`);
  const put = (key: string, byte: number, nodes = SIX) =>
    cluster.put(`name/${key}`, Uint8Array.of(byte), nodes);
  return { cluster, nodes: cluster.nodes, newCache, cache: newCache(), put };
}

describe('cached registers', () => {
  it.each([1, 2, 3])(
    'equal a full scan and the committed values after any faults (seed %d)',
    async (seed) => {
      const { cluster, nodes, cache, newCache, put } = start();
      const random = new SeededRandom(seed);
      const committed = new Map<string, string>();
      cluster.pageBytes = 100;
      for (let step = 0; step < 200; step += 1) {
        const key = random.pick([...'klmnopqr']);
        const node = nodes[random.below(6)]!;
        const { registers } = nodes[0]!;
        const write = (): void => {
          const skipped = random.pick(NINE);
          put(
            key,
            step,
            SIX.filter((id) => id !== skipped),
          );
          committed.set(key, `${key}=${step}`);
        };
        random.pick<() => unknown>([
          ...[write, write, write],
          () => node.restart(),
          () => nodes[0]!.restart({ losesDisk: true }),
          () => registers.recall({ ...registers.itemOf(`name/${key}`), acceptedVersion: 2 }),
          () => nodes.map((other) => Object.assign(other, { isDown: other === node && !node.isDown })),
          () => committed.delete(key) && nodes.map((other) => other.registers.remove(`name/${key}`)),
        ])();
        if (random.chance(0.5)) continue;
        const listed = await cache.list();
        expect(listed).toEqual([...committed.values()].sort());
        expect(await newCache().list()).toEqual(listed);
      }
    },
  );

  it('cost one empty scan per node while some nodes are down and others lack registers', async () => {
    const { cluster, nodes, cache, put } = start();
    put('a', 1, SIX.slice(0, 4));
    put('uncommitted', 1, SIX.slice(0, 1));
    const first = await cache.list();
    expect(first).toEqual(['a=1']);
    for (const down of [2, 0]) {
      nodes[down]!.isDown = true;
      expect(await cluster.costOf(cache.refresh)).toEqual({ scans: 6, entries: 0, others: 0 });
    }
    expect(await cache.list()).toBe(first);
    nodes[1]!.isDown = true;
    await expect(cache.list()).rejects.toMatchObject({ code: 'NO_QUORUM' });
    nodes[1]!.isDown = false;
    expect(await cache.list()).toBe(first);
  });

  it('find a value that only nodes which no longer respond have made committed', async () => {
    const { nodes, cache, put } = start();
    put('a', 1);
    put('a', 2, SIX.slice(0, 2));
    expect(await cache.list()).toEqual(['a=1']);
    for (const node of nodes.slice(2, 4)) {
      node.registers.put('name/a', nodes[0]!.registers.get('name/a'));
      node.isDown = true;
    }
    expect(await cache.list()).toEqual(['a=2']);
  });

  it('show a value that was committed between the pages of a refresh in progress', async () => {
    const { cluster, cache, put } = start();
    cluster.pageBytes = 1;
    for (const key of 'abc') put(key, 1);
    let calls = 0;
    let second: Promise<readonly string[]> | undefined;
    cluster.afterCall = () => {
      calls += 1;
      if (calls !== SIX.length) return;
      put('a', 2);
      second = cache.list();
    };
    await cache.list();
    expect(await second).toEqual(['a=2', 'b=1', 'c=1']);
  });

  it('lose a register whose removal the nodes no longer remember', async () => {
    const { nodes, cache, put } = start();
    put('0', 1);
    await cache.list();
    for (let key = 0; key <= 10_000; key += 1) {
      put(String(key), 1);
      for (const { registers } of nodes) registers.remove(`name/${key}`);
    }
    expect([...nodes[0]!.registers.changes.after(0)].length).toBeLessThan(10_000);
    expect(await cache.list()).toEqual([]);
  });
});

describe('the listing of volumes', () => {
  it.each([10, 1_100])('transfers and reports only what changed among %d volumes', async (count) => {
    const cluster = new AcceptorCluster();
    const listing = cluster.newListing();
    for (let index = 0; index < count; index += 1) cluster.addVolume(`v${index}`);
    await listing.refresh();
    const changed = listing.watch();
    expect(changed.size).toBe(count);
    changed.clear();
    const { volume } = cluster.addVolume('new');
    expect(await cluster.costOf(listing.refresh)).toEqual({ scans: 42, entries: 36, others: 0 });
    cluster.nodes[0]!.restart();
    await listing.refresh();
    expect([...changed]).toEqual([volume]);
  });

  it('follows registers that have moved, and ignores copies on nodes that are no members', async () => {
    const cluster = new AcceptorCluster();
    const { registers } = cluster.options;
    const listing = cluster.newListing();
    const named = cluster.addVolume('main');
    const { volume } = named;
    await listing.refresh();
    for (const register of ['manifest', 'retention'] as const)
      await registers.moveVolume(register, volume, placeOf(named), { members: NINE.slice(3), generation: 1 });
    await registers.changeVolume('retention', volume, placeOf(named), (bytes) =>
      encodeRetention({ ...decodeRetention(bytes!), windowMs: 5 }),
    );
    cluster.put(`retention/${volume}-1`, encodeRetention(listing.retention(volume)!), NINE.slice(0, 4));
    expect((await cluster.costOf(listing.refresh)).others).toBe(0);
    expect([listing.retention(volume)?.windowMs, listing.manifest(volume)?.volume]).toEqual([5, volume]);
  });

  it('never reads a manifest, which could depose its writer', async () => {
    const cluster = new AcceptorCluster();
    const listing = cluster.newListing();
    const [changing, still] = [cluster.addVolume('a'), cluster.addVolume('b')];
    const key = `manifest/${changing.volume}`;
    cluster.put(key, cluster.nodes[0]!.registers.get(key).value, SIX.slice(3));
    expect((await cluster.costOf(listing.refresh)).others).toBe(0);
    expect([...(await listing.provenManifests([changing, still])).keys()]).toEqual([still.volume]);
  });
});

it('an agenda yields what a sorted list would', () => {
  const random = new SeededRandom(1);
  const agenda = new Agenda<number>();
  const plain = new Map<number, number>();
  for (let step = 0; step < 2_000; step += 1) {
    const [key, gone, due] = [random.below(200), random.below(400), random.next()];
    for (const each of [agenda, plain]) {
      each.set(key, due);
      each.delete(gone);
    }
  }
  const expected = [...plain].filter(([, due]) => due <= 0.8).sort((a, b) => a[1] - b[1]);
  expect([...agenda.takeDue(0.8)]).toEqual(expected.map(([key]) => key));
});

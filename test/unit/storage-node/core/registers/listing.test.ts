import { expect, it } from 'vitest';
import { SortedKeys } from '../../../../../storage-node/core/api/sorted-keys.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';
import { StorageCluster, TEST_CLUSTER } from '../../../../support/storage/storage-cluster.ts';

it('lists keys in pages, and all at once for a caller that sets no limit', () => {
  const cluster = new StorageCluster();
  const [node, clusterId] = [cluster.nodeIds[0]!, TEST_CLUSTER];
  for (const key of ['name/c', 'volume/x', 'name/a', 'name/b'])
    cluster.ask(node, 'registerPrepare', { clusterId, key, ballot: { number: 1, writerId: 'w' } });
  const list = (after: string, maxKeys: number) =>
    cluster.ask(node, 'registerList', { clusterId, prefix: 'name/', after, maxKeys });
  expect(list('', 2)).toMatchObject({ keys: ['name/a', 'name/b'], hasMore: true });
  expect(list('name/a', 2)).toMatchObject({ keys: ['name/b', 'name/c'], hasMore: false });
  expect(list('', 0)).toMatchObject({ keys: ['name/a', 'name/b', 'name/c'], hasMore: false });
});

it.each([0, 2_000])('keeps keys in the order that sorting gives, with %i loaded first', (loaded) => {
  const random = new SeededRandom(1);
  const [sorted, plain] = [new SortedKeys(), new Set<string>()];
  const keys = Array.from({ length: 5_000 }, () => random.id(3));
  for (const key of keys.slice(0, loaded)) plain.add(key);
  for (const key of plain) sorted.load(key);
  for (const each of [sorted, plain]) {
    for (const key of keys.slice(loaded)) each.add(key);
    for (const key of keys) if (key < '8' || key.endsWith('a')) each.delete(key);
  }
  const all = [...plain].sort();
  for (const prefix of ['', '1', 'k', all[9]!])
    for (const after of ['', 'k5', 'z', all[700]!])
      expect([...sorted.range(prefix, after)]).toEqual(
        all.filter((key) => key.startsWith(prefix) && key > after),
      );
});

/** What a cluster writes to a store that is shared or new. */
import { randomBytes } from 'node:crypto';
import { expect, it } from 'vitest';
import { Archive } from '../../../../../compute-node/features/backup/archive/archive.ts';
import { objectCodec } from '../../../../../compute-node/features/backup/archive/codec.ts';
import { DataKeys } from '../../../../../compute-node/features/backup/archive/data-keys.ts';
import { livingHolders } from '../../../../../compute-node/features/backup/restore/holders.ts';
import { readHolders, readLives } from '../../../../../compute-node/features/backup/restore/read-holders.ts';
import { RetentionClock } from '../../../../../compute-node/features/backup/retention-clock.ts';
import {
  refuseFirstKeyAmongOthers,
  refuseKeysOfOthers,
} from '../../../../../compute-node/features/backup/shared-keys.ts';
import { MasterKeys, masterKey } from '../../../../../src/adapters/encryption/master-keys.ts';
import { silentLogger } from '../../../../../src/adapters/logger.ts';
import { DAY_MS, DEFAULT_BACKUP_LIMITS } from '../../../../../src/backup/limits.ts';
import { backedUp, WEEK_MS } from '../../../../support/features/backup/backed-up-cluster.ts';
import { firstLineage } from '../../../../support/features/backup/first-lineage.ts';
import { MemoryObjectStore } from '../../../../support/features/backup/memory-object-store.ts';
import { SharedStore } from '../../../../support/features/backup/shared-store.ts';

const SOURCE = { name: 'open', pointInTime: null };

it.each(['had ended before', 'ran after'])(
  'shows that it runs, and remembers an erasure that a drill %s',
  async (end) => {
    const { cluster, node, store, archive, pass } = await backedUp(1);
    const { directory } = node.context;
    const { clusterId } = directory.cluster;
    const tokens = { identity: 'identity', generation: 1 };
    const tenant = await cluster.finish(directory.tenants.change('closed', (old) => ({ ...old, tokens })));
    const other = new SharedStore();
    await other.drop(await other.begin('drill', 'open'));
    await other.begin('drill', 'unbegun', { upload: 'nothing' });
    other.nowMicros = Math.ceil(cluster.storage.nowMs / 60_000) * 60_000_000;
    await other.begin('drill', 'closed', { tenant });
    await other.showLife('drill');
    for (const [key, bytes] of other.store.objects) store.objects.set(key, bytes);
    await pass(240_000);
    expect((await readLives(archive)).get(clusterId)?.aliveAtMicros).toBeGreaterThan(other.nowMicros);

    const own = async () =>
      (await readHolders(archive, 'closed')).find((one) => one.clusterId === clusterId)!;
    const { begunAtMicros } = await own();
    await cluster.finish(node.timelines.drop('closed', { force: true }));
    if (end === 'ran after') {
      other.nowMicros = Math.ceil(cluster.storage.nowMs / 60_000) * 60_000_000;
      await other.showLife('drill');
      for (const [key, bytes] of other.store.objects) store.objects.set(key, bytes);
    }
    await pass(4 * WEEK_MS);
    const missing = () => [...other.store.objects.keys()].filter((key) => !store.objects.has(key));
    expect(missing()).toEqual([]);
    await pass(2 * WEEK_MS);
    expect(await own()).toMatchObject({
      label: null,
      isCurrent: true,
      begunAtMicros,
      tenant: { state: { tokens } },
    });
    const rows = [...other.store.objects.keys()].filter((key) =>
      /closed\/.*\/(pieces|parts|labels)\//.test(key),
    );
    expect(rows).not.toEqual([]);
    expect(missing()).toEqual(end === 'ran after' ? [] : rows);
    if (end !== 'ran after')
      expect(livingHolders(await readHolders(archive, 'closed', { fromCluster: clusterId }))).toEqual([]);
  },
);

it.each([false, true])('backs up a keeper whose snapshot the store lacks (restart: %s)', async (restarts) => {
  const { cluster, node, store, archive, pass, start, stop, restoredAt } = await backedUp(1);
  await cluster.finish(node.timelines.clone(SOURCE, 'open-acme'));
  await node.write('open-acme', 8);
  await cluster.finish(node.timelines.createSnapshot('open-acme', 'audit', null));
  await cluster.finish(
    node.features.previews.make(SOURCE, 'open-acme', { reset: true, requireAdmin: () => {} }),
  );
  await pass(60_000);
  expect(await archive.names()).toEqual(['closed', 'open', 'open-acme']);
  if (restarts) await stop(0);
  store.objects.clear();
  if (restarts) await start(0);
  await pass(300_000);
  expect(await restoredAt('open-acme', { kind: 'snapshot', name: 'audit' })).toBe(8);
});

it('backs up a copy that a clone keeps', async () => {
  const { cluster, node, pass, restored } = await backedUp(1);
  await cluster.finish(
    node.timelines.clone(SOURCE, 'open-copy', { purpose: 'scratch', expiresInMs: DAY_MS }),
  );
  await node.write('open-copy', 8);
  await cluster.finish(node.timelines.clone({ ...SOURCE, name: 'open-copy' }, 'mine'));
  await pass(120_000);
  expect(await restored('open-copy')).toBe(8);
});

it('retires no master key that an older, running cluster uses', async () => {
  const store = new MemoryObjectStore();
  const key = masterKey(randomBytes(32));
  const archive = new Archive(store, objectCodec(new DataKeys(store, new MasterKeys([key]))));
  const runAt = (clusterId: string, wallMicros: number) => {
    const clock = { uptimeMs: () => 0, now: () => ({ monotonicMs: 0, wallMicros }) };
    return new RetentionClock({
      archive,
      clock,
      lineage: firstLineage(archive, clusterId),
      limits: DEFAULT_BACKUP_LIMITS,
      logger: silentLogger,
    }).horizon();
  };
  await runAt('old', 10);
  await runAt('new', 20);
  await refuseKeysOfOthers(archive, 'new', [key.id], 30);
  await runAt('old', 30);
  await expect(refuseKeysOfOthers(archive, 'new', [key.id], 40)).rejects.toMatchObject({ code: 'IN_USE' });
  await refuseKeysOfOthers(archive, 'old', [key.id], 40);
  await refuseKeysOfOthers(archive, 'new', ['another'], 40);
  await refuseKeysOfOthers(archive, 'new', [key.id], DAY_MS * 1_000);
  // The original may have the later lineage.
  await runAt('old_123456', 50);
  await expect(refuseKeysOfOthers(archive, 'old', [key.id], 60)).rejects.toMatchObject({ code: 'IN_USE' });
  await refuseKeysOfOthers(archive, 'old', [key.id], DAY_MS * 1_000);
});

it('adds no first key to a store that another cluster uses without one', async () => {
  const production = new SharedStore();
  await production.showLife('production');
  const keysOf = (clusterId: string): DataKeys => {
    const keys = new DataKeys(production.store, new MasterKeys([masterKey(randomBytes(32))]));
    keys.beforeFirstKey = () => refuseFirstKeyAmongOthers(production.archive, clusterId);
    return keys;
  };
  await expect(keysOf('drill').toWrite()).rejects.toMatchObject({ code: 'IN_USE' });
  await production.archive.codec.prepare();
  expect(await keysOf('production').toWrite()).not.toBeNull();
});

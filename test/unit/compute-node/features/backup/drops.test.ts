/** A volume is not dropped or switched before its backup has its commits. */
import { expect, it, vi } from 'vitest';
import { pause } from '../../../../../compute-node/cluster/io/pause.ts';
import { Drops } from '../../../../../compute-node/timelines/drops.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { backedUp } from '../../../../support/features/backup/backed-up-cluster.ts';

const BEHIND = { code: 'BACKUP_BEHIND', nextStep: expect.stringContaining('--skip-backup') };
const SOURCE = { name: 'open', pointInTime: null };

async function scene() {
  const parts = await backedUp(1);
  const { cluster, node, store } = parts;
  return {
    ...parts,
    drop: (name: string, skipBackup = false) =>
      cluster.finish(node.timelines.drop(name, { force: true, skipBackup })),
    exists: async (name: string) => (await cluster.finish(node.context.directory.lookup(name))) !== null,
    /** Returns the function that ends the outage. */
    cutStore: () => {
      const spies = (['put', 'get', 'list', 'delete'] as const).map((method) =>
        vi.spyOn(store, method).mockRejectedValue(new TidemarkError('IO_ERROR', 'the share is away')),
      );
      return () => {
        for (const spy of spies) spy.mockRestore();
      };
    },
  };
}

it.each(['open', 'closed'])('refuses a drop until the store has the last commit (%s)', async (name) => {
  const { node, drop, cutStore, pass, restored } = await scene();
  const reconnect = cutStore();
  await node.write(name, 8);
  if (name === 'closed') await node.close(name);
  await pass(60_000);
  await expect(drop(name)).rejects.toMatchObject({ ...BEHIND, message: expect.stringContaining('is away') });
  reconnect();
  await drop(name);
  expect(await restored(name)).toBe(8);
});

it('drops without the store what it already has, and the rest on request', async () => {
  const { node, drop, exists, cutStore } = await scene();
  cutStore();
  await node.write('new', 8);
  for (const name of ['open', 'closed']) await drop(name);
  await drop('new', true);
  for (const name of ['open', 'closed', 'new']) expect(await exists(name)).toBe(false);
});

it('lets a reset and an expiry wait for the store too', async () => {
  const { cluster, node, exists, cutStore, pass, restored } = await scene();
  const { directory } = node.context;
  const { volume } = await cluster.finish(node.timelines.clone(SOURCE, 'open-preview'));
  await cluster.finish(
    node.timelines.clone(SOURCE, 'open-expiring', { expiresInMs: 3_600_000, backup: true }),
  );
  const reconnect = cutStore();
  for (const name of ['open-preview', 'open-expiring']) await node.write(name, 8);
  const reset = node.features.previews.make(SOURCE, 'open-preview', { reset: true, requireAdmin: () => {} });
  await expect(cluster.finish(reset)).rejects.toMatchObject(BEHIND);
  expect(await cluster.finish(directory.lookup('open-preview'))).toMatchObject({ volume });

  const named = (await cluster.finish(directory.lookup('open-expiring')))!;
  const expire = () => cluster.finish(new Drops(node.context).expire(named, Number.MAX_SAFE_INTEGER));
  await expect(expire()).rejects.toMatchObject(BEHIND);
  reconnect();
  await pass(60_000);
  await expire();
  expect([await exists('open-expiring'), await restored('open-expiring')]).toEqual([false, 8]);
});

it('lets a switch wait for a slow upload, but not for a failing one', async () => {
  const { cluster, node, store, cutStore, restored } = await scene();
  const catchUp = () => cluster.finish(node.backups!.catchUpPatiently('open', new AbortController().signal));
  const put = store.put.bind(store);
  vi.spyOn(store, 'put').mockImplementation(async (key, bytes) => {
    if (key.includes('/pieces/')) await pause(node.context.timers, 12_000);
    return put(key, bytes);
  });
  await node.write('open', 8);
  expect(await catchUp()).toBe(true);
  expect(await restored('open')).toBe(8);
  cutStore();
  await node.write('open', 9);
  expect(await catchUp()).toBe(false);
});

/** A clone that is made to expire gets a backup only if a user asks for one, or keeps the clone. */
import { expect, it, vi } from 'vitest';
import { DAY_MS } from '../../../../../src/backup/limits.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { backedUp } from '../../../../support/features/backup/backed-up-cluster.ts';

const SOURCE = { name: 'open', pointInTime: null };
const EXPIRING = { expiresInMs: 7 * DAY_MS };

async function scene() {
  const parts = await backedUp(1);
  const { cluster, node, archive } = parts;
  const { directory } = node.context;
  return {
    ...parts,
    clone: (name: string, choices: object = EXPIRING, source = 'open') =>
      cluster.finish(node.timelines.clone({ name: source, pointInTime: null }, name, choices)),
    reset: async (name: string, choices: object) => {
      const made = await cluster.finish(
        node.features.previews.make(SOURCE, name, { reset: true, requireAdmin: () => {}, ...choices }),
      );
      // A real engine reads the mode when it opens, and the next reset compares it.
      (await cluster.finish(node.volumes.get(name))).mode = await cluster.finish(
        node.modes.read(made.volume),
      );
      return made;
    },
    stored: async () => (await archive.names()).filter((name) => name.includes('-')),
    stateOf: (name: string) => node.backups?.statusOfClosed(directory.listing.names.get(name)!).state,
  };
}

it('leaves nothing in the store, says so, and is dropped while the store is away', async () => {
  const { cluster, node, store, clone, reset, pass, stateOf, stored } = await scene();
  const names = ['open-clone', 'closed-clone', 'open-preview'];
  const made = [
    await clone('open-clone'),
    await clone('closed-clone'),
    await reset('open-preview', EXPIRING),
    await reset('open-preview', {}),
  ];
  for (const name of names) await node.write(name, 8);
  await node.close('closed-clone');
  await pass(60_000);
  for (const one of [...made, await cluster.finish(node.timelines.settings('closed-clone'))])
    expect(one.isBackedUp).toBe(false);
  expect(names.map(stateOf)).toEqual(names.map(() => 'excluded'));
  expect(await stored()).toEqual([]);
  for (const method of ['put', 'get', 'list', 'delete'] as const)
    vi.spyOn(store, method).mockRejectedValue(new TidemarkError('IO_ERROR', 'the share is away'));
  for (const name of names) await cluster.finish(node.timelines.drop(name));
});

it('never counts as having reached the present for a restore', async () => {
  const { cluster, node, clone } = await scene();
  await clone('open-preview');
  expect(await cluster.finish(node.backups!.catchUpToRestore('open-preview'))).toBe(false);
  expect(await cluster.finish(node.backups!.catchUpToRestore('open'))).toBe(true);
});

it('is backed up on request, also after a reset', async () => {
  const { node, clone, reset, pass, restoredAt } = await scene();
  expect(await clone('open-asked', { ...EXPIRING, backup: true })).not.toHaveProperty('isBackedUp');
  await reset('open-preview', { ...EXPIRING, backup: true });
  expect(await reset('open-preview', {})).not.toHaveProperty('isBackedUp');
  const names = ['open-asked', 'open-preview'];
  for (const name of names) await node.write(name, 8);
  await pass(60_000);
  await node.write('open', 9);
  await pass(20_000);
  for (const name of names) expect(await restoredAt(name, { kind: 'ago', micros: 30_000_000 })).toBe(8);
});

it.each(['open', 'closed'])('is backed up from when a user keeps it (%s)', async (state) => {
  const { cluster, node, clone, pass, restored } = await scene();
  const names = [`${state}-lasting`, `${state}-protected`, `${state}-pinned`] as const;
  for (const name of names) {
    await clone(name);
    await node.write(name, 8);
    if (state === 'closed') await node.close(name);
  }
  await pass(60_000);
  await cluster.finish(node.timelines.changeExpiry(names[0], null));
  await cluster.finish(node.features.tenants.restrictions.change(names[1], { deleteProtection: true }));
  await cluster.finish(node.timelines.createSnapshot(names[2], 'kept', null));
  if (state === 'closed') await node.close(names[2]);
  await pass(120_000);
  expect(await Promise.all(names.map(restored))).toEqual([8, 8, 8]);
});

it('never lets a backup stop that it has begun', async () => {
  const { cluster, node, clone, pass, restored } = await scene();
  await clone('open-pinned');
  await cluster.finish(node.timelines.createSnapshot('open-pinned', 'kept', null));
  await pass(60_000);
  await cluster.finish(node.timelines.dropSnapshot('open-pinned', 'kept'));
  await node.close('open-pinned');
  await node.write('open-pinned', 9);
  await pass(60_000);
  expect(await restored('open-pinned')).toBe(9);
});

it('has its pages in the backup of its lasting clone, and none of its own', async () => {
  const { cluster, node, clone, pass, restored, stored } = await scene();
  await clone('open-template');
  await node.write('open-template', 8);
  await clone('open-heir', {}, 'open-template');
  await pass(60_000);
  await cluster.finish(node.timelines.drop('open-template'));
  expect([await stored(), await restored('open-heir')]).toEqual([['open-heir'], 8]);
});

it('stays backed up if it was made while a node of the previous release could have been running', async () => {
  const { node, clone, pass, restored } = await scene();
  const level = vi.spyOn(node.context.directory.level, 'hasNewFormats', 'get').mockReturnValue(false);
  expect(await clone('open-early')).not.toHaveProperty('isBackedUp');
  level.mockRestore();
  await node.write('open-early', 8);
  await pass(60_000);
  expect(await restored('open-early')).toBe(8);
});

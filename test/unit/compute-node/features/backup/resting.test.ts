/** The backups of volumes that are not written, over weeks, with the default limits. */
import { expect, it } from 'vitest';
import { changeRetention } from '../../../../../compute-node/timelines/pins/pins.ts';
import { DAY_MS } from '../../../../../src/backup/limits.ts';
import { toLsn } from '../../../../../src/log/lsn.ts';
import { SNAPSHOT_PIN_PREFIX } from '../../../../../src/timeline/resolve-point-in-time.ts';
import { backedUp, WEEK_MS } from '../../../../support/features/backup/backed-up-cluster.ts';

it('expires old pieces, then costs at most ten requests a week with three compute nodes', async () => {
  const { cluster, requests, requestsFor, nodes, pass, archive, restored } = await backedUp(3);
  await pass(12 * WEEK_MS);
  requests.length = 0;
  cluster.calls.length = 0;
  await pass(3 * WEEK_MS);
  expect([requestsFor('open') / 3, requestsFor('closed') / 3]).toEqual([5, 7]);
  expect(cluster.calls.filter((call) => /settings-|clock-|name\//.test(call))).toEqual([]);
  for (const { catalogue, label } of await archive.survey(null)) {
    expect(catalogue.pieces.map(({ kind }) => kind)).toEqual(['base']);
    expect(label?.verified?.problem).toBeNull();
  }
  expect([await restored('open'), await restored('closed')]).toEqual([7, 7]);
  const { archive: backup, catalogue } = (await archive.survey('closed'))[0]!;
  for (const { backups } of nodes)
    expect(backups?.statusOfClosed(backup.place)).toMatchObject({
      state: 'complete',
      backup: { restorable: catalogue.ranges },
    });
});

it.each(['damaged', 'lost'])('repairs a resting backup whose objects are %s', async (fault) => {
  const { store, pass, restored } = await backedUp(2);
  await pass(WEEK_MS + DAY_MS);
  for (const key of [...store.objects.keys()].filter((name) => name.includes('_log_'))) {
    if (fault === 'lost') store.objects.delete(key);
    else store.objects.set(key, Uint8Array.of(1));
  }
  expect([await restored('open'), await restored('closed')]).toEqual([0, 0]);
  await pass(WEEK_MS + 2 * DAY_MS);
  expect([await restored('open'), await restored('closed')]).toEqual([7, 7]);
});

it('fills an emptied store again within a minute', async () => {
  const { store, pass, restored } = await backedUp(1);
  store.objects.clear();
  await pass(60_000);
  expect([await restored('open'), await restored('closed')]).toEqual([7, 7]);
});

it('catches up with all volumes of a primary that died', async () => {
  const { node, pass, restored } = await backedUp(2);
  const names = Array.from({ length: 10 }, (_, index) => `open-${index}`);
  for (const name of names) await node.write(name, 1);
  await pass(60_000);
  for (const name of names) await node.write(name, 2);
  node.kill();
  expect(await restored('open-9')).toBe(1);
  await pass(300_000);
  expect(await Promise.all(names.map(restored))).toEqual(names.map(() => 2));
});

it('records settings that another compute node has changed', async () => {
  const { cluster, node, pass, archive } = await backedUp(1);
  for (const {
    archive: { place },
  } of await archive.survey(null))
    await cluster.finish(node.context.directory.settings.change(place.volume, { foreignKeys: false }));
  await pass(60_000);
  expect((await archive.survey(null)).map(({ label }) => label?.foreignKeys)).toEqual([false, false]);
});

it.each([false, true])(
  'leaves the backup of a dropped volume alone until it expires (restart: %s)',
  async (restarts) => {
    const { cluster, node, start, pass, requests, requestsFor, archive } = await backedUp(1);
    const { directory } = node.context;
    // The drop gets no further than the name.
    await cluster.finish(directory.lookup('closed').then((named) => directory.takeName(named!)));
    if (restarts) {
      node.kill();
      await start(0);
    }
    await pass(3 * DAY_MS);
    requests.length = 0;
    await pass(32 * DAY_MS);
    expect([requestsFor('closed'), await archive.names()]).toEqual([0, ['closed', 'open']]);
    await pass(4 * DAY_MS);
    requests.length = 0;
    await pass(WEEK_MS);
    expect([requestsFor('closed'), await archive.names()]).toEqual([0, ['open']]);
  },
);

it('keeps the old pieces of a snapshot that the cached listing does not show yet', async () => {
  const { cluster, node, pass, archive } = await backedUp(1);
  await node.close('open');
  await pass(9 * WEEK_MS);
  Object.assign(node.context.directory.listing, { refresh: async () => {} });
  await cluster.finish(
    node.volumes.lookup('closed').then((named) => {
      const { volume } = named;
      const { listing, registers } = node.context.directory;
      const point = { volume, run: listing.manifest(volume)!.runs[0]!.id, lsn: toLsn(1) };
      return changeRetention(registers, named, (current) => ({
        ...current,
        pins: [{ name: `${SNAPSHOT_PIN_PREFIX}old`, point }],
      }));
    }),
  );
  await pass(4 * WEEK_MS);
  expect((await archive.survey('closed'))[0]?.catalogue.covers({ by: 'lsn', value: 1 })).toBe(true);
});

it('soon reports the backup of a volume that a primary of many others has closed', async () => {
  const { node, nodes, pass, archive } = await backedUp(2);
  const names = Array.from({ length: 24 }, (_, index) => `open-${index}`);
  for (const name of names) await node.write(name, 1);
  await pass(60_000);
  for (const name of ['open-3', 'open-11', 'open-19']) {
    await node.close(name);
    const { place } = (await archive.named(name))[0]!;
    const state = () => nodes[1]?.backups?.statusOfClosed(place).state;
    expect(state()).toBe('waiting');
    await pass(40_000);
    expect(state()).toBe('complete');
  }
});

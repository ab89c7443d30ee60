/** What a backup knows of tenants, which volumes get none, and what a restore makes of that. */
import { expect, it, vi } from 'vitest';
import { MAX_VISITS } from '../../../../../compute-node/features/backup/closed/sweep.ts';
import { chooseState } from '../../../../../compute-node/features/backup/restore/choose.ts';
import { livingHolders } from '../../../../../compute-node/features/backup/restore/holders.ts';
import {
  isMissing,
  readIndexedVolumes,
} from '../../../../../compute-node/features/backup/restore/indexed-volumes.ts';
import {
  profileOfCopy,
  profileOfRecovery,
} from '../../../../../compute-node/features/backup/restore/profile.ts';
import { DAY_MS } from '../../../../../src/backup/limits.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import type { VolumeId } from '../../../../../src/log/lsn.ts';
import type { Tenant } from '../../../../../src/register/tenant.ts';
import type { PointInTime } from '../../../../../src/timeline/point-in-time.ts';
import { backedUp, WEEK_MS } from '../../../../support/features/backup/backed-up-cluster.ts';
import { readHolders } from '../../../../../compute-node/features/backup/restore/read-holders.ts';

const tokens = (generation: number) => ({ tokens: { identity: 'identity', generation } });
const SOURCE = { name: 'open', pointInTime: null };

async function scene(nodeCount = 1) {
  const parts = await backedUp(nodeCount);
  const { cluster, node, nodes, archive } = parts;
  const now = () => ({ kind: 'time', micros: cluster.storage.nowMs * 1_000 }) as const;
  const choose = (name: string, pointInTime: PointInTime | null = null, id: string | null = null) =>
    chooseState(archive, { name, pointInTime, id }, now().micros);
  return {
    ...parts,
    now,
    choose,
    passSeconds: (seconds: number) => cluster.pass(seconds * 1_000, 500),
    change: (name: string, fields: Partial<Tenant>) =>
      cluster.finish(nodes.at(-1)!.context.directory.tenants.change(name, (old) => ({ ...old, ...fields }))),
    reset: (name: string) =>
      cluster.finish(node.features.previews.make(SOURCE, name, { reset: true, requireAdmin: () => {} })),
    recovered: async (name: string, pointInTime: PointInTime | null = null) => {
      const { survey, holders } = await choose(name, pointInTime);
      return profileOfRecovery(survey, holders).profile.tenant;
    },
  };
}

it('has a revocation, a block and a drop within seconds, without the primary', async () => {
  const { cluster, node, nodes, change, passSeconds, recovered, choose } = await scene(2);
  const { directory } = nodes[1]!.context;
  node.kill();
  for (const name of ['open', 'closed']) {
    for (const fields of [tokens(0), tokens(1), { blockReads: true, blockReason: 'Unpaid' }]) {
      const tenant = await change(name, fields);
      await passSeconds(1);
      expect(await recovered(name)).toEqual(tenant);
    }
    expect(profileOfCopy((await choose(name)).survey).profile.tenant).toBeNull();
    await cluster.finish(directory.lookup(name).then((named) => directory.names.drop(named!)));
    await passSeconds(1);
    expect(await recovered(name)).toBeNull();
  }
});

it.each([false, true])('stores a revocation after an outage of the store (restart: %s)', async (restarts) => {
  const { node, start, store, change, pass, passSeconds, recovered } = await scene();
  const put = vi.spyOn(store, 'put').mockRejectedValue(new TidemarkError('IO_ERROR', 'away'));
  await change('closed', tokens(1));
  await passSeconds(1);
  if (restarts) node.kill();
  put.mockRestore();
  await (restarts ? start(0).then(() => pass(60_000)) : passSeconds(3));
  expect(await recovered('closed')).toMatchObject(tokens(1));
});

it('gives no tokens, and blocks the volume, if the newest record is damaged', async () => {
  const { store, change, pass, passSeconds, recovered } = await scene();
  await change('closed', tokens(0));
  await pass(60_000);
  await change('closed', tokens(1));
  await passSeconds(0.5);
  for (const key of store.objects.keys())
    if (key.includes('/tenant/')) store.objects.set(key, Uint8Array.of(1));
  expect(await recovered('closed')).toMatchObject({ tokens: null, blockReads: true });
  await pass(60_000);
  expect(await recovered('closed')).toMatchObject({ ...tokens(1), blockReads: false });
});

it('gives a time before a reset the newest tenant', async () => {
  const { cluster, node, change, reset, now, pass, recovered, restoredAt, choose } = await scene();
  await cluster.finish(node.timelines.clone(SOURCE, 'open-acme'));
  await node.write('open-acme', 8);
  await change('open-acme', tokens(0));
  await pass(60_000);
  const before = now();
  await pass(10_000);
  const { volume } = await reset('open-acme');
  const tenant = await change('open-acme', { ...tokens(1), blockWrites: true });
  await pass(10_000);
  expect([await restoredAt('open-acme', before), await recovered('open-acme', before)]).toEqual([8, tenant]);
  expect(await choose('open-acme')).toMatchObject({ survey: { archive: { place: { volume } } }, notes: [] });
});

it("needs the id for a former customer's time, LSN or snapshot", async () => {
  const { cluster, node, now, pass, choose, archive } = await scene();
  for (let count = 0; count < 4; count += 1) await node.write('open', 8);
  const lsn = await node.write('open', 8);
  await cluster.finish(node.timelines.createSnapshot('open', 'kept', null));
  const points = [now(), { kind: 'lsn', lsn }, { kind: 'snapshot', name: 'kept' }] as const;
  await pass(10_000);
  await cluster.finish(node.timelines.drop('open', { force: true }));
  const { survey, notes } = await choose('open');
  expect(notes).toEqual([expect.stringContaining('was dropped')]);
  await node.write('open', 9);
  await pass(10_000);
  const { tenantId } = (await choose('open')).survey;
  expect(tenantId).not.toBe(survey.tenantId);
  for (const pointInTime of points) {
    await expect(choose('open', pointInTime)).rejects.toMatchObject({
      nextStep: expect.stringContaining(`--id ${survey.archive.id}`),
    });
    expect((await choose('open', pointInTime, survey.archive.id)).notes).toEqual(notes);
  }
  const seed = { name: 'open', pointInTime: points[0], id: null, owner: { volume: tenantId, tenantId } };
  await expect(chooseState(archive, seed, now().micros)).rejects.toMatchObject({ code: 'NO_BACKUP' });
});

it('knows of a volume before its first upload, and forgets it after its drop', async () => {
  const { cluster, node, pass, passSeconds, archive } = await scene();
  const { directory } = node.context;
  const named = await cluster.finish(directory.createVolume('new'));
  await passSeconds(0.5);
  expect(livingHolders(await readHolders(archive, 'new'))).toMatchObject([{ label: null }]);
  await cluster.finish(directory.takeName(named));
  await pass(6 * WEEK_MS);
  expect(await archive.names()).toEqual(['closed', 'open']);
});

it("misses a living volume's deleted backup, but not an erased customer's", async () => {
  const { cluster, node, store, reset, pass, archive } = await scene(2);
  for (const name of ['open-erased', 'open-lost', 'open-reset'])
    await cluster.finish(node.timelines.clone(SOURCE, name));
  await pass(120_000);
  await reset('open-erased');
  const { volume } = await reset('open-reset');
  await pass(120_000);
  await cluster.finish(node.timelines.drop('open-erased', { force: true }));
  for (const key of store.objects.keys())
    if (/open-(erased|lost)/.test(key) || key.includes(volume)) store.objects.delete(key);
  const missing: string[] = [];
  for (const [name, indexed] of await readIndexedVolumes(archive, 'successor'))
    if (isMissing(indexed, await readHolders(archive, name))) missing.push(name);
  expect(missing.sort()).toEqual(['open-lost', 'open-reset']);
});

it("keeps the drop of a recovered tenant for as long as the lost cluster's backup", async () => {
  const { cluster, node, pass, archive, choose } = await scene();
  const { label } = (await choose('closed')).survey;
  const lost = archive.at({ name: 'closed', volume: 'lost' as VolumeId, generation: 1 });
  await lost.putLabel({ ...label!, clusterId: 'lost', begunAtMicros: 0 });
  await cluster.finish(node.timelines.drop('closed', { force: true }));
  await pass(6 * WEEK_MS);
  const holders = await readHolders(archive, 'closed', { fromCluster: label!.clusterId });
  expect(holders.map(({ catalogue }) => catalogue.pieces)).toEqual([[], []]);
  expect(livingHolders(holders)).toEqual([]);
});

it.each(['rehearsal', 'replay', 'scratch'] as const)(
  'backs up a %s copy only once it is adopted',
  async (purpose) => {
    const { cluster, node, pass, archive, restored } = await scene(2);
    for (const name of ['open-copy', 'closed-copy', 'dropped-copy']) {
      await cluster.finish(node.timelines.clone(SOURCE, name, { purpose, expiresInMs: DAY_MS }));
      await node.write(name, 8);
    }
    await node.close('closed-copy');
    await cluster.finish(node.timelines.drop('dropped-copy', { force: true }));
    await pass(120_000);
    expect(await archive.names()).toEqual(['closed', 'open']);
    for (const name of ['open-copy', 'closed-copy']) {
      expect(node.backups?.statusOfClosed(node.context.directory.listing.names.get(name)!).state).toBe(
        'excluded',
      );
      await cluster.finish(node.timelines.changeExpiry(name, null));
      await pass(20_000);
      expect(await archive.names()).toContain(name);
      expect(await restored(name)).toBe(8);
    }
  },
);

it.each(['open', 'closed'])('backs up a copy that protection or a snapshot keeps (%s)', async (state) => {
  const { cluster, node, change, pass, restored } = await scene(2);
  const names = [`${state}-protected`, `${state}-pinned`] as const;
  for (const name of names) {
    await cluster.finish(node.timelines.clone(SOURCE, name, { purpose: 'scratch', expiresInMs: DAY_MS }));
    await node.write(name, 8);
    if (state === 'closed') await node.close(name);
  }
  await pass(60_000);
  await change(names[0], { deleteProtection: true });
  await cluster.finish(node.timelines.createSnapshot(names[1], 'kept', null));
  if (state === 'closed') await node.close(names[1]);
  await pass(120_000);
  expect(await Promise.all(names.map(restored))).toEqual([8, 8]);
});

it("keeps a snapshot from before a reset under the customer's name, until it is dropped", async () => {
  const { cluster, node, reset, pass, archive, restoredAt, choose } = await scene();
  await cluster.finish(node.timelines.clone(SOURCE, 'open-acme'));
  await node.write('open-acme', 8);
  await cluster.finish(node.timelines.createSnapshot('open-acme', 'kept', null));
  await reset('open-acme');
  await pass(6 * WEEK_MS);
  expect(await archive.names()).toEqual(['closed', 'open', 'open-acme']);
  expect(await restoredAt('open-acme', { kind: 'snapshot', name: 'kept' })).toBe(8);
  const { survey, holders } = await choose('open-acme');
  expect(profileOfRecovery(survey, holders).losses).toEqual([expect.stringMatching(/snapshots.*: kept$/)]);
  await cluster.finish(node.timelines.drop('open-acme', { force: true }));
  await pass(6 * WEEK_MS);
  expect(await archive.names()).toEqual(['closed', 'open']);
});

it('visits several volumes at once after a crash', async () => {
  const { node, nodes, start, pass, restored } = await scene();
  const names = Array.from({ length: MAX_VISITS + 4 }, (_, index) => `open-${index}`);
  for (const name of names) await node.write(name, 1);
  await pass(60_000);
  for (const name of names) await node.write(name, 2);
  node.kill();
  await start(0);
  const { volumes } = nodes[0]!;
  const visit = volumes.visit.bind(volumes);
  const visits = { now: 0, most: 0 };
  volumes.visit = (name, work) => {
    visits.most = Math.max(visits.most, ++visits.now);
    return visit(name, work).finally(() => --visits.now);
  };
  await pass(200_000);
  expect(visits.most).toBe(MAX_VISITS);
  expect(await Promise.all(names.map(restored))).toEqual(names.map(() => 2));
});

/** A cluster from images of production's disks is started with production's backup store. */
import { describe, expect, it, vi } from 'vitest';
import { backupHeading } from '../../../../../cli/features/backup/backup-report.ts';
import type { Style } from '../../../../../cli/terminal/style.ts';
import { presentHolders } from '../../../../../compute-node/features/backup/restore/candidates.ts';
import { readHolders } from '../../../../../compute-node/features/backup/restore/read-holders.ts';
import { DAY_MS } from '../../../../../src/backup/limits.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { CopyScene, type Site } from '../../../../support/features/backup/copied-cluster.ts';

const NAMES = ['busy', 'idle', 'erased'];
const ASKS = { code: 'BAD_REQUEST', nextStep: expect.stringContaining('--from-cluster') };
const tokens = (generation: number) => ({ identity: 'identity', generation });
const at = (ms: number) => ({ kind: 'time', micros: ms * 1_000 }) as const;
const warningsOf = ({ cluster }: Site) => cluster.warnings.filter((text) => text.includes('a copy of this'));

function setTokens(site: Site, name: string, generation: number): Promise<unknown> {
  return site.run(({ context }) =>
    context.directory.tenants.change(name, (old) => ({ ...old, tokens: tokens(generation) })),
  );
}

/** Production's volumes had ones at `earlyMs`, and have twos now. */
async function running(clusterName?: string) {
  const scene = new CopyScene();
  const production = await scene.start(undefined, { clusterName });
  for (const name of NAMES) await production.write(name, 1);
  await setTokens(production, 'idle', 1);
  await scene.pass(20_000);
  const earlyMs = scene.nowMs;
  await scene.pass(20_000);
  for (const name of NAMES) await production.write(name, 2);
  await production.node.close('idle');
  await production.node.close('erased');
  await scene.pass(60_000);
  return { scene, production, earlyMs };
}

/** Writes nines, revokes tokens, erases a customer and adds one. */
async function misuse(scene: CopyScene, copy: Site): Promise<void> {
  for (const name of ['busy', 'idle', 'test']) await copy.write(name, 9);
  await setTokens(copy, 'idle', 2);
  await copy.run(({ timelines }) => timelines.drop('erased', { force: true }));
  await scene.pass(60_000);
}

async function expectWhole(scene: CopyScene, production: Site, earlyMs: number): Promise<void> {
  for (const view of [{ fromCluster: production.id }, { ownCluster: production.node.backups!.lineage.id }]) {
    expect(await scene.restore('busy', view)).toMatchObject({ byte: 3 });
    expect(await scene.restore('idle', view)).toMatchObject({ byte: 2, tenant: { tokens: tokens(1) } });
    expect(await scene.restore('erased', view)).toMatchObject({ byte: 2, isDropped: false });
    await expect(scene.restore('test', view)).rejects.toMatchObject({ code: 'NO_BACKUP' });
    for (const name of NAMES)
      expect(await scene.restore(name, { ...view, pointInTime: at(earlyMs) })).toMatchObject({
        byte: 1,
        isDropped: false,
      });
  }
  const clusterId = production.node.links.clusterId;
  for (const name of [...NAMES, 'test']) {
    await expect(scene.restore(name)).rejects.toMatchObject(ASKS);
    await expect(scene.restore(name, { fromCluster: clusterId })).rejects.toMatchObject(ASKS);
    const holders = await readHolders(scene.archive, name, { isRecovery: true });
    expect(() => presentHolders(name, holders, { isRecovery: true })).toThrow('copy');
  }
}

describe('a copy', () => {
  it.each([0, 1])('leaves a shared past blocked if side %i has blocked the volume', async (side) => {
    const { scene, production, earlyMs } = await running();
    const copy = await scene.start(production.cluster.storage.images());
    await scene.pass(60_000);
    await copy.write('busy', 9);
    await [production, copy][side]!.run(({ context }) =>
      context.directory.tenants.change('busy', (tenant) => ({ ...tenant, blockReads: true })),
    );
    await scene.pass(60_000);
    const early = { pointInTime: at(earlyMs) };
    expect(await scene.restore('busy', early)).toMatchObject({ byte: 1, tenant: { blockReads: true } });
    expect(await scene.restore('idle', early)).toMatchObject({ byte: 1, tenant: { blockReads: false } });
  });

  it('changes no object of production, which runs', async () => {
    const { scene, production, earlyMs } = await running();
    const images = production.cluster.storage.images();
    await production.write('busy', 3);
    await production.write('later', 3);
    await scene.pass(60_000);
    production.isRunning = false;
    const before = new Map(scene.store.objects);
    const copy = await scene.start(images, { keepMs: DAY_MS });
    await scene.pass(60_000);
    await misuse(scene, copy);
    await scene.pass(4 * DAY_MS);
    for (const [key, bytes] of before) expect(scene.store.objects.get(key), key).toBe(bytes);
    const added = [...scene.store.objects.keys()].filter((key) => !before.has(key));
    expect(added.filter((key) => !key.includes(copy.id.slice(-6)))).toEqual([]);

    production.isRunning = true;
    await scene.pass(60_000);
    expect(production.id).toMatch(/_0$/);
    expect(await scene.restore('later', { fromCluster: production.id })).toMatchObject({ isDropped: false });
    expect(await scene.restore('busy', { fromCluster: copy.id })).toMatchObject({ byte: 9 });
    expect(await scene.restore('busy', { pointInTime: at(earlyMs) })).toMatchObject({ byte: 1 });
    for (const [site, other] of [
      [production, copy],
      [copy, production],
    ] as const) {
      expect(warningsOf(site)).toHaveLength(1);
      expect(site.node.backups!.lineage.others).toMatchObject([{ id: other.id }]);
    }
    await copy.write('erased', 9);
    await expectWhole(scene, production, earlyMs);
  });

  it.each(['runs on', 'is stopped'])(
    'that ran first and %s gives production none of its rows',
    async (end) => {
      const { scene, production, earlyMs } = await running();
      await production.stop();
      const copy = await scene.start(production.cluster.storage.images());
      await misuse(scene, copy);
      const copyMs = scene.nowMs;
      const lsn = await copy.write('busy', 8);
      if (end === 'is stopped') await copy.stop();
      await production.start();
      await production.write('busy', 3);
      await scene.pass(120_000);
      await expectWhole(scene, production, earlyMs);
      for (const pointInTime of [at(copyMs), { kind: 'lsn', lsn } as const]) {
        await expect(scene.restore('busy', { pointInTime })).rejects.toMatchObject(ASKS);
        await expect(scene.restore('busy', { pointInTime, fromCluster: production.id })).rejects.toThrow();
      }
      expect(await scene.restore('busy', { fromCluster: copy.id })).toMatchObject({ byte: 8 });
    },
  );

  it("that ran first expires nothing within production's retention period", async () => {
    const { scene, production, earlyMs } = await running();
    await production.stop();
    const copy = await scene.start(production.cluster.storage.images(), { keepMs: DAY_MS });
    await misuse(scene, copy);
    await production.start();
    await production.write('busy', 3);
    await scene.pass(60_000);
    await production.stop();
    await scene.pass(4 * DAY_MS);
    await expectWhole(scene, production, earlyMs);
    await scene.pass(35 * DAY_MS);
    expect((await scene.archive.named('erased')).map(({ place }) => place.generation)).toHaveLength(2);
    await expect(
      scene.restore('erased', { pointInTime: at(earlyMs), fromCluster: copy.id }),
    ).rejects.toThrow();
  });

  it('that starts right after the imaging makes the running original begin again', async () => {
    const { scene, production, earlyMs } = await running();
    const copy = await scene.start(production.cluster.storage.images());
    await copy.write('idle', 9);
    const { archive } = production.node.backups!.of('busy')!.survey!;
    await scene.pass(60_000);
    // Work that was under way can no longer change the lineage that production has left.
    await expect(archive.deleteAll()).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    await production.write('busy', 3);
    await misuse(scene, copy);
    await expectWhole(scene, production, earlyMs);
  });

  it("that finds production's commits before its footprints leaves them alone", async () => {
    const { scene, production, earlyMs } = await running();
    const images = production.cluster.storage.images();
    await production.write('busy', 3);
    const copy = await scene.start(images);
    await copy.write('busy', 9);
    expect(copy.id).not.toBe(production.id);
    await misuse(scene, copy);
    await expectWhole(scene, production, earlyMs);
  });

  it('with a name of its own keeps apart from the start', async () => {
    const { scene, production, earlyMs } = await running('production');
    await production.stop();
    await misuse(scene, await scene.start(production.cluster.storage.images(), { clusterName: 'staging' }));
    await expect(scene.restore('busy')).rejects.toThrow(/named "production".*named "staging"/);
    await production.start({ clusterName: 'production' });
    await production.write('busy', 3);
    expect(production.id).toMatch(/_0$/);
    await expectWhole(scene, production, earlyMs);
  });
});

describe('a cluster without a copy', () => {
  it('continues its backup after a move, a crash and a store that refuses changes', async () => {
    const { scene, production } = await running();
    await production.stop();
    const moved = await scene.start(production.cluster.storage.images(), { clusterName: 'first name' });
    await moved.write('busy', 3);
    moved.node.kill();
    // At this pace, even an idle cluster leaves more footprints than it remembers.
    await moved.start({ lifeMs: 100 });
    for (const method of ['put', 'delete'] as const) {
      const refusal = vi
        .spyOn(scene.store, method)
        .mockRejectedValue(new TidemarkError('IO_ERROR', 'refused'));
      await scene.pass(800_000);
      refusal.mockRestore();
    }
    expect([...scene.store.objects.keys()].filter((key) => key.includes('footprints')).length).toBeLessThan(
      40,
    );
    await moved.write('idle', 4);
    await scene.pass(60_000);
    expect(await scene.restore('busy')).toMatchObject({ byte: 3 });
    expect(await scene.restore('idle')).toMatchObject({ byte: 4 });
    expect(await scene.archive.named('idle')).toHaveLength(1);
    expect(warningsOf(moved)).toEqual([]);
  });

  it('uploads its last commit after the storage nodes are lost', async () => {
    const { scene, production } = await running();
    const { cluster, node } = production;
    await node.write('busy', 3);
    for (const nodeId of cluster.storage.nodeIds) cluster.unreachable.add(nodeId);
    cluster.storage.nowMs += 60_000;
    await cluster.pass(60_000, 1_000);
    expect(await scene.restore('busy')).toMatchObject({ byte: 3 });
  });

  it('backs everything up after its disks were put back, and keeps what it has lost', async () => {
    const { scene, production, earlyMs } = await running();
    const images = production.cluster.storage.images();
    await production.write('busy', 5);
    await production.stop();
    const restarted = await scene.start(images);
    await restarted.write('busy', 3);
    await scene.pass(120_000);
    expect(await scene.restore('busy', { fromCluster: production.id })).toMatchObject({ byte: 5 });
    expect(await scene.restore('busy', { fromCluster: restarted.id })).toMatchObject({ byte: 3 });
    expect(await scene.restore('idle', { fromCluster: restarted.id })).toMatchObject({ byte: 2 });
    expect(await scene.restore('idle', { pointInTime: at(earlyMs) })).toMatchObject({ byte: 1 });
    const id = (await scene.archive.named('busy'))[0]!.id;
    expect(await scene.restore('busy', { id })).toMatchObject({ byte: 3 });
  });
});

it('shows the other lineages in the status, with the option for a restore', () => {
  const status = { url: 'store', clusterId: 'c', keepMs: DAY_MS, masterKey: null, volumes: [] };
  const style = { bold: String, yellow: String } as unknown as Style;
  expect(backupHeading(status, style)).not.toContain('copies');
  expect(backupHeading({ ...status, otherLineages: [{ id: 'c_123456', seenAtMicros: 0 }] }, style)).toMatch(
    /Other copies.*c_123456.*--from-cluster c_0/s,
  );
});

/** What a sync sends of free pages, from a simulated cluster that stores the commits of a real engine. */
import { expect, it, vi } from 'vitest';
import { SkippingCluster } from '../../../../support/compute/skipping-cluster.ts';
import { CoreHarness } from '../../../../support/engine/core-harness.ts';
import { MemoryEngine } from '../../../../support/engine/memory-engine.ts';

it('sends zeros for deleted rows, and sends their pages again when the same bytes return', async () => {
  const [h, cluster] = [await CoreHarness.create(), new SkippingCluster()];
  const node = await cluster.startNode('n');
  await cluster.finish(node.catalog.ensure('main'));
  const { log, engine } = await cluster.finish(node.volumes.get('main'));
  // A sync asks SQL for the indexes. This node runs none, and the volume has no index either.
  const withoutIndexes = new MemoryEngine();
  engine.connect = (options) => withoutIndexes.connect(options);
  const commit = async (...statements: string[]): Promise<number> => {
    const earlier = h.volume.mtrs.length;
    h.ok(h.connect(), ...statements);
    for (const { mtr } of h.volume.mtrs.slice(earlier))
      await cluster.finish(log.whenDurable(log.submit(mtr).cpl));
    return (await cluster.finish(node.features.embeddedReplicas.currentState('main'))).position;
  };
  const receive = async (replica: Buffer[], since: number | null): Promise<Buffer> => {
    const update = await (await node.features.embeddedReplicas.currentState('main')).updateFrom(since);
    const pages = [];
    for await (const chunk of update.read()) pages.push(...chunk);
    update.close();
    expect(pages).toHaveLength(update.pageCount);
    for (const { page, data } of pages) replica[page - 1] = Buffer.from(data);
    return Buffer.concat(replica);
  };
  const sync = (replica: Buffer[] = [], since: number | null = null) =>
    cluster.finish(receive(replica, since));

  const insert = "INSERT INTO t VALUES (replace(hex(zeroblob(3000)), '0', 'secret'))";
  const since = await commit('CREATE TABLE t(v)', 'CREATE TABLE unchanged(v)', insert, 'DELETE FROM t');
  const replica: Buffer[] = [];
  expect((await sync(replica)).includes('secret')).toBe(false);
  // A node of the previous release may serve the next sync, and would send only the pages that have records.
  const level = vi.spyOn(node.context.directory.level, 'hasNewFormats', 'get').mockReturnValue(false);
  expect((await sync()).includes('secret')).toBe(true);
  level.mockRestore();
  await commit(insert);
  const unchanged = replica[2];
  expect((await sync(replica, since)).equals(await sync())).toBe(true);
  expect(replica[2]).toBe(unchanged);
});

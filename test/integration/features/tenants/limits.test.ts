/** What resets and reopenings do to a volume's maximum size and history window. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { ComputeNode } from '../../../../compute-node/node.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { KIB, MIB } from '../../../../src/base/limits.ts';
import { splitPointInTime } from '../../../../src/timeline/point-in-time.ts';
import { InProcessCluster, sql } from '../../../support/processes/in-process-cluster.ts';

const HOUR_MS = 3_600_000;
let cluster: InProcessCluster;
let node: ComputeNode;

beforeAll(async () => {
  cluster = await InProcessCluster.start();
  node = await cluster.openCompute('c1', silentLogger);
  await node.createVolume('production');
  await sql(node, 'production', 'CREATE TABLE t(x)');
});
afterAll(() => cluster?.destroy());

const PRODUCTION = splitPointInTime('production');
const reset = (name: string) =>
  node.features.previews.make(PRODUCTION, name, { reset: true, requireAdmin: () => {} });
const close = (name: string) => node.closeHere(name, new TidemarkError('UNAVAILABLE', 'the test closed it'));
const limitsOf = async (name: string) => [
  (await node.timelines.settings(name)).maxBytes,
  (await node.timelines.window(name)).windowMs,
];

async function setLimits(name: string, maxBytes: number | null, windowMs: number) {
  await node.timelines.changeSettings(name, { maxBytes });
  await node.timelines.setWindow(name, windowMs);
}

it.each(['reset', 'clone'])(
  'lets the inherited limits of a %s follow the source, until they are set',
  async (name) => {
    await setLimits('production', MIB, HOUR_MS);
    await (name === 'reset' ? reset(name) : node.timelines.clone(PRODUCTION, name));
    for (const [maxBytes, windowMs] of [
      [4 * MIB, 2 * HOUR_MS],
      [null, HOUR_MS],
      [2 * MIB, 3 * HOUR_MS],
    ] as const) {
      await setLimits('production', maxBytes, windowMs);
      expect((await reset(name)).warnings).toEqual([]);
      expect(await limitsOf(name)).toEqual([maxBytes, windowMs]);
    }
    // These are the values that it has already.
    await setLimits(name, 2 * MIB, 3 * HOUR_MS);
    await setLimits('production', 8 * MIB, HOUR_MS);
    await reset(name);
    expect((await reset(name)).warnings).toEqual([expect.stringContaining('keeps its maximum size')]);
    expect(await limitsOf(name)).toEqual([2 * MIB, 3 * HOUR_MS]);
  },
);

it.each(['open', 'closed'])(
  'lets deletions double a volume that was %s when its limit was lowered, and no more',
  async (name) => {
    await node.createVolume(name);
    const pages = async () => Number((await sql(node, name, 'PRAGMA page_count'))[0]?.[0]);
    await sql(node, name, 'CREATE TABLE archive AS SELECT zeroblob(240000) AS body');
    await sql(node, name, "CREATE TABLE note AS SELECT value AS id FROM json_each('[1, 2, 3]')");
    await sql(
      node,
      name,
      'CREATE TRIGGER keep AFTER DELETE ON note BEGIN INSERT INTO archive VALUES (zeroblob(100000)); END',
    );
    const before = await pages();
    if (name === 'closed') await close(name);
    const remove = async (id: number) => {
      await node.timelines.changeSettings(name, { maxBytes: 64 * KIB });
      await close(name);
      await sql(node, name, `DELETE FROM note WHERE id = ${id}`);
    };
    await remove(1);
    await remove(2);
    await expect(remove(3)).rejects.toThrow('maximum size');
    expect(await pages()).toBeLessThanOrEqual(2 * before);
  },
);

it('lets the primary change the mode after a limit was noted in it', async () => {
  await node.createVolume('noted');
  await sql(node, 'noted', 'CREATE TABLE t AS SELECT zeroblob(100000)');
  const opened = await node.volume('noted');
  await node.timelines.changeSettings('noted', { maxBytes: 64 * KIB });
  await expect(node.modes.update(opened, { features: { tried: true } })).resolves.toBeUndefined();
});

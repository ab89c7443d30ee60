import { expect, it, onTestFinished, vi } from 'vitest';
import { putU32 } from '../../../../compute-node/engine/database-file/sqlite-header.ts';
import { DatabaseSizes } from '../../../../compute-node/timelines/listing/sizes.ts';
import { volumeStatus, withSizes } from '../../../../compute-node/monitoring/status.ts';
import type { EngineStatus } from '../../../../compute-node/engine/api.ts';
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import { type Lsn, toPageNumber } from '../../../../src/log/lsn.ts';
import { SkippingCluster } from '../../../support/compute/skipping-cluster.ts';

const PAGE_COUNT_AT = 28;

it('reads the size that an engine does not know yet, and does not wait out an outage', async () => {
  const cluster = new SkippingCluster();
  const node = await cluster.startNode('a');
  await cluster.finish(node.catalog.create('main'));
  const growTo = async (pages: number): Promise<Lsn> => {
    const { log } = await node.volumes.get('main');
    const body = new Uint8Array(PAGE_SIZE_BYTES);
    putU32(body, PAGE_COUNT_AT, pages);
    const { cpl } = log.submit({ changes: [{ kind: 'image', page: toPageNumber(1), body }] });
    await log.whenDurable(cpl);
    return cpl;
  };
  const shownPages = async (name: string) => {
    const opened = await cluster.finish(node.volumes.get(name));
    const volume = { ...volumeStatus(name, opened), engine: { databasePages: 0 } as EngineStatus };
    return (await cluster.finish(withSizes(node.context, [volume])))[0]?.engine?.databasePages;
  };
  expect(await shownPages('main')).toBe(0);
  const lsn = await cluster.finish(growTo(3));
  await cluster.finish(growTo(9));
  await cluster.finish(node.timelines.clone({ name: 'main', pointInTime: null }, 'clone'));
  await cluster.finish(node.timelines.backtrack('main', { kind: 'lsn', lsn }));
  expect([await shownPages('main'), await shownPages('clone')]).toEqual([3, 9]);
  const hung = vi.spyOn(DatabaseSizes.prototype, 'ofLog').mockReturnValue(new Promise(() => {}));
  onTestFinished(() => hung.mockRestore());
  expect(await shownPages('main')).toBe(0);
});

/** Borrows the logs of closed volumes, over real storage-node cores in memory. */
import { expect, it, onTestFinished } from 'vitest';
import { openDirectory } from '../../../../compute-node/cluster/io/directory.ts';
import { NO_REGIONS } from '../../../../compute-node/features/global/link/context.ts';
import { common, computeNode, POLLING } from '../../../support/features/global/memory-regions.ts';
import { TEST_NODES } from '../../../support/storage/storage-cluster.ts';
import { untilTruthy } from '../../../support/until.ts';
import { MemoryTransport } from '../../../support/log/writer-memory-transport.ts';

async function twoNodes() {
  const transport = new MemoryTransport(TEST_NODES);
  const directory = await openDirectory({ ...common, clients: transport.clients, nodes: TEST_NODES });
  const here = computeNode(transport, directory, 'here', NO_REGIONS);
  const there = computeNode(transport, directory, 'there', NO_REGIONS);
  onTestFinished(async () => {
    await Promise.all([here.close(), there.close()]);
    directory.close();
    transport.close();
  });
  await directory.createVolume('main');
  return { here: here.volumes, there: there.volumes };
}

it('lets a request open the volume after the borrowed log, which never deposes it', async () => {
  const { here } = await twoNodes();
  const loan = here.borrowLog('main')!;
  const { log } = await here.get('main');
  expect(loan.isOver).toBe(true);
  expect(log.epoch.number).toBeGreaterThan((await loan.log).epoch.number);
  await loan.end();
  await log.confirmReadable();
  expect(here.borrowLog('main')).toBeNull();
});

it('releases the volume when another node asks for it, and borrows none that has a primary', async () => {
  const { here, there } = await twoNodes();
  await (await here.borrowLog('main')!.log).confirmReadable();
  expect(here.opened()).toEqual([]);
  await expect(there.get('main')).rejects.toMatchObject({ code: 'VOLUME_HELD' });
  expect(here.peek('main')).toBeNull();
  const { log } = await untilTruthy(() => there.get('main').catch(() => null), POLLING);
  await log.confirmReadable();
  const loan = await untilTruthy(() => here.borrowLog('main'), POLLING);
  await expect(loan.log).rejects.toMatchObject({ code: 'VOLUME_HELD' });
});

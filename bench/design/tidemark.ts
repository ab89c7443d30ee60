import { BUILD_VERSION } from '../../src/adapters/build-info.ts';
import { importTable } from '../imported-table.ts';
import { request } from '../many-volumes.ts';
import { ownCluster } from '../own-cluster.ts';
import type { SuiteContext } from '../suite.ts';
import { wsWay } from '../ways/ws.ts';
import { readSockets } from './sockets.ts';
import { COUNT_FIRST_ROWS, MISTAKE, requireFirstRows, type System } from './system.ts';

export async function tidemarkSystem(context: SuiteContext): Promise<System> {
  const {
    own,
    target: main,
    admin,
  } = await ownCluster(context, 'this suite reads the counters of local processes');
  const storagePorts = own.nodes.map(({ address }) => Number(address.split(':').at(-1)));
  const select = async (volume: string): Promise<void> =>
    requireFirstRows(await request({ ...main, volume }, COUNT_FIRST_ROWS), `volume ${volume}`);
  let loads = 0;
  return {
    name: 'Tidemark',
    version: BUILD_VERSION,
    async load(megabytes) {
      loads += 1;
      const volume = `size-${loads}`;
      const target = { ...main, volume };
      await importTable(context, target, megabytes);
      await admin.settled();
      return {
        way: wsWay(target),
        async clone(timings) {
          await timings.time('clone', async () => {
            await admin.json('POST', '/-/clones', { source: volume, name: 'copy' });
            await select('copy');
          });
          await admin.json('DELETE', '/-/volumes/copy?force=true');
        },
        async backtrack(timings) {
          await admin.json('POST', `/-/volumes/${volume}/snapshots`, { name: 'before' });
          await request(target, MISTAKE);
          await timings.time('backtrack', async () => {
            await admin.json('POST', `/-/volumes/${volume}/backtrack`, { to: 'before' });
            await select(volume);
          });
          await admin.json('DELETE', `/-/volumes/${volume}/snapshots/before`);
        },
        async replication() {
          const sockets = await readSockets((pid) => own.computePids.includes(pid));
          return sockets.filter(({ peerPort }) => storagePorts.includes(peerPort));
        },
      };
    },
  };
}

/**
 * Tests the directory over real storage-node cores in memory: other nodes interfere while the cluster or a
 * volume is being created.
 */
import { afterEach, describe, expect, it } from 'vitest';
import { openDirectory } from '../../../../compute-node/cluster/io/directory.ts';
import { nodeClock } from '../../../../src/adapters/clock.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { nodeRandom } from '../../../../src/adapters/random.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import type { StorageNodeClient } from '../../../../src/messages/transport.ts';
import { decodeRetention, encodeRetention } from '../../../../src/register/codec.ts';
import { placeOf } from '../../../../src/register/place.ts';
import { TEST_NODES } from '../../../support/storage/storage-cluster.ts';
import { MemoryTransport } from '../../../support/log/writer-memory-transport.ts';

const toClose: { close(): void }[] = [];
afterEach(() => {
  for (const thing of toClose.splice(0).reverse()) thing.close();
});

describe('a new cluster', () => {
  it('is joined by a compute node that found it empty just before another one created it', async () => {
    const transport = new MemoryTransport();
    toClose.push(transport);
    const open = async (clients: Parameters<typeof openDirectory>[0]['clients']) => {
      const environment = { random: nodeRandom, clock: nodeClock, timers: nodeTimers, logger: silentLogger };
      const directory = await openDirectory({ ...environment, clients, nodes: TEST_NODES });
      toClose.push(directory);
      return directory;
    };
    let first: ReturnType<typeof open> | undefined;
    const overtaken = (client: StorageNodeClient): StorageNodeClient => ({
      nodeId: client.nodeId,
      openStream: (method, handlers) => client.openStream(method, handlers),
      close: () => {},
      call: async (method, request, options) => {
        if (method !== 'status') return client.call(method, request, options);
        first ??= open(transport.clients);
        await first;
        return { ...(await client.call(method, request, options)), clusterId: 'just created' };
      },
    });
    const second = await open(new Map([...transport.clients].map(([id, client]) => [id, overtaken(client)])));
    const { volume } = await second.createVolume('main');
    expect((await (await first)?.lookup('main'))?.volume).toBe(volume);
  });
});

describe('a volume that is being created', () => {
  it('is not reported as created, and gets no name, if it was abandoned meanwhile', async () => {
    const transport = new MemoryTransport();
    toClose.push(transport);
    const directory = await openDirectory({
      ...{ random: nodeRandom, clock: nodeClock, timers: nodeTimers, logger: silentLogger },
      clients: transport.clients,
      nodes: TEST_NODES,
    });
    toClose.push(directory);
    const giveName = directory.giveName.bind(directory);
    directory.giveName = async (mine) => {
      await directory.registers.changeVolume('retention', mine.volume, placeOf(mine), (bytes) =>
        bytes === null ? null : encodeRetention({ ...decodeRetention(bytes), dropped: true }),
      );
      await giveName(mine);
    };
    await expect(directory.createVolume('main')).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    expect(await directory.lookup('main')).toBeNull();
    directory.giveName = giveName;
    const again = await directory.createVolume('main');
    expect((await directory.lookup('main'))?.volume).toBe(again.volume);
  });
});

/** The settings of volumes, over real storage-node cores in memory. */
import { afterEach, describe, expect, it } from 'vitest';
import { openDirectory, type VolumeDirectory } from '../../../../compute-node/cluster/io/directory.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import { nodeClock } from '../../../../src/adapters/clock.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { nodeRandom } from '../../../../src/adapters/random.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import { TEST_NODES } from '../../../support/storage/storage-cluster.ts';
import { MemoryTransport } from '../../../support/log/writer-memory-transport.ts';

/**
 * The register keys that the first release's storage nodes accept. Such a node never finishes comparing its
 * registers once it learns of any other key.
 */
const KEYS_OF_FIRST_RELEASE = /^(cluster|(name|volume|manifest|retention)\/[0-9A-Za-z_-]{1,64})$/;

const toClose: { close(): void }[] = [];
afterEach(() => {
  for (const thing of toClose.splice(0).reverse()) thing.close();
});

async function directoryOver(transport: MemoryTransport): Promise<VolumeDirectory> {
  const { clients } = transport;
  const adapters = { random: nodeRandom, clock: nodeClock, timers: nodeTimers, logger: silentLogger };
  const directory = await openDirectory({ ...adapters, clients, nodes: TEST_NODES });
  toClose.push(directory);
  return directory;
}

function network(): MemoryTransport {
  const transport = new MemoryTransport();
  toClose.push(transport);
  return transport;
}

describe('the settings of a volume', () => {
  it('include concurrent transactions', async () => {
    const directory = await directoryOver(network());
    const { volume } = await directory.createVolume('main', { concurrentTransactions: true });
    await directory.settings.change(volume, { foreignKeys: false });
    expect(await directory.settings.read(volume)).toMatchObject({
      foreignKeys: false,
      concurrentTransactions: true,
    });
  });

  it('include a maximum size, and can lose it', async () => {
    const directory = await directoryOver(network());
    const limit = { maxBytes: 2 ** 40 };
    const { volume } = await directory.createVolume('main', limit);
    expect(await directory.settings.change(volume, { foreignKeys: false })).toMatchObject(limit);
    expect(await directory.settings.change(volume, { maxBytes: null })).not.toHaveProperty('maxBytes');
  });

  it('keep their initial values until they are changed, on every compute node', async () => {
    const transport = network();
    const [one, other] = [await directoryOver(transport), await directoryOver(transport)];
    const { volume } = await one.createVolume('main');
    const keyless = await one.createVolume('keyless', { foreignKeys: false });
    expect(await other.settings.read(volume)).toMatchObject({ volume, foreignKeys: true });
    expect(await other.settings.read(keyless.volume)).toMatchObject({ foreignKeys: false });
    expect(await other.settings.change(volume, { foreignKeys: false })).toMatchObject({ foreignKeys: false });
    expect(await one.settings.change(volume, {})).toMatchObject({ foreignKeys: false });
    await one.settings.change(keyless.volume, { foreignKeys: true });
    await one.listing.refresh();
    const all = [volume, keyless.volume].map((id) => one.settings.listed(id));
    expect(all.map(({ foreignKeys }) => foreignKeys)).toEqual([false, true]);
  });

  it('are those of the first release for a volume that has none', async () => {
    const directory = await directoryOver(network());
    const old = 'volumeofthefirst' as VolumeId;
    expect(await directory.settings.read(old)).toMatchObject({ foreignKeys: false });
    expect(directory.settings.listed(old)).toMatchObject({ foreignKeys: false });
    expect(await directory.settings.change(old, { foreignKeys: true })).toMatchObject({ foreignKeys: true });
  });

  it('are stored under keys that storage nodes of the first release accept', async () => {
    const transport = network();
    const directory = await directoryOver(transport);
    await directory.createVolume('main');
    const request = { clusterId: directory.cluster.clusterId, prefix: '' };
    const { keys } = await transport.clients
      .get(TEST_NODES[0]!.nodeId)!
      .call('registerList', request, { timeoutMs: 1_000 });
    expect(keys.filter((key) => key.includes('settings'))).toHaveLength(1);
    for (const key of keys) expect(key).toMatch(KEYS_OF_FIRST_RELEASE);
  });
});

/** Storage nodes give space back: after VACUUM, and for volumes that are not open. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { ComputeNode } from '../../compute-node/node.ts';
import { GrpcStorageNodeClient } from '../../src/adapters/grpc/client.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { MIB } from '../../src/base/limits.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import { InProcessCluster, sql } from '../support/processes/in-process-cluster.ts';

const POLLING = { interval: 200 };
const SLOW = { timeout: 240_000 };
let cluster: InProcessCluster;
let node: ComputeNode;
let storage: GrpcStorageNodeClient;

beforeAll(async () => {
  cluster = await InProcessCluster.start({ pgPages: 256 });
  node = await cluster.openCompute('c1');
  storage = new GrpcStorageNodeClient(cluster.nodes[0] as ClusterNode);
});
afterAll(async () => {
  storage?.close();
  await cluster?.destroy();
});

/**
 * Creates a volume with 2 MB in the table `big`. Returns a function for the MiB of pages on one storage node.
 */
async function filled(name: string): Promise<() => Promise<number>> {
  const { volume } = await node.createVolume(name);
  await sql(node, name, 'CREATE TABLE big AS SELECT randomblob(2000000) AS b');
  const stored = async (): Promise<number> => {
    const request = { clusterId: '', onlyVolume: volume };
    const { segments } = await storage.call('status', request, { timeoutMs: 20_000 });
    return segments.reduce((sum, { pageBytes }) => sum + pageBytes, 0) / MIB;
  };
  await expect.poll(stored, POLLING).toBeGreaterThan(1.8);
  return stored;
}

const close = (name: string) => node.closeHere(name, new TidemarkError('DEPOSED', 'closed by the test'));

it.concurrent(
  'frees the pages that VACUUM left, after a reopening too, and the database grows again',
  SLOW,
  async () => {
    const stored = await filled('vacuumed');
    await sql(node, 'vacuumed', 'DROP TABLE big');
    await sql(node, 'vacuumed', 'VACUUM');
    await close('vacuumed');
    await node.volume('vacuumed');
    await node.timelines.setWindow('vacuumed', 0);
    await expect.poll(stored, POLLING).toBeLessThan(0.1);
    await sql(node, 'vacuumed', 'CREATE TABLE big AS SELECT zeroblob(2000000) AS b');
    await close('vacuumed');
    expect(await sql(node, 'vacuumed', 'SELECT b = zeroblob(2000000) FROM big')).toEqual([[1n]]);
    expect(await sql(node, 'vacuumed', 'PRAGMA integrity_check')).toEqual([['ok']]);
  },
);

it.concurrent(
  'frees the history of a closed volume, and that of a snapshot once it is dropped',
  SLOW,
  async () => {
    const stored = await filled('closed');
    await node.timelines.createSnapshot('closed', 'first', null);
    for (let i = 0; i < 2; i += 1) await sql(node, 'closed', 'UPDATE big SET b = randomblob(2000000)');
    const content = await sql(node, 'closed', 'SELECT hex(substr(b, 1000000, 16)) FROM big');
    await expect.poll(stored, POLLING).toBeGreaterThan(5.5);
    await close('closed');
    await node.timelines.setWindow('closed', 0);
    await expect.poll(stored, POLLING).toBeLessThan(4.2);
    expect(await stored()).toBeGreaterThan(3.7);
    await node.timelines.dropSnapshot('closed', 'first');
    await expect.poll(stored, POLLING).toBeLessThan(2.2);
    expect(node.opened().map(({ name }) => name)).not.toContain('closed');
    expect(await sql(node, 'closed', 'SELECT hex(substr(b, 1000000, 16)) FROM big')).toEqual(content);
  },
);

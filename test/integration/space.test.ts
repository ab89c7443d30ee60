/** Storage nodes give space back: after VACUUM and backtracks, and for volumes that are not open. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { spaceSection } from '../../cli/reports/space-report.ts';
import { PLAIN } from '../../cli/terminal/style.ts';
import type { ComputeNode } from '../../compute-node/node.ts';
import { GrpcStorageNodeClient } from '../../src/adapters/grpc/client.ts';
import { MAX_DEADLINE_FACTOR, scaledDeadlines } from '../../src/base/deadlines.ts';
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
  // The six storage nodes share this thread, and after commits of megabytes they keep it busy for seconds.
  node = await cluster.openCompute('c1', undefined, { deadlines: scaledDeadlines(MAX_DEADLINE_FACTOR) });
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

it(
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

it('frees the history of a closed volume, and that of a snapshot once it is dropped', SLOW, async () => {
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
});

it('shrinks to twice the live data and 32 MiB after backtracks, without a further commit', SLOW, async () => {
  const stored = await filled('undone');
  await node.timelines.createSnapshot('undone', 'clean', null);
  // Each backtrack undoes several updates, because the first one after it reads past all the undone history.
  for (const updates of [1, 7, 7, 7]) {
    for (let i = 0; i < updates; i += 1) await sql(node, 'undone', 'UPDATE big SET b = randomblob(2000000)');
    await node.timelines.backtrack('undone', { kind: 'snapshot', name: 'clean' });
  }
  const usedMib = async (): Promise<number> => {
    const { diskBytes, space } = await storage.call('status', { clusterId: '' }, { timeoutMs: 20_000 });
    return (diskBytes - (space?.journalBytes ?? 0)) / MIB;
  };
  const targetMib = 2 * 4 + 32;
  await expect.poll(usedMib, POLLING).toBeGreaterThan(targetMib);
  await node.timelines.setWindow('undone', 0);
  await expect.poll(stored, POLLING).toBeLessThan(2.2);
  // The log goes only once the segment is idle.
  const logBytes = async () =>
    (await storage.call('status', { clusterId: '' }, { timeoutMs: 20_000 })).space?.logBytes;
  await expect.poll(logBytes, POLLING).toBeLessThanOrEqual(16 * MIB);
  await expect.poll(usedMib, POLLING).toBeLessThan(targetMib);
  expect(await sql(node, 'undone', 'PRAGMA integrity_check')).toEqual([['ok']]);
});

it('keeps nothing of earlier openings in memory', SLOW, async () => {
  setFlagsFromString('--expose-gc');
  const collectGarbage: () => void = runInNewContext('gc');
  await node.createVolume('suite');
  await sql(node, 'suite', 'CREATE TABLE t (v)');
  const logs: WeakRef<object>[] = [];
  for (let i = 0; i <= 64; i += 1) {
    await node.timelines.createSnapshot('suite', `s${i}`, null);
    await sql(node, 'suite', 'INSERT INTO t VALUES (1)');
    logs.push(new WeakRef((await node.volume('suite')).log));
    await node.timelines.backtrack('suite', { kind: 'snapshot', name: 's0' });
  }
  const countKept = (): number => {
    collectGarbage();
    return logs.filter((log) => log.deref() !== undefined).length;
  };
  await expect.poll(countKept, { interval: 1_000 }).toBeLessThan(10);
  expect(await sql(node, 'suite', 'SELECT count(*) FROM t')).toEqual([[0n]]);
});

it('reports what takes the disk, in the status', SLOW, async () => {
  await filled('reported');
  const read = () => storage.call('status', { clusterId: '', onlyTotals: true }, { timeoutMs: 20_000 });
  await expect.poll(async () => (await read()).space?.liveBytes, POLLING).toBeGreaterThan(MIB);
  const status = await read();
  const parts = Object.values(status.space ?? {}) as number[];
  expect(Math.abs(parts.reduce((sum, bytes) => sum + bytes) - status.diskBytes)).toBeLessThan(4);
  const nodes = [
    { ...(cluster.nodes[0] as ClusterNode), reachable: true, error: null, starting: null, status },
  ];
  expect(spaceSection(nodes, PLAIN)[1]).toMatch(/live data +history +log for peers +garbage.*\n.*az1-a/s);
});

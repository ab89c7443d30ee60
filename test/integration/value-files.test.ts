/** Gives six real storage nodes value files, and follows those through a volume's life, and through the loss of files. */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, statSync } from 'node:fs';
import { mkdtemp, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import Database from 'libsql';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { ComputeNode } from '../../compute-node/node.ts';
import { loadDatabase } from '../../compute-node/server/loading/load-volume.ts';
import { silentLogger } from '../../src/adapters/logger.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { LEVELS } from '../../src/level/levels.ts';
import type { NodeId } from '../../src/log/lsn.ts';
import { LevelStore } from '../../storage-node/adapters/level-store.ts';
import { SeparatedStore } from '../../storage-node/adapters/value-files/separated-store.ts';
import { allOfKind } from '../../storage-node/core/api/keys.ts';
import { writeValueFiles } from '../support/storage/value-files.ts';
import { InProcessCluster, sql } from '../support/processes/in-process-cluster.ts';
import { until } from '../support/until.ts';

const [DAMAGED, SHORT, LOST] = ['az1-a', 'az2-a', 'az3-a'] as [NodeId, NodeId, NodeId];
const ROWS = 'SELECT id || code || note FROM event ORDER BY id';
const folder = await mkdtemp(join(tmpdir(), 'tidemark-value-files-'));
const path = join(folder, 'plain.sqlite');
const plain = new Database(path);
let cluster: InProcessCluster;
let node: ComputeNode;

const digestOf = (rows: readonly unknown[]) => createHash('sha1').update(rows.join()).digest('hex');
const filesOf = (nodeId: NodeId) => {
  const directory = join(cluster.dataDirectory(nodeId), 'store.values');
  return (existsSync(directory) ? readdirSync(directory) : []).map((name) => join(directory, name));
};
const bytesOf = (nodeId: NodeId) =>
  filesOf(nodeId).reduce((sum, file) => sum + (statSync(file, { throwIfNoEntry: false })?.size ?? 0), 0);
const mostBytes = () => Math.max(...cluster.nodes.map(({ nodeId }) => bytesOf(nodeId)));

async function expectRows(volume: string) {
  await node.closeHere(volume, new TidemarkError('DEPOSED', 'closed by the test'));
  expect(digestOf(await sql(node, volume, ROWS))).toBe(digestOf(plain.prepare(ROWS).raw().all()));
}

async function scrub(nodeId: NodeId) {
  const reports = [];
  for await (const { nodes } of node.scrub(null, nodeId, () => false)) reports.push(nodes[0]?.scrub);
  return reports.at(-1);
}

/** Moves the pages of a stopped node into one compressed value file, as an earlier release would have left them. */
async function moveIntoValueFile(nodeId: NodeId): Promise<void> {
  const storePath = join(cluster.dataDirectory(nodeId), 'store');
  const store = await SeparatedStore.open(await LevelStore.open(storePath), `${storePath}.values`, {
    isEnabled: () => true,
  });
  writeValueFiles(store, { isPacked: true, valuesPerBlock: 64 });
  const pages = await store.range(allOfKind('page'));
  await store.batch(
    pages.map(({ key, value }) => ({ type: 'put', key, value })),
    { sync: false },
  );
  await store.flush();
  await store.close();
}

beforeAll(async () => {
  plain.exec(`CREATE TABLE event (id INTEGER PRIMARY KEY, code, note);
    WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 4000)
    INSERT INTO event SELECT i, hex(randomblob(50)), printf('%.300c', 'n') FROM n`);
  cluster = await InProcessCluster.start({ pgPages: 1_024, hasExtents: false });
  node = await cluster.openCompute('c1', silentLogger, { isLevelRaised: true });
  await until(() => node.level.inForce >= LEVELS.valueFiles);
});

afterAll(async () => {
  plain.close();
  await cluster.destroy();
  await rm(folder, { recursive: true });
});

it('writes no value file, but reads those that it finds', async () => {
  const source = await node.openImport({ path, name: 'plain.sqlite' });
  const into = { name: 'big', existing: null, foreignKeys: undefined, signal: new AbortController().signal };
  await loadDatabase(node, into, source, () => undefined).finally(() => source.close());
  expect(mostBytes()).toBe(0);
  for (const { nodeId } of cluster.nodes) {
    await cluster.stopStorage(nodeId);
    await moveIntoValueFile(nodeId);
    await cluster.startStorage(nodeId);
    expect(bytesOf(nodeId)).toBeGreaterThan(150_000);
  }
  await expectRows('big');
});

it('repairs a damaged, a short and a lost file with one scrub', async () => {
  const harms = new Map([
    [DAMAGED, async (file: string) => writeFile(file, (await readFile(file)).fill(7, 50_000, 150_000))],
    [SHORT, (file: string) => truncate(file, 100_000)],
    [LOST, (file: string) => rm(file)],
  ]);
  for (const [nodeId, harm] of harms) {
    if (nodeId === SHORT) await cluster.stopStorage(nodeId);
    for (const file of filesOf(nodeId)) await harm(file);
    if (nodeId === SHORT) await cluster.startStorage(nodeId);
  }
  await Promise.all([...harms.keys()].map(scrub));
  for (const nodeId of harms.keys())
    expect(await scrub(nodeId)).toMatchObject({ damagedPages: 0, pagesInDoubt: 0, findings: [] });
  await expectRows('big');
});

it('adds nothing to its files when the pages are replaced', async () => {
  const before = mostBytes();
  await sql(node, 'big', 'VACUUM');
  await expectRows('big');
  expect(before).toBeGreaterThan(0);
  expect(mostBytes()).toBeLessThanOrEqual(before);
});

it("keeps a dropped parent's pages for its clone, and then frees all", async () => {
  await node.timelines.clone({ name: 'big', pointInTime: null }, 'child', {});
  await sql(node, 'big', 'UPDATE event SET code = upper(note), note = code');
  await node.timelines.drop('big');
  await expectRows('child');
  await node.timelines.drop('child');
  await expect.poll(() => node.timelines.sweep().then(mostBytes)).toBe(0);
});

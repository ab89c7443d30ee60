/** Follows the extents of six real storage nodes through a volume's life, and through the loss of files. */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, statSync } from 'node:fs';
import { mkdtemp, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import Database from 'libsql';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { ComputeNode } from '../../compute-node/node.ts';
import { loadDatabase } from '../../compute-node/features/import/server/load-volume.ts';
import { silentLogger } from '../../src/adapters/logger.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { NodeId } from '../../src/log/lsn.ts';
import { InProcessCluster, sql } from '../support/processes/in-process-cluster.ts';

const [DAMAGED, SHORT, LOST, WIPED] = ['az1-a', 'az2-a', 'az3-a', 'az1-b'] as [
  NodeId,
  NodeId,
  NodeId,
  NodeId,
];
const ROWS = 'SELECT id || code || note FROM event ORDER BY id';
const folder = await mkdtemp(join(tmpdir(), 'tidemark-extents-'));
const path = join(folder, 'plain.sqlite');
const plain = new Database(path);
let cluster: InProcessCluster;
let node: ComputeNode;

const digestOf = (rows: readonly unknown[]) => createHash('sha1').update(rows.join()).digest('hex');
const filesOf = (nodeId: NodeId) => {
  const directory = join(cluster.dataDirectory(nodeId), 'extents');
  return (existsSync(directory) ? readdirSync(directory) : []).map((name) => join(directory, name));
};
const bytesOf = (nodeId: NodeId) =>
  filesOf(nodeId).reduce((sum, file) => sum + (statSync(file, { throwIfNoEntry: false })?.size ?? 0), 0);
const sizes = () => cluster.nodes.map(({ nodeId }) => bytesOf(nodeId));

async function expectRows(volume: string) {
  await node.closeHere(volume, new TidemarkError('DEPOSED', 'closed by the test'));
  expect(digestOf(await sql(node, volume, ROWS))).toBe(digestOf(plain.prepare(ROWS).raw().all()));
}

async function scrub(nodeId: NodeId) {
  const reports = [];
  for await (const { nodes } of node.scrub(null, nodeId, () => false)) reports.push(nodes[0]?.scrub);
  return reports.at(-1);
}

beforeAll(async () => {
  plain.exec(`CREATE TABLE event (id INTEGER PRIMARY KEY, code, note);
    WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 4000)
    INSERT INTO event SELECT i, hex(randomblob(50)), printf('%.300c', 'n') FROM n`);
  cluster = await InProcessCluster.start({ pgPages: 1_024 });
  node = await cluster.openCompute('c1', silentLogger);
});

afterAll(async () => {
  plain.close();
  await cluster.destroy();
  await rm(folder, { recursive: true });
});

it('stores an import compressed, in files', async () => {
  const source = await node.features.import.open({ path, name: 'plain.sqlite' });
  const into = { name: 'big', existing: null, foreignKeys: undefined, signal: new AbortController().signal };
  await loadDatabase(node, into, source, () => undefined).finally(() => source.close());
  expect(Math.min(...sizes())).toBeGreaterThan(statSync(path).size / 8);
  expect(Math.max(...sizes())).toBeLessThan(statSync(path).size / 2);
  await expectRows('big');
});

it('keeps bulk writes and small commits to the same pages across a restart of all nodes', async () => {
  for (const statement of [
    "UPDATE event SET note = 'one' WHERE id = 7",
    'UPDATE event SET note = lower(code) || note',
    'DELETE FROM event WHERE id % 3 = 0',
    "UPDATE event SET note = 'two' WHERE id = 7",
    'VACUUM',
  ]) {
    plain.exec(statement);
    await sql(node, 'big', statement);
  }
  await Promise.all(cluster.nodes.map(({ nodeId }) => cluster.stopStorage(nodeId)));
  await Promise.all(cluster.nodes.map(({ nodeId }) => cluster.startStorage(nodeId)));
  await expectRows('big');
});

it('repairs damaged, short and lost files with one scrub', async () => {
  const harms = new Map([
    [DAMAGED, async (file: string) => writeFile(file, (await readFile(file)).fill(7, 5_000, 30_000))],
    [SHORT, (file: string) => truncate(file, 10_000)],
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

it('refills an empty node with extents', async () => {
  await cluster.loseDisk(WIPED);
  await cluster.startStorage(WIPED);
  await expect.poll(() => bytesOf(WIPED)).toBeGreaterThan(500_000);
  expect(await scrub(WIPED)).toMatchObject({ damagedPages: 0, pagesInDoubt: 0, findings: [] });
});

it("keeps a dropped parent's pages for its clone, and then frees all", async () => {
  await node.timelines.clone({ name: 'big', pointInTime: null }, 'child', {});
  await sql(node, 'big', 'UPDATE event SET code = upper(note), note = code');
  await node.timelines.drop('big');
  await expectRows('child');
  await node.timelines.drop('child');
  await expect.poll(() => node.timelines.sweep().then(() => Math.max(...sizes()))).toBe(0);
});

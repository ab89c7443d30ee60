/**
 * Restarts real storage nodes with an old copy of their data directory, or with none. They must be detected
 * before they vote or acknowledge, be repaired by their peers, and cause no data loss.
 */
import { cp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { createClient } from '@libsql/client';
import { afterEach, expect, it } from 'vitest';
import { whyNotVoting } from '../../src/messages/voting.ts';
import { RealCluster, STORAGE_NODES, type StorageNodeName } from '../support/processes/real-cluster.ts';
import { storageStatus } from '../support/processes/storage-status.ts';

/** The lag of peer memory. */
const REPORTED_MS = 1_000;
let real: RealCluster;

afterEach(async () => {
  await real.destroy();
});

const directoryOf = (node: StorageNodeName) => real.dataDirectory(node);
const imageOf = (node: StorageNodeName) => join(real.directory, `${node}.image`);

async function takeImage(node: StorageNodeName): Promise<void> {
  await real.signal(node, 'SIGKILL');
  await cp(directoryOf(node), imageOf(node), { recursive: true });
  await real.startStorage(node);
}

/** Restores the node's directory from `image`. A null image means that the disk is lost. */
async function putBack(node: StorageNodeName, image: string | null): Promise<void> {
  await rm(directoryOf(node), { recursive: true, force: true });
  if (image !== null) await cp(image, directoryOf(node), { recursive: true });
}

async function insert(rows: number): Promise<void> {
  const db = createClient({ url: real.url() });
  for (let row = 0; row < rows; row += 1) await db.execute("INSERT INTO entry(text) VALUES ('a row')");
  db.close();
}

async function countRows(): Promise<number> {
  const db = createClient({ url: real.url() });
  const { rows } = await db.execute('SELECT count(*) AS n FROM entry');
  db.close();
  return Number(rows[0]?.n);
}

/** Waits until every node has what the others have, and nothing is suspect. */
async function expectHealed(): Promise<void> {
  await expect
    .poll(
      async () => {
        const all = await Promise.all(STORAGE_NODES.map((node) => storageStatus(node, real.addressOf(node))));
        const segments = all.flatMap((status) => status.segments);
        const isWhole =
          segments.length === STORAGE_NODES.length && all.every((status) => whyNotVoting(status) === null);
        return isWhole && new Set(segments.map(({ scl }) => scl)).size === 1;
      },
      { interval: 250 },
    )
    .toBe(true);
}

async function suspicionsOf(node: StorageNodeName): Promise<number> {
  return (await real.log(node)).split('may have lost promised or acknowledged state').length - 1;
}

it('two old directory copies at once, and a lost one, are detected and repaired without data loss', async () => {
  real = await RealCluster.start();
  const db = createClient({ url: real.url() });
  await db.execute('CREATE TABLE entry(id INTEGER PRIMARY KEY, text TEXT)');
  db.close();
  await insert(10);
  for (const node of ['az1-a', 'az2-b'] as const) await takeImage(node);
  await insert(20);
  // A new writer takes over, so promises change too.
  await real.signal('compute-1', 'SIGKILL');
  await real.startCompute();
  await insert(20);
  await new Promise((resolve) => setTimeout(resolve, REPORTED_MS));

  for (const node of ['az1-a', 'az2-b'] as const) await real.signal(node, 'SIGKILL');
  for (const node of ['az1-a', 'az2-b'] as const) await putBack(node, imageOf(node));
  await Promise.all((['az1-a', 'az2-b'] as const).map((node) => real.startStorage(node)));
  await insert(5);
  await expectHealed();
  for (const node of ['az1-a', 'az2-b'] as const) expect(await suspicionsOf(node)).toBe(1);

  await real.signal('az3-a', 'SIGKILL');
  await putBack('az3-a', null);
  await real.startStorage('az3-a');
  await insert(5);
  await expectHealed();
  expect(await suspicionsOf('az3-a')).toBe(1);

  // Only those three nodes and one more remain for a quorum, so a takeover must find everything on them.
  for (const node of ['az1-b', 'az3-b'] as const) await real.signal(node, 'SIGKILL');
  await real.signal('compute-1', 'SIGKILL');
  await real.startCompute();
  expect(await countRows()).toBe(60);
  await insert(1);
  expect(await countRows()).toBe(61);
});

/**
 * Upgrades a running cluster process by process, and then runs `tidemark upgrade`. The next release is
 * today's build with one more level. Nothing of the new level may reach a disk before every process supports
 * it, and no older process can access it afterwards.
 */
import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { type Client, createClient } from '@libsql/client';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { HIGHEST_LEVEL as OLD_LEVEL, OLDEST_PEER_LEVEL } from '../../src/level/levels.ts';
import { buildChanged, NEXT_LEVEL, NEXT_RELEASE, releaseAt } from '../support/processes/changed-build.ts';
import { MAIN, RealCluster, STORAGE_NODES, type StorageNodeName } from '../support/processes/real-cluster.ts';

const run = promisify(execFile);
let folder = '';
let cluster: RealCluster | null = null;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'tidemark-old-'));
});
afterEach(async () => {
  await cluster?.destroy();
  cluster = null;
  await rm(folder, { recursive: true, force: true });
});

it('a cluster goes from one release to the next process by process, and its level last', async () => {
  const build = async (...changes: Parameters<typeof buildChanged>[1][]): Promise<string> =>
    join(await buildChanged(await mkdtemp(join(folder, 'release-')), ...changes), 'cli/main.js');
  const tooOld = await build(...releaseAt(OLDEST_PEER_LEVEL - 1));
  const next = await build(NEXT_RELEASE);
  const upgraded = new Set<string>();
  cluster = await RealCluster.start({
    environment: { TIDEMARK_JOURNAL_BYTES: '8MiB' },
    releaseOf: (name) => (name === 'compute-3' ? tooOld : upgraded.has(name) ? next : MAIN),
  });
  const { directory, url } = { directory: cluster.directory, url: cluster.url() };
  const formats = (nodes: readonly StorageNodeName[] = STORAGE_NODES): Promise<number[]> =>
    Promise.all(nodes.map((node) => formatOf(join(directory, node))));
  const upgrade = (...args: string[]) => run(process.execPath, [MAIN, 'upgrade', '--url', url, ...args]);
  const restart = async (name: string): Promise<void> => {
    await cluster?.signal(name, 'SIGTERM');
    upgraded.add(name);
    if (name === 'compute-1') await cluster?.startCompute();
    else await cluster?.startStorage(name as StorageNodeName);
  };

  let db = createClient({ url });
  await db.execute('CREATE TABLE entry(id INTEGER PRIMARY KEY)');
  await expect(cluster.startCompute('compute-3')).rejects.toThrow(
    /before 0\.9\.0.*Stop all processes of all regions.*`tidemark upgrade`/s,
  );
  const [last, ...others] = STORAGE_NODES;
  // Nodes restart two at a time, so four of six keep accepting writes.
  for (const nodes of [others.slice(0, 2), others.slice(2, 4), others.slice(4)]) {
    await Promise.all(nodes.map(restart));
    await db.execute('INSERT INTO entry DEFAULT VALUES');
  }
  await restart('compute-1');
  await expect(upgrade('--yes')).rejects.toMatchObject({
    code: 1,
    stderr: expect.stringMatching(
      new RegExp(`stays at level ${OLD_LEVEL}: storage node ${last} .* supports only level ${OLD_LEVEL}`),
    ),
  });
  expect(await formats()).toEqual(STORAGE_NODES.map(() => OLD_LEVEL));

  await restart(last);
  await expect(upgrade()).rejects.toMatchObject({ code: 2, stderr: expect.stringContaining('--yes') });
  expect(await formats()).toEqual(STORAGE_NODES.map(() => OLD_LEVEL));
  db.close();
  db = createClient({ url });
  const writing = writeDuring(db, upgrade('--yes'));
  expect((await writing).stdout).toContain(`is now at level ${NEXT_LEVEL};`);
  expect(await formats()).toEqual(STORAGE_NODES.map(() => NEXT_LEVEL));
  expect((await run(process.execPath, [MAIN, 'status', '--url', url])).stdout).toContain(
    `level ${NEXT_LEVEL}`,
  );

  // A new disk learns the level before anything is copied to it.
  await cluster.signal(last, 'SIGTERM');
  await rm(join(directory, last), { recursive: true });
  await cluster.startStorage(last);
  // The two copies of the format are written one after the other, so they can differ for a moment.
  await expect.poll(() => formatOf(join(directory, last))).toBe(NEXT_LEVEL);

  // A downgrade is now refused, for disks and for processes without one.
  upgraded.clear();
  await cluster.signal(last, 'SIGTERM');
  await expect(cluster.startStorage(last)).rejects.toThrow(
    /has format \d+; this build supports formats up to/,
  );
  await expect(cluster.startCompute('compute-2')).rejects.toThrow(
    new RegExp(
      `this cluster is at level ${NEXT_LEVEL}, but compute node compute-2 supports only level ${OLD_LEVEL}`,
    ),
  );
  const { rows } = await db.execute('SELECT count(*) AS n, max(id) AS last FROM entry');
  expect(rows[0]?.n).toBe(rows[0]?.last);
  db.close();
}, 600_000);

async function formatOf(dataDirectory: string): Promise<number> {
  const copies = await Promise.all(
    ['tidemark.json', 'tidemark.copy.json'].map((name) => readFile(join(dataDirectory, name), 'utf8')),
  );
  const [format, other] = copies.map((text) => (JSON.parse(text) as { format: number }).format);
  expect(other).toBe(format);
  return format as number;
}

/** Writes during `work`, and no write may fail. */
async function writeDuring<T>(db: Client, work: Promise<T>): Promise<T> {
  let isOver = false;
  const over = work.finally(() => {
    isOver = true;
  });
  over.catch(() => {});
  while (!isOver) await db.execute('INSERT INTO entry DEFAULT VALUES');
  return over;
}

/**
 * Runs the compose file with the profile `spares`, as docs/operation/repair.md describes: adds the three spare nodes, kills a
 * storage node, waits for its repair, removes it, and restarts the rest without it.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import type { RedundancyReport } from '../../src/quorum/redundancy.ts';
import { composeProject } from './project.ts';

const port = process.env.TIDEMARK_PUBLISHED_PORT ?? '18080';
const url = `http://127.0.0.1:${port}`;
const { run, compose, containerOf, start, stop } = composeProject({
  ...process.env,
  TIDEMARK_PUBLISHED_PORT: port,
  TIDEMARK_SECOND_PUBLISHED_PORT: process.env.TIDEMARK_SECOND_PUBLISHED_PORT ?? '18081',
  TIDEMARK_REPAIR_AFTER: '10s',
  COMPOSE_PROFILES: 'spares',
  COMPOSE_PROJECT_NAME: 'tidemark-spares-test',
  // The unit is seconds. By default, docker-compose 1 gives a busy engine only 60 to create the containers.
  COMPOSE_HTTP_TIMEOUT: '300',
});

const GUIDE = readFileSync(join(import.meta.dirname, '../../docs/operation/repair.md'), 'utf8');
const SURVIVORS = ['az1-b', 'az1-c', 'az2-a', 'az2-b', 'az2-c', 'az3-a', 'az3-b', 'az3-c'];

const shell = (...args: string[]): Promise<string> => compose('run', '--rm', '-T', 'shell', ...args);

function eventually<T>(check: () => Promise<T>): Promise<T> {
  return vi.waitFor(check, { timeout: 180_000, interval: 1_000 });
}

/** While containers start, the engine may accept a connection and leave it hanging. */
async function get<T>(path: string): Promise<T> {
  const response = await fetch(new URL(path, url), { signal: AbortSignal.timeout(10_000) });
  expect(response.status).toBe(200);
  return (await response.json()) as T;
}

function untilRedundancy(expected: Partial<RedundancyReport>): Promise<void> {
  return eventually(async () => expect(await get('/-/redundancy')).toMatchObject(expected));
}

async function execute(sql: string): Promise<unknown> {
  const db = createClient({ url: `${url}/main/` });
  try {
    return (await db.execute(sql)).rows[0]?.[0];
  } finally {
    db.close();
  }
}

beforeAll(async () => {
  await start();
  await eventually(() => get('/readyz'));
});

afterAll(stop);

it('adds the spare nodes with the commands of the guide', async () => {
  await execute("CREATE TABLE note AS SELECT 'before' AS body");
  const commands = GUIDE.match(/(?<=^docker compose run --rm shell )node add .*/gm) ?? [];
  expect(commands).toHaveLength(3);
  // A node that is still starting is refused, and adding one twice is harmless.
  for (const command of commands)
    expect(await eventually(() => shell(...command.split(' ')))).toContain('to the cluster');
  await eventually(async () => expect(await shell('status')).toContain('9 of 9 storage nodes reachable'));
  await untilRedundancy({ state: 'complete', failedNodes: [] });
});

it('replaces a killed storage node by itself', async () => {
  await compose('kill', 'az1-a');
  await execute("INSERT INTO note VALUES ('during')");
  await untilRedundancy({ state: 'complete', failedNodes: [], vacatedNodes: ['az1-a'] });
  expect(await shell('status')).toContain('tidemark node remove az1-a');
  expect(await shell('node', 'remove', 'az1-a')).toContain('Removed az1-a');
  const { nodes } = await get<{ nodes: { nodeId: string; bootstrap: boolean }[] }>('/-/nodes');
  expect(nodes.map(({ nodeId }) => nodeId).sort()).toEqual(SURVIVORS);
  expect(nodes.find(({ nodeId }) => nodeId === 'az1-c')?.bootstrap).toBe(true);
});

it('starts again without that node and a whole zone, which needs the spare’s vote', async () => {
  const wanted = [...SURVIVORS.filter((node) => !node.startsWith('az3')), 'compute'];
  const containers = await Promise.all(wanted.map(containerOf));
  await compose('stop');
  // `compose up` would also start the nodes that the compute node depends on.
  await run('docker', ['start', ...containers]);
  await eventually(() => get('/readyz'));
  await eventually(() => execute("INSERT INTO note SELECT 'after' WHERE (SELECT count(*) FROM note) = 2"));
  expect(await execute('SELECT group_concat(body) FROM note')).toBe('before,during,after');
});

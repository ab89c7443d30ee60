/** The core, built without any feature, does its whole job on real processes. */
import { execFile } from 'node:child_process';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { readFeatureFolders } from '../ci/features.ts';
import { build, checkTypes, copyWithout } from '../support/processes/core-build.ts';
import { RealCluster } from '../support/processes/real-cluster.ts';
import { eventually } from '../support/until.ts';

let folder: string;
let main: string;
let cluster: RealCluster;

async function tidemark(compute: string, ...words: string[]): Promise<string> {
  const env = { ...process.env, TIDEMARK_URL: cluster.url(compute), NO_COLOR: '1' };
  return (await promisify(execFile)(process.execPath, [main, ...words], { env })).stdout;
}

async function sql(compute: string, volume: string, statement: string): Promise<unknown[]> {
  const client = createClient({ url: `${cluster.url(compute)}/${volume}/` });
  try {
    return (await client.execute(statement)).rows.map((row) => row[0]);
  } finally {
    client.close();
  }
}

const notes = (compute: string, volume = 'main') => sql(compute, volume, 'SELECT note FROM t ORDER BY id');

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'tidemark-core-'));
  await copyWithout(folder, new Set(readFeatureFolders().map(({ name }) => name)));
  main = await build(folder);
  cluster = await RealCluster.start({ separate: ['az1-a', 'az1-b'], releaseOf: () => main });
  await cluster.startCompute('compute-2');
}, 300_000);

afterAll(async () => {
  await cluster?.destroy();
  await rm(folder, { recursive: true, force: true });
});

it('passes the type checker', () => checkTypes(folder), 300_000);

it('has no feature in its build, its command, its routes or its SQL', async () => {
  const built = await readdir(join(folder, 'dist'), { recursive: true });
  expect(built.filter((path) => /features\/[^/]+\//.test(path))).toEqual([]);
  const help = await tidemark('compute-1', '--help');
  expect(help).toContain('backtrack');
  expect(help).not.toMatch(/^ +(?:backup|deploy|diff|migrate) /m);
  expect((await fetch(`${cluster.url()}/-/deployments`)).status).toBe(400);
  await expect(sql('compute-1', 'main', "SELECT vector('[1]')")).rejects.toThrow('no such function');
});

it('runs SQL through either compute node', async () => {
  await tidemark('compute-1', 'sql', '-e', 'CREATE TABLE t (id INTEGER PRIMARY KEY, note TEXT)');
  await sql('compute-2', 'main', "INSERT INTO t (note) VALUES ('first')");
  expect(await notes('compute-1')).toEqual(['first']);
  expect(await tidemark('compute-2', 'status')).toContain('az3-b');
  expect(await (await fetch(`${cluster.url()}/metrics`)).text()).toContain('tidemark_vdl');
});

it('commits while a zone is stopped', async () => {
  await cluster.signal('az1-a', 'SIGKILL');
  await cluster.signal('az1-b', 'SIGKILL');
  await sql('compute-1', 'main', "INSERT INTO t (note) VALUES ('without a zone')");
  expect(await notes('compute-2')).toEqual(['first', 'without a zone']);
  await Promise.all([cluster.startStorage('az1-a'), cluster.startStorage('az1-b')]);
});

it('fails over when the primary dies', async () => {
  await cluster.signal('compute-1', 'SIGKILL');
  await eventually(async () => expect(await notes('compute-2')).toEqual(['first', 'without a zone']));
  await sql('compute-2', 'main', "INSERT INTO t (note) VALUES ('after the failover')");
  expect(await notes('compute-2')).toHaveLength(3);
});

it('clones a volume, whose writes stay its own', async () => {
  await tidemark('compute-2', 'clone', 'main', 'copy');
  await sql('compute-2', 'copy', "UPDATE t SET note = 'changed' WHERE id = 1");
  expect(await notes('compute-2', 'copy')).toEqual(['changed', 'without a zone', 'after the failover']);
  expect((await notes('compute-2'))[0]).toBe('first');
});

it('backtracks over a deletion', async () => {
  const { vdl } = (await (await fetch(`${cluster.url('compute-2')}/-/pulse?volume=main`)).json()) as {
    vdl: number;
  };
  await sql('compute-2', 'main', 'DELETE FROM t');
  expect(await notes('compute-2')).toEqual([]);
  await tidemark('compute-2', 'backtrack', 'main', '--to', `lsn:${vdl}`, '--yes');
  expect(await notes('compute-2')).toEqual(['first', 'without a zone', 'after the failover']);
  expect(cluster.crashes).toEqual([]);
});

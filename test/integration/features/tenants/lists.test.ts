/** Purposes, pages and the summary of the status, with two compute nodes and backups. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { Topology } from '../../../../compute-node/monitoring/topology.ts';
import type { ClusterReport, VolumePage } from '../../../../compute-node/server/admin/api.ts';
import type { TreePage } from '../../../../compute-node/timelines/volume-tree.ts';
import { MAIN, RealCluster } from '../../../support/processes/real-cluster.ts';
import { eventually } from '../../../support/until.ts';

const ADMIN = 'a-token-for-tests';
let folder: string;
let cluster: RealCluster;

async function tidemark(...args: string[]): Promise<string> {
  const env = { ...process.env, TIDEMARK_URL: cluster?.url(), TIDEMARK_AUTH_TOKEN: ADMIN, NO_COLOR: '1' };
  return (await promisify(execFile)(process.execPath, [MAIN, ...args], { env, cwd: folder })).stdout;
}

async function send(method: string, url: string, body?: object, token = ADMIN): Promise<string> {
  const response = await fetch(url, {
    method,
    headers: { authorization: `Bearer ${token}` },
    body: body && JSON.stringify(body),
  });
  const text = await response.text();
  if (!response.ok) throw new Error(`${response.status} ${text}`);
  return text;
}

const get = async <T = VolumePage>(path: string, token = ADMIN): Promise<T> =>
  JSON.parse(await send('GET', `${cluster.url()}/-/${path}`, undefined, token));
const clone = (name: string, more = {}) =>
  send('POST', `${cluster.url()}/-/clones`, { source: 'main', name, ...more });
const sql = (volume: string, text: string, node = 'compute-1') =>
  send('POST', `${cluster.url(node)}/${volume}/`, { statements: [text] });

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'tidemark-lists-'));
  await tidemark('token', 'keygen');
  const environment = {
    TIDEMARK_AUTO_UPGRADE: 'yes',
    TIDEMARK_AUTH_TOKEN: ADMIN,
    TIDEMARK_AUTH_KEYS: join(folder, 'tidemark-token.pub'),
    TIDEMARK_BACKUP: join(folder, 'backup'),
    TIDEMARK_BACKUP_VOLUMES: 't-1,t-2',
    TIDEMARK_METRICS_VOLUMES: '1',
  };
  cluster = await RealCluster.start({ separate: [], environment });
  await cluster.startCompute('compute-2');
  await sql('main', 'CREATE TABLE t (b)');
  for (let i = 0; i < 10; i += 1) await clone(`t-${i}`);
  await sql('t-1', 'INSERT INTO t VALUES (1)');
  await sql('t-2', 'INSERT INTO t VALUES (1)');
  await sql('t-3', 'INSERT INTO t VALUES (zeroblob(100000))', 'compute-2');
});

afterAll(async () => {
  await cluster?.destroy();
  rmSync(folder, { recursive: true });
});

it('pages every list, and adds nothing to a response without a page', async () => {
  for (const list of ['volumes', 'tree', 'status', 'backup']) {
    const expected = { volumes: [{ name: 't-1' }, { name: 't-2' }], next: 't-2', total: 10 };
    expect(await get(`${list}?pattern=t-*&limit=2&after=t-0`), list).toMatchObject(expected);
  }
  for (const list of ['volumes', 'tree', 'status', 'backup', 'backups', 'topology', 'global']) {
    expect(JSON.stringify(await get(list)), list).not.toMatch(/"(?:next|total|counts|purpose)"/);
    expect(await get(`${list}?pattern=none`), list).toMatchObject({ next: null, total: 0 });
    await expect(get(`${list}?limit=0`), list).rejects.toThrow(/^400 .*from 1 to 1000/);
  }
  await eventually(async () => {
    expect(await get('backups?limit=1')).toMatchObject({ backups: [{ name: 't-1' }], next: 't-1', total: 2 });
    const { nodes } = await get<Topology>('topology?after=t-2&limit=1');
    expect(nodes[1]?.volumes).toMatchObject([{ name: 't-3' }]);
    const [paged] = (await get<TreePage>('tree?pattern=t-3')).volumes;
    expect(paged?.sharedBytes).toBeGreaterThan(0);
    expect((await get<TreePage>('tree')).volumes).toContainEqual(paged);
    const status = await get<ClusterReport>('status?pattern=t-3');
    expect(status.nodes[0]?.status?.segments).toMatchObject([{ volume: paged?.volume }]);
  });
  expect(await get('topology?pattern=t-9')).toMatchObject({ total: 0 });
});

it('shows and counts only what the token may read', async () => {
  const token = (
    await tidemark('token', 'create', '--role', 'read', '--volume', 't-4', '--expires', '1h')
  ).trim();
  const alone = { volumes: [{ name: 't-4' }], next: null, total: 1 };
  expect(await get('volumes?limit=1&order=size', token)).toMatchObject(alone);
  expect(await get('tree?limit=1', token)).toMatchObject({ ...alone, volumes: [{ parent: { name: null } }] });
});

it('sorts the volumes, and summarises the status', async () => {
  await send('PUT', `${cluster.url()}/-/volumes/t-3/settings`, { maxBytes: 110_000 });
  const restrictions = { blockWrites: true, blockReason: 'unpaid', deleteProtection: true };
  await send('PUT', `${cluster.url()}/-/volumes/t-5/restrictions`, restrictions);
  await expect
    .poll(async () => (await get('volumes?pattern=t-3')).volumes[0]?.storageBytes ?? 0)
    .toBeGreaterThan(100_000);
  const first = await tidemark('volumes', 't-*', '--order', 'size', '--limit', '1');
  const [, after = ''] = /t-3 .*\n1 of 10 volumes.* --after (\S+)\n$/.exec(first) ?? [];
  const rest = await tidemark('volumes', 't-*', '--order', 'size', '--after', after);
  expect(rest.match(/ t-\d /g)).toHaveLength(9);
  for (const text of [rest, await tidemark('volumes')])
    expect(text).toMatch(/t-5 .*writes blocked \(unpaid\), protected/);
  const status = await tidemark('status');
  expect(status).toMatch(/11 in all.*t-3 +nearly-full.*t-5 +blocked/s);
  expect(status).not.toContain('t-9');
  expect(await tidemark('status', '--all')).toContain('t-9');
  expect(await tidemark('status', 'main')).toMatch(/main +durable up to LSN/);
});

it('names few volumes in the metrics', async () => {
  for (const name of ['t-6', 't-7', 't-8']) await sql(name, 'INSERT INTO t VALUES (1)');
  const labels = new Set((await send('GET', `${cluster.url()}/metrics`)).match(/volume="[^"]+"/g));
  expect(labels).toContain('volume="(others)"');
  // The two others are the busiest volume and the one whose backup lags most.
  expect(labels.size).toBeLessThanOrEqual(3);
});

it('knows what each volume is for, whatever its name', async () => {
  await clone('p-a', { purpose: 'scratch', expiresInMs: 3_600_000 });
  await clone('p-b', { source: 'p-a', expiresInMs: 3_600_000 });
  await clone('p-rehearsal-00000000');
  await clone('p-rehearsal-11111111', { expiresInMs: 3 * 3_600_000 });
  await expect(clone('p-c', { purpose: 'scratch' })).rejects.toThrow('expiresInMs');
  const { volumes } = await get('volumes?pattern=p-*');
  expect(volumes.map(({ purpose }) => purpose)).toEqual(['scratch', 'user', 'user', 'user']);
});

/**
 * Runs the real compose file: builds the image, starts the eight containers, loads data, cuts off an
 * availability zone and brings it back, kills a compute node, restarts everything with its data, and checks
 * the database with stock SQLite. Run it with `npm run test:compose`; it needs a Docker engine and `docker
 * compose` (or docker-compose). Its containers, networks and volumes have their own project name and are
 * removed at the end.
 */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { mainJobTests } from '../support/processes/main-job.ts';
import { composeProject } from './project.ts';

const project = 'tidemark-compose-test';
const port = process.env.TIDEMARK_PUBLISHED_PORT ?? '18080';
const url = `http://127.0.0.1:${port}`;
const secondPort = process.env.TIDEMARK_SECOND_PUBLISHED_PORT ?? '18081';
const secondUrl = `http://127.0.0.1:${secondPort}`;
const environment: NodeJS.ProcessEnv = {
  ...process.env,
  TIDEMARK_SECOND_PUBLISHED_PORT: secondPort,
  TIDEMARK_PUBLISHED_PORT: port,
  TIDEMARK_BACKUP: '/backups',
  COMPOSE_PROJECT_NAME: project,
  // The unit is seconds. By default, docker-compose 1 gives a busy engine only 60 to create six containers.
  COMPOSE_HTTP_TIMEOUT: '300',
};

const { run, compose, containerOf, start, stop } = composeProject(environment);

interface Status {
  readonly nodes: readonly { readonly nodeId: string; readonly az: string; readonly reachable: boolean }[];
  readonly volumes: readonly {
    readonly name: string;
    readonly status: {
      readonly vdl: number;
      readonly nodes: readonly {
        readonly nodeId: string;
        readonly lagRecords: number;
        readonly connected: boolean;
      }[];
    } | null;
  }[];
}

/**
 * Requests have a timeout. While containers start, the engine may accept and drop a connection, which leaves
 * a request hanging.
 */
const get = (path: string): Promise<Response> =>
  fetch(new URL(path, url), { signal: AbortSignal.timeout(5_000) });

async function status(path = '/-/status'): Promise<Status> {
  const response = await get(path);
  expect(response.status).toBe(200);
  return (await response.json()) as Status;
}

/** Either compute node may be the primary, and only the primary knows each copy's progress. */
async function copiesOfMain() {
  const all = await Promise.all([status(), status(`${secondUrl}/-/status`)]);
  const held = all.flatMap(({ volumes }) => volumes).find(({ name, status }) => name === 'main' && status);
  return held?.status?.nodes ?? [];
}

function until(what: string, condition: () => Promise<boolean>, timeout = 90_000): Promise<void> {
  return vi.waitFor(async () => expect(await condition(), what).toBe(true), { timeout, interval: 500 });
}

const ready = (): Promise<void> =>
  until('the compute node is ready', async () => (await get('/readyz')).ok, 120_000);
const client = () => createClient({ url: `${url}/main/` });

async function insertRows(from: number, count: number): Promise<void> {
  const db = client();
  for (let start = from; start < from + count; start += 100) {
    await db.batch(
      Array.from({ length: 100 }, (_, i) => ({
        sql: 'INSERT INTO city(id, name, population) VALUES (?, ?, ?)',
        args: [start + i, `city ${start + i}`, (start + i) * 7],
      })),
      'write',
    );
  }
  db.close();
}

async function count(): Promise<number> {
  const db = client();
  const result = await db.execute('SELECT count(*) AS n FROM city');
  db.close();
  return Number(result.rows[0]?.n);
}

/** The last byte of each disconnected service's former address. */
const formerHosts = new Map<string, number>();

/** The engine assigns the lowest free address, so the services return with each other's addresses. */
async function setBackbone(connected: boolean, services: readonly string[]): Promise<void> {
  const network = `${project}_backbone`;
  const hostOf = (service: string): number => formerHosts.get(service) ?? 0;
  for (const service of [...services].sort((a, b) => hostOf(b) - hostOf(a))) {
    const container = await containerOf(service);
    if (connected) {
      await run('docker', ['network', 'connect', '--alias', service, network, container]);
      continue;
    }
    const template = `{{(index .NetworkSettings.Networks "${network}").IPAddress}}`;
    const address = await run('docker', ['inspect', '-f', template, container]);
    formerHosts.set(service, Number(address.split('.').at(-1)));
    await run('docker', ['network', 'disconnect', network, container]);
  }
}

beforeAll(async () => {
  await start();
  await ready();
});

afterAll(stop);

describe('the compose file', () => {
  it('starts eight healthy processes and takes data', async () => {
    const services = ['az1-a', 'az1-b', 'az2-a', 'az2-b', 'az3-a', 'az3-b', 'compute', 'compute-2'];
    await until('all are healthy', async () => {
      const states = await Promise.all(
        services.map(async (s) =>
          run('docker', ['inspect', '-f', '{{.State.Health.Status}}', await containerOf(s)]),
        ),
      );
      return states.every((state) => state === 'healthy');
    });
    const users = await Promise.all(
      services.map(async (s) => run('docker', ['exec', await containerOf(s), 'id', '-u'])),
    );
    expect(users).toEqual(services.map(() => '1000'));
    expect(await compose('exec', '-T', 'compute', 'node', '--version')).toMatch(/^v26\./);
    const db = client();
    await db.execute('CREATE TABLE city(id INTEGER PRIMARY KEY, name TEXT, population INTEGER)');
    await db.execute('CREATE INDEX city_name ON city(name)');
    db.close();
    await insertRows(0, 2000);
    expect(await count()).toBe(2000);
  });

  it('goes on while an availability zone is cut off, and the zone catches up afterwards', async () => {
    await setBackbone(false, ['az1-a', 'az1-b']);
    await insertRows(2000, 2000);
    expect(await count()).toBe(4000);
    await until('status reports az1 as unreachable', async () => {
      const { nodes } = await status();
      return nodes.every(({ az, reachable }) => reachable === (az !== 'az1'));
    });
    await setBackbone(true, ['az1-a', 'az1-b']);
    await until('all six nodes hold everything', async () => {
      const [{ nodes }, copies] = await Promise.all([status(), copiesOfMain()]);
      return (
        nodes.every((node) => node.reachable) &&
        copies.length > 0 &&
        copies.every(({ connected, lagRecords }) => connected && lagRecords === 0)
      );
    });
  });

  describe('the main job', () => {
    mainJobTests(() => ({
      addresses: [port, secondPort].map((each) => `127.0.0.1:${each}`),
      backupUrl: '/backups',
      setZoneReachable: (isReachable) => setBackbone(isReachable, ['az2-a', 'az2-b']),
    }));
  });

  it('goes on at the second compute node when the first is killed', async () => {
    await compose('kill', '-s', 'SIGKILL', 'compute');
    const second = createClient({ url: `${secondUrl}/main/` });
    await second.execute("UPDATE city SET name = 'written at the second' WHERE id = 0");
    second.close();
    await compose('up', '-d');
    await ready();
    expect(await count()).toBe(4000);
  });

  it('comes back with its data after everything was stopped, and after everything was killed', async () => {
    await compose('stop');
    await compose('up', '-d');
    await ready();
    expect(await count()).toBe(4000);
    await insertRows(4000, 100);
    await compose('kill', '-s', 'SIGKILL');
    await compose('up', '-d');
    await ready();
    expect(await count()).toBe(4100);
  });

  it('exports a file that stock SQLite finds intact', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'tidemark-compose-'));
    const file = join(folder, 'main.sqlite');
    const response = await fetch(`${url}/-/volumes/main/database`);
    expect(response.status).toBe(200);
    await writeFile(file, new Uint8Array(await response.arrayBuffer()));
    expect(await run('sqlite3', [file, 'PRAGMA integrity_check; SELECT count(*) FROM city;'])).toBe(
      'ok\n4100',
    );
    await rm(folder, { recursive: true });
  });

  it('serves TLS beside plain connections, and only TLS when configured so', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'tidemark-compose-'));
    const ca = join(folder, 'ca.crt');
    await writeFile(ca, await compose('exec', '-T', 'compute', 'cat', '/certs/ca.crt'));
    const sql = 'SELECT count(*) FROM city';
    const byTls = () =>
      run('curl', [
        '-sS',
        '--cacert',
        ca,
        '-d',
        JSON.stringify({ stmt: { sql } }),
        `https://127.0.0.1:${port}/main/v1/execute`,
      ]);
    expect(await byTls()).toContain('4100');
    environment.TIDEMARK_ALLOW_PLAIN = 'no';
    await compose('up', '-d');
    await ready();
    expect((await get('/-/status')).status).toBe(403);
    expect(await byTls()).toContain('4100');
    expect(
      await compose('run', '--rm', '-T', 'shell', 'sql', 'https://compute:8080/main/', '-e', sql),
    ).toContain('4100');
    const health = ['node', 'dist/cli/main.js', 'health'];
    expect(await compose('exec', '-T', 'compute', ...health)).toBe('ready');
    expect(await compose('exec', '-T', 'az1-a', ...health, '--storage-node', 'az2-a:7100')).toContain(
      'is up',
    );
    await rm(folder, { recursive: true });
  });
});

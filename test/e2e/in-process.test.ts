/**
 * Tests `import { open } from 'tidemark'` as users get the package, over storage nodes that it starts and
 * over running ones.
 */
import { spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { LocalCluster } from '../../client/local-cluster/cluster.ts';
import type { Client, OpenConfig } from '../../client/open.ts';
import { clusterNameOf } from '../../src/adapters/cluster-names.ts';
import { builtPackage } from '../support/clients/built-package.ts';
import { eventually } from '../support/until.ts';

const ROOT = resolve(import.meta.dirname, '../..');
let folder: string;
let directory: string;
let open: (config?: OpenConfig) => Promise<Client>;

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'tidemark-test-'));
  directory = join(folder, 'data');
  ({ open } = await builtPackage());
});

const running: Client[] = [];
afterEach(async () => {
  await Promise.all(running.splice(0).map((db) => db.close()));
});
async function opened(config: OpenConfig = {}): Promise<Client> {
  const db = await open({ directory, storageProcesses: 1, ...config });
  running.push(db);
  return db;
}

afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** Runs a user's application, in which `tidemark` resolves as an installed package would. */
async function program(source: string): Promise<{ code: number | null; out: string; err: string }> {
  const path = join(folder, 'program.mjs');
  writeFileSync(path, source.replace("'tidemark'", JSON.stringify(join(ROOT, exportedPath()))));
  const child = spawn(process.execPath, [path, directory], { stdio: ['ignore', 'pipe', 'pipe'] });
  let out = '';
  let err = '';
  child.stdout.on('data', (chunk) => {
    out += chunk;
  });
  child.stderr.on('data', (chunk) => {
    err += chunk;
  });
  const code = await new Promise<number | null>((done) => child.on('close', done));
  return { code, out, err };
}

function exportedPath(): string {
  const manifest = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as {
    exports: { '.': { default: string; types: string } };
  };
  expect(readFileSync(join(ROOT, manifest.exports['.'].types), 'utf8')).toContain(
    'export declare function open',
  );
  return manifest.exports['.'].default;
}

function runningNodes() {
  const { nodes } = JSON.parse(readFileSync(join(directory, 'cluster.json'), 'utf8')) as {
    nodes: readonly { nodeId: string; az: string; port: number }[];
  };
  const list = nodes.map(({ nodeId, az, port }) => ({ nodeId, az, address: `127.0.0.1:${port}` }));
  return { nodes: list, clusterName: clusterNameOf(directory) };
}

describe('a volume in the process of its user', () => {
  it('runs an application to its end, and lets it exit by itself', async () => {
    const { code, out, err } = await program(`
      import { open } from 'tidemark';
      const db = await open({ directory: process.argv[2] });
      await db.execute('CREATE TABLE city (id INTEGER PRIMARY KEY, name TEXT)');
      await db.batch([{ sql: 'INSERT INTO city (name) VALUES (?)', args: ['Lisbon'] }], 'write');
      console.log((await db.execute('SELECT name FROM city')).rows[0].name);
      await db.close();
    `);
    expect({ code, out, err }).toEqual({ code: 0, out: 'Lisbon\n', err: '' });
  });

  it('keeps what it committed when the application is killed', async () => {
    const { code } = await program(`
      import { open } from 'tidemark';
      const db = await open({ directory: process.argv[2] });
      await db.execute("INSERT INTO city (name) VALUES ('Porto')");
      const tx = await db.transaction('write');
      await tx.execute("INSERT INTO city (name) VALUES ('Nowhere')");
      process.kill(process.pid, 'SIGKILL');
    `);
    expect(code).toBe(null);
    const db = await open({ directory, storageProcesses: 1 });
    const { rows } = await db.execute('SELECT name FROM city ORDER BY id');
    expect(rows.map(({ name }) => name)).toEqual(['Lisbon', 'Porto']);
    await db.close();
  });

  it('does not keep an idle application alive', async () => {
    const { code, out, err } = await program(`
      import { open } from 'tidemark';
      const db = await open({ directory: process.argv[2] });
      db.execute('SELECT count(*) AS n FROM city').then(({ rows }) => console.log(rows[0].n));
    `);
    expect({ code, out, err }).toEqual({ code: 0, out: '2\n', err: '' });
  });

  it('refuses invalid options, and a volume that does not exist', async () => {
    const db = await open({ directory, storageProcesses: 1 });
    await expect(open({ directory, nodes: 'x' })).rejects.toMatchObject({ code: 'BAD_REQUEST' });
    await expect(open({ nodes: 'x' })).rejects.toMatchObject({ code: 'BAD_REQUEST' });
    await expect(open({ ...runningNodes(), volume: 'nowhere' })).rejects.toMatchObject({
      name: 'LibsqlError',
      code: 'VOLUME_NOT_FOUND',
    });
    await db.close();
  });

  it('is shared by all applications that open the directory', async () => {
    const db = await open({ directory, storageProcesses: 1 });
    await db.execute('CREATE TABLE shared (n INTEGER PRIMARY KEY, by TEXT)');
    const writing = `
      import { open } from 'tidemark';
      const db = await open({ directory: process.argv[2] });
      for (let i = 0; i < 20; i += 1) await db.execute({ sql: 'INSERT INTO shared (by) VALUES (?)', args: [process.pid] });
      console.log((await db.execute({ sql: 'SELECT count(*) AS n FROM shared WHERE by = ?', args: [process.pid] })).rows[0].n);
      await db.close();
    `;
    const ends = await Promise.all([program(writing), program(writing)]);
    expect(ends).toEqual(ends.map(() => ({ code: 0, out: '20\n', err: '' })));
    expect((await db.execute('SELECT count(*) AS n FROM shared')).rows[0]?.n).toBe(40);
    const beside = await open(runningNodes());
    await beside.execute("INSERT INTO shared (by) VALUES ('beside')");
    // The volume's primary closes, and the other application continues.
    await db.close();
    expect(
      await open({ directory, storageProcesses: 1 }).then(async (again) => {
        const { rows } = await again.execute('SELECT count(*) AS n FROM shared');
        await again.close();
        return rows[0]?.n;
      }),
    ).toBe(41);
    await beside.close();
  });

  it('goes on when the process that keeps the storage nodes is killed', async () => {
    const db = await opened();
    const { pid } = JSON.parse(readFileSync(join(directory, 'up.lock'), 'utf8')) as { pid: number };
    process.kill(pid, 'SIGKILL');
    const count = async (): Promise<unknown> => {
      try {
        return (await db.execute('SELECT count(*) AS n FROM city')).rows[0]?.n;
      } catch (error) {
        expect((error as { code: string }).code).toBe('NO_QUORUM');
        return count();
      }
    };
    expect(await count()).toBe(2);
  });

  it("keeps another client's PRAGMA, and one behind EXPLAIN, from the next call", async () => {
    const db = await opened();
    await db.volume('main').execute('PRAGMA foreign_keys = OFF');
    await expect(db.execute('EXPLAIN PRAGMA foreign_keys = OFF')).rejects.toThrow('would end with this call');
    expect((await db.execute('SELECT * FROM pragma_foreign_keys')).rows[0]?.[0]).toBe(1);
  });

  it('outlives `tidemark up`, and lets it start again', async () => {
    const shared = join(folder, 'shared-with-up');
    const up = () =>
      LocalCluster.start({
        directory: shared,
        host: '127.0.0.1',
        port: 0,
        storageNodes: null,
        storageProcesses: 1,
        withoutCompute: true,
        commandPath: join(ROOT, 'dist/cli/main.js'),
        env: process.env,
        onEvent: () => {},
      });
    let cluster = await up();
    onTestFinished(() => cluster.stop());
    const db = await opened({ directory: shared });
    const write = (key: number) =>
      eventually(() => db.execute(`REPLACE INTO t VALUES (${key})`), { interval: 200 });
    await db.execute('CREATE TABLE t(key INTEGER PRIMARY KEY)');
    await cluster.stop();
    await write(1);
    cluster = await up();
    await write(2);
    expect((await db.execute('SELECT sum(key) FROM t')).rows[0]?.[0]).toBe(3);
  });

  it('closes, ends calls in flight, and opens again', async () => {
    const db = await open({ directory, storageProcesses: 1, concurrency: 2 });
    const endless = db.execute(
      'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n',
    );
    const waiting = [db.execute('SELECT 1'), db.execute('SELECT 2'), db.execute('SELECT 3')];
    const [ended, ...others] = [endless, ...waiting].map((call) =>
      call.then(
        () => 'done',
        ({ code }) => code,
      ),
    );
    await new Promise((done) => setTimeout(done, 200));
    await db.close();
    expect(await ended).toMatch(/STREAM_CLOSED|SQLITE_INTERRUPT|INTERRUPTED/);
    for (const other of others) {
      expect(await other).toMatch(/done|CLIENT_CLOSED|STREAM_CLOSED|SQLITE_INTERRUPT/);
    }
    await expect(db.execute('SELECT 1')).rejects.toMatchObject({ code: 'CLIENT_CLOSED' });
    db.reconnect();
    expect(db.closed).toBe(false);
    expect((await db.execute('SELECT count(*) AS n FROM city')).rows[0]!.n).toBe(2);
    await db.close();
  });

  it('reads at the requested consistency level, and reads the past', async () => {
    const db = await opened();
    await db.execute('CREATE TABLE level (a)');
    const session = db.volume('main', { consistency: 'session' });
    const snapshot = db.volume('main', { consistency: 'snapshot', intMode: 'bigint' });
    await session.execute('INSERT INTO level VALUES (1)');
    const count = 'SELECT count(*) AS n FROM level';
    expect((await session.execute(count)).rows[0]!.n).toBe(1);
    expect((await snapshot.execute(count)).rows[0]!.n).toBe(1n);
    await db.execute('CREATE SNAPSHOT one');
    const past = db.volume('main@one');
    await db.execute('DELETE FROM level');
    expect((await past.execute(count)).rows[0]!.n).toBe(1);
    await expect(past.execute('DELETE FROM level')).rejects.toMatchObject({ code: 'SQLITE_READONLY' });
  });

  it('goes back, and makes clones, by SQL', async () => {
    const db = await opened();
    await db.execute('CREATE TABLE rewound (a)');
    await db.execute('INSERT INTO rewound VALUES (1), (2), (3)');
    const count = async (client = db) =>
      (await client.execute('SELECT count(*) AS n FROM rewound')).rows[0]!.n;
    // This creates pooled connections, which would still belong to the old engine.
    await Promise.all(Array.from({ length: 8 }, () => count()));
    await db.execute('CREATE SNAPSHOT before');
    await db.execute('DELETE FROM rewound');
    await db.execute('CREATE CLONE copy');
    await db.execute("BACKTRACK TO 'before'");
    expect(await Promise.all(Array.from({ length: 8 }, () => count()))).toEqual(new Array(8).fill(3));
    expect(await count(db.volume('copy'))).toBe(0);
  });
});

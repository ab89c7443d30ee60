/**
 * Tests backups as an operator uses them: real processes, the `tidemark` command, a directory and a real S3
 * server.
 */
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import {
  copyFile,
  cp,
  mkdir,
  mkdtemp,
  readdir,
  readFile,
  rename,
  rm,
  symlink,
  writeFile,
} from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { inflateRawSync } from 'node:zlib';
import { createClient } from '@libsql/client';
import { afterEach, beforeEach, expect, it } from 'vitest';
import type { BackupSummary } from '../../../../compute-node/features/backup/archive/summary.ts';
import type { BackupStatus } from '../../../../compute-node/features/backup/status.ts';
import { MAIN, RealCluster, STORAGE_NODES } from '../../../support/processes/real-cluster.ts';
import { hasS3Server, S3_ENVIRONMENT, startS3Server } from '../../../support/network/s3-server.ts';

const POLLING = { interval: 200 };
const LIMIT_MS = 400_000;
const SECRET = randomBytes(32).toString('hex');
let real: RealCluster;
let folder: string;
let store: string;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'tidemark-backup-'));
  store = join(folder, 'store');
});

afterEach(async () => {
  await real?.destroy();
  await rm(folder, { recursive: true });
  expect(real.crashes).toEqual([]);
});

/** Runs the command. On failure, rejects with all its output. */
async function tidemark(...args: string[]): Promise<string> {
  const env = { ...process.env, ...S3_ENVIRONMENT, TIDEMARK_URL: real?.url() };
  const { stdout } = await promisify(execFile)(process.execPath, [MAIN, ...args], { cwd: folder, env }).catch(
    (error) => {
      throw new Error(error.stdout + error.stderr);
    },
  );
  return stdout;
}

/**
 * Runs statements on a volume, or on a file with another SQLite. Returns the first column of the last
 * statement.
 */
async function sql(where: string, ...statements: string[]): Promise<unknown[]> {
  const db = createClient({
    url: where.endsWith('.db') ? `file:${join(folder, where)}` : `${real.url()}/${where}/`,
  });
  let values: unknown[] = [];
  for (const statement of statements) values = (await db.execute(statement)).rows.map((row) => row[0]);
  db.close();
  return values;
}

/** Runs an application that creates a table and exits without closing anything. Resolves with its stderr. */
async function runProgram(config: object): Promise<string> {
  const text = `const { open } = await import(${JSON.stringify(join(MAIN, '../../client/open.js'))});
    await (await open(${JSON.stringify(config)})).execute('CREATE TABLE t AS SELECT 7 AS a');`;
  await writeFile(join(folder, 'program.mjs'), text);
  return (await promisify(execFile)(process.execPath, ['program.mjs'], { cwd: folder })).stderr;
}

async function request<T>(path: string, method = 'GET'): Promise<T> {
  return (await (await fetch(`${real.url()}/-/${path}`, { method })).json()) as T;
}

function caughtUp(volume: string): Promise<void> {
  return expect.poll(() => request(`volumes/${volume}/backup`, 'POST'), POLLING).toEqual({ isCurrent: true });
}

async function statusOf(volume: string) {
  return (await request<BackupStatus>('backup')).volumes.find(({ name }) => name === volume);
}

async function objects(): Promise<string[]> {
  const entries = await readdir(store, { recursive: true, withFileTypes: true });
  return entries.filter((entry) => entry.isFile()).map(({ parentPath, name }) => join(parentPath, name));
}

/**
 * Searches the store for `text`. Compression is not encryption, so the search decompresses from every offset
 * of an object.
 */
async function storeReports(text: string): Promise<boolean> {
  const unpacked = (bytes: Buffer): Buffer => {
    try {
      return inflateRawSync(bytes);
    } catch {
      return bytes;
    }
  };
  const all = await Promise.all((await objects()).map((path) => readFile(path)));
  return all.some((bytes) =>
    Array.from({ length: 64 }, (_, at) => unpacked(bytes.subarray(at))).some((content) =>
      content.includes(text),
    ),
  );
}

it(
  'restores snapshots and dropped volumes, repairs damage, and keeps writes from older disk images separate',
  async () => {
    const environment: Record<string, string> = {};
    real = await RealCluster.start({ separate: [], environment });
    await sql(
      'main',
      'CREATE TABLE t(a)',
      'INSERT INTO t VALUES (1)',
      'CREATE SNAPSHOT early',
      'INSERT INTO t VALUES (2)',
    );
    await sql(
      'main',
      'CREATE CLONE dev FROM main',
      'CREATE CLONE scratch FROM main',
      'ALTER VOLUME dev SET foreign_keys = OFF',
      'ALTER VOLUME dev SET concurrent_transactions = ON',
    );
    await expect(tidemark('backup')).rejects.toThrow(/backups are not enabled.*--backup/s);
    await real.killAll();
    await cp(real.directory, join(folder, 'disks'), { recursive: true });

    // The backup must cover volumes that are never opened, and snapshots from before it began.
    Object.assign(environment, { TIDEMARK_BACKUP: store, TIDEMARK_BACKUP_VOLUMES: 'main,d*' });
    await real.startAll();
    await expect.poll(() => statusOf('dev'), POLLING).toMatchObject({ state: 'complete' });
    expect(await statusOf('scratch')).toMatchObject({ state: 'excluded' });
    await caughtUp('main');
    await tidemark('restore', 'store', 'main@early', 'as-early');
    expect(await sql('as-early', 'SELECT a FROM t')).toEqual([1]);
    await expect(tidemark('restore', 'store', 'main', 'as-early')).rejects.toThrow(/NOT_EMPTY/);
    await expect(tidemark('restore', 'store', 'main@-3d', 'old')).rejects.toThrow(
      /does not cover.*NO_BACKUP/,
    );
    expect(await request('volumes/main/timeline')).toMatchObject({
      backups: [{ fromMicros: expect.any(Number) }],
    });

    await sql('dev', `INSERT INTO t VALUES ('${SECRET}')`);
    await request('volumes/dev?force=true', 'DELETE');
    await tidemark('restore', store, 'dev', 'again');
    expect(await sql('again', 'SELECT a FROM t')).toEqual([1, 2, SECRET]);
    expect(await sql('again', 'PRAGMA foreign_keys')).toEqual([0]);
    expect(await request('volumes/again/settings')).toMatchObject({ concurrentTransactions: true });
    expect(await request('volumes/as-early/settings')).toMatchObject({ concurrentTransactions: false });
    // Under another path, the command reads the store itself, and sends the result as an import.
    await symlink(store, join(folder, 'link'));
    await tidemark('restore', 'link', 'dev', 'imported');
    expect(await request('volumes/imported/settings')).toMatchObject({ concurrentTransactions: true });

    await sql('main', 'INSERT INTO t VALUES (3)');
    await caughtUp('main');
    const newest = (await objects())
      .filter((path) => /main.*_log_/.test(path))
      .sort()
      .at(-1) as string;
    await writeFile(newest, 'rotten');
    await expect(tidemark('restore', store, 'main', '--file', 'no.db')).rejects.toThrow(
      /is damaged.*Nearest/s,
    );
    expect((await readdir(folder)).sort()).toEqual(['disks', 'link', 'store']);
    await expect(tidemark('backup', 'verify')).rejects.toThrow(/main: .*is damaged/);
    expect(await (await fetch(`${real.url()}/metrics`)).text()).toContain(
      'tidemark_backup_failing_volumes 1',
    );
    expect(await tidemark('backup', 'verify')).toBe('main: restored and checked\n');

    const nodes = STORAGE_NODES.map((node) => real.listEntry(node)).join();
    await runProgram({
      nodes,
      volume: 'own',
      create: true,
      backup: { url: store, volumes: ['main', 'd*', 'own'] },
    });
    await tidemark('restore', store, 'own', '--file', 'own.db');
    expect(await sql('own.db', 'SELECT a FROM t')).toEqual([7]);

    // The cluster will have the same volume id and the same LSNs, but different commits.
    await real.killAll();
    expect(await storeReports(SECRET)).toBe(true);
    for (const node of STORAGE_NODES) await rm(real.dataDirectory(node), { recursive: true });
    await cp(join(folder, 'disks'), real.directory, { recursive: true });
    await real.startAll();
    await sql('main', 'INSERT INTO t VALUES (4)');
    await caughtUp('main');
    await real.killAll();
    await expect(tidemark('restore', store, 'main', '--file', 'no.db')).rejects.toThrow(
      /several volumes.*--id/s,
    );
    const { backups } = JSON.parse(await tidemark('backup', 'list', store, '--json')) as {
      backups: BackupSummary[];
    };
    const found = [];
    for (const { id } of backups.filter(({ name }) => name === 'main')) {
      await tidemark('restore', store, 'main', '--id', id, '--file', `${id}.db`);
      found.push(await sql(`${id}.db`, 'SELECT a FROM t'));
    }
    expect(found).toEqual([
      [1, 2, 4],
      [1, 2, 3],
    ]);
  },
  LIMIT_MS,
);

it(
  'encrypts a backup, verifies it by itself, and rotates the master key for all of it',
  async () => {
    await tidemark('keys', 'create', 'key');
    await copyFile(join(folder, 'key'), join(folder, 'old-key'));
    await mkdir(join(folder, 'scratch'));
    real = await RealCluster.start({
      separate: [],
      environment: {
        TIDEMARK_BACKUP: store,
        TIDEMARK_BACKUP_VERIFY_MS: '2000',
        TIDEMARK_ENCRYPTION_KEY_FILE: join(folder, 'key'),
        TIDEMARK_TEMP_DIR: join(folder, 'scratch'),
      },
    });
    await sql('main', 'CREATE TABLE t(a CHECK (a <> 2))', `INSERT INTO t VALUES ('${SECRET}')`);
    await caughtUp('main');
    // The store's data key disappears with it.
    await rename(store, `${store}-gone`);
    await caughtUp('main');
    const nodes = STORAGE_NODES.map((node) => real.listEntry(node)).join();
    await expect(
      runProgram({ nodes, backup: { url: 'clear' }, overrideProtection: ['backup'] }),
    ).rejects.toThrow(/no master key for the backup/);
    expect(await readdir(folder)).not.toContain('clear');
    await tidemark('keys', 'rotate', 'key');
    await expect
      .poll(() => tidemark('keys', 'retire', 'key'), { interval: 2_000 })
      .toContain('contains only master key');
    const statements = ['PRAGMA ignore_check_constraints = ON', 'INSERT INTO t VALUES (2)'];
    await fetch(real.url(), { method: 'POST', body: JSON.stringify({ statements }) });
    await caughtUp('main');
    await expect
      .poll(async () => (await statusOf('main'))?.backup?.verified, POLLING)
      .toMatchObject({ problem: null });
    await real.killAll();

    expect(await storeReports(SECRET)).toBe(false);
    const restore = ['restore', store, 'main', '--file', 'main.db', '--encryption-key-file'];
    await expect(tidemark(...restore, 'old-key')).rejects.toThrow(/WRONG_KEY/);
    await tidemark(...restore, 'key');
    expect(await sql('main.db', 'SELECT a FROM t')).toEqual([SECRET, 2]);
  },
  LIMIT_MS,
);

it.skipIf(!hasS3Server)(
  'commits while its bucket is unresponsive, and is restored in another cluster (skipped without SeaweedFS)',
  async ({ onTestFinished }) => {
    const server = await startS3Server();
    onTestFinished(() => server.stop());
    const url = server.urlOf('of/the/shop');
    real = await RealCluster.start({
      separate: [],
      environment: { ...S3_ENVIRONMENT, TIDEMARK_BACKUP: url },
    });
    await sql('main', 'CREATE TABLE t(a)', 'CREATE TABLE large AS SELECT randomblob(5000000) AS b');
    await caughtUp('main');

    server.signal('SIGSTOP');
    await sql('main', 'INSERT INTO t VALUES (1)');
    await expect.poll(async () => (await statusOf('main'))?.lagMs, POLLING).toBeGreaterThan(1_000);
    const then = new Date(Date.now() - 100).toISOString();
    await sql('main', 'INSERT INTO t VALUES (2)', 'DROP TABLE large');
    await real.signal('compute-1', 'SIGKILL');
    await real.startCompute();
    server.signal('SIGCONT');
    await caughtUp('main');
    expect(await statusOf('main')).toMatchObject({ state: 'running', lagMs: 0, backup: { gaps: [] } });
    await real.destroy();

    real = await RealCluster.start({ separate: [] });
    await tidemark('restore', url, `main@${then}`, 'main');
    expect(await sql('main', 'SELECT a FROM t UNION ALL SELECT length(b) FROM large')).toEqual([
      1, 5_000_000,
    ]);
  },
  LIMIT_MS,
);

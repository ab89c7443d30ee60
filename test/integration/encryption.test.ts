/**
 * Checks that no disk has plaintext. A known text is written, updated, indexed, cloned and imported, and
 * every file is searched for it. The search must find it while the cluster is unencrypted, and must not after
 * the nodes were emptied and encrypted one by one while the cluster kept serving.
 */
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { copyFile, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { request } from 'node:http';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { createClient } from '@libsql/client';
import { afterEach, expect, it } from 'vitest';
import type { ClusterReport } from '../../compute-node/server/admin/api.ts';
import { whyNotVoting } from '../../src/messages/voting.ts';
import { writeDatabase } from '../support/sqlite/database-files.ts';
import { MAIN, RealCluster, STORAGE_NODES } from '../support/processes/real-cluster.ts';
import { storageStatus } from '../support/processes/storage-status.ts';

const POLLING = { interval: 200 };
const SECRET = randomBytes(32).toString('hex');
let real: RealCluster;

afterEach(async () => {
  await real?.destroy();
});

/** Returns the names of the files that contain `text`. */
async function filesWith(text: string): Promise<readonly string[]> {
  const list = () => readdir(real.directory, { recursive: true, withFileTypes: true });
  // Folders may also disappear during the listing.
  const files = await list().catch(list);
  const found: string[] = [];
  for (const file of files) {
    const path = join(file.parentPath, file.name);
    // A running node may delete a file meanwhile.
    const content = file.isFile() ? await readFile(path).catch(() => null) : null;
    if (content?.includes(text) === true) found.push(path.slice(real.directory.length + 1));
  }
  return found;
}

async function write(name: string): Promise<void> {
  const db = createClient({ url: real.url() });
  await db.execute(`CREATE TABLE ${name}(id INTEGER PRIMARY KEY, text TEXT)`);
  await db.execute(`CREATE INDEX by_${name} ON ${name}(text)`);
  for (let i = 0; i < 20; i += 1)
    await db.execute({ sql: `INSERT INTO ${name}(text) VALUES (?)`, args: [`${i} ${SECRET}`] });
  await db.execute(`UPDATE ${name} SET text = text || ' again'`);
  await db.execute(`CREATE CLONE of-${name.replace('_', '-')} FROM main`);
  db.close();
}

async function countOf(name: string): Promise<unknown> {
  const db = createClient({ url: real.url() });
  const { rows } = await db.execute({
    sql: `SELECT count(*) AS n FROM ${name} WHERE text LIKE ?`,
    args: [`%${SECRET} again`],
  });
  db.close();
  return rows[0]?.n;
}

async function status(): Promise<ClusterReport> {
  return (await (await fetch(`${real.url()}/-/status`)).json()) as ClusterReport;
}

async function masterKeys(): Promise<readonly (string | undefined)[]> {
  return (await status()).nodes.map((node) => node.status?.masterKey);
}

async function expectWhole(): Promise<void> {
  for (const node of STORAGE_NODES) {
    const problem = async (): Promise<string | null> => {
      const reported = await storageStatus(node, real.addressOf(node));
      const { segments } = reported;
      const isCopied = segments.length > 0 && segments.every((each) => each.hydrated && !each.quarantined);
      return isCopied ? whyNotVoting(reported) : `${node} lacks pages`;
    };
    await expect.poll(problem, POLLING).toBeNull();
  }
}

/** Calls `look` when half of the file has been uploaded. */
async function importSlowly(path: string, look: () => Promise<void>): Promise<number | undefined> {
  const file = await readFile(path);
  const put = request(`${real.url()}/-/volumes/imported/database`, {
    method: 'PUT',
    headers: { 'content-length': file.length },
  });
  const answered = new Promise<number | undefined>((resolve, reject) => {
    put.on('error', reject);
    put.on('response', (response) => response.resume().on('end', () => resolve(response.statusCode)));
  });
  put.write(file.subarray(0, file.length >> 1));
  await look();
  put.end(file.subarray(file.length >> 1));
  return answered;
}

it('a cluster is encrypted node by node, and then no file reveals its data', async () => {
  const environment: Record<string, string> = {};
  real = await RealCluster.start({ environment });
  await write('plain');
  expect((await filesWith(SECRET)).map((path) => path.split('/')[0])).toEqual(
    expect.arrayContaining([...STORAGE_NODES]),
  );

  const keyFile = join(real.directory, 'key');
  const tidemark = (...args: string[]) => promisify(execFile)(process.execPath, [MAIN, 'keys', ...args]);
  await tidemark('create', keyFile);
  const ownFile = join(real.directory, 'own-key');
  await copyFile(keyFile, ownFile);
  for (const node of STORAGE_NODES) {
    await real.signal(node, 'SIGTERM');
    await rm(real.dataDirectory(node), { recursive: true });
    environment.TIDEMARK_ENCRYPTION_KEY_FILE = node === 'az3-b' ? ownFile : keyFile;
    await real.startStorage(node);
    await expectWhole();
  }
  environment.TIDEMARK_ENCRYPTION_KEY_FILE = keyFile;
  await write('encrypted');
  expect([await countOf('plain'), await countOf('encrypted')]).toEqual([20, 20]);
  expect(await filesWith(SECRET)).toEqual([]);

  // The compute node's disk has the scratch files.
  const scratch = join(real.directory, 'scratch');
  await mkdir(scratch);
  environment.TIDEMARK_TEMP_DIR = scratch;
  await real.signal('compute-1', 'SIGTERM');
  await real.startCompute();
  const database = join(
    (await mkdir(join(real.directory, 'outside'), { recursive: true })) as string,
    'db.sqlite',
  );
  const rows = `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2000) INSERT INTO t SELECT '${SECRET}' || i FROM n`;
  writeDatabase(database, 'PRAGMA page_size = 1024; CREATE TABLE t(a)', rows);
  const imported = await importSlowly(database, async () => {
    const received = async (): Promise<boolean> =>
      (await readdir(scratch, { recursive: true })).some((name) => name.endsWith('.sqlite'));
    await expect.poll(received, POLLING).toBe(true);
    expect((await filesWith(SECRET)).map((path) => path.split('/')[0])).toEqual(['outside']);
  });
  expect(imported).toBe(200);
  await expect.poll(() => readdir(scratch), POLLING).toEqual([]);
  await rm(join(real.directory, 'outside'), { recursive: true });
  expect(await filesWith(SECRET)).toEqual([]);

  // Rotates the master key while all nodes run; one node has its own key file. A power cut follows.
  const [first] = await masterKeys();
  await tidemark('rotate', keyFile);
  await expect.poll(masterKeys, POLLING).toEqual(expect.not.arrayContaining([undefined, '']));
  const behind = async (): Promise<number> => (await masterKeys()).filter((id) => id === first).length;
  await expect.poll(behind, POLLING).toBe(1);
  await expect(tidemark('retire', keyFile, '--url', real.url())).rejects.toThrow(/still needed by az3-b/);
  await copyFile(keyFile, ownFile);
  await expect.poll(behind, POLLING).toBe(0);
  await tidemark('retire', keyFile, '--url', real.url());
  await real.killAll();
  await real.startAll();
  expect([await countOf('plain'), await countOf('encrypted')]).toEqual([20, 20]);

  // Without the key, a node says what it needs and changes nothing.
  await real.signal('az1-a', 'SIGTERM');
  await writeFile(keyFile, `${randomBytes(32).toString('hex')}\n`);
  await expect(real.startStorage('az1-a')).rejects.toThrow(/WRONG_KEY/);
}, 300_000);

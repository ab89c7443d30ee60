/** libSQL's embedded replicas on a real cluster, behind a load balancer that alternates between two nodes. */
import { cp, readFile, rm } from 'node:fs/promises';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { type Balancer, startBalancer } from '../../../support/network/balancer.ts';
import { newCa, signedBy, writeTlsFiles } from '../../../support/network/certificates.ts';
import { RealCluster, STORAGE_NODES } from '../../../support/processes/real-cluster.ts';
import {
  type RemoteObject,
  type ReplicaProcess,
  startReplicaProcess,
} from '../../../support/clients/replica-process.ts';
import { TokenMaker } from '../../../support/clients/token-maker.ts';

const ADMINISTRATOR = 'the-administrator';
const NODES = ['compute-1', 'compute-2'] as const;
const NOTES = 'CREATE TABLE note(id INTEGER PRIMARY KEY, text UNIQUE)';
const filler = (rows: number): string =>
  `CREATE TABLE filler AS WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${rows}) SELECT i, randomblob(3000) AS b FROM n`;

const environment: Record<string, string> = {
  TIDEMARK_AUTH_TOKEN: ADMINISTRATOR,
  TIDEMARK_AUDIT_LOG: 'audit.log',
  TIDEMARK_BUSY_TIMEOUT_MS: '60000',
  // The balancer is an HTTP proxy, which sends the statements of one transaction to both nodes.
  TIDEMARK_UNSAFE_REPLICA_TRANSACTIONS: 'yes',
};
let maker: TokenMaker;
let cluster: RealCluster;
let balancer: Balancer;
let child: ReplicaProcess;
let files = 0;

beforeAll(async () => {
  maker = await TokenMaker.start();
  environment.TIDEMARK_AUTH_KEYS = maker.path;
  cluster = await RealCluster.start({ separate: [], pgPages: 128, environment });
  environment.TIDEMARK_IDLE_CLOSE_MS = '3000';
  await cluster.startCompute('compute-2');
  balancer = await startBalancer(NODES.map((name) => cluster.url(name)));
  child = startReplicaProcess();
});

afterAll(async () => {
  await child?.stop();
  await balancer?.close();
  const crashes = cluster?.crashes;
  const logs = await Promise.all(NODES.map((name) => cluster.log(name)));
  await cluster?.destroy();
  await maker?.close();
  expect(crashes).toEqual([]);
  expect(logs.join('')).not.toMatch(/unexpectedly|a bug/);
});

// biome-ignore lint/suspicious/noExplicitAny: tests look into responses of every shape
async function admin(method: string, path: string, body?: object, node: string = NODES[0]): Promise<any> {
  const headers = { authorization: `Bearer ${ADMINISTRATOR}` };
  const response = await fetch(`${cluster.url(node)}/-/${path}`, {
    method,
    headers,
    body: JSON.stringify(body),
  });
  expect(response.ok, await response.clone().text()).toBe(true);
  return response.json();
}

/** Runs statements in the cluster, and returns the first column of the last one. */
async function run(
  volume: string,
  statements: readonly string[],
  node: string = NODES[0],
): Promise<unknown[]> {
  const client = createClient({ url: `${cluster.url(node)}/${volume}/`, authToken: ADMINISTRATOR });
  let column: unknown[] = [];
  for (const sql of statements) column = (await client.execute(sql)).rows.map((row) => row[0]);
  client.close();
  return column;
}

async function create(name: string, ...statements: string[]): Promise<void> {
  await admin('POST', 'volumes', { name });
  await run(name, statements);
}

const newPath = (): string => join(cluster.directory, `replica-${files++}.db`);

async function open(volume: string, options: object = {}): Promise<RemoteObject> {
  const config = {
    url: `file:${newPath()}`,
    syncUrl: `${balancer.url}/${volume}/`,
    authToken: ADMINISTRATOR,
  };
  const replica = await child.clients.make('createClient', { ...config, ...options });
  await replica.call('sync');
  return replica;
}

async function column(replica: RemoteObject, sql: string): Promise<unknown[]> {
  return (await replica.call('execute', sql)).rows.map((row: unknown[]) => row[0]);
}

const TEXTS = 'SELECT text FROM note ORDER BY id';
const insert = (text: string): string => `INSERT INTO note(text) VALUES ('${text}')`;

/** The table-valued function runs on the replica's file, whereas `PRAGMA integrity_check` goes to the cluster. */
async function expectSynced(replica: RemoteObject, volume: string): Promise<void> {
  await replica.call('sync');
  expect(await column(replica, 'SELECT * FROM pragma_integrity_check')).toEqual(['ok']);
  const tables = "SELECT name FROM sqlite_schema WHERE type = 'table' ORDER BY name";
  const names = await run(volume, [tables]);
  expect(await column(replica, tables)).toEqual(names);
  const contents = [
    ...(names.includes('note') ? [TEXTS] : []),
    ...(names.includes('filler') ? ['SELECT i || hex(substr(b, -4)) FROM filler'] : []),
  ];
  for (const sql of contents) expect(await column(replica, sql)).toEqual(await run(volume, [sql]));
}

describe('an embedded replica', () => {
  it('reads locally, reads its own writes, and syncs only changed pages', async () => {
    await run('main', [NOTES, filler(300)]);
    const replica = await open('', { syncUrl: balancer.url });
    await run('main', [insert('remote')]);
    expect(await column(replica, TEXTS)).toEqual([]);
    expect((await replica.call('sync')).frames_synced).toBeLessThan(5);
    expect((await replica.call('sync')).frames_synced).toBe(0);

    const sql = 'INSERT INTO note VALUES (:id, :text)';
    const written = await replica.call('execute', { sql, args: { id: -(2n ** 40n), text: 'own ☃' } });
    expect(written).toMatchObject({ rowsAffected: 1, lastInsertRowid: -(2n ** 40n) });
    await replica.call('execute', 'INSERT INTO note(text) VALUES (last_insert_rowid())');
    expect(await column(replica, TEXTS)).toEqual(['own ☃', 'remote', -(2 ** 40)]);
    await expect(replica.call('execute', insert('remote'))).rejects.toThrow(/2067.*UNIQUE/);
    await expect(replica.call('execute', 'DELETE FROM absent')).rejects.toMatchObject({
      code: 'SQLITE_ERROR',
    });
    await expectSynced(replica, 'main');
    expect(Math.min(...balancer.counts)).toBeGreaterThan(0);
  });

  it('runs transactions, and stops a script at its first error', async () => {
    await create('shop', NOTES);
    const replica = await open('shop');
    const transaction = await replica.make('transaction', 'write');
    await transaction.call('execute', 'CREATE TABLE draft(a)');
    await transaction.call('execute', 'INSERT INTO draft VALUES (1)');
    expect(await column(transaction, 'SELECT a FROM draft')).toEqual([1]);
    await transaction.call('rollback');
    await replica.call('batch', [insert('a'), insert('b')], 'write');
    const script = `BEGIN; ${insert('c')}; ${insert('a')}; COMMIT`;
    await expect(replica.call('executeMultiple', script)).rejects.toThrow(/UNIQUE/);
    expect(await column(replica, TEXTS)).toEqual(['a', 'b']);
    await expectSynced(replica, 'shop');
  });

  it('follows VACUUM, backtracks, clones and a recreated volume', async () => {
    await create('story', 'CREATE SNAPSHOT empty');
    const replica = await open('story');
    const syncAfter = async (...statements: string[]): Promise<void> => {
      await run('story', statements);
      await expectSynced(replica, 'story');
    };
    await syncAfter(NOTES, insert('a'), filler(300), 'CREATE SNAPSHOT full');
    await run('story', ['CREATE VIEW newer AS SELECT 1_000']);
    await expect(replica.call('sync')).rejects.toThrow(/UNSUPPORTED.*view.*newer.*underscore/);
    await syncAfter(
      'DROP VIEW newer',
      'CREATE TABLE m (x)',
      "CREATE INDEX shown ON m (x || '')",
      'INSERT INTO m VALUES (0.5)',
    );
    await run('story', ['INSERT INTO m VALUES (1 / 3.0)']);
    await expect(replica.call('sync')).rejects.toThrow(/UNSUPPORTED.*index shown.*Drop it.*sync again/);
    const exported = (query: string): Promise<string> =>
      fetch(`${cluster.url()}/-/volumes/story/database${query}`, {
        headers: { authorization: `Bearer ${ADMINISTRATOR}` },
      }).then((response) => response.text());
    expect(await exported('')).toMatch(/index shown.*--as-is/);
    expect(await exported('?as-is=true')).toMatch(/^SQLite format 3/);
    await syncAfter('DROP TABLE m', 'DELETE FROM filler WHERE i > 20', 'VACUUM');
    await syncAfter("BACKTRACK story TO 'full'");
    await syncAfter('ALTER TABLE note ADD COLUMN first');
    expect(await column(replica, 'SELECT first FROM note')).toEqual([null]);
    // Both schemas have the same schema cookie.
    await syncAfter("BACKTRACK story TO 'full'", 'ALTER TABLE note ADD COLUMN second');
    expect((await replica.call('execute', 'SELECT * FROM note')).columns).toEqual(['id', 'text', 'second']);
    await run('story', ['CREATE CLONE sequel']);
    await syncAfter("BACKTRACK story TO 'empty'");

    const ofClone = await open('sequel');
    await ofClone.call('execute', insert('in the clone'));
    await expectSynced(ofClone, 'sequel');
    await admin('DELETE', 'volumes/sequel');
    await expect(ofClone.call('sync')).rejects.toThrow(/NamespaceDoesntExist/);
    await create('sequel', NOTES, insert('recreated'));
    await ofClone.call('execute', insert('own'));
    expect(await column(ofClone, TEXTS)).toEqual(['recreated', 'own']);
    await expectSynced(ofClone, 'sequel');
  });

  it('searches the changed rows for a value that libSQL would index differently, also in an overflow page', async () => {
    const padded = (value: string): string =>
      `json_object('pad', hex(zeroblob(4000)), 'v', json('${value}'))`;
    await create(
      'reals',
      filler(20),
      'CREATE TABLE m (id INTEGER PRIMARY KEY, doc)',
      "CREATE INDEX shown ON m (lower(doc ->> 'v'))",
      `INSERT INTO m SELECT i * 10, json_object('v', i + 0.5, 'pad', hex(substr(b, 1, 500))) FROM filler`,
      `INSERT INTO m VALUES (1000, ${padded('0.500000')})`,
    );
    const replica = await open('reals');
    for (const [id, doc] of [
      [105, "json_object('v', json('0.333333'))"],
      [1000, padded('0.333333')],
    ]) {
      await run('reals', [
        `INSERT INTO m VALUES (${id}, ${doc}) ON CONFLICT DO UPDATE SET doc = excluded.doc`,
      ]);
      await expect(replica.call('sync')).rejects.toThrow(/UNSUPPORTED.*index shown/);
      await run('reals', [`DELETE FROM m WHERE id = ${id}`]);
      await expectSynced(replica, 'reals');
    }
  });

  it('gets nothing for a failover, and only the changed pages after it', async () => {
    await create('quiet', filler(20), 'CREATE SNAPSHOT early', NOTES);
    const replica = await open('quiet');
    for (const statements of [[], ["BACKTRACK quiet TO 'early'"]]) {
      await run('quiet', statements);
      await expectSynced(replica, 'quiet');
      await admin('POST', 'volumes/quiet/failover', {});
      expect((await replica.call('sync')).frames_synced).toBe(0);
      await run('quiet', ['UPDATE filler SET i = -i WHERE abs(i) = 3']);
      expect((await replica.call('sync')).frames_synced).toBe(2);
    }
  });

  it('sees its own write after syncUntil', async () => {
    await create('until', NOTES);
    const options = { syncUrl: `${cluster.url()}/until`, authToken: ADMINISTRATOR, readYourWrites: false };
    const db = await child.clients.make('database', newPath(), options);
    await db.call('sync');
    await db.call('exec', insert('own'));
    await db.call('syncUntil', await db.call('maxWriteReplicationIndex'));
    expect(await (await db.make('prepare', TEXTS)).call('all')).toEqual([{ text: 'own' }]);
  });

  it('has only the new history after all disks were put back from older images', async () => {
    const own = await RealCluster.start({ separate: [] });
    onTestFinished(() => own.destroy());
    const url = `${own.url()}/main/`;
    const write = async (script: string): Promise<void> => createClient({ url }).executeMultiple(script);
    const copyDisks = async (from: string, to: string): Promise<void> => {
      await own.killAll();
      for (const disk of STORAGE_NODES.map((name) => own.dataDirectory(name))) {
        await rm(disk + to, { recursive: true, force: true });
        await cp(disk + from, disk + to, { recursive: true });
      }
      await own.startAll();
    };
    await write('CREATE TABLE a (x); CREATE TABLE b (x)');
    await copyDisks('', '.image');
    await write("INSERT INTO a VALUES ('undone')");
    const replica = await open('', { syncUrl: url, authToken: undefined });
    await copyDisks('.image', '');
    await write("INSERT INTO b VALUES ('first'); INSERT INTO b VALUES ('second')");
    await replica.call('sync');
    expect(await column(replica, 'SELECT x FROM a UNION ALL SELECT x FROM b')).toEqual(['first', 'second']);
  });

  it('keeps its old state when a snapshot is cut between two frames', async () => {
    let isCutting = true;
    const { hostname, port } = new URL(cluster.url());
    const cutter = createServer((socket) => {
      const upstream = connect(Number(port), hostname);
      let bytesLeft = Number.POSITIVE_INFINITY;
      socket.pipe(upstream);
      upstream.on('data', (chunk: Buffer) => {
        const isSnapshot = isCutting && /content-length: \d{7}/i.test(chunk.toString('latin1', 0, 600));
        if (isSnapshot) bytesLeft = chunk.indexOf('\r\n\r\n') + 4 + 100 * 4_128;
        if (chunk.length < bytesLeft) socket.write(chunk);
        else if (bytesLeft > 0) socket.end(chunk.subarray(0, bytesLeft));
        bytesLeft -= chunk.length;
      });
      for (const end of [socket, upstream]) end.on('error', () => undefined);
      socket.on('close', () => upstream.destroy());
    });
    await new Promise<void>((resolve) => cutter.listen(0, '127.0.0.1', resolve));
    await create('cut', NOTES, insert('old'));
    const replica = await open('', {
      syncUrl: `http://127.0.0.1:${(cutter.address() as AddressInfo).port}/cut/`,
    });
    await run('cut', [insert('new'), filler(300)]);
    await expect(replica.call('sync')).rejects.toThrow(/Replication/);
    expect(await column(replica, TEXTS)).toEqual(['old']);
    isCutting = false;
    await expectSynced(replica, 'cut');
    cutter.close();
  });

  it('does what its token allows, and is audited', async () => {
    await create('guarded', NOTES, insert('a'));
    const tokenFor = (volumes: string, role: 'read' | 'write') =>
      maker.token([{ volumes, role }], { sub: role });
    for (const authToken of ['wrong', await tokenFor('main', 'write')])
      await expect(open('guarded', { authToken })).rejects.toThrow(/Unauthorized/);
    const reader = await open('guarded', { authToken: await tokenFor('guarded', 'read') });
    expect(await column(reader, TEXTS)).toEqual(['a']);
    await expect(reader.call('execute', insert('b'))).rejects.toThrow(/SQLITE_AUTH/);
    const writer = await open('guarded', { authToken: await tokenFor('guarded', 'write') });
    await writer.call('execute', insert('c'));
    await expect(writer.call('execute', 'DROP TABLE note')).rejects.toThrow(/SQLITE_AUTH/);
    expect(await run('guarded', [TEXTS])).toEqual(['a', 'c']);
    const log = (): Promise<string> => readFile(join(cluster.directory, 'audit.log'), 'utf8');
    await expect.poll(log).toMatch(/"client":"write".*"guarded".*"act":"INSERT","outcome":"ok"/);
    await expect.poll(log).toMatch(/"client":"read".*BatchLogEntries","outcome":"ok"/);
  });

  it('continues after an idle close and a planned failover, also after migrate()', async () => {
    await create('calm');
    // Only the second node closes idle volumes.
    const replica = await open('', { syncUrl: `${cluster.url(NODES[1])}/calm/` });
    await replica.call('migrate', [NOTES]);
    await replica.call('batch', [insert('a')], 'write');
    const role = async (): Promise<unknown> => (await admin('GET', 'pulse?volume=calm')).role;
    await expect.poll(role, { interval: 250 }).toBeNull();
    await replica.call('execute', insert('b'));
    await run('calm', ['SELECT 1']);
    await admin('POST', 'volumes/calm/failover', {});
    await replica.call('batch', [insert('c')], 'write');
    expect(await column(replica, TEXTS)).toEqual(['a', 'b', 'c']);
  });

  it('commits no part of a transaction whose primary is killed', async () => {
    await create('fatal', NOTES);
    const options = { syncUrl: `${cluster.url(NODES[1])}/fatal`, authToken: ADMINISTRATOR };
    const db = await child.clients.make('database', newPath(), options);
    await db.call('exec', `BEGIN IMMEDIATE; ${insert('lost 1')}`);
    await cluster.signal(NODES[0], 'SIGKILL');
    // The program ignores every error.
    for (const sql of [insert('lost 2'), insert('lost 3')])
      await expect(db.call('exec', sql)).rejects.toThrow();
    expect(await db.call('inTransaction')).toBe(true);
    await expect(db.call('exec', 'COMMIT')).rejects.toThrow(/TRANSACTION_LOST/);
    await db.call('exec', insert('kept'));
    expect(await run('fatal', [TEXTS], NODES[1])).toEqual(['kept']);
    expect(await (await db.make('prepare', TEXTS)).call('all')).toEqual([{ text: 'kept' }]);
  });

  it('syncs and writes over TLS', async () => {
    const ca = newCa();
    const { own, clusterCa } = writeTlsFiles(join(cluster.directory, 'tls'), signedBy(ca), [ca]);
    await admin('POST', 'volumes', { name: 'secure' }, NODES[1]);
    Object.assign(environment, { TIDEMARK_TLS_CERT: own?.cert, TIDEMARK_TLS_KEY: own?.key });
    await cluster.startCompute('compute-3');
    await child.stop();
    child = startReplicaProcess({ SSL_CERT_FILE: String(clusterCa) });
    const replica = await open('', { syncUrl: `https://${cluster.addressOf('compute-3')}/secure/` });
    await replica.call('batch', [NOTES, insert('a')], 'write');
    expect(await column(replica, TEXTS)).toEqual(['a']);
  });
});

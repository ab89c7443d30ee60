/** A clone shows nothing of the rows that were deleted in its source, although it shares the indexes that keep parts of them. */
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { promisify } from 'node:util';
import { createClient } from '@libsql/client';
import Database from 'libsql';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type ReplicaProcess, startReplicaProcess } from '../../../support/clients/replica-process.ts';
import { MAIN, RealCluster } from '../../../support/processes/real-cluster.ts';

const HIDDEN = /cannot be read in a clone/;
/** FTS5 stores only the end of a word that begins like its predecessor. The last one is a coordinate. */
const SECRETS = [
  ...['ebranote', 'ebrapage', 'ebrabare', 'ebrasample'].map((end) => Buffer.from(end)),
  Buffer.from('5ec2e7', 'hex'),
];
const SCHEMA = `
  CREATE VIRTUAL TABLE note USING fts5(body);
  INSERT INTO note VALUES ('welcome'); INSERT INTO note VALUES ('zebranote'); DELETE FROM note WHERE rowid = 2;
  CREATE TABLE page(id INTEGER PRIMARY KEY, body); INSERT INTO page VALUES (1, 'welcome'), (2, 'draft');
  CREATE VIRTUAL TABLE search USING fts5(body, content=page, content_rowid=id);
  INSERT INTO search(rowid, body) VALUES (1, 'welcome'), (3, 'zebrapage');
  INSERT INTO search(search, rowid, body) VALUES ('delete', 3, 'zebrapage');
  CREATE VIRTUAL TABLE bare USING fts5(body, content='', contentless_delete=1);
  INSERT INTO bare(bare, rank) VALUES ('deletemerge', 0);
  INSERT INTO bare(rowid, body) VALUES (1, 'welcome'), (2, 'zebrabare'); DELETE FROM bare WHERE rowid = 2;
  CREATE VIRTUAL TABLE place USING rtree_i32(id, low, high);
  INSERT INTO place VALUES (1, 1, 2), (2, 0x5ec2e7, 0x5ec2e7); DELETE FROM place WHERE id = 2;
  CREATE TABLE tree_node(nodeno, data); CREATE TABLE block_data(id, block); INSERT INTO tree_node VALUES (1, 'own');`;
const SAMPLES = `PRAGMA writable_schema=ON; CREATE TABLE IF NOT EXISTS sqlite_stat4(tbl, idx, neq, nlt, ndlt, sample);
  INSERT INTO sqlite_stat4 VALUES ('t', 'i', '1 1', '0 0', '0 0', CAST('zebrasample' AS BLOB))`;
const SEARCHES = `SELECT (SELECT group_concat(rowid) FROM note('welcome')) || (SELECT group_concat(rowid) FROM search('welcome OR draft'))
  || (SELECT group_concat(rowid) FROM bare('welcome')) || (SELECT group_concat(id) FROM place WHERE low < 5)`;

let cluster: RealCluster;
let child: ReplicaProcess;
let count = 0;

beforeAll(async () => {
  cluster = await RealCluster.start({ separate: [], environment: { TIDEMARK_BACKUP: 'backups' } });
  child = startReplicaProcess();
  const path = newPath();
  new Database(path).exec(SCHEMA + SAMPLES);
  await cli('import', path, 'template', '--text-indexes', 'keep');
});

afterAll(async () => {
  await child?.stop();
  const log = await cluster?.log('compute-1');
  await cluster?.destroy();
  expect(log).not.toMatch(/unexpectedly|a bug/);
});

const newPath = (): string => join(cluster.directory, `file-${count++}.db`);
const secretsIn = (bytes: Buffer): number => SECRETS.filter((secret) => bytes.includes(secret)).length;
const secretsInHex = (text: string): number =>
  SECRETS.filter((secret) => text.toLowerCase().includes(secret.toString('hex'))).length;

async function cli(...args: string[]): Promise<string> {
  const options = { cwd: cluster.directory, env: { ...process.env, TIDEMARK_URL: cluster.url() } };
  return (await promisify(execFile)(process.execPath, [MAIN, ...args], options)).stdout;
}

/** Rejects with the body of an error. */
async function http(path: string, body?: object): Promise<Buffer> {
  const request = body && { method: 'POST', body: JSON.stringify(body) };
  const response = await fetch(`${cluster.url()}/${path}`, request);
  if (!response.ok) throw new Error(await response.text());
  return Buffer.from(await response.arrayBuffer());
}

async function clone(source = 'template'): Promise<string> {
  const name = `customer-${count++}`;
  await http('-/clones', { source, name });
  return name;
}

/** Runs the statements in one transaction, and returns the first column of the last one. */
async function run(volume: string, ...statements: string[]): Promise<unknown[]> {
  const client = createClient({ url: `${cluster.url()}/${volume}/` });
  const results = await client.batch(statements, 'deferred').finally(() => client.close());
  return results.at(-1)!.rows.map((row) => row[0]);
}

async function cloneWithSnapshot(): Promise<string> {
  const name = await clone();
  await http(`-/volumes/${name}/snapshots`, { name: 'start' });
  return name;
}

function expectScrubbedFile(bytes: Buffer): void {
  expect(secretsIn(bytes)).toBe(0);
  const path = newPath();
  writeFileSync(path, bytes);
  using db = new DatabaseSync(path);
  expect(Object.values(db.prepare(SEARCHES).get()!)).toEqual(['1111']);
  expect(Object.values(db.prepare('PRAGMA integrity_check').get()!)).toEqual(['ok']);
}

describe('SQL', () => {
  it('refuses the bytes of an index in a clone, on every path of a statement, but not in its source', async () => {
    const name = await clone();
    const client = createClient({ url: `${cluster.url()}/${name}/` });
    // A small statement runs on the main thread once its pages are in memory.
    await client.execute('SELECT count(*) FROM note_data');
    for (const sql of ['SELECT block FROM note_data', 'SELECT sample FROM sqlite_stat4']) {
      await expect(client.execute(sql)).rejects.toThrow(HIDDEN);
      await expect(run(name, sql)).rejects.toThrow(HIDDEN);
      expect(await run('template', sql)).not.toEqual([]);
    }
    client.close();
  });

  it("refuses it in the clone's past, in a clone of the clone, and after a deployment or a restore", async () => {
    const name = await cloneWithSnapshot();
    await run(name, 'DROP TABLE tree_node');
    const copies = [
      `${name}@start`,
      await clone(name),
      await clone(`${name}@start`),
      name,
      `${name}-restored`,
    ];
    await deploy(name);
    await http(`-/volumes/${name}/backup`, {});
    await cli('restore', 'backups', name, `${name}-restored`);
    for (const copy of copies) {
      await expect(run(copy, 'SELECT block FROM note_data'), copy).rejects.toThrow(HIDDEN);
      expectScrubbedFile(await http(`-/volumes/${copy}/database`));
    }
  });

  it('allows it after a deployment of a volume that is no clone', async () => {
    await http('-/volumes', { name: 'shop' });
    await run('shop', 'CREATE VIRTUAL TABLE note USING fts5(body)');
    await deploy('shop');
    expect(await run('shop', 'SELECT block FROM note_data')).toHaveLength(2);
  });

  it('searches, writes, checks and vacuums a clone, and reads tables with similar names', async () => {
    const name = await clone();
    expect(await run(name, SEARCHES)).toEqual(['1111']);
    for (const index of ['note', 'search', 'bare']) {
      const words = `CREATE VIRTUAL TABLE temp.words USING fts5vocab(main, ${index}, instance)`;
      expect(await run(name, words, 'SELECT term FROM words')).toEqual(['welcome']);
    }
    await run(name, "INSERT INTO note VALUES ('more')", 'INSERT INTO place VALUES (3, 8, 9)');
    expect(await run(name, "SELECT rtreecheck('place')")).toEqual(['ok']);
    await cli('sql', name, '-e', 'VACUUM; ANALYZE');
    expect(await run(name, 'PRAGMA integrity_check')).toEqual(['ok']);
    expect(
      await run(name, 'SELECT data FROM tree_node, block_data UNION SELECT data FROM tree_node'),
    ).toEqual(['own']);
    expect(await run(name, 'SELECT count(*) > 0 FROM note_data')).toEqual([1]);
  });

  it('refuses it in the SELECT of a restore of rows, and in the triggers that it fires', async () => {
    const name = await cloneWithSnapshot();
    const restore = (select: string) => http('-/restore-rows', { from: `${name}@start`, select });
    await expect(
      restore('SELECT * FROM page WHERE id IN (SELECT unicode(block) FROM note_data)'),
    ).rejects.toThrow(HIDDEN);
    await run(
      name,
      'DELETE FROM page',
      'CREATE TRIGGER copy AFTER INSERT ON page BEGIN INSERT INTO block_data SELECT id, block FROM note_data; END',
    );
    await expect(restore('SELECT * FROM page')).rejects.toThrow(HIDDEN);
  });
});

async function deploy(name: string): Promise<void> {
  for (const step of ['', '/follow', '/verify', '/switch', '/finish'])
    await http(`-/deployments/${name}${step}`, {});
}

describe('a copy', () => {
  it('exports a clone with scrubbed indexes, and leaves the clone and its source as they are', async () => {
    const name = await cloneWithSnapshot();
    expectScrubbedFile(await http(`-/volumes/${name}/database`));
    expect(await cli('diff', `${name}@start`, name, '--json')).not.toContain('"row"');
    expect(secretsIn(await http('-/volumes/template/database'))).toBe(SECRETS.length);
  });

  it('dumps the indexed rows of external content, and refuses an index without content', async () => {
    const name = await clone();
    await expect(http(`${name}/dump`)).rejects.toThrow(
      /index bare cannot be written as rows.*tidemark export/,
    );
    await run(name, 'DROP TABLE bare');
    const dump = String(await http(`${name}/dump`));
    expect(secretsInHex(dump)).toBe(0);
    using db = new DatabaseSync(':memory:');
    db.exec(dump);
    expect(db.prepare("SELECT rowid AS id FROM search('welcome OR draft')").all()).toEqual([{ id: 1 }]);
    expect(secretsInHex(String(await http('template/dump')))).toBe(2);
  });

  it('gives a mask only scrubbed indexes', async () => {
    const mask = 'INSERT INTO block_data SELECT id, block FROM note_data; DROP TABLE bare';
    const output = await http('-/masked-clones', { source: await clone(), name: 'masked', mask });
    const blocks = await run('masked', 'SELECT hex(block) FROM block_data');
    expect(blocks.length, String(output)).toBeGreaterThan(2);
    expect(secretsInHex(blocks.join())).toBe(0);
    await run('masked', 'SELECT block FROM note_data');
  });
});

describe('changes', () => {
  it('hides the bytes in a diff, unless it compares the clone with its source', async () => {
    const name = await cloneWithSnapshot();
    await run(name, "INSERT INTO note(note) VALUES ('rebuild')", 'UPDATE place SET high = 3');
    const [own, withSource] = [await cli('diff', `${name}@start`, name), await cli('diff', 'template', name)];
    expect(own).toMatch(/note_data.*hidden in a clone.*note_idx.*place_node/s);
    expect(withSource).not.toContain('hidden');
    const diff = String(await http('-/diff', { from: `${name}@start`, to: name }));
    expect(diff).not.toMatch(/blob|base64/);
    await expect(http('-/diff', { from: `${name}@start`, to: name, format: 'changeset' })).rejects.toThrow(
      HIDDEN,
    );
    expect(secretsIn(await http('-/diff', { from: 'template', to: name, format: 'changeset' }))).toBe(2);
  });

  it('streams no raw index, even one that gets its name later', async () => {
    const name = await clone();
    await expect(http(`-/volumes/${name}/changes?snapshot=true&table=note_data`)).rejects.toThrow(HIDDEN);
    await run(name, 'CREATE TABLE later_data(a)');
    const stream = await fetch(`${cluster.url()}/-/volumes/${name}/changes?table=later_data&table=page`);
    await run(name, 'DROP TABLE later_data', 'ALTER TABLE note RENAME TO later');
    await run(name, "INSERT INTO page VALUES (9, 'last')");
    let text = '';
    for await (const chunk of stream.body!) {
      text += Buffer.from(chunk);
      if (text.includes('"last"')) break;
    }
    expect(text).toContain('"last"');
    expect(text).not.toContain('block');
  });

  it('merges the indexes of a clone into its source, but not into an unrelated volume', async () => {
    const name = await clone();
    const other = await clone(name);
    await run(other, "INSERT INTO note VALUES ('merged')");
    await http('-/merge', { from: other, into: name });
    expect(await run(name, "SELECT count(*) FROM note('merged')")).toEqual([1]);
    await http('-/volumes', { name: 'empty' });
    await expect(http('-/merge', { from: name, into: 'empty', base: 'empty', asIs: true })).rejects.toThrow(
      HIDDEN,
    );
  });
});

describe('an embedded replica', () => {
  async function syncedFile(name: string): Promise<Buffer> {
    const path = newPath();
    const config = { url: `file:${path}`, syncUrl: `${cluster.url()}/${name}/` };
    const replica = await child.clients.make('createClient', config);
    await replica.call('sync');
    expect((await replica.call('execute', SEARCHES)).rows[0][0]).toBe('1111');
    expect((await replica.call('execute', 'SELECT * FROM pragma_integrity_check')).rows[0][0]).toBe('ok');
    const bytes = Buffer.concat([readFileSync(path), readFileSync(`${path}-wal`)]);
    await replica.call('close');
    return bytes;
  }
  const commits = async (name: string) => String(await http(`-/volumes/${name}/commits`));

  it('gets indexes that one commit has scrubbed', async () => {
    const name = await clone();
    expect(secretsIn(await syncedFile(name))).toBe(0);
    await run(name, "INSERT INTO note VALUES ('more')");
    const before = await commits(name);
    expect(secretsIn(await syncedFile(name))).toBe(0);
    expect(await commits(name)).toBe(before);
    expect(await run(name, 'PRAGMA integrity_check')).toEqual(['ok']);
    expect(secretsIn(await syncedFile('template'))).toBe(SECRETS.length);
  });

  it('gets them scrubbed again after a backtrack, and in a clone of the clone', async () => {
    const name = await cloneWithSnapshot();
    await syncedFile(name);
    await http(`-/volumes/${name}/backtrack`, { to: 'start' });
    expect(secretsIn(await syncedFile(name))).toBe(0);
    await run(name, "INSERT INTO note(rowid, body) VALUES (7, 'zebranote')");
    await run(name, 'DELETE FROM note WHERE rowid = 7');
    expect(secretsIn(await syncedFile(await clone(name)))).toBe(0);
  });
});

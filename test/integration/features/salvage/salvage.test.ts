/** Salvages real directories and running storage nodes, and the directories that every release left after a power cut. */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  cpSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import Database from 'libsql';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { OpenDisks } from '../../../../cli/features/salvage/open-disks.ts';
import { chooseState } from '../../../../compute-node/features/backup/restore/choose.ts';
import { profileOfRecovery } from '../../../../compute-node/features/backup/restore/profile.ts';
import { type Archive, openArchive } from '../../../../compute-node/features/backup/archive/archive.ts';
import { keySourceIn, readMasterKeys } from '../../../../src/adapters/encryption/key-source.ts';
import { KIB, PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import { formatNodeList } from '../../../../src/register/node-list.ts';
import { mirrorDirectory } from '../../../../storage-node/directory-mirror.ts';
import { testLimits } from '../../../support/engine/core-harness.ts';
import { type SalvagedStore, salvaged, subsetsOf } from '../../../support/features/salvage/salvaged-store.ts';
import { InProcessCluster, sql } from '../../../support/processes/in-process-cluster.ts';
import { unpack } from '../../../support/processes/old-release.ts';
import { MAIN } from '../../../support/processes/real-cluster.ts';
import { fixturesOf } from '../../../support/releases/list.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { readDatabase, writeDatabase } from '../../../support/sqlite/database-files.ts';
import { PLANS, randomWrites } from '../../../support/sqlite/random-writes.ts';

let folder = '';
let ends: (() => Promise<void>)[] = [];

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'tidemark-salvage-test-'));
});

afterEach(async () => {
  for (const end of ends.reverse()) await end();
  ends = [];
  rmSync(folder, { recursive: true, force: true });
});

const everyFixture = (kind: string) => [...fixturesOf(kind, 'earlier'), ...fixturesOf(kind, 'newest')];

async function openDirectories(paths: readonly string[], key?: string | null): Promise<OpenDisks> {
  const source = keySourceIn({ TIDEMARK_ENCRYPTION_KEY: key ?? undefined });
  const keys = source && (await readMasterKeys(source));
  const opened = new OpenDisks({ keys, signal: new AbortController().signal, onProgress: () => {} });
  ends.push(() => opened.close());
  await opened.addDirectories(paths);
  return opened;
}

/** Covers the names, contents and modification times of all files. */
function digestOf(directory: string): string {
  const hash = createHash('sha256');
  for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' }).sort()) {
    const stats = statSync(join(directory, name));
    hash.update(`${name} ${stats.mtimeMs}`).update(stats.isFile() ? readFileSync(join(directory, name)) : '');
  }
  return hash.digest('hex');
}

async function fileOf(store: SalvagedStore, source: string): Promise<string> {
  const path = join(mkdtempSync(join(folder, 'restored-')), 'database');
  writeFileSync(path, await store.restore(source));
  return path;
}

function tidemark(args: readonly string[], env: NodeJS.ProcessEnv = {}) {
  return new Promise<{ code: unknown; stdout: string; stderr: string }>((resolve) => {
    execFile(
      process.execPath,
      [MAIN, ...args],
      { cwd: folder, env: { ...process.env, ...env } },
      (error, stdout, stderr) => resolve({ code: error?.code ?? 0, stdout, stderr }),
    );
  });
}

describe.each(everyFixture('data'))('the directory of %s', (_, fixture) => {
  it('gives back every volume and snapshot, and stays as it is', async () => {
    unpack(join(fixture, 'data.tar.br'), folder);
    const { kept, lastWords, encryptionKey } = JSON.parse(
      readFileSync(join(fixture, 'answers.json'), 'utf8'),
    ) as {
      kept: { volume: string; sql: string; rows: unknown[][] }[];
      lastWords: number[];
      encryptionKey?: string | null;
    };
    const before = digestOf(join(folder, 'data'));
    const opened = await openDirectories([join(folder, 'data')], encryptionKey);
    const store = await salvaged(opened.disks);
    await opened.close();
    expect(digestOf(join(folder, 'data'))).toBe(before);
    expect(store.unread).toEqual([]);
    expect(store.volumes.filter(({ state }) => state !== 'salvaged' && state !== 'dropped')).toEqual([]);

    // This SQLite prints some values differently, so only the queries about counts and names are repeated.
    const queries = kept.filter((query) =>
      /^(SELECT (count|entry|id, text|id, length)|PRAGMA integrity)/.test(query.sql),
    );
    expect(queries.length).toBeGreaterThan(8);
    const asText = (rows: readonly unknown[]) => rows.map((row) => (row as unknown[]).map(String));
    for (const { volume, sql: text, rows } of queries)
      expect(asText(readDatabase(await fileOf(store, volume), text)), `${volume}: ${text}`).toEqual(
        asText(rows),
      );
    const found = readDatabase(await fileOf(store, 'main'), 'SELECT id FROM last_words').flat();
    expect(lastWords.filter((id) => !found.includes(id))).toEqual([]);
  });
});

it('lets LevelDB overwrite a table that a crash left unfinished, but only in the mirror', async () => {
  unpack(join(fixturesOf('data', 'newest')[0]![1], 'data.tar.br'), folder);
  const directory = join(folder, 'data/nodes/az2-a');
  const finished = readdirSync(join(directory, 'store')).find((name) => name.endsWith('.ldb')) as string;
  writeFileSync(join(directory, 'store/000999.ldb'), 'unfinished');
  const before = digestOf(directory);
  await mirrorDirectory(directory, join(folder, 'mirror'));
  writeFileSync(join(folder, 'mirror/store/000999.ldb'), 'written again');
  expect(digestOf(directory)).toBe(before);
  expect(lstatSync(join(folder, 'mirror/store', finished)).isSymbolicLink()).toBe(true);
});

it('reads around a bad sector in the journal of one disk, and a damaged table on another', async () => {
  const fixture = fixturesOf('data', 'newest')[0]![1];
  unpack(join(fixture, 'data.tar.br'), folder);
  const [unreadable, damaged] = ['az2-a', 'az2-b'].map((nodeId) => join(folder, 'data/nodes', nodeId)) as [
    string,
    string,
  ];
  const tables = readdirSync(join(damaged, 'store')).map((name) => join(damaged, 'store', name));
  const largest = tables.sort((a, b) => statSync(b).size - statSync(a).size)[0] as string;
  writeFileSync(largest, readFileSync(largest).fill(7, 2_000, 2_100));
  const before = digestOf(damaged);
  const ring = await open(join(unreadable, 'journal/ring'));
  const { ino } = await ring.stat();
  const handles = Object.getPrototypeOf(ring) as {
    read(this: FileHandle, ...args: unknown[]): Promise<unknown>;
  };
  await ring.close();
  const { read } = handles;
  let failures = 0;
  const spy = vi.spyOn(handles, 'read').mockImplementation(async function (this: FileHandle, ...args) {
    if (args[3] !== 0 || (await this.stat()).ino !== ino) return read.apply(this, args);
    failures += 1;
    throw Object.assign(new Error('i/o error'), { code: 'EIO', syscall: 'read' });
  });
  const opened = await openDirectories([unreadable, damaged]).finally(() => spy.mockRestore());
  const store = await salvaged(opened.disks);
  await opened.close();
  expect(failures).toBeGreaterThan(0);
  expect(store).toMatchObject({ disks: [unreadable, damaged], unread: [] });
  expect(store.volumes.filter(({ state }) => state === 'failed')).toEqual([]);
  expect(readDatabase(await fileOf(store, 'main'), 'PRAGMA integrity_check')).toEqual([['ok']]);
  expect(digestOf(damaged)).toBe(before);
});

describe.each(everyFixture('customers'))('the customers of %s', (_, fixture) => {
  it('get the tokens, blocks, limits and templates that their backup gives them', async () => {
    unpack(join(fixture, 'data.tar.br'), folder);
    const store = await salvaged((await openDirectories([join(folder, 'data')])).disks);
    const { archive: backups } = await openArchive(join(folder, 'backups'), null);
    const recovered = async (archive: Archive, name: string) => {
      const { survey, holders } = await chooseState(archive, { name, pointInTime: null, id: null }, 0);
      return {
        ...profileOfRecovery(survey, holders).profile,
        volume: survey.archive.place.volume,
        maxBytes: survey.label?.maxBytes,
      };
    };
    expect(await store.archive.names()).not.toContain('gone');
    expect(await recovered(store.archive, 'unpaid')).toMatchObject({
      tenant: { blockWrites: true, tokens: { identity: expect.any(String) } },
    });
    // Backups have had tenants, and deployments spare names, since level 9.
    if (!readFileSync(join(fixture, 'answers.json'), 'utf8').includes('spareNames')) return;
    for (const name of ['acme', 'reused', 'unpaid', 'closed', 'template', 'shop', 'shop-green'])
      expect(await recovered(store.archive, name), name).toEqual(await recovered(backups, name));
  });

  it('lose their tokens with two disks, which may both have missed a revocation', async () => {
    unpack(join(fixture, 'data.tar.br'), folder);
    const { archive } = await salvaged((await openDirectories([join(folder, 'data')])).disks.slice(0, 2));
    const { survey, holders } = await chooseState(
      archive,
      { name: 'unpaid', pointInTime: null, id: null },
      0,
    );
    expect(profileOfRecovery(survey, holders).profile.tenant).toMatchObject({
      blockWrites: true,
      tokens: null,
    });
  });
});

it('gives the rows of plain SQLite from every subset of six directories', async () => {
  const cluster = await InProcessCluster.start({ pgPages: 32 });
  ends.push(() => cluster.destroy());
  const node = await cluster.openCompute('compute', undefined, {
    engineLimits: { ...testLimits, transactionMemoryBytes: 128 * KIB },
  });
  await node.ensureVolume('main');
  const plain = new Database(':memory:');
  const random = new SeededRandom(7);
  const queries = PLANS.map(({ name }) => `SELECT * FROM ${name} ORDER BY 1, 2`);
  const rowsOf = (db: Database.Database) =>
    JSON.stringify(queries.map((query) => db.prepare(query).raw().all()));
  const states: string[] = [];
  const run = async (text: string): Promise<void> => {
    plain.exec(text);
    await sql(node, 'main', text);
  };
  for (const { create } of PLANS) await run(create);
  const write = async (count: number): Promise<void> => {
    for (let done = 0; done < count; done += 1) {
      const statements = randomWrites(random).slice(0, 5);
      for (const text of statements[0]?.startsWith('DROP TABLE') ? [] : statements) {
        await run(text);
        states.push(rowsOf(plain));
      }
    }
  };
  await write(10);
  await run(
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 300) INSERT INTO plain SELECT 5000 + i, i, (SELECT group_concat((n.i * 7919 + m.i) * 2654435761 % 999999937, '') FROM n AS m) FROM n",
  );
  states.push(rowsOf(plain));
  const large = states.length - 1;
  // The images are of different ages, as cloud snapshots are.
  const images: { path: string; least: number }[] = [];
  for (const { nodeId } of cluster.nodes) {
    await write(2);
    const least = states.length - 1;
    const { log } = await node.volume('main');
    const lsn = log.vdl;
    await expect
      .poll(async () => {
        const opened = new OpenDisks({
          keys: null,
          signal: new AbortController().signal,
          onProgress: () => {},
        });
        await opened.addNodes(
          cluster.nodes.filter((each) => each.nodeId === nodeId),
          null,
        );
        return (await salvaged(opened.disks).finally(() => opened.close())).volumes[0];
      })
      .toMatchObject({ lsn });
    await cluster.stopStorage(nodeId);
    images.push({ path: join(folder, nodeId), least });
    cpSync(cluster.dataDirectory(nodeId), join(folder, nodeId), { recursive: true });
    await cluster.startStorage(nodeId);
  }
  expect(images[0]?.least).toBeGreaterThan(large);
  expect(readdirSync(join(images[0]!.path, 'extents'))).not.toEqual([]);

  const { disks } = await openDirectories(images.map(({ path }) => path));
  const checked = new Map<string, string>();
  for (const subset of subsetsOf([0, 1, 2, 3, 4, 5])) {
    const store = await salvaged(subset.map((at) => disks[at]!));
    const digest = createHash('sha256')
      .update(await store.restore('main'))
      .digest('hex');
    if (!checked.has(digest)) {
      const db = new Database(await fileOf(store, 'main'));
      expect(db.prepare('PRAGMA integrity_check').raw().all()).toEqual([['ok']]);
      checked.set(digest, rowsOf(db));
      db.close();
    }
    expect(checked.get(digest) === states[images[subset.at(-1)!]!.least], `disks ${subset}`).toBe(true);
    expect(store.volumes).toMatchObject([{ state: 'salvaged', mayLackCommits: true }]);
  }
});

describe('the command', () => {
  const [[, ENCRYPTED]] = fixturesOf('data', 'newest').filter(([name]) => name.endsWith('encrypted')) as [
    [string, string],
  ];

  it('needs the key of encrypted directories, encrypts the store with it, and reports what it cannot read', async () => {
    unpack(join(ENCRYPTED, 'data.tar.br'), folder);
    const env = {
      TIDEMARK_ENCRYPTION_KEY: JSON.parse(readFileSync(join(ENCRYPTED, 'answers.json'), 'utf8'))
        .encryptionKey,
    };
    mkdirSync(join(folder, 'unmounted'));
    const args = ['salvage', '--data', 'data/nodes/az2-a', 'unmounted', '--to', 'store'];
    expect(await tidemark(args)).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/data\/nodes\/az2-a is encrypted/),
    });
    expect(await tidemark(args, env)).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/^main: salvaged as of 20.*acknowledged commits may be missing$/m),
      stderr: expect.stringContaining('unmounted was not read'),
    });
    expect(await tidemark(args, env)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('already has backups'),
    });
    const restore = ['restore', 'store', 'heir', '--file', 'heir.sqlite'];
    expect(await tidemark(restore)).toMatchObject({ code: 1, stderr: expect.stringContaining('WRONG_KEY') });
    expect(await tidemark(restore, env)).toMatchObject({ code: 0 });
    expect(await tidemark(['salvage', '--data', 'data', '--to', 'data/store'], env)).toMatchObject({
      code: 2,
    });
    expect(existsSync(join(folder, 'data/store'))).toBe(false);
  });

  it('reads three nodes that wait for their peers, and exits with 1 for a volume that is not whole', async () => {
    const cluster = await InProcessCluster.start();
    ends.push(() => cluster.destroy());
    const node = await cluster.openCompute('compute');
    await node.ensureVolume('main');
    await sql(node, 'main', "CREATE TABLE note AS SELECT 'main' AS body");
    const imported = readFileSync(
      writeDatabase(join(folder, 'file'), 'CREATE TABLE t AS SELECT randomblob(300000)'),
    );
    const load = await node.bulkLoader.open('damaged');
    await load.write(1, imported);
    await load.finish(imported.length / PAGE_SIZE_BYTES);
    await cluster.closeCompute(node);
    for (const { nodeId } of cluster.nodes) await cluster.stopStorage(nodeId);
    const survivors = cluster.nodes.slice(0, 3).map(({ nodeId }) => nodeId);
    const [first] = survivors;
    for (const nodeId of survivors) {
      rmSync(join(cluster.dataDirectory(nodeId), 'extents'), { recursive: true, force: true });
      await cluster.startStorage(nodeId);
    }

    const { code, stdout } = await tidemark([
      'salvage',
      '--nodes',
      formatNodeList(cluster.nodes),
      '--to',
      'store',
      '--json',
    ]);
    expect(JSON.parse(stdout)).toMatchObject({
      disks: survivors,
      unread: cluster.nodes.slice(3).map(({ nodeId }) => ({ name: nodeId })),
      volumes: [
        { name: 'damaged', state: 'failed' },
        { name: 'main', state: 'salvaged' },
      ],
    });
    expect(code).toBe(1);
    expect(await tidemark(['restore', 'store', 'main', '--file', 'main.sqlite'])).toMatchObject({ code: 0 });
    expect(readDatabase(join(folder, 'main.sqlite'), 'SELECT body FROM note')).toEqual([['main']]);
    expect(
      await tidemark(['salvage', '--data', cluster.dataDirectory(first!), '--to', 'other']),
    ).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('a storage node is running'),
    });
  });
});

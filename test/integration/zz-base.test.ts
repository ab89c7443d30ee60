import './zz-setup.ts';
/** The rules of deployments, on compute nodes in this process, which can be stopped at any register write. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import { maintainDropped } from '../../compute-node/backup/dropped.ts';
import { Backups } from '../../compute-node/backup/backups.ts';
import type { ChangeEvent } from '../../compute-node/changes/format/events.ts';
import { parseLines } from '../../compute-node/changes/format/parse-lines.ts';
import { NetChanges } from '../../compute-node/changes/net-changes.ts';
import type { NamedVolume, VolumeDirectory } from '../../compute-node/cluster/io/directory.ts';
import { NameMoves } from '../../compute-node/cluster/io/name-moves.ts';
import { Registers } from '../../compute-node/cluster/io/registers.ts';
import { VolumeSettingsRegisters } from '../../compute-node/cluster/io/volume-settings.ts';
import type { FollowRequest, Progress, Observer } from '../../compute-node/deploy/api.ts';
import { Follower } from '../../compute-node/deploy/follower.ts';
import { Supervisor } from '../../compute-node/deploy/supervisor.ts';
import { merge } from '../../compute-node/diff/merge/merge.ts';
import type { ComputeNode } from '../../compute-node/node.ts';
import type { ComputeNodeOptions } from '../../compute-node/node-options.ts';
import { VolumeModes } from '../../compute-node/volumes/modes.ts';
import { OpenVolumes } from '../../compute-node/volumes/open.ts';
import { TimelinesOnNode } from '../../compute-node/timelines/timelines.ts';
import { readRetention } from '../../compute-node/timelines/volume-registers.ts';
import { nodeClock } from '../../src/adapters/clock.ts';
import { silentLogger } from '../../src/adapters/logger.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { type Side, STANDBY_SUFFIXES } from '../../src/register/deployment.ts';
import { parsePointInTime } from '../../src/timeline/point-in-time.ts';
import { ChangeMirror } from '../support/change-mirror.ts';
import { InProcessCluster, type MortalTimelines, runOn } from '../support/in-process-cluster.ts';
import { eventually, until } from '../support/until.ts';
import { DEFAULT_DEADLINES, scaledDeadlines } from '../../src/base/deadlines.ts';

/**
 * After `left` more register writes or takeovers of one command, every further one fails, as if the process had
 * died. Those of background work fail then too, but are not counted.
 */
const fuse = vi.hoisted(() => ({
  left: Number.POSITIVE_INFINITY,
  error: (): Error => new Error(),
  isCounted: (): boolean => false,
  async pass<T>(write: () => Promise<T>): Promise<T> {
    if (fuse.left <= 0) throw fuse.error();
    if (!fuse.isCounted()) return write();
    fuse.left -= 1;
    const isLast = fuse.left === 0;
    const result = await write();
    if (isLast) throw fuse.error();
    return result;
  },
}));
fuse.error = () => new TidemarkError('NO_QUORUM', 'killed');

vi.mock('../../compute-node/log/take-over/io/run.ts', async (original) => {
  const real = await original<typeof import('../../compute-node/log/take-over/io/run.ts')>();
  const takeOverVolume: typeof real.takeOverVolume = (options) =>
    fuse.pass(() => real.takeOverVolume(options));
  return { ...real, takeOverVolume };
});

const WATCH: Observer = { onProgress: () => {}, signal: new AbortController().signal };
const USERS = 'CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT)';
/** A switch gets ample time. The silence stays short, because tests wait for it after they close a primary. */
const DEADLINES = { ...scaledDeadlines(4), silentMs: DEFAULT_DEADLINES.silentMs };
const HOUR_MS = 3_600_000;

const supervisors = new Map<ComputeNode, Supervisor>();
let cluster: InProcessCluster;
let node: ComputeNode;
let other: ComputeNode;
let sweeper: MortalTimelines;
let store: string;

beforeAll(async () => {
  cluster = await InProcessCluster.start({ pgPages: 256 });
  store = await mkdtemp(join(tmpdir(), 'tidemark-backup-'));
  const backup = { url: store, volumes: ['none'], keySource: null };
  node = await openCompute('c1', { backup });
  other = await openCompute('c2');
  sweeper = await cluster.openMortal(node, 30_000);
});

afterAll(async () => {
  sweeper.close();
  await cluster.destroy();
  await rm(store, { recursive: true });
});

// Open volumes send heartbeats and keep their threads, which would slow down every later test.
afterEach(async () => {
  vi.restoreAllMocks();
  for (const one of [node, other]) await closeAll(one);
});

async function openCompute(id: string, options: Partial<ComputeNodeOptions> = {}): Promise<ComputeNode> {
  const watch = vi.spyOn(OpenVolumes.prototype, 'watch');
  const opened = await cluster.openCompute(id, silentLogger, { deadlines: DEADLINES, ...options });
  for (const [watcher] of watch.mock.calls)
    if (watcher instanceof Supervisor) supervisors.set(opened, watcher);
  watch.mockRestore();
  return opened;
}

function supervisorOf(one: ComputeNode): Supervisor {
  return supervisors.get(one) ?? expect.unreachable();
}

async function closeAll(one: ComputeNode): Promise<void> {
  const names = one.opened().map(({ name }) => name.replace(/-(?:green|old)$/, ''));
  for (const name of new Set(names)) await closeBothSides(one, name);
}

/** Ends the deployment's background work first, because that would reopen either side. */
function closeBothSides(one: ComputeNode, name: string): Promise<void> {
  const supervisor = supervisorOf(one);
  return supervisor.exclusively(name, async () => {
    await supervisor.stopFollower(name);
    for (const suffix of ['', ...STANDBY_SUFFIXES])
      await one.closeHere(name + suffix, new TidemarkError('DEPOSED', 'closed'));
  });
}

/** A close waits only briefly for the storage nodes, which may still report the old primary afterwards. */
async function moveToOther(name: string): Promise<void> {
  await node.closeHere(name, new TidemarkError('DEPOSED', 'moved'));
  await eventually(() => other.volume(name));
}

function moveFrom(live: Side, name: string): Promise<unknown> {
  const { deployments } = node;
  return live === 'blue' ? deployments.switch(name, WATCH) : deployments.rollback(name, false, WATCH);
}

/** Runs `meanwhile` just before the next call of the method. */
function beforeNext<T extends object>(
  prototype: T,
  method: keyof T & string,
  meanwhile: () => Promise<unknown>,
): void {
  const target = prototype as Record<string, (...args: unknown[]) => Promise<unknown>>;
  const spy = vi.spyOn(target, method).mockImplementationOnce(async function (this: typeof target, ...args) {
    spy.mockRestore();
    await meanwhile();
    return this[method]?.(...args);
  });
}

async function run(name: string, script: string): Promise<void> {
  const connection = await node.connect(name);
  await connection.runScript(script, { consistency: 'strong' }).finally(() => connection.close());
}

async function rows(name: string, sql: string): Promise<string[]> {
  const connection = await node.connect(name);
  return (await runOn(connection, sql).finally(() => connection.close())).map((row) => row.join('|'));
}

async function create(name: string, schema: string, migration: string): Promise<void> {
  await node.createVolume(name);
  await run(name, schema);
  await node.deployments.create(name);
  await run(`${name}-green`, migration);
}

async function follow(name: string, request: Partial<FollowRequest> = {}) {
  const lines: Progress[] = [];
  const watch = { ...WATCH, onProgress: (line: Progress) => void lines.push(line) };
  const status = await node.deployments.follow(name, { maps: {}, mapsBack: {}, own: [], ...request }, watch);
  return { ...status, plan: lines.find((line) => line.kind === 'plan')?.plan };
}

async function problems(name: string): Promise<string[]> {
  return (await node.deployments.verify(name, WATCH)).problems.map(
    ({ table, message }) => `${table}: ${message}`,
  );
}

async function switchOver(name: string): Promise<void> {
  expect(await problems(name)).toEqual([]);
  await moveFrom('blue', name);
  // The new follower begins by taking blue over, which would end a request that the test makes there.
  await supervisorOf(node).followerOf(name)?.catchUp(WATCH.signal);
}

/** Returns the names in the records of the volumes that have not been dropped, also of those without a name. */
async function undropped(name: string): Promise<string[]> {
  const { records, registers } = sweeper.directory;
  const names = [];
  for (const record of await records.list())
    if (record.name.startsWith(name) && !(await readRetention(registers, record)).dropped)
      names.push(record.name);
  return names.sort();
}

async function namesOf(name: string): Promise<string[]> {
  return (await node.volumes()).map((volume) => volume.name).filter((one) => one.startsWith(name));
}

describe('the applier', () => {
  it('follows every kind of table, in both directions', async () => {
    await create(
      'kinds',
      `CREATE TABLE users (id INTEGER PRIMARY KEY AUTOINCREMENT, email TEXT UNIQUE);
       CREATE TABLE posts (slug TEXT PRIMARY KEY, user REFERENCES users ON DELETE CASCADE, body);
       CREATE TABLE audit (what); CREATE TABLE pairs (a, b COLLATE NOCASE, v, PRIMARY KEY (b, a)) WITHOUT ROWID;
       CREATE TRIGGER audited AFTER INSERT ON users BEGIN INSERT INTO audit VALUES (new.email); END;
       CREATE VIRTUAL TABLE old_index USING fts5(body, content = posts);
       CREATE TRIGGER indexed AFTER INSERT ON posts BEGIN INSERT INTO old_index (rowid, body) VALUES (new.rowid, new.body); END;
       INSERT INTO users (email) VALUES ('A'), ('B'), ('gone'); DELETE FROM users WHERE id = 3;
       INSERT INTO posts VALUES ('p', 1, 'first')`,
      `PRAGMA foreign_keys = OFF;
       CREATE TABLE new (id INTEGER PRIMARY KEY AUTOINCREMENT, login TEXT NOT NULL, email TEXT UNIQUE, plan DEFAULT 'free');
       INSERT INTO new (id, login, email) SELECT id, lower(email), email FROM users;
       DROP TABLE users; ALTER TABLE new RENAME TO users;
       CREATE TRIGGER audited AFTER INSERT ON users BEGIN INSERT INTO audit VALUES (new.email); END;
       CREATE VIRTUAL TABLE search USING fts5(login); INSERT INTO search (rowid, login) SELECT id, login FROM users;
       CREATE TRIGGER added AFTER INSERT ON users BEGIN INSERT INTO search (rowid, login) VALUES (new.id, new.login); END;
       CREATE TRIGGER removed AFTER DELETE ON users BEGIN DELETE FROM search WHERE rowid = old.id; END`,
    );
    const { plan } = await follow('kinds', { maps: { users: 'SELECT *, lower(email) AS login FROM users' } });
    expect(plan).toMatchObject({ triggers: ['added', 'removed'], rollback: { keepsWrites: true } });
    expect(await rows('kinds-green', 'SELECT seq FROM sqlite_sequence')).toEqual(['3']);
    await expect(run('kinds-green', 'DELETE FROM audit')).rejects.toThrow(/follows 'kinds' in a deployment/);
    await run(
      'kinds',
      `BEGIN; UPDATE users SET email = 'x' WHERE id = 1; UPDATE users SET email = 'A' WHERE id = 2;
       UPDATE users SET email = 'B' WHERE id = 1; COMMIT;
       INSERT INTO users (email) VALUES ('Carol'), ('gone'); DELETE FROM users WHERE email = 'gone';
       INSERT INTO posts (rowid, slug, user, body) VALUES (70, 'q', 4, 'needle'), (71, NULL, 4, 'no key');
       INSERT INTO pairs VALUES (1, 'k', 1.0), (2, 'k', 9007199254740993), (3, 'k', x'00ff'), (4, 'k', CAST(x'ff41' AS TEXT)), (5, 'k', 9e999)`,
    );
    await switchOver('kinds');
    expect(await rows('kinds', 'SELECT * FROM users')).toEqual([
      '1|b|B|free',
      '2|a|A|free',
      '4|carol|Carol|free',
    ]);
    expect(await rows('kinds', 'SELECT typeof(v) FROM pairs')).toEqual([
      'real',
      'integer',
      'blob',
      'text',
      'real',
    ]);
    expect(await rows('kinds', "SELECT rowid FROM search('carol OR b')")).toEqual(['1', '4']);
    expect(await rows('kinds', "SELECT rowid, body FROM old_index('needle')")).toEqual(['70|needle']);
    expect(await rows('kinds', "SELECT name FROM sqlite_schema WHERE name LIKE '%tidemark%'")).toEqual([]);
    await run('kinds', "INSERT INTO users (login, email, plan) VALUES ('d', 'D', 'paid')");
    await moveFrom('green', 'kinds');
    expect(await rows('kinds', 'SELECT * FROM users WHERE id > 4')).toEqual(['6|D']);
    await run('kinds', "UPDATE users SET email = 'E' WHERE id = 6");
    await switchOver('kinds');
    expect(await rows('kinds', 'SELECT * FROM users WHERE id > 4')).toEqual(['6|e|E|paid']);
  });

  it('halts at a row that breaks a new constraint, names it, and continues after a repair and a failover', async () => {
    await create(
      'halt',
      `${USERS}; INSERT INTO users VALUES (1, 'a')`,
      'CREATE UNIQUE INDEX one ON users (email)',
    );
    await follow('halt');
    await run('halt', "INSERT INTO users VALUES (2, 'b'), (3, 'a')");
    await expect(problems('halt')).rejects.toThrow(/table 'users' with id = 3 .*UNIQUE constraint failed/);
    expect(await node.deployments.status('halt')).toMatchObject({ state: 'halted' });
    expect(await rows('halt-green', 'SELECT id FROM users')).toEqual(['1']);
    await node.closeHere('halt', new TidemarkError('DEPOSED', 'moved'));
    await run('halt', "UPDATE users SET email = 'c' WHERE id = 3");
    await until(async () => (await rows('halt-green', 'SELECT id FROM users')).length === 3);
    expect(await problems('halt')).toEqual([]);
  });

  it('follows a backtrack, and halts at a schema change, a write to its own table, and a missing row', async () => {
    const schema = `${USERS}; CREATE TABLE versions (v); INSERT INTO users VALUES (1, 'a'), (2, 'b')`;
    await create('stops', schema, 'INSERT INTO versions VALUES (2); DELETE FROM users WHERE id = 2');
    await follow('stops', { own: ['versions'] });
    const { lsn } = (await node.timelines.resolve('stops', null)).point;
    for (const [script, reason] of [
      ['CREATE INDEX late ON users (email)', /index 'late' was created/],
      ['INSERT INTO versions VALUES (3)', /'versions' is green's own/],
      ['DELETE FROM users WHERE id = 2', /id = 2 matches 0 rows/],
    ] as const) {
      await run('stops', `INSERT INTO users VALUES (3, 'undone'); ${script}`);
      await expect(problems('stops')).rejects.toThrow(reason);
      await node.timelines.backtrack('stops', { kind: 'lsn', lsn });
    }
    expect(await problems('stops')).toEqual(['users: the row with id = 2 is missing']);
  });

  it('takes an unlimited step only to get past a row that was repaired later', async () => {
    await create('steps', USERS, 'CREATE UNIQUE INDEX one ON users (email)');
    await run('steps', "INSERT INTO users VALUES (1, 'a'), (2, 'a')");
    const { vdl: brokenLsn } = (await node.volume('steps')).log;
    await run('steps', "UPDATE users SET email = 'b' WHERE id = 2");
    const limits: boolean[] = [];
    const { read } = NetChanges.prototype;
    vi.spyOn(NetChanges.prototype, 'read').mockImplementation(function (this: NetChanges, end, options) {
      if (limits.push(options.isLimited) === 1)
        throw new TidemarkError('TOO_LARGE', 'no row caused this halt');
      return read.call(this, options.isLimited ? { ...end, lsn: brokenLsn } : end, options);
    });
    await follow('steps');
    await until(async () => (await node.deployments.status('steps')).lagMs === 0);
    expect([limits, await problems('steps')]).toEqual([[true, true, false], []]);
  });

  it('takes green back from another compute node, also while blue has no writes', async () => {
    await create('idle', USERS, 'SELECT 1');
    await follow('idle');
    const follower = supervisorOf(node).followerOf('idle') as Follower;
    await follower.betweenSteps(() => moveToOther('idle-green'));
    expect(await problems('idle')).toEqual([]);
  });

  it('follows a rename in both directions, and tells a new row from the deleted one whose key it has', async () => {
    await create(
      'renamed',
      `${USERS}; INSERT INTO users VALUES (1, 'a'), (2, 'b')`,
      "ALTER TABLE users RENAME email TO mail; ALTER TABLE users ADD role DEFAULT 'member'",
    );
    expect((await follow('renamed')).plan?.recognized).toEqual(['column users.email renamed to mail']);
    await switchOver('renamed');
    await run('renamed', "UPDATE users SET mail = upper(mail), role = 'admin'");
    await moveFrom('green', 'renamed');
    expect(await problems('renamed')).toEqual([]);
    const follower = supervisorOf(node).followerOf('renamed') as Follower;
    await follower.betweenSteps(() =>
      run(
        'renamed',
        "DELETE FROM users WHERE id = 2; INSERT INTO users (email) VALUES ('c'); UPDATE users SET email = email || '!'",
      ),
    );
    await moveFrom('blue', 'renamed');
    expect(await rows('renamed', 'SELECT * FROM users')).toEqual(['1|A!|admin', '2|c!|member']);
  });

  it('checks an index before the switch, and again for the writes that follow that check', async () => {
    await create(
      'stale-index',
      `${USERS}; INSERT INTO users VALUES (1, 'a')`,
      `CREATE VIEW emails AS SELECT id, email FROM users;
       CREATE VIRTUAL TABLE search USING fts5(email, content = emails, content_rowid = id);
       INSERT INTO search (search) VALUES ('rebuild')`,
    );
    await follow('stale-index');
    expect(await problems('stale-index')).toEqual([]);
    const stale = /'search': the index does not match the rows of 'emails'/;
    beforeNext(NameMoves.prototype, 'reserve', () => run('stale-index', "UPDATE users SET email = 'b'"));
    await expect(moveFrom('blue', 'stale-index')).rejects.toThrow(stale);
    const freeze = vi.spyOn(VolumeModes.prototype, 'change');
    await expect(moveFrom('blue', 'stale-index')).rejects.toThrow(stale);
    expect(freeze).not.toHaveBeenCalled();
    await run('stale-index', "UPDATE users SET email = 'a'");
    await switchOver('stale-index');
  });

  it('keeps a vector index current', async () => {
    const schema = 'CREATE TABLE movies (title TEXT, embedding F32_BLOB(2))';
    await create('vectors', schema, 'CREATE INDEX near ON movies (libsql_vector_idx(embedding))');
    await follow('vectors');
    await run('vectors', "INSERT INTO movies VALUES ('x', vector32('[1, 0]')), ('y', vector32('[0, 1]'))");
    expect(await problems('vectors')).toEqual([]);
    expect(await rows('vectors-green', "SELECT id FROM vector_top_k('near', '[0.1, 1]', 1)")).toEqual(['2']);
  });
});

describe('a deployment', () => {
  it('refuses what cannot be followed, with the reason, and leaves green writable', async () => {
    await create('refused', `${USERS}; CREATE TABLE bare (v)`, 'ALTER TABLE users ADD COLUMN x');
    for (const [map, reason] of [
      ['SELECT users.* FROM users JOIN bare', /joins tables/],
      ['SELECT *, max(id) AS x FROM users', /aggregates rows/],
      ['SELECT *, random() AS x FROM users', /not deterministic/],
      ["SELECT *, date('now') AS x FROM users", /not deterministic/],
      ['SELECT *, CURRENT_DATE-id AS x FROM users', /not deterministic/],
      [`SELECT *, '${'x'.repeat(140_000)}' AS x FROM users`, /exceed 128 KiB/],
      ['SELECT *, 1 AS y FROM users', /computes 'y'/],
      ['SELECT email FROM users', /primary key/],
      ['SELECT missing FROM users', /no such column/],
    ] as const)
      await expect(follow('refused', { maps: { users: map } })).rejects.toThrow(reason);
    for (const [change, reason, undo] of [
      [
        'CREATE TABLE log (v); CREATE TRIGGER t AFTER INSERT ON users BEGIN INSERT INTO log VALUES (1); END',
        /trigger 't' writes to 'log'/,
        'DROP TRIGGER t; DROP TABLE log',
      ],
      ['ALTER TABLE users RENAME TO people', /may be a renamed table/, 'ALTER TABLE people RENAME TO users'],
      [
        'BEGIN; CREATE TABLE n (w); DROP TABLE bare; ALTER TABLE n RENAME TO bare; COMMIT',
        /'v' of table 'bare' was either dropped or renamed to 'w'/,
        'DROP TABLE bare',
      ],
    ] as const) {
      await run('refused-green', change);
      await expect(follow('refused')).rejects.toThrow(reason);
      await run('refused-green', undo);
    }
    await expect(node.deployments.create('refused')).rejects.toMatchObject({ code: 'WRONG_MODE' });
    await expect(node.timelines.drop('refused', { force: true })).rejects.toMatchObject({
      code: 'WRONG_MODE',
    });
    await node.deployments.finish('refused', false);
    expect(await namesOf('refused')).toEqual(['refused']);
    await node.timelines.drop('refused', { force: true });
  });

  it('does not begin on a volume that another feature manages', async () => {
    await node.createVolume('managed');
    const manager = { role: 'is replicated to another region', nextStep: 'Detach it.' };
    await node.modes.update(await node.volume('managed'), { manager, features: { global: {} } });
    await expect(node.deployments.create('managed')).rejects.toThrow(/because it is replicated/);
    expect(await namesOf('managed')).toEqual(['managed']);
  });

  it('either begins or loses to a drop that has already checked the mode, and leaks no volume', async () => {
    await node.createVolume('raced');
    beforeNext(NameMoves.prototype, 'drop', () => node.deployments.create('raced'));
    await expect(other.timelines.drop('raced', { force: true })).rejects.toMatchObject({
      code: 'WRONG_MODE',
    });
    expect(await namesOf('raced')).toEqual(['raced', 'raced-green']);
    await node.deployments.finish('raced', false);

    const { directory } = sweeper;
    const named = (await directory.lookup('raced')) as NamedVolume;
    beforeNext(NameMoves.prototype, 'claim', async () => {
      expect(await directory.names.drop(named)).toBe(true);
      await other.timelines.giveUp(named);
    });
    await expect(node.deployments.create('raced')).rejects.toMatchObject({ code: 'VOLUME_DROPPED' });
    expect(await undropped('raced')).toEqual([]);
  });

  it('leaves no green behind if another primary gave it up while the clone was slow', async () => {
    await node.createVolume('slow');
    const { clone } = TimelinesOnNode.prototype;
    vi.spyOn(node.timelines, 'clone').mockImplementationOnce(async (...args) => {
      await moveToOther('slow');
      await expect(other.deployments.status('slow')).rejects.toMatchObject({ code: 'DEPLOYMENT_NOT_FOUND' });
      return clone.apply(other.timelines, args);
    });
    await expect(node.deployments.create('slow')).rejects.toMatchObject({ code: 'DEPOSED' });
    expect(await undropped('slow')).toEqual(['slow']);
  });

  it('does not cut off a migration that is still running, and checks the schema that it leaves', async () => {
    await create('early', USERS, 'SELECT 1');
    const migration = await node.connect('early-green');
    for (const sql of ['BEGIN', 'ALTER TABLE users RENAME TO people']) await runOn(migration, sql);
    const { engine } = await node.volume('early-green');
    const tryDrain = engine.tryDrain.bind(engine);
    vi.spyOn(engine, 'tryDrain')
      .mockImplementationOnce(() => tryDrain(0))
      .mockImplementation((timeoutMs) => tryDrain(timeoutMs * 30));
    await expect(follow('early')).rejects.toMatchObject({ code: 'IN_USE' });
    beforeNext(VolumeModes.prototype, 'change', () => runOn(migration, 'COMMIT'));
    await expect(follow('early')).rejects.toThrow(/may be a renamed table/);
    await migration.close();
    await run('early-green', 'ALTER TABLE people RENAME TO users');
  });

  it('does not switch while green lags, lacks a current backup, or is being dropped', async () => {
    await create('unready', USERS, 'SELECT 1');
    const green = await sweeper.directory.lookup('unready-green');
    await follow('unready');
    expect(await problems('unready')).toEqual([]);
    const attempt = () => expect(node.deployments.switch('unready', WATCH)).rejects;
    const lag = vi.spyOn(Follower.prototype, 'lagMs', 'get').mockReturnValue(1_000);
    await attempt().toThrow(/lags by 1000 ms/);
    lag.mockRestore();
    vi.spyOn(Backups.prototype, 'catchUpAnywhere').mockResolvedValueOnce(false);
    await attempt().toThrow(/backup of 'unready-green' is not complete/);
    await sweeper.directory.names.drop(green as NamedVolume);
    await attempt().toThrow(/'unready-green' was dropped/);
  });

  it('keeps a backtrack that began before a switch from rewinding either side after it', async () => {
    await create('late', USERS, 'SELECT 1');
    await follow('late');
    const { lsn } = (await node.timelines.resolve('late', null)).point;
    await run('late', "INSERT INTO users VALUES (1, 'a')");
    beforeNext(OpenVolumes.prototype, 'rewind', async () => {
      // This also caches the point in time under the name.
      (await node.timelines.open('late', { kind: 'lsn', lsn })).release();
      await switchOver('late');
      await expect(node.timelines.open('late', { kind: 'lsn', lsn })).rejects.toMatchObject({ code: 'GONE' });
    });
    await expect(node.timelines.backtrack('late', { kind: 'lsn', lsn })).rejects.toMatchObject({
      code: 'GONE',
    });
    for (const name of ['late', 'late-old']) expect(await rows(name, 'SELECT * FROM users')).toEqual(['1|a']);
  });

  it('refuses a new table that would miss the writes to a dropped column, or those of a trigger', async () => {
    const trigger = (table: string) =>
      `CREATE TRIGGER logs AFTER INSERT ON users BEGIN INSERT INTO ${table} VALUES (new.id); END`;
    await create(
      'moved',
      `${USERS}; CREATE TABLE log (id); ${trigger('log')}; INSERT INTO users VALUES (1, 'a')`,
      `CREATE TABLE emails (id INTEGER PRIMARY KEY, email); INSERT INTO emails SELECT * FROM users;
       ALTER TABLE users DROP COLUMN email`,
    );
    await expect(follow('moved')).rejects.toThrow(/new table 'emails' and lacks column 'email'/);
    const maps = { emails: 'SELECT * FROM users' };
    await run('moved-green', `CREATE TABLE new_log (id); DROP TRIGGER logs; ${trigger('new_log')}`);
    await expect(follow('moved', { maps })).rejects.toThrow(/trigger 'logs' writes to 'new_log'/);
    await run('moved-green', 'DROP TRIGGER logs; DROP TABLE new_log');
    await follow('moved', { maps });
    await run('moved', "INSERT INTO users VALUES (2, 'b')");
    expect(await problems('moved')).toEqual([]);
    expect(await rows('moved-green', 'SELECT email FROM emails')).toEqual(['a', 'b']);
  });

  it('does not promise to keep the writes to a table that was split in two', async () => {
    await create('split', USERS, USERS.replace('users', 'anonymous'));
    const maps = {
      users: 'SELECT * FROM users WHERE email NOT NULL',
      anonymous: 'SELECT * FROM users WHERE email IS NULL',
    };
    expect((await follow('split', { maps })).rollback).toEqual({
      keepsWrites: false,
      reason: expect.stringContaining("only in 'anonymous'"),
    });
  });

  it('fails verification for a backfill without a map and for a new foreign key, and then does not switch', async () => {
    await create(
      'wrong',
      `${USERS}; CREATE TABLE posts (id INTEGER PRIMARY KEY, user); INSERT INTO users VALUES (1, 'A'); INSERT INTO posts VALUES (5, 9)`,
      `PRAGMA foreign_keys = OFF; ALTER TABLE users ADD COLUMN login; UPDATE users SET login = lower(email);
       CREATE TABLE n (id INTEGER PRIMARY KEY, user REFERENCES users); INSERT INTO n VALUES (5, 9), (6, 1);
       DROP TABLE posts; ALTER TABLE n RENAME TO posts`,
    );
    await follow('wrong');
    await expect(node.deployments.switch('wrong', WATCH)).rejects.toThrow(/has not been verified/);
    expect(await problems('wrong')).toEqual([
      "users: the row with id = 1 has login = 'a', but no map computes it, so it should be NULL",
      'posts: it has 2 rows, but should have 1',
      "posts: 1 rows violate its foreign key to 'users', first the row with rowid = 5",
    ]);
    await expect(node.deployments.switch('wrong', WATCH)).rejects.toThrow(/failed its verification/);
  });

  it('gives up a switch for an open transaction, a taken name or a halt, and harms no client', async () => {
    await create('busy', USERS, 'CREATE UNIQUE INDEX one ON users (email)');
    await follow('busy');
    expect(await problems('busy')).toEqual([]);
    await node.createVolume('busy-old');
    await expect(node.deployments.switch('busy', WATCH)).rejects.toMatchObject({ code: 'VOLUME_EXISTS' });
    await node.timelines.drop('busy-old');
    const connection = await node.connect('busy');
    for (const sql of ['BEGIN', "INSERT INTO users VALUES (1, 'a'), (2, 'a')"]) await runOn(connection, sql);
    await expect(node.deployments.switch('busy', WATCH)).rejects.toMatchObject({ code: 'IN_USE' });
    await expect(node.createVolume('busy-old')).rejects.toThrow(/reserved by a deployment/);
    // The transaction commits during the drain, so its row is found only after the freeze.
    const { engine } = await node.volume('busy');
    const tryDrain = engine.tryDrain.bind(engine);
    engine.tryDrain = async (timeoutMs) =>
      (await Promise.all([tryDrain(timeoutMs * 30), runOn(connection, 'COMMIT')]))[0];
    await expect(node.deployments.switch('busy', WATCH)).rejects.toThrow(/id = 2|did not apply/);
    await runOn(connection, 'DELETE FROM users WHERE id = 2');
    await connection.close();
    await switchOver('busy');
    expect(await rows('busy', 'SELECT * FROM users')).toEqual(['1|a']);
  });

  it('needs a reverse map for a dropped column, or else keeps green as a branch', async () => {
    await create(
      'lossy',
      `${USERS}; INSERT INTO users VALUES (1, 'a')`,
      'ALTER TABLE users DROP COLUMN email',
    );
    const withBack = await follow('lossy', { mapsBack: { users: 'SELECT * FROM users' } });
    expect(withBack.rollback).toEqual({ keepsWrites: true, reason: null });
    expect((await follow('lossy')).rollback?.reason).toMatch(/green lacks column 'email'/);
    await switchOver('lossy');
    await run('lossy', 'INSERT INTO users VALUES (2)');
    await expect(node.deployments.rollback('lossy', false, WATCH)).rejects.toThrow(/would lose writes/);
    expect(await node.deployments.rollback('lossy', true, WATCH)).toMatchObject({ hasDiscardedWrites: true });
    await run('lossy-green', 'INSERT INTO users VALUES (3)');
    expect([
      await rows('lossy', 'SELECT email FROM users'),
      await rows('lossy-green', 'SELECT id FROM users'),
    ]).toEqual([['a'], ['1', '2', '3']]);
    await expect(node.deployments.status('lossy')).rejects.toMatchObject({ code: 'DEPLOYMENT_NOT_FOUND' });
    await node.createVolume('lossy-old');
  });

  it('keeps LSNs rising, the past in the old volume, and renamed volumes alive when their clones are dropped', async () => {
    await create('past', `${USERS}; INSERT INTO users VALUES (1, 'a')`, 'ALTER TABLE users ADD COLUMN x');
    await follow('past');
    for (let opening = 0; opening < 4; opening += 1) {
      await node.closeHere('past', new TidemarkError('DEPOSED', 'moved'));
      await run('past', "UPDATE users SET email = email || 'a'");
    }
    const { lsn } = await node.timelines.createSnapshot('past', 'before', null);
    const stale = await sweeper.directory.lookup('past-green');
    const time = parsePointInTime(new Date().toISOString());
    await switchOver('past');
    expect((await node.volume('past')).log.vdl).toBeGreaterThan(lsn);
    for (const at of [node, other])
      for (const when of [time, { kind: 'lsn', lsn } as const])
        await expect(at.timelines.resolve('past', when)).rejects.toMatchObject({
          code: 'GONE',
          nextStep: expect.stringContaining('past-old@'),
        });
    for (const at of [node, other])
      await expect(at.timelines.resolve('past', parsePointInTime('before'))).rejects.toMatchObject({
        code: 'SNAPSHOT_NOT_FOUND',
        nextStep: expect.stringContaining('past-old@before'),
      });
    expect((await node.timelines.resolve('past-old', time)).point.lsn).toBe(lsn);
    await expect(node.deployments.finish('past', false)).rejects.toThrow(/snapshots: before/);
    for (const name of ['past', 'past-old']) {
      await node.timelines.clone({ name, pointInTime: null }, 'copy');
      await node.timelines.drop('copy');
    }
    await node.deployments.finish('past', true);
    // A cleanup that began before the switch still knows green by its old name.
    await node.timelines.giveUp(stale as NonNullable<typeof stale>);
    await sweeper.sweep();
    await node.closeHere('past', new TidemarkError('DEPOSED', 'moved'));
    expect([await namesOf('past'), await rows('past', 'SELECT * FROM users')]).toEqual([
      ['past'],
      ['1|aaaaa|'],
    ]);
    await node.deployments.create('past');
    await follow('past');
    await switchOver('past');
  });

  it('continues a change stream across a switch, with the difference as one commit', async () => {
    await create('streamed', USERS, 'CREATE TABLE versions (v); INSERT INTO versions VALUES (2)');
    await follow('streamed');
    const mirror = new ChangeMirror();
    const causes: string[] = [];
    const readUntil = async (cause: string): Promise<void> => {
      const start = mirror.cursor === undefined ? { snapshot: true } : { from: mirror.cursor };
      for await (const chunk of await node.changes.open('streamed', start)) {
        for (const event of parseLines<ChangeEvent>(chunk)) {
          mirror.apply(event);
          if (event.kind !== 'commit') continue;
          causes.push(event.cause);
          if (event.cause === cause) return;
        }
      }
    };
    await readUntil('snapshot');
    await run('streamed', "INSERT INTO users VALUES (1, 'blue')");
    await switchOver('streamed');
    await run('streamed', "INSERT INTO users VALUES (2, 'green')");
    await readUntil('switch');
    expect([mirror.tableNames, mirror.rowsOf('versions')]).toEqual([['users', 'versions'], ['[2]']]);
    await readUntil('write');
    expect(causes).toEqual(['snapshot', 'write', 'switch', 'write']);
    expect(mirror.rowsOf('users')).toEqual(['[1,"blue"]', '[2,"green"]']);
  });

  it("merges only a clone's own changes, also if it was cloned from the other side", async () => {
    const branch = async (name: string, id: number): Promise<void> => {
      await run('trunk', "INSERT INTO users (id, email) VALUES (1, 'deleted after the clone')");
      await node.timelines.clone({ name: 'trunk', pointInTime: null }, name);
      await run(name, `INSERT INTO users (id) VALUES (${id})`);
      await run('trunk', 'DELETE FROM users WHERE id = 1');
    };
    const idsAfterMerge = async (from: string): Promise<string[]> => {
      await merge(node.differences, { from, into: 'trunk', base: null, policy: 'abort', dryRun: false });
      return rows('trunk', 'SELECT id FROM users');
    };
    await create('trunk', USERS, 'ALTER TABLE users ADD COLUMN x');
    await follow('trunk');
    await branch('of-blue', 2);
    await switchOver('trunk');
    expect(await idsAfterMerge('of-blue')).toEqual(['2']);
    await branch('of-green', 3);
    await moveFrom('green', 'trunk');
    await node.deployments.finish('trunk', false);
    expect(await idsAfterMerge('of-green')).toEqual(['2', '3']);
  });

  it("carries changed settings across a switch and a rollback, and keeps each side's own", async () => {
    const settings = async () => {
      const { foreignKeys, concurrentTransactions } = await other.timelines.settings('set');
      const { windowMs } = await other.timelines.window('set');
      expect(await rows('set', 'PRAGMA foreign_keys')).toEqual([foreignKeys ? '1' : '0']);
      return [foreignKeys, concurrentTransactions, windowMs / HOUR_MS];
    };
    await create('set', USERS, 'SELECT 1');
    await node.timelines.changeSettings('set-green', { concurrentTransactions: true });
    await node.timelines.changeSettings('set', { foreignKeys: false });
    await follow('set');
    await node.timelines.setWindow('set', 2 * HOUR_MS);
    await switchOver('set');
    expect(await settings()).toEqual([false, true, 2]);
    await node.timelines.changeSettings('set', { foreignKeys: true });
    await node.timelines.setWindow('set', HOUR_MS);
    await moveFrom('green', 'set');
    expect(await settings()).toEqual([true, false, 1]);
    await moveFrom('blue', 'set');
    expect(await settings()).toEqual([true, true, 1]);
  });

  it('repeats a change of a setting that reached a volume too late for its switch', async () => {
    await create('tardy', USERS, 'SELECT 1');
    await follow('tardy');
    beforeNext(VolumeSettingsRegisters.prototype, 'change', () => switchOver('tardy'));
    await node.timelines.changeSettings('tardy', { foreignKeys: false });
    expect(await rows('tardy', 'PRAGMA foreign_keys')).toEqual(['0']);
    // This change is written to green after its settings were read, while it is frozen and still has the name.
    let changing: Promise<unknown> = Promise.resolve();
    beforeNext(NameMoves.prototype, 'unbind', async () => {
      const green = (await sweeper.directory.lookup('tardy')) as NamedVolume;
      changing = node.timelines.setWindow('tardy', 2 * HOUR_MS);
      await until(async () => (await readRetention(sweeper.directory.registers, green)).windowMs > HOUR_MS);
    });
    await moveFrom('green', 'tardy');
    await changing;
    expect((await node.timelines.window('tardy')).windowMs).toBe(2 * HOUR_MS);
  });

  it('keeps the backups of both sides from expiring until it finishes', async () => {
    await create('kept', USERS, 'ALTER TABLE users ADD COLUMN x');
    await follow('kept');
    const { directory } = sweeper;
    const sides = await Promise.all(['kept', 'kept-green'].map((name) => directory.lookup(name)));
    const marked: number[] = [];
    const backups = sides.map((side, index) => ({
      place: { name: 'kept', volume: side?.volume },
      // Blue's label is still the one from before the deployment.
      survey: async () => ({
        label: { clusterId: 'c', droppedAtMicros: null, namePeriods: [undefined, []][index] },
      }),
      putLabel: async () => marked.push(index),
    }));
    const archive = { named: async () => backups, codec: { prepare: async () => {} } };
    const context = {
      archive,
      directory,
      links: { clusterId: 'c' },
      clock: nodeClock,
      retention: { horizon: async () => 0 },
    };
    for (const step of [
      async () => {},
      () => switchOver('kept'),
      () => node.deployments.finish('kept', false),
    ]) {
      expect(marked).toEqual([]);
      await step();
      await maintainDropped(context as never, 'kept');
    }
    expect(marked).toEqual([0]);
  });

  it('cannot be switched again by a process that stalled, or be written under an old name', async () => {
    await create('stale', USERS, 'ALTER TABLE users ADD COLUMN x');
    await follow('stale');
    const { directory } = sweeper;
    const [blue, green] = await Promise.all([directory.lookup('stale'), directory.lookup('stale-green')]);
    if (blue === null || green === null) throw new Error('both sides exist');
    await switchOver('stale');
    await moveFrom('green', 'stale');
    expect(await directory.names.bind({ ...green, name: 'stale' }, blue.volume, 1)).toBe(false);
    await switchOver('stale');
    await closeBothSides(node, 'stale');
    const prototype: VolumeDirectory = Object.getPrototypeOf(directory);
    const { lookup } = prototype;
    vi.spyOn(prototype, 'lookup').mockImplementation(async function (this: VolumeDirectory, name) {
      return name === 'stale-green' ? green : lookup.call(this, name);
    });
    await expect(node.volume('stale-green')).rejects.toThrow(/has moved to another volume/);
  });
});

it('loses no write when its compute node dies at any register write of a switch, a rollback, a finish or a create', async () => {
  const { change } = Registers.prototype;
  vi.spyOn(Registers.prototype, 'change').mockImplementation(function (this: Registers, ...args) {
    const isOfDeployment = /^(?:name|volume)\/|settings-/.test(args[0]);
    return isOfDeployment ? fuse.pass(() => change.apply(this, args)) : change.apply(this, args);
  });
  // A timer keeps the context of the command that started it, so each command has its own value.
  const commands = new AsyncLocalStorage<unknown>();
  let written = 0;
  const write = (): Promise<void> => run('kills', `INSERT INTO users (id) VALUES (${++written})`);
  /** Returns false if the work needs fewer writes. Afterwards the other node serves the volume. */
  const isKilled = async (writes: number, work: () => Promise<unknown>): Promise<boolean> => {
    await write();
    const command = Symbol();
    fuse.isCounted = () => commands.getStore() === command;
    fuse.left = writes;
    const failure = await commands.run(command, work).then(
      () => null,
      (error: unknown) => error,
    );
    const isDead = fuse.left <= 0;
    if (!isDead) expect(failure).toBeNull();
    fuse.left = 0;
    await closeBothSides(node, 'kills');
    fuse.left = Number.POSITIVE_INFINITY;
    await sweeper.sweep();
    [node, other] = [other, node];
    await eventually(() => rows('kills', 'SELECT 1'));
    await write();
    expect(await rows('kills', 'SELECT count(*) FROM users')).toEqual([`${written}`]);
    return isDead;
  };
  const move = (from: Side) => moveFrom(from, 'kills');
  await create('kills', USERS, 'ALTER TABLE users ADD COLUMN x');
  await follow('kills');
  expect(await problems('kills')).toEqual([]);
  const kills = { blue: 0, green: 0 };
  for (const left = new Set(['blue', 'green']); left.size > 0; ) {
    const { live } = await node.deployments.status('kills');
    if (!left.has(live)) await move(live);
    else if (!(await isKilled(++kills[live], () => move(live)))) left.delete(live);
    const { standby } = await node.deployments.status('kills');
    await until(async () => (await rows(standby, 'SELECT count(*) FROM users'))[0] === `${written}`);
    expect(await namesOf('kills')).toEqual(['kills', standby]);
  }
  expect(Math.min(kills.blue, kills.green)).toBeGreaterThan(10);
  expect(await problems('kills')).toEqual([]);
  for (let writes = 1; await isKilled(writes, () => node.deployments.finish('kills', false)); writes += 1) {
    await node.deployments.create('kills');
    expect(await namesOf('kills')).toEqual(['kills', 'kills-green']);
  }
  expect(await namesOf('kills')).toEqual(['kills']);
  for (let writes = 1; await isKilled(writes, () => node.deployments.create('kills')); writes += 1) {
    // Only the last write leaves a deployment. Otherwise the next primary has dropped what existed of green.
    if (await node.deployments.status('kills').catch(() => null)) {
      expect(await namesOf('kills')).toEqual(['kills', 'kills-green']);
      await node.deployments.finish('kills', false);
    }
    expect(await undropped('kills')).toEqual(['kills']);
  }
}, 600_000);

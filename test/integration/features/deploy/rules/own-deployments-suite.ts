/** Tests that each need a deployment of their own: how it begins, follows and ends. */
import { afterEach, expect, it, vi } from 'vitest';
import type { NamedVolume } from '../../../../../compute-node/cluster/io/directory.ts';
import { NameMoves } from '../../../../../compute-node/cluster/io/name-moves.ts';
import type { FollowLoop } from '../../../../../compute-node/features/deploy/follow-loop.ts';
import { merge } from '../../../../../compute-node/features/diff/merge/merge.ts';
import { TimelinesOnNode } from '../../../../../compute-node/timelines/timelines.ts';
import { VolumeModes } from '../../../../../compute-node/volumes/modes.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { parsePointInTime } from '../../../../../src/timeline/point-in-time.ts';
import { runOn } from '../../../../support/processes/in-process-cluster.ts';
import { until } from '../../../../support/until.ts';
import {
  beforeNext,
  closeAll,
  create,
  follow,
  moveFrom,
  moveToOther,
  namesOf,
  node,
  other,
  problems,
  rows,
  run,
  supervisorOf,
  sweeper,
  switchOver,
  USERS,
  undropped,
  WATCH,
} from './cluster.ts';

export function ownDeploymentsSuite(): void {
  afterEach(closeAll);

  const SITE = `CREATE TABLE post (id INTEGER PRIMARY KEY, title); CREATE VIRTUAL TABLE search USING fts5(body);
    INSERT INTO search (rowid, body) VALUES (500, 'manual')`;
  const added = (values: string, when = '') =>
    `DROP TRIGGER IF EXISTS added; CREATE TRIGGER added AFTER INSERT ON post ${when} BEGIN INSERT INTO search ${values}; END`;
  const REMOVED =
    'CREATE TRIGGER removed AFTER DELETE ON post BEGIN DELETE FROM search WHERE rowid = old.id; END';

  it('does not switch while green misses a direct write to an index, also one just before the freeze', async () => {
    const entry = '(rowid, body) VALUES (new.id, new.title)';
    await create('site', `${SITE}; ${added(entry)}; ${REMOVED}`, added(entry, "WHEN new.title <> 'draft'"));
    await follow('site');
    await run(
      'site',
      "INSERT INTO post VALUES (1, 'draft'), (2, 'news'), (3, 'gone'); DELETE FROM post WHERE id = 3",
    );
    for (const [write, problem, repair] of [
      [
        "UPDATE search SET body = 'x' WHERE rowid = 500",
        /500 is outdated/,
        "UPDATE search SET body = 'manual' WHERE rowid = 500",
      ],
      [
        'DELETE FROM search WHERE rowid = 500',
        /500 is not deleted/,
        "INSERT INTO search (rowid, body) VALUES (500, 'manual')",
      ],
    ] as const) {
      await run('site', write);
      expect(JSON.stringify(await problems('site'))).toMatch(problem);
      await run('site', repair);
    }
    expect(await problems('site')).toEqual([]);
    beforeNext(VolumeModes.prototype, 'change', () =>
      run('site', "INSERT INTO search (rowid, body) VALUES (900, 'invoice')"),
    );
    await expect(moveFrom('blue', 'site')).rejects.toThrow(/row 900 is missing/);
    await run('site', 'DELETE FROM search WHERE rowid = 900');
    await moveFrom('blue', 'site');
    expect(await rows('site', 'SELECT body FROM search')).toEqual(['news', 'manual']);
  });

  it('counts the rows of an index whose triggers set no rowids', async () => {
    const removed = REMOVED.replace('rowid = old.id', 'body = old.title');
    await create(
      'blog',
      `${SITE}; ${added('VALUES (new.title)')}; ${removed}`,
      added('VALUES (trim(new.title))'),
    );
    await follow('blog');
    await run('blog', "INSERT INTO post VALUES (1, 'news')");
    expect(await problems('blog')).toEqual([]);
    await run('blog', "INSERT INTO search VALUES ('invoice')");
    expect(JSON.stringify(await problems('blog'))).toContain('2 rows instead of 3');
  });

  it.each([
    ['refunds', 'INSERT INTO refunds VALUES (2)'],
    ['users', "INSERT INTO users (id, tier) VALUES (7, 'gold')"],
    ['notes', "INSERT INTO notes VALUES ('note')"],
    ['nothing', 'INSERT INTO users (id) VALUES (7)'],
  ])('asks before it finishes if a rollback has left writes in %s', async (table, write) => {
    const name = `left-${table}`;
    await create(
      name,
      USERS,
      `ALTER TABLE users ADD tier DEFAULT 'free'; CREATE VIRTUAL TABLE notes USING fts5(body);
      CREATE TABLE refunds (cents); INSERT INTO refunds VALUES (1)`,
    );
    await follow(name, { own: ['refunds'] });
    await switchOver(name);
    await run(name, write);
    await moveFrom('green', name);
    if (table !== 'nothing')
      await expect(node.features.deploy.finish(name)).rejects.toThrow(new RegExp(`lacks, in '${table}'$`));
    await node.features.deploy.finish(name, { force: table !== 'nothing' });
    expect(await namesOf(name)).toEqual([name]);
  });

  it("keeps a clone's expiry with its name, as it was last set", async () => {
    await node.createVolume('original');
    await run('original', USERS);
    await node.timelines.clone({ name: 'original', pointInTime: null }, 'preview', {
      expiresInMs: 3_600_000,
    });
    const expiry = async () =>
      (await node.timelines.volumes()).find(({ name }) => name === 'preview')?.expiresAtMicros;
    await node.features.deploy.create('preview');
    await follow('preview');
    const extended = await node.timelines.changeExpiry('preview', 7_200_000);
    await switchOver('preview');
    expect(await expiry()).toBe(extended);
    const again = await node.timelines.changeExpiry('preview', 9_000_000);
    await moveFrom('green', 'preview');
    expect(await expiry()).toBe(again);
    await node.timelines.changeExpiry('preview', null);
    await moveFrom('blue', 'preview');
    expect(await expiry()).toBeUndefined();
  });

  it('does not begin on a volume that another feature manages', async () => {
    await node.createVolume('managed');
    const manager = { role: 'is replicated to another region', nextStep: 'Detach it.' };
    await node.modes.update(await node.volume('managed'), { manager, features: { global: {} } });
    await expect(node.features.deploy.create('managed')).rejects.toThrow(/because it is replicated/);
    expect(await namesOf('managed')).toEqual(['managed']);
  });

  it('either begins or loses to a drop that has already checked the mode, and leaks no volume', async () => {
    await node.createVolume('raced');
    beforeNext(NameMoves.prototype, 'drop', () => node.features.deploy.create('raced'));
    await expect(other.timelines.drop('raced', { force: true })).rejects.toMatchObject({
      code: 'WRONG_MODE',
    });
    expect(await namesOf('raced')).toEqual(['raced', 'raced-green']);
    await node.features.deploy.finish('raced');

    const { directory } = sweeper;
    const named = (await directory.lookup('raced')) as NamedVolume;
    beforeNext(NameMoves.prototype, 'claim', async () => {
      expect(await directory.names.drop(named)).toBe(true);
      await other.timelines.giveUp(named);
    });
    await expect(node.features.deploy.create('raced')).rejects.toMatchObject({ code: 'VOLUME_DROPPED' });
    expect(await undropped('raced')).toEqual([]);
  });

  it('leaves no green behind if another primary gave it up while the clone was slow', async () => {
    await node.createVolume('slow');
    const { clone } = TimelinesOnNode.prototype;
    vi.spyOn(node.timelines, 'clone').mockImplementationOnce(async (...args) => {
      await moveToOther('slow');
      await expect(other.features.deploy.status('slow')).rejects.toMatchObject({
        code: 'DEPLOYMENT_NOT_FOUND',
      });
      return clone.apply(other.timelines, args);
    });
    await expect(node.features.deploy.create('slow')).rejects.toMatchObject({ code: 'DEPOSED' });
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
    const wrongMode = { code: 'WRONG_MODE' };
    await expect(node.features.deploy.create('early')).rejects.toMatchObject(wrongMode);
    await expect(node.timelines.drop('early', { force: true })).rejects.toMatchObject(wrongMode);
    await node.features.deploy.finish('early');
    expect(await namesOf('early')).toEqual(['early']);
    await node.timelines.drop('early', { force: true });
  });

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
       CREATE TABLE movies (title TEXT, embedding F32_BLOB(2));
       INSERT INTO posts VALUES ('p', 1, 'first')`,
      `PRAGMA foreign_keys = OFF;
       CREATE TABLE new (id INTEGER PRIMARY KEY AUTOINCREMENT, login TEXT NOT NULL, email TEXT UNIQUE, plan DEFAULT 'free');
       INSERT INTO new (id, login, email) SELECT id, lower(email), email FROM users;
       DROP TABLE users; ALTER TABLE new RENAME TO users;
       CREATE TRIGGER audited AFTER INSERT ON users BEGIN INSERT INTO audit VALUES (new.email); END;
       CREATE INDEX near ON movies (libsql_vector_idx(embedding));
       CREATE VIRTUAL TABLE search USING fts5(login); INSERT INTO search (rowid, login) SELECT id, login FROM users;
       CREATE TRIGGER added AFTER INSERT ON users BEGIN INSERT INTO search (rowid, login) VALUES (new.id, new.login); END;
       CREATE TRIGGER removed AFTER DELETE ON users BEGIN DELETE FROM search WHERE rowid = old.id; END;
       PRAGMA foreign_keys = ON`,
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
       INSERT INTO movies VALUES ('x', vector32('[1, 0]')), ('y', vector32('[0, 1]'));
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
    expect(await rows('kinds', "SELECT id FROM vector_top_k('near', '[0.1, 1]', 1)")).toEqual(['2']);
    expect(await rows('kinds', "SELECT name FROM sqlite_schema WHERE name LIKE '%tidemark%'")).toEqual([]);
    await run('kinds', "INSERT INTO users (login, email, plan) VALUES ('d', 'D', 'paid')");
    await moveFrom('green', 'kinds');
    expect(await rows('kinds', 'SELECT * FROM users WHERE id > 4')).toEqual(['6|D']);
    await run('kinds', "UPDATE users SET email = 'E' WHERE id = 6");
    await switchOver('kinds');
    expect(await rows('kinds', 'SELECT * FROM users WHERE id > 4')).toEqual(['6|e|E|paid']);
  });

  it('halts at a bad row, and continues after a repair, a failover, a backtrack and a takeover of green', async () => {
    await create(
      'halt',
      `${USERS}; INSERT INTO users VALUES (1, 'a')`,
      'CREATE UNIQUE INDEX one ON users (email)',
    );
    await follow('halt');
    await run('halt', "INSERT INTO users VALUES (2, 'b'), (3, 'a')");
    await expect(problems('halt')).rejects.toThrow(/table 'users' with id = 3 .*UNIQUE constraint failed/);
    expect(await node.features.deploy.status('halt')).toMatchObject({ state: 'halted' });
    expect(await rows('halt-green', 'SELECT id FROM users')).toEqual(['1']);
    await node.closeHere('halt', new TidemarkError('DEPOSED', 'moved'));
    await run('halt', "UPDATE users SET email = 'c' WHERE id = 3");
    await until(async () => (await rows('halt-green', 'SELECT id FROM users')).length === 3);
    const { lsn } = (await node.timelines.resolve('halt', null)).point;
    await run('halt', "INSERT INTO users VALUES (4, 'undone'); CREATE INDEX late ON users (email)");
    await expect(problems('halt')).rejects.toThrow(/index 'late' was created/);
    await node.timelines.backtrack('halt', { kind: 'lsn', lsn });
    expect(await problems('halt')).toEqual([]);
    // Blue has no more writes, so only the command finds that green has moved.
    const loop = supervisorOf(node).followLoopOf('halt') as FollowLoop;
    await loop.betweenSteps(() => moveToOther('halt-green'));
    expect(await problems('halt')).toEqual([]);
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
    await expect(node.features.deploy.rollback('lossy', false, WATCH)).rejects.toThrow(/would lose writes/);
    expect(await node.features.deploy.rollback('lossy', true, WATCH)).toMatchObject({
      hasDiscardedWrites: true,
    });
    await run('lossy-green', 'INSERT INTO users VALUES (3)');
    expect([
      await rows('lossy', 'SELECT email FROM users'),
      await rows('lossy-green', 'SELECT id FROM users'),
    ]).toEqual([['a'], ['1', '2', '3']]);
    await expect(node.features.deploy.status('lossy')).rejects.toMatchObject({
      code: 'DEPLOYMENT_NOT_FOUND',
    });
    await node.createVolume('lossy-old');
  });

  it('keeps an old side for its window and its snapshots, and no longer than the name', async () => {
    const deployed = async (): Promise<void> => {
      await follow('aged');
      await switchOver('aged');
      await node.features.deploy.finish('aged');
    };
    const afterSweeps = async (): Promise<number> => {
      for (let sweep = 0; sweep < 2; sweep += 1) await node.timelines.sweep();
      return (await undropped('aged')).length;
    };
    await create('aged', USERS, 'SELECT 1');
    await node.timelines.createSnapshot('aged', 'first', null);
    await deployed();
    await node.features.deploy.create('aged');
    await deployed();
    expect(await afterSweeps()).toBe(3);
    await node.timelines.setWindow('aged', 0);
    expect(await afterSweeps()).toBe(2);
    expect(await node.timelines.snapshots('aged')).toMatchObject([{ name: 'first', volume: 'aged' }]);
    await node.timelines.drop('aged', { force: true });
    expect(await undropped('aged')).toEqual([]);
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
    const expectPast = async (): Promise<void> => {
      for (const at of [node, other])
        for (const when of [time, { kind: 'lsn', lsn } as const, parsePointInTime('before')])
          expect((await at.timelines.resolveKept('past', when)).point.lsn).toBe(lsn);
    };
    await expectPast();
    await expect(node.timelines.backtrack('past', time)).rejects.toMatchObject({ code: 'GONE' });
    expect((await node.timelines.resolve('past-old', time)).point.lsn).toBe(lsn);
    for (const name of ['past', 'past-old']) {
      await node.timelines.clone({ name, pointInTime: null }, 'copy');
      await node.timelines.drop('copy');
    }
    await node.features.deploy.finish('past');
    // A cleanup that began before the switch still knows green by its old name.
    await node.timelines.giveUp(stale as NonNullable<typeof stale>);
    await sweeper.sweep();
    await node.closeHere('past', new TidemarkError('DEPOSED', 'moved'));
    expect([await namesOf('past'), await rows('past', 'SELECT * FROM users')]).toEqual([
      ['past'],
      ['1|aaaaa|'],
    ]);
    await expectPast();
    await node.features.deploy.create('past');
    await follow('past');
    await switchOver('past');
  });

  it('tells replaced rows from updated ones after a takeover, in a merge, and on the way back', async () => {
    const roles = (
      table: string,
    ) => `CREATE TABLE ${table} (user REFERENCES users ON DELETE CASCADE ON UPDATE CASCADE);
      INSERT INTO ${table} SELECT id FROM users`;
    await create(
      'fates',
      `${USERS}; CREATE UNIQUE INDEX emails ON users (email);
       INSERT INTO users VALUES (1, 'a'), (2, 'b'), (3, 'c'), (4, 'd'), (5, 'e'); ${roles('old_roles')}`,
      `DROP TABLE old_roles; ${roles('roles')}`,
    );
    await run('fates', "REPLACE INTO users VALUES (1, 'a')");
    await node.closeHere('fates', new TidemarkError('DEPOSED', 'moved'));
    await run(
      'fates',
      "BEGIN; DELETE FROM users WHERE id = 5; INSERT INTO users (email) VALUES ('eve'); COMMIT",
    );
    await node.timelines.clone({ name: 'fates', pointInTime: null }, 'swapped');
    await run(
      'swapped',
      `UPDATE users SET email = NULL WHERE id = 2; UPDATE users SET email = 'b' WHERE id = 3;
       UPDATE users SET email = 'c' WHERE id = 2`,
    );
    await merge(node.features.diff, {
      from: 'swapped',
      into: 'fates',
      base: null,
      policy: 'abort',
      dryRun: false,
    });
    await follow('fates', { own: ['roles'] });
    await switchOver('fates');
    expect(await rows('fates', 'SELECT * FROM roles')).toEqual(['2', '3', '4']);
    await run(
      'fates',
      "REPLACE INTO users VALUES (2, 'x'); UPDATE users SET id = 9, email = 'y' WHERE id = 4",
    );
    await moveFrom('green', 'fates');
    expect(await rows('fates', 'SELECT * FROM old_roles')).toEqual(['3', '9']);
  });
}

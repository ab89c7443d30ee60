/**
 * Tests that share the deployment of `app`, in this order: the first needs it before any switch, and the last
 * finishes it.
 */
import { afterAll, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import { Backups } from '../../../../../compute-node/features/backup/backups.ts';
import type { ChangeEvent } from '../../../../../compute-node/features/changes/format/events.ts';
import { parseLines } from '../../../../../compute-node/features/changes/format/parse-lines.ts';
import type { NamedVolume, VolumeDirectory } from '../../../../../compute-node/cluster/io/directory.ts';
import { Heartbeats } from '../../../../../compute-node/cluster/io/heartbeats.ts';
import { NameMoves } from '../../../../../compute-node/cluster/io/name-moves.ts';
import { readRetention } from '../../../../../compute-node/cluster/io/volume-registers.ts';
import { VolumeSettingsRegisters } from '../../../../../compute-node/cluster/io/volume-settings.ts';
import { merge } from '../../../../../compute-node/features/diff/merge/merge.ts';
import { PointInTimeResolver } from '../../../../../compute-node/timelines/point-in-time-resolver.ts';
import { OpenVolumes } from '../../../../../compute-node/volumes/open.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import type { Side } from '../../../../../src/register/deployment.ts';
import { ChangeMirror } from '../../../../support/features/changes/change-mirror.ts';
import { runOn } from '../../../../support/processes/in-process-cluster.ts';
import { eventually, until } from '../../../../support/until.ts';
import {
  beforeNext,
  closeAll,
  closeBothSides,
  create,
  follow,
  HOUR_MS,
  moveFrom,
  node,
  other,
  problems,
  rows,
  run,
  supervisorOf,
  sweeper,
  USERS,
  WATCH,
} from './cluster.ts';

/** Switches or rolls back, unless the side is live already. */
async function makeLive(side: Side): Promise<void> {
  const { live } = await node.features.deploy.status('app');
  if (live === side) return;
  await moveFrom(live, 'app');
  // The new follow loop begins by taking the standby over, which would end a request that the test makes there.
  await supervisorOf(node).followLoopOf('app')?.catchUp(WATCH.signal);
}

export function oneDeploymentSuite(): void {
  let blue: NamedVolume;
  let green: NamedVolume;

  beforeAll(async () => {
    await create(
      'app',
      USERS,
      `ALTER TABLE users ADD COLUMN x; CREATE UNIQUE INDEX one ON users (email);
       CREATE TABLE versions (v); INSERT INTO versions VALUES (2)`,
    );
    await node.timelines.changeSettings('app-green', { concurrentTransactions: true });
    await follow('app', { own: ['versions'] });
    expect(await problems('app')).toEqual([]);
    blue = (await sweeper.directory.lookup('app')) as NamedVolume;
    green = (await sweeper.directory.lookup('app-green')) as NamedVolume;
  });
  beforeEach(() => run('app', 'DELETE FROM users'));
  afterAll(closeAll);

  it('gives up a switch for a backup, a taken name, an open transaction or a halt, and harms no client', async () => {
    vi.spyOn(Backups.prototype, 'catchUpPatiently').mockResolvedValueOnce(false);
    await expect(node.features.deploy.switch('app', WATCH)).rejects.toThrow(
      /backup of 'app-green' is not complete/,
    );
    await node.createVolume('app-old');
    await expect(node.features.deploy.switch('app', WATCH)).rejects.toMatchObject({ code: 'VOLUME_EXISTS' });
    await node.timelines.drop('app-old');
    const connection = await node.connect('app');
    for (const sql of ['BEGIN', "INSERT INTO users VALUES (1, 'a'), (2, 'a')"]) await runOn(connection, sql);
    await expect(node.features.deploy.switch('app', WATCH)).rejects.toMatchObject({ code: 'IN_USE' });
    await expect(node.createVolume('app-old')).rejects.toThrow(/reserved by a deployment/);
    // The transaction commits during the drain, so its row is found only after the freeze.
    const { engine } = await node.volume('app');
    const tryDrain = engine.tryDrain.bind(engine);
    engine.tryDrain = async (timeoutMs) =>
      (await Promise.all([tryDrain(timeoutMs * 30), runOn(connection, 'COMMIT')]))[0];
    await expect(node.features.deploy.switch('app', WATCH)).rejects.toThrow(/id = 2|did not apply/);
    await runOn(connection, 'DELETE FROM users WHERE id = 2');
    await connection.close();
    expect(await problems('app')).toEqual([]);
    expect(await rows('app-green', 'SELECT id, email FROM users')).toEqual(['1|a']);
  });

  it('continues a change stream across a switch, with the difference as one commit', async () => {
    await makeLive('blue');
    const mirror = new ChangeMirror();
    const causes: string[] = [];
    const readUntil = async (cause: string): Promise<void> => {
      const start = mirror.cursor === undefined ? { snapshot: true } : { from: mirror.cursor };
      for await (const chunk of await node.features.changes.open('app', start)) {
        for (const event of parseLines<ChangeEvent>(chunk)) {
          mirror.apply(event);
          if (event.kind !== 'commit') continue;
          causes.push(event.cause);
          if (event.cause === cause) return;
        }
      }
    };
    await readUntil('snapshot');
    await run('app', "INSERT INTO users (id, email) VALUES (1, 'blue')");
    await makeLive('green');
    await run('app', "INSERT INTO users (id, email) VALUES (2, 'green')");
    await readUntil('switch');
    expect([mirror.tableNames, mirror.rowsOf('versions')]).toEqual([['users', 'versions'], ['[2]']]);
    await readUntil('write');
    expect(causes).toEqual(['snapshot', 'write', 'switch', 'write']);
    expect(mirror.rowsOf('users')).toEqual(['[1,"blue",null]', '[2,"green",null]']);
  });

  it('continues a change stream although another node takes the frozen volume over after the decision', async () => {
    await makeLive('blue');
    const mirrorUsers = async (): Promise<readonly string[]> => {
      const mirror = new ChangeMirror();
      for await (const chunk of await other.features.changes.open('app', { snapshot: true })) {
        for (const event of parseLines<ChangeEvent>(chunk)) mirror.apply(event);
        if (mirror.tableNames.includes('versions') && mirror.rowsOf('users').length > 0) break;
      }
      return mirror.rowsOf('users');
    };
    let following: Promise<readonly string[]> | undefined;
    // The primary falls silent during the switch, as it does when it stalls.
    vi.spyOn(Heartbeats.prototype, 'whileReopening').mockImplementation((_, work) => work());
    // The other node must not complete the switch itself, so that green has a commit before any second takeover.
    await supervisorOf(other).exclusively('app', async () => {
      beforeNext(NameMoves.prototype, 'bind', async () => {
        // Each takeover raises blue's LSN, until it has passed the one at which green opens.
        for (let takeovers = 0; takeovers < 3; takeovers += 1) {
          await other.closeHere('app', new TidemarkError('DEPOSED', 'closed'));
          await eventually(() => other.volume('app'));
        }
        const resolve = vi.spyOn(PointInTimeResolver.prototype, 'resolve');
        following = mirrorUsers();
        following.catch(() => undefined);
        await until(() => resolve.mock.settledResults.some(({ type }) => type === 'fulfilled'));
      });
      await makeLive('green');
      await run('app', "INSERT INTO users (id, email) VALUES (2, 'green')");
      await other.closeHere('app', new TidemarkError('DEPOSED', 'closed'));
    });
    await closeBothSides(node, 'app');
    expect(await following).toEqual(['[2,"green",null]']);
    await closeBothSides(other, 'app');
    await eventually(() => node.volume('app'));
  });

  it('keeps other nodes from taking the standby over between its close and its reopening', async () => {
    await makeLive('blue');
    let outcome: unknown;
    beforeNext(NameMoves.prototype, 'unbind', async () => {
      outcome = await other.volume('app-green').catch((error: unknown) => error);
    });
    await makeLive('green');
    expect(outcome).toMatchObject({ code: 'VOLUME_HELD' });
  });

  it('cannot be written under an old name', async () => {
    await makeLive('green');
    await closeBothSides(node, 'app');
    const prototype: VolumeDirectory = Object.getPrototypeOf(sweeper.directory);
    const { lookup } = prototype;
    vi.spyOn(prototype, 'lookup').mockImplementation(async function (this: VolumeDirectory, name) {
      return name === 'app-green' ? green : lookup.call(this, name);
    });
    await expect(node.volume('app-green')).rejects.toThrow(/has moved to another volume/);
  });

  it('keeps a backtrack that began before a switch from rewinding either side after it', async () => {
    await makeLive('green');
    const { lsn } = (await node.timelines.resolve('app', null)).point;
    await run('app', 'INSERT INTO users (id) VALUES (1)');
    const { transition } = OpenVolumes.prototype;
    const spy = vi.spyOn(OpenVolumes.prototype, 'transition');
    spy.mockImplementation(async function (this: OpenVolumes, name, by, work) {
      if (by !== 'backtrack') return transition.call(this, name, by, work);
      spy.mockRestore();
      await makeLive('blue');
      await expect(node.timelines.resolve('app', { kind: 'lsn', lsn })).rejects.toMatchObject({
        code: 'GONE',
      });
      return transition.call(this, name, by, work);
    });
    await expect(node.timelines.backtrack('app', { kind: 'lsn', lsn })).rejects.toMatchObject({
      code: 'GONE',
    });
    for (const name of ['app', 'app-green']) expect(await rows(name, 'SELECT id FROM users')).toEqual(['1']);
  });

  it('cannot be switched again by a process that stalled', async () => {
    await makeLive('blue');
    expect(await sweeper.directory.names.bind({ ...green, name: 'app' }, blue.volume, 2)).toBe(false);
  });

  it("carries changed settings across a switch and a rollback, and keeps each side's own", async () => {
    const settings = async () => {
      const { foreignKeys, concurrentTransactions } = await other.timelines.settings('app');
      const { windowMs } = await other.timelines.window('app');
      expect(await rows('app', 'PRAGMA foreign_keys')).toEqual([foreignKeys ? '1' : '0']);
      return [foreignKeys, concurrentTransactions, windowMs / HOUR_MS];
    };
    await makeLive('blue');
    await node.timelines.changeSettings('app', { foreignKeys: false });
    await node.timelines.setWindow('app', 2 * HOUR_MS);
    await makeLive('green');
    expect(await settings()).toEqual([false, true, 2]);
    await node.timelines.changeSettings('app', { foreignKeys: true });
    await node.timelines.setWindow('app', HOUR_MS);
    await makeLive('blue');
    expect(await settings()).toEqual([true, false, 1]);
    await makeLive('green');
    expect(await settings()).toEqual([true, true, 1]);
    await node.timelines.changeSettings('app', { maxBytes: 2 ** 30 });
    await makeLive('blue');
    expect(await other.timelines.settings('app')).toMatchObject({ maxBytes: 2 ** 30 });
  });

  it('repeats a change of a setting that reached a volume too late for its switch', async () => {
    await makeLive('green');
    beforeNext(VolumeSettingsRegisters.prototype, 'change', () => makeLive('blue'));
    await node.timelines.changeSettings('app', { foreignKeys: false });
    expect(await rows('app', 'PRAGMA foreign_keys')).toEqual(['0']);
    // This change is written to blue after its settings were read, while it is frozen and still has the name.
    let changing: Promise<unknown> = Promise.resolve();
    beforeNext(NameMoves.prototype, 'unbind', async () => {
      const blue = (await sweeper.directory.lookup('app')) as NamedVolume;
      changing = node.timelines.setWindow('app', 2 * HOUR_MS);
      await until(async () => (await readRetention(sweeper.directory.registers, blue)).windowMs > HOUR_MS);
    });
    await makeLive('green');
    await changing;
    expect((await node.timelines.window('app')).windowMs).toBe(2 * HOUR_MS);
  });

  it("merges only a clone's own changes, also if it was cloned from the other side", async () => {
    const branch = async (name: string, id: number): Promise<void> => {
      await run('app', "INSERT INTO users (id, email) VALUES (1, 'deleted after the clone')");
      await node.timelines.clone({ name: 'app', pointInTime: null }, name);
      await run(name, `INSERT INTO users (id) VALUES (${id})`);
      await run('app', 'DELETE FROM users WHERE id = 1');
    };
    const idsAfterMerge = async (from: string): Promise<readonly string[]> => {
      await merge(node.features.diff, {
        from,
        into: 'app',
        base: null,
        policy: 'abort',
        dryRun: false,
        asIs: true,
      });
      return rows('app', 'SELECT id FROM users');
    };
    await makeLive('green');
    await branch('of-green', 2);
    await makeLive('blue');
    expect(await idsAfterMerge('of-green')).toEqual(['2']);
    await branch('of-blue', 3);
    await makeLive('green');
    await node.features.deploy.finish('app');
    // The earlier merge went into blue, and green has its rows without its commit.
    await expect(idsAfterMerge('of-green')).rejects.toThrow(/before the switch of a deployment/);
    expect(await idsAfterMerge('of-blue')).toEqual(['2', '3']);
  });
}

/** The rules of resets and masked copies: what a reset may replace, what it keeps, and what a failure leaves. */
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { NameMoves } from '../../../../compute-node/cluster/io/name-moves.ts';
import { readRetention } from '../../../../compute-node/cluster/io/volume-registers.ts';
import { VolumeSettingsRegisters } from '../../../../compute-node/cluster/io/volume-settings.ts';
import { merge } from '../../../../compute-node/features/diff/merge/merge.ts';
import { ROUTE_TABLE } from '../../../../compute-node/main/route-table.ts';
import type { ComputeNode } from '../../../../compute-node/node.ts';
import type { PreviewChoices } from '../../../../compute-node/features/previews/reset-plan.ts';
import { adminHandler } from '../../../../compute-node/server/admin/handler.ts';
import { PointInTimeResolver } from '../../../../compute-node/timelines/point-in-time-resolver.ts';
import { VolumeModes } from '../../../../compute-node/volumes/modes.ts';
import { VolumeOpener } from '../../../../compute-node/volumes/opener.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { parsePointInTime, splitPointInTime } from '../../../../src/timeline/point-in-time.ts';
import { testLimits } from '../../../support/engine/core-harness.ts';
import {
  InProcessCluster,
  type MortalTimelines,
  runOn,
  sql,
} from '../../../support/processes/in-process-cluster.ts';

const HOUR_MS = 3_600_000;
const MASK = "UPDATE t SET v = 'masked'";
const UNWATCHED = { onProgress: () => {}, signal: new AbortController().signal };
let cluster: InProcessCluster;
let node: ComputeNode;
let heir: MortalTimelines;
let tempDirectory: string;

beforeAll(async () => {
  cluster = await InProcessCluster.start();
  tempDirectory = await mkdtemp(join(tmpdir(), 'tidemark-previews-'));
  const engineLimits = { ...testLimits, tempDirectory };
  node = await cluster.openCompute('c1', silentLogger, { engineLimits });
  heir = await cluster.openMortal(node, 10_000);
  await create('main');
});
afterAll(async () => {
  heir?.close();
  await cluster?.destroy();
  await rm(tempDirectory, { recursive: true });
});
afterEach(async () => {
  vi.restoreAllMocks();
  // The next test reuses their threads.
  for (const { name } of node.opened()) if (name !== 'main') await node.closeHere(name, lost());
});

const lost = () => new TidemarkError('NO_QUORUM', 'the response was lost');

async function create(name: string) {
  await node.createVolume(name);
  await sql(node, name, 'CREATE TABLE t(id INTEGER PRIMARY KEY, v)');
  await sql(node, name, "INSERT INTO t VALUES (1, 'original')");
}

const reset = (source: string, name: string, choices: Partial<PreviewChoices> = {}, watch = UNWATCHED) =>
  node.features.previews.make(
    splitPointInTime(source),
    name,
    { reset: true, requireAdmin: () => {}, ...choices },
    watch,
  );
const clone = (source: string, name: string, expiresInMs?: number) =>
  node.timelines.clone(splitPointInTime(source), name, { expiresInMs });
const write = (name: string, value: string) => sql(node, name, `UPDATE t SET v = '${value}'`);
const names = async (prefix: string) =>
  (await node.volumes()).map(({ name }) => name).filter((name) => name.startsWith(prefix));

async function read(text: string) {
  const { name, pointInTime } = splitPointInTime(text);
  if (pointInTime === null) return (await sql(node, name, 'SELECT v FROM t'))[0]?.[0];
  const { engine, release } = await node.timelines.open(name, pointInTime);
  const connection = await engine.connect({ readonly: true }).finally(release);
  return (await runOn(connection, 'SELECT v FROM t').finally(() => connection.close()))[0]?.[0];
}

/** Returns the volumes that were made for a name and have not been dropped. */
async function undropped(prefix: string) {
  const { records, registers } = heir.directory;
  const found = [];
  for (const record of await records.list())
    if (record.name.startsWith(prefix) && !(await readRetention(registers, record)).dropped)
      found.push(record.volume);
  return found;
}

it('replaces only a volume that was made from the source, through resets and deployments of either', async () => {
  await create('shop');
  await reset('shop', 'staging');
  await clone('staging', 'feature');
  const refused = { code: 'VOLUME_EXISTS', message: expect.stringContaining('was not made from') };
  for (const [source, name] of [
    ['main', 'staging'],
    ['shop', 'feature'],
    ['staging', 'shop'],
  ] as const)
    await expect(reset(source, name)).rejects.toMatchObject(refused);

  for (const name of ['shop', 'feature']) {
    await node.features.deploy.create(name);
    await expect(reset(name, `${name}-green`)).rejects.toThrow('green side');
    if (name === 'feature')
      await expect(reset('staging', name)).rejects.toMatchObject({ code: 'WRONG_MODE' });
    await node.features.deploy.follow(name, { maps: {}, mapsBack: {}, own: [] }, UNWATCHED);
    await node.features.deploy.verify(name, UNWATCHED);
    await node.features.deploy.switch(name, UNWATCHED);
    await node.features.deploy.finish(name);
  }
  await write('shop', 'newer');
  await reset('shop', 'staging');
  expect(await reset('staging', 'feature')).toMatchObject({ wasReset: true });
  expect(await read('feature')).toBe('newer');

  await node.timelines.drop('shop', { force: true });
  await create('shop');
  await expect(reset('shop', 'staging')).rejects.toMatchObject(refused);
});

it('keeps the maximum size and the history window of the name, unless the request has a size', async () => {
  const { settings, registers } = heir.directory;
  await reset('main', 'limited', { maxBytes: 1_000_000 });
  await node.timelines.setWindow('limited', 5 * HOUR_MS);
  const { volume } = await reset('main', 'limited');
  expect(await settings.read(volume)).toMatchObject({ maxBytes: 1_000_000 });
  expect(await readRetention(registers, (await heir.directory.lookup('limited'))!)).toMatchObject({
    windowMs: 5 * HOUR_MS,
  });
  const lifted = await reset('main', 'limited', { maxBytes: null });
  expect((await settings.read(lifted.volume)).maxBytes).toBeUndefined();
});

it('gives a preview with an expiry the raised maximum size of its source', async () => {
  for (const maxBytes of [1_000_000, 2_000_000]) {
    await reset('main', 'growing', { maxBytes });
    const { volume } = await reset('growing', 'follower', { expiresInMs: HOUR_MS });
    expect(await heir.directory.settings.read(volume)).toMatchObject({ maxBytes });
  }
});

it('keeps the old state for clones and snapshots, until they are dropped', async () => {
  await reset('main', 'kept');
  await write('kept', 'one');
  const first = await node.timelines.createSnapshot('kept', 'first', null);
  await write('kept', 'two');
  await clone('kept', 'child');
  await node.timelines.createSnapshot('kept', 'second', null);
  await reset('main', 'kept');
  await reset('main', 'kept');
  await node.timelines.sweep();
  await reset('kept', 'rescued');
  await reset('kept@first', 'rescued');
  const sources = ['kept', 'kept@first', 'kept@second', 'child', 'rescued'];
  expect(await Promise.all(sources.map(read))).toEqual(['original', 'one', 'two', 'two', 'one']);
  expect(await node.timelines.snapshots('kept')).toMatchObject([first, { name: 'second' }]);
  await expect(node.timelines.createSnapshot('kept', 'first', null)).rejects.toMatchObject({
    code: 'SNAPSHOT_EXISTS',
  });
  await expect(node.timelines.backtrack('kept', parsePointInTime('first'))).rejects.toThrow('before a reset');
  await expect(reset('main', 'kept', { mask: MASK })).rejects.toThrow('snapshots have the original values');

  await node.timelines.drop('rescued', { force: true });
  await node.timelines.dropSnapshot('kept', 'first');
  await node.timelines.sweep();
  expect(await names('kept')).toHaveLength(2);
  await node.timelines.drop('kept', { force: true });
  await node.timelines.sweep();
  expect([await names('kept'), await read('child')]).toEqual([[], 'two']);
});

/** Runs `work` before the next call of a method. */
function before(prototype: object, method: string, work: () => Promise<unknown>) {
  const methods = prototype as Record<string, (...args: unknown[]) => Promise<unknown>>;
  const original = methods[method]!;
  const spy = vi.spyOn(methods, method).mockImplementationOnce(async function (this: object, ...args) {
    spy.mockRestore();
    await work();
    return original.apply(this, args);
  });
}

it('gives way to a change of the snapshots or the expiry, before and after its announcement', async () => {
  await reset('main', 'late', { expiresInMs: HOUR_MS });
  await write('late', 'old');
  // A request that has resolved its point does not wait for the reset.
  const resolved = await node.timelines.resolve('late', null);
  const ahead = () => {
    vi.spyOn(PointInTimeResolver.prototype, 'resolve').mockResolvedValueOnce(resolved);
    return node.timelines;
  };
  for (const [prototype, method] of [
    [VolumeModes.prototype, 'update'],
    [NameMoves.prototype, 'bind'],
  ] as const) {
    for (const change of [
      () => ahead().createSnapshot('late', 'state', null),
      () => node.timelines.changeExpiry('late', 9 * HOUR_MS),
      () => ahead().dropSnapshot('late', 'state'),
    ]) {
      before(prototype, method, change);
      await expect(reset('main', 'late'), `${method}: ${change}`).rejects.toThrow('during its reset');
    }
  }
  expect([await read('late'), await undropped('late')]).toEqual(['old', [expect.anything()]]);
});

it('repeats a request whose volume is reset under it', async () => {
  const handle = adminHandler(ROUTE_TABLE, node, { computeId: 'c1', version: '', url: '', uptimeMs: 0 });
  const server = createServer((request, response) => {
    handle(request, response).catch(({ message }) => response.end(message));
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const log = `http://127.0.0.1:${(server.address() as AddressInfo).port}/-/volumes/moving/log`;
  await reset('main', 'moving');
  const { resolve } = PointInTimeResolver.prototype;
  // The first reset stops after the name has moved, as in a crash, so the old volume still takes the pin.
  vi.spyOn(node.timelines, 'giveUp').mockRejectedValueOnce(lost());
  for (const request of [
    () => node.timelines.createSnapshot('moving', 'state', null),
    () => clone('moving', 'moved'),
    () => reset('moving', 'moved'),
    async () => expect(await (await fetch(log)).text()).toContain('"kind":"end"'),
  ]) {
    await write('moving', 'old');
    vi.spyOn(PointInTimeResolver.prototype, 'resolve').mockImplementationOnce(async function (
      this: PointInTimeResolver,
      ...args
    ) {
      const resolved = await resolve.apply(this, args);
      await reset('main', 'moving');
      return resolved;
    });
    await request();
  }
  expect([await read('moving@state'), await read('moved')]).toEqual(['original', 'original']);
});

it('does not replace a volume whose deployment begins meanwhile', async () => {
  await reset('main', 'deployed');
  before(VolumeSettingsRegisters.prototype, 'swapMode', () => node.features.deploy.create('deployed'));
  await expect(reset('main', 'deployed')).rejects.toMatchObject({ code: 'WRONG_MODE' });
});

it('renews an expiry, which does not end a volume that has a kept snapshot', async () => {
  const { expiresAtMicros = 0 } = await clone('main', 'brief', HOUR_MS);
  const renewed = (await reset('main', 'brief')).expiresAtMicros;
  expect(renewed).toBeGreaterThan(expiresAtMicros);
  const extended = await node.timelines.changeExpiry('brief', 9 * HOUR_MS);
  expect((await reset('main', 'brief')).expiresAtMicros).toBe(extended);
  await node.timelines.createSnapshot('brief', 'state', null);
  await reset('main', 'brief', { expiresInMs: 1 });
  await node.timelines.sweep();
  expect(await read('brief@state')).toBe('original');
  await node.timelines.dropSnapshot('brief', 'state');
  await node.timelines.sweep();
  expect(await names('brief')).toEqual([]);
});

it('needs an administrator to replace a volume that is not disposable, or to change whether it expires', async () => {
  const requireAdmin = () => {
    throw new Error('no administrator');
  };
  await clone('main', 'lasting');
  await expect(reset('main', 'lasting', { requireAdmin })).rejects.toThrow('no administrator');
  await reset('main', 'lasting');
  await reset('main', 'lasting', { requireAdmin });
  await expect(reset('main', 'lasting', { requireAdmin, expiresInMs: HOUR_MS })).rejects.toThrow(
    'no administrator',
  );
  await reset('main', 'lasting', { expiresInMs: HOUR_MS });
  await expect(reset('main', 'lasting', { requireAdmin, expiresInMs: null })).rejects.toThrow(
    'no administrator',
  );
});

it('lets an idle connection continue, above every LSN that it has seen', async () => {
  await reset('main', 'busy');
  const connection = await node.connect('busy');
  await runOn(connection, "UPDATE t SET v = 'mine'");
  const { vdl } = (await node.volume('busy')).log;
  const { startLsn } = await reset('main', 'busy');
  expect(await runOn(connection, 'SELECT v FROM t')).toEqual([['original']]);
  expect((await node.volume('busy')).log.vdl).toBeGreaterThan(vdl);
  expect(await read(`busy@lsn:${startLsn}`)).toBe('original');
  await connection.close();
});

it.each([
  { isApplied: false, isSettled: true, outcome: 'NO_QUORUM' },
  { isApplied: true, isSettled: true, outcome: 'reset' },
  { isApplied: false, isSettled: false, outcome: 'OUTCOME_UNKNOWN' },
  { isApplied: true, isSettled: false, outcome: 'OUTCOME_UNKNOWN' },
])(
  'leaves one whole volume if the move of the name is not confirmed: %j',
  async ({ isApplied, isSettled, outcome }) => {
    const name = `cut-${isApplied}-${isSettled}`;
    await reset('main', name);
    await write(name, 'old');
    await node.timelines.createSnapshot(name, 'state', null);
    const { bind } = NameMoves.prototype;
    vi.spyOn(NameMoves.prototype, 'bind').mockImplementationOnce(async function (this: NameMoves, ...args) {
      if (isApplied) await bind.apply(this, args);
      // Without a claim, the reset stops here as it would in a crash.
      if (!isSettled) vi.spyOn(NameMoves.prototype, 'claim').mockRejectedValueOnce(lost());
      throw lost();
    });
    expect(
      await reset('main', name).then(
        () => 'reset',
        ({ code }) => code,
      ),
    ).toBe(outcome);
    if (!isSettled) {
      await heir.sweep();
      await node.timelines.sweep();
    }
    expect([await read(name), await read(`${name}@state`)]).toEqual([isApplied ? 'original' : 'old', 'old']);
    expect(await undropped(name)).toHaveLength(isApplied ? 2 : 1);
    if (!isSettled && !isApplied) expect(await reset('main', name)).toMatchObject({ wasReset: true });
  },
);

it('does not move the name away from a volume that another node has taken over meanwhile', async () => {
  const other = await cluster.openCompute('c2', silentLogger);
  await reset('main', 'contested');
  const { bind } = NameMoves.prototype;
  vi.spyOn(NameMoves.prototype, 'bind').mockImplementationOnce(async function (this: NameMoves, ...args) {
    const { takeOver } = VolumeOpener.prototype;
    vi.spyOn(VolumeOpener.prototype, 'takeOver').mockImplementationOnce(function (
      this: VolumeOpener,
      named,
      how,
    ) {
      return takeOver.call(this, named, { ...how, force: true });
    });
    await sql(other, 'contested', "UPDATE t SET v = 'acknowledged'");
    return bind.apply(this, args);
  });
  await expect(reset('main', 'contested')).rejects.toMatchObject({ code: 'DEPOSED' });
  expect(await sql(other, 'contested', 'SELECT v FROM t')).toEqual([['acknowledged']]);
  await cluster.closeCompute(other);
});

it('opens the new volume for a request that looked the name up before the reset', async () => {
  await clone('main', 'raced');
  const stale = await heir.directory.lookup('raced');
  await reset('main', 'raced');
  await node.closeHere('raced', lost());
  vi.spyOn(VolumeOpener.prototype, 'lookup').mockResolvedValueOnce(stale!);
  expect(await read('raced')).toBe('original');
  await node.closeHere('raced', lost());
  vi.spyOn(VolumeOpener.prototype, 'lookup').mockResolvedValueOnce(stale!);
  expect((await node.timelines.resolve('raced', null)).point.volume).not.toBe(stale!.volume);
});

it('leaves nothing behind when a mask fails or is aborted', async () => {
  const { volume } = await reset('main', 'failing', { mask: MASK });
  await expect(reset('main', 'failing', { mask: `${MASK}; DELETE FROM nowhere` })).rejects.toThrow(
    'no such table',
  );
  const leaky = `CREATE TABLE kept AS SELECT v FROM t; ${MASK}`;
  await expect(reset('main', 'failing', { mask: leaky })).rejects.toThrow('table kept (v) still has');
  await reset('main', 'accepting', { mask: leaky, accept: ['kept.v'] });
  await expect(reset('main', 'failing-too', { mask: '-- nothing' })).rejects.toThrow('no statements');
  await expect(reset('main', 'failing-too', { mask: `SELECT 1;\0${MASK}` })).rejects.toThrow('NUL');
  const endless = 'WITH n(i) AS (SELECT 1 UNION ALL SELECT i FROM n) SELECT count(*) FROM n';
  for (const [phase, mask] of [
    ['reading', MASK],
    ['masking', endless],
    ['loading', MASK],
  ]) {
    const aborter = new AbortController();
    const onProgress = (progress?: { phase: string }) => {
      if (progress?.phase === phase) queueMicrotask(() => aborter.abort());
    };
    const making = reset('main', 'failing', { mask }, { onProgress, signal: aborter.signal });
    await expect(making).rejects.toMatchObject({ code: 'INTERRUPTED' });
  }
  expect([await undropped('failing'), await read('failing')]).toEqual([[volume], 'masked']);
  expect(readdirSync(tempDirectory)).toEqual([]);
});

it('never lets original values into a masked volume, or its masks out', async () => {
  await create('real');
  await node.timelines.changeSettings('real', { foreignKeys: false, maxBytes: 2 ** 20 });
  await clone('real', 'fake');
  const { warnings } = await reset('real', 'fake', { mask: MASK });
  expect(warnings).toEqual([expect.stringContaining('clones and backups')]);
  expect(await node.timelines.settings('fake')).toMatchObject({ foreignKeys: false, maxBytes: 2 ** 20 });
  await expect(reset('real', 'fake')).rejects.toThrow('would get the original values');
  await expect(reset('real', 'fake', { reset: false, mask: MASK })).rejects.toThrow('already exists');
  await expect(reset('main', 'fake', { mask: MASK })).rejects.toThrow('was not made from');

  await clone('fake', 'fake-child');
  await write('fake-child', 'tested');
  const merging = (from: string, into: string, base: string | null) =>
    merge(node.features.diff, { from, into, base, policy: 'theirs', dryRun: false });
  for (const [from, into, base] of [
    ['fake', 'real', null],
    ['fake', 'real', 'real'],
    ['fake-child', 'real', 'fake'],
    ['real', 'fake', 'fake'],
  ] as const)
    await expect(merging(from, into, base)).rejects.toThrow('has masked data');
  await merging('fake-child', 'fake', null);
  expect([await read('real'), await read('fake')]).toEqual(['original', 'tested']);
});

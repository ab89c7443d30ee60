/** Planned failovers that meet other work on the same volume, on compute nodes in this process. */
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest';
import type { ComputeNode } from '../../compute-node/node.ts';
import { PeerLink } from '../../compute-node/peers/link.ts';
import type { Dial } from '../../compute-node/peers/links.ts';
import type { FromPrimary, PeerChannel, ToPrimary } from '../../compute-node/peers/messages.ts';
import { SqlEngines } from '../../compute-node/volumes/engines.ts';
import { SlotGuard } from '../../compute-node/volumes/guard.ts';
import { VolumeLocator } from '../../compute-node/volumes/routing/locator.ts';
import { PlannedFailovers } from '../../compute-node/volumes/routing/planned-failovers.ts';
import { silentLogger } from '../../src/adapters/logger.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { InProcessCluster, runOn } from '../support/processes/in-process-cluster.ts';
import { until } from '../support/until.ts';

const WRITABLE = { kind: 'writable', manager: null, features: {} } as const;

let cluster: InProcessCluster;
let first: ComputeNode;
let second: ComputeNode;

function channelTo<Sent, Received>(other: () => PeerChannel<Received, Sent>): PeerChannel<Sent, Received> {
  return {
    onMessages: () => {},
    onClosed: () => {},
    send: (message) => void setImmediate(() => other().onMessages([message])),
    waitingBytes: 0,
    close: () => void setImmediate(() => other().onClosed('closed')),
  };
}

const dial: Dial = async ({ computeId }) => {
  const near: PeerChannel<ToPrimary, FromPrimary> = channelTo(() => far);
  const far: PeerChannel<FromPrimary, ToPrimary> = channelTo(() => near);
  (computeId === first.incarnation ? first : second).linkAcceptor.serve(far);
  return near;
};

beforeAll(async () => {
  cluster = await InProcessCluster.start();
  first = await cluster.openCompute('c1', silentLogger, { dialBy: () => dial });
  second = await cluster.openCompute('c2', silentLogger, { dialBy: () => dial, label: 'second' });
  await until(async () => (await first.findLabelled('second'))?.length === 1);
});

afterAll(() => cluster.destroy());
afterEach(() => void vi.restoreAllMocks());

async function openAtFirst(name: string) {
  await first.createVolume(name);
  return first.volume(name);
}

const isOpenAt = (name: string): boolean[] =>
  [first, second].map((node) => node.opened().some((opened) => opened.name === name));

it('waits for a change of mode, which would take the volume back', async () => {
  const opened = await openAtFirst('changed');
  const takes = vi.spyOn(PeerLink.prototype, 'take');
  const { reopen } = SlotGuard.prototype;
  let moving: Promise<unknown> | undefined;
  vi.spyOn(SlotGuard.prototype, 'reopen').mockImplementationOnce(async function (this: SlotGuard, ...args) {
    moving = first.failOver('changed', 'c2');
    const reopened = await reopen.apply(this, args);
    expect(takes).not.toHaveBeenCalled();
    return reopened;
  });
  await first.modes.change(opened, WRITABLE);
  await moving;
  expect(isOpenAt('changed')).toEqual([false, true]);
});

it('starts no takeover at the old primary until the next primary has the volume', async () => {
  await openAtFirst('wanted');
  const { close } = SlotGuard.prototype;
  let wanted: Promise<unknown> | undefined;
  const opens = vi.spyOn(SqlEngines.prototype, 'open');
  vi.spyOn(SlotGuard.prototype, 'close').mockImplementationOnce(async function (this: SlotGuard, ...args) {
    await close.apply(this, args);
    wanted = first.volume('wanted').catch((error: unknown) => error);
    await new Promise(setImmediate);
    // Only the next primary is opening the volume.
    expect(opens).toHaveBeenCalledOnce();
  });
  await first.failOver('wanted', 'c2');
  expect(await wanted).toMatchObject({ code: 'VOLUME_HELD' });
});

// A write that a secondary region has forwarded ends only after such an update.
it('lets the mode be updated while it drains the volume', async () => {
  const opened = await openAtFirst('updated');
  vi.spyOn(opened.engine, 'drain').mockImplementationOnce(() =>
    first.modes.update(opened, { features: { a: 1 } }),
  );
  await first.failOver('updated', 'c2');
  expect((await second.volume('updated')).mode?.features).toEqual({ a: 1 });
});

it('lets a transaction commit whose program awaits a read, at either node', async () => {
  const { engine } = await openAtFirst('awaited');
  const connection = await first.connect('awaited');
  for (const sql of ['BEGIN', 'CREATE TABLE t(x)']) await runOn(connection, sql);
  const drains = vi.spyOn(engine, 'drain');
  const moving = first.failOver('awaited', 'c2');
  await until(() => drains.mock.calls.length > 0);
  for (const node of [first, second]) await runOn(await node.connect('awaited'), 'SELECT 1');
  await runOn(connection, 'COMMIT');
  await moving;
  await runOn(connection, 'SELECT * FROM t');
});

it('goes on serving a connection and its state if the next primary refuses', async () => {
  await openAtFirst('refused');
  const connection = await first.connect('refused');
  await runOn(connection, 'CREATE TEMP TABLE own(x)');
  vi.spyOn(second.features.balance, 'onArrival').mockImplementationOnce(() => {
    throw new TidemarkError('UNAVAILABLE', 'this compute node is stopping');
  });
  await expect(first.failOver('refused', 'c2')).rejects.toThrow(/stopping/);
  await runOn(connection, 'INSERT INTO own VALUES (1)');
});

/** Moves the volume as the balancer does, which the nodes of this test cannot ask over HTTP. */
async function moveUnnoticed(name: string) {
  const { move } = PlannedFailovers.prototype;
  let isMoved = false;
  const spy = vi.spyOn(PlannedFailovers.prototype, 'move');
  spy.mockImplementationOnce(async function (this: PlannedFailovers) {
    isMoved = await this.moveUnnoticed(name, { computeId: second.incarnation, url: '' });
    return undefined as unknown as ReturnType<typeof move>;
  });
  await first.failOver(name, null);
  return isMoved;
}

it.each([
  ['transaction', ['BEGIN IMMEDIATE'], 'COMMIT'],
  ['temporary-table', ['CREATE TEMP TABLE own(x)'], 'SELECT * FROM own'],
  ['pragma', ['PRAGMA foreign_keys = OFF'], 'SELECT 1'],
  ['rowid', ['SELECT last_insert_rowid()', 'INSERT INTO t VALUES (1)'], 'SELECT last_insert_rowid()'],
])('does not balance a volume whose client has state: %s', async (name, before, after) => {
  await openAtFirst(name);
  const connection = await first.connect(name);
  for (const sql of ['CREATE TABLE t(x)', ...before]) await runOn(connection, sql);
  expect(await moveUnnoticed(name)).toBe(false);
  await runOn(connection, after);
  expect(isOpenAt(name)).toEqual([true, false]);
});

it('does not balance a volume whose client gets state during the drain', async () => {
  const { engine } = await openAtFirst('late');
  const connection = await first.connect('late');
  await runOn(connection, 'BEGIN');
  const tryDrain = engine.tryDrain.bind(engine);
  vi.spyOn(engine, 'tryDrain').mockImplementationOnce(async (_, mayClose) => {
    const drained = tryDrain(60_000, mayClose);
    for (const sql of ['CREATE TEMP TABLE own(x)', 'COMMIT']) await runOn(connection, sql);
    return drained;
  });
  expect(await moveUnnoticed('late')).toBe(false);
  await runOn(connection, 'SELECT * FROM own');
});

it('balances a volume under a connection, which also continues if the next primary refuses', async () => {
  await openAtFirst('balanced');
  const connection = await first.connect('balanced');
  await runOn(connection, 'CREATE TABLE t(x)');
  const arrivals = vi.spyOn(second.features.balance, 'onArrival').mockImplementationOnce(() => {
    throw new TidemarkError('UNAVAILABLE', 'this compute node is stopping');
  });
  await expect(moveUnnoticed('balanced')).rejects.toThrow(/stopping/);
  await runOn(connection, 'INSERT INTO t VALUES (1)');
  expect(await moveUnnoticed('balanced')).toBe(true);
  await runOn(connection, 'INSERT INTO t VALUES (2)');
  expect(isOpenAt('balanced')).toEqual([false, true]);
  await openAtFirst('requested');
  await first.failOver('requested', 'c2');
  expect(arrivals.mock.calls.map(([, cause]) => cause)).toEqual(['balance', 'balance', 'operator']);
});

// This test comes last, because the first node leaves the cluster.
it('moves a volume that is being reopened when its node stops', async () => {
  const opened = await openAtFirst('reopened');
  const successors = vi.spyOn(VolumeLocator.prototype, 'leaveTo');
  const { open } = SqlEngines.prototype;
  let leaving: Promise<void> | undefined;
  vi.spyOn(SqlEngines.prototype, 'open').mockImplementationOnce(async function (this: SqlEngines, ...args) {
    leaving = first.leave();
    await until(() => successors.mock.calls.length > 0);
    return open.apply(this, args);
  });
  await first.modes.change(opened, WRITABLE);
  await leaving;
  expect(isOpenAt('reopened')).toEqual([false, true]);
});

/** The rules that keep an expiry from dropping what must stay. */
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest';
import { NameMoves } from '../../compute-node/cluster/io/name-moves.ts';
import { Registers } from '../../compute-node/cluster/io/registers.ts';
import { VolumeSettingsRegisters } from '../../compute-node/cluster/io/volume-settings.ts';
import type { ComputeNode } from '../../compute-node/node.ts';
import { Drops } from '../../compute-node/timelines/drops.ts';
import { GrpcStorageNodeClient } from '../../src/adapters/grpc/client.ts';
import { silentLogger } from '../../src/adapters/logger.ts';
import { nodeTimers } from '../../src/adapters/timers.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { InProcessCluster, sql } from '../support/processes/in-process-cluster.ts';

const HOUR_MS = 3_600_000;
let cluster: InProcessCluster;
let node: ComputeNode;

beforeAll(async () => {
  cluster = await InProcessCluster.start();
  // The tests decide when to sweep, so the node gets no timers for it or for its other periodic cleanups.
  const { every } = nodeTimers;
  vi.spyOn(nodeTimers, 'every').mockImplementation((ms, run) => every(ms, ms >= 30_000 ? () => {} : run));
  node = await cluster.openCompute('c1', silentLogger);
  await node.createVolume('parent');
  await sql(node, 'parent', 'CREATE TABLE t AS SELECT 42 AS n');
});

afterAll(() => cluster.destroy());
afterEach(() => void vi.restoreAllMocks());

const clone = (from: string, name: string, expiresInMs?: number) =>
  node.timelines.clone({ name: from, pointInTime: null }, name, { expiresInMs });
const exists = async (name: string) => (await node.volumes()).some((volume) => volume.name === name);

/** Sweeps while the clocks of the first `count` storage nodes are two hours ahead. */
async function sweepLater(count = 6) {
  const ahead = cluster.nodes.slice(0, count).map(({ nodeId }) => nodeId);
  const { call } = GrpcStorageNodeClient.prototype;
  const spy = vi.spyOn(GrpcStorageNodeClient.prototype, 'call');
  spy.mockImplementation(async function (this: GrpcStorageNodeClient, ...args) {
    const reply = await call.apply(this, args);
    const isAhead = 'nowMicros' in reply && ahead.includes(this.nodeId);
    return isAhead ? { ...reply, nowMicros: reply.nowMicros + 2 * HOUR_MS * 1_000 } : reply;
  });
  await node.timelines.sweep();
  spy.mockRestore();
}

it('drops a clone in use once most clocks say so, and leaves its parent whole', async () => {
  await clone('parent', 'plain', HOUR_MS);
  const connection = await node.connect('plain');
  await node.timelines.sweep();
  await sweepLater(3);
  expect(await exists('plain')).toBe(true);
  await sweepLater(4);
  expect([await exists('plain'), connection.hasEnded]).toEqual([false, true]);
  expect(await sql(node, 'parent', 'SELECT n FROM t')).toEqual([[42n]]);
  await clone('parent', 'plain');
});

it('keeps a clone while it has a snapshot or a clone, which does not inherit the expiry', async () => {
  await clone('parent', 'kept', HOUR_MS);
  await node.timelines.createSnapshot('kept', 'state', null);
  await sweepLater();
  await clone('kept', 'child');
  await node.timelines.dropSnapshot('kept', 'state');
  await sweepLater();
  expect([await exists('kept'), await exists('child')]).toEqual([true, true]);
  await node.timelines.drop('child');
  await sweepLater();
  expect(await exists('kept')).toBe(false);
});

it('lists a clone as overdue while a snapshot keeps it beyond its expiry', async () => {
  const isOverdue = async () =>
    (await node.timelines.volumes()).find(({ name }) => name === 'late')?.isOverdue;
  await clone('parent', 'late', HOUR_MS);
  await node.timelines.createSnapshot('late', 'state', null);
  expect(await isOverdue()).toBeUndefined();
  await node.timelines.changeExpiry('late', 1);
  await expect.poll(isOverdue).toBe(true);
});

it('keeps its expiry through writes, a backtrack and a new window', async () => {
  const { expiresAtMicros } = await clone('parent', 'used', HOUR_MS);
  const { point } = await node.timelines.resolve('used', null);
  await sql(node, 'used', 'DELETE FROM t');
  await node.timelines.backtrack('used', { kind: 'lsn', lsn: point.lsn });
  await node.timelines.setWindow('used', 0);
  expect((await node.timelines.volumes()).find(({ name }) => name === 'used')).toMatchObject({
    expiresAtMicros,
  });
  expect(await node.timelines.changeExpiry('used', null)).toBe(null);
  await sweepLater();
  expect(await exists('used')).toBe(true);
});

it.each([
  ['snapshot', (name: string) => node.timelines.createSnapshot(name, 'late', null)],
  ['extension', (name: string) => node.timelines.changeExpiry(name, null)],
])('keeps a clone whose %s is acknowledged just before the drop', async (name, rescue) => {
  await clone('parent', name, HOUR_MS);
  const { changeVolume } = Registers.prototype;
  const { expire } = Drops.prototype;
  let isRescued = false;
  vi.spyOn(Drops.prototype, 'expire').mockImplementation(function (this: Drops, named, nowMicros) {
    if (named.name !== name) return Promise.resolve();
    const spy = vi.spyOn(Registers.prototype, 'changeVolume').mockImplementation(async function (
      this: Registers,
      ...args
    ) {
      // Other volumes raise their GC horizons meanwhile.
      if (args[1] !== named.volume) return changeVolume.apply(this, args);
      spy.mockRestore();
      await rescue(name);
      isRescued = true;
      return changeVolume.apply(this, args);
    });
    return expire.call(this, named, nowMicros);
  });
  await sweepLater();
  expect(isRescued).toBe(true);
  expect(await sql(node, name, 'SELECT n FROM t')).toEqual([[42n]]);
});

it('finishes a drop that was interrupted, and refuses to extend it meanwhile', async () => {
  await clone('parent', 'half', HOUR_MS);
  vi.spyOn(NameMoves.prototype, 'drop').mockRejectedValue(new TidemarkError('NO_QUORUM', 'interrupted'));
  await sweepLater();
  vi.restoreAllMocks();
  await expect(node.timelines.changeExpiry('half', null)).rejects.toMatchObject({ code: 'VOLUME_DROPPED' });
  await sweepLater();
  expect(await exists('half')).toBe(false);
});

it('frees the name of a clone that has been through a deployment', async () => {
  await clone('parent', 'deployed', HOUR_MS);
  await node.features.deploy.create('deployed');
  await sweepLater();
  await node.features.deploy.finish('deployed');
  await sweepLater();
  expect(await exists('deployed')).toBe(false);
});

it('refuses settings while a switchover has frozen the volume, also if that happens during the change', async () => {
  await clone('parent', 'offered');
  const manager = { role: 'is waiting for another region', nextStep: 'Wait.' };
  const { change } = VolumeSettingsRegisters.prototype;
  vi.spyOn(VolumeSettingsRegisters.prototype, 'change').mockImplementationOnce(async function (
    this: VolumeSettingsRegisters,
    ...args
  ) {
    await node.modes.change(await node.volume('offered'), { kind: 'frozen', manager, features: {} });
    return change.apply(this, args);
  });
  const changing = () => node.timelines.changeSettings('offered', { foreignKeys: false });
  await expect(changing()).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  await expect(changing()).rejects.toMatchObject({ code: 'WRONG_MODE' });
});

it('leaves a clone that a feature manages', async () => {
  await clone('parent', 'managed', HOUR_MS);
  const manager = { role: 'is managed', nextStep: 'Wait.' };
  await node.modes.change(await node.volume('managed'), { kind: 'writable', manager, features: {} });
  await sweepLater();
  expect(await exists('managed')).toBe(true);
});

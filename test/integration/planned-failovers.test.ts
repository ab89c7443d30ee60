/** Planned failovers that meet other work on the same volume, on compute nodes in this process. */
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest';
import type { ComputeNode } from '../../compute-node/node.ts';
import { PeerLink } from '../../compute-node/peers/link.ts';
import type { Dial } from '../../compute-node/peers/links.ts';
import type { FromPrimary, PeerChannel, ToPrimary } from '../../compute-node/peers/messages.ts';
import { SqlEngines } from '../../compute-node/volumes/engines.ts';
import { SlotGuard } from '../../compute-node/volumes/guard.ts';
import { VolumeLocator } from '../../compute-node/volumes/routing/locator.ts';
import { silentLogger } from '../../src/adapters/logger.ts';
import { InProcessCluster } from '../support/in-process-cluster.ts';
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

/** Where the locator sends a client whose volume this node must not open. */
import { expect, it } from 'vitest';
import type { Peer } from '../../../../../compute-node/peers/messages.ts';
import { Ineligible } from '../../../../../compute-node/volumes/eligibility.ts';
import { VolumeLocator } from '../../../../../compute-node/volumes/routing/locator.ts';
import { nodeTimers } from '../../../../../src/adapters/timers.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';

const REFUSAL = new Ineligible('not on this node', 'Start another.');
const names = { get: (name: string) => ({ name, volume: `id of ${name}` }), onChange: () => {} };

/** Only the node `server` takes the volume. Every reading of the clock is a minute later. */
function locatorAmong(...others: string[]): VolumeLocator {
  let readings = 0;
  const linkTo = async ({ computeId }: Peer) => ({
    take: () => ({
      isOver:
        computeId === 'server' ? Promise.resolve() : Promise.reject(new TidemarkError('UNAVAILABLE', 'no')),
    }),
    connect: () => `a connection to ${computeId}`,
  });
  return new VolumeLocator({
    volumes: { stateOf: () => ({ kind: 'closed' }), peek: () => null, getFor: () => Promise.reject(REFUSAL) },
    names,
    peers: { to: linkTo },
    others: async () => others.map((computeId) => ({ computeId, url: '' })),
    clock: { now: () => ({ monotonicMs: 60_000 * readings++ }) },
    timers: nodeTimers,
  } as unknown as ConstructorParameters<typeof VolumeLocator>[0]);
}

it('asks the other nodes to open the volume, and connects to the one that does', async () => {
  const locator = locatorAmong('program', 'server');
  expect(await locator.connect('main', 'admin')).toEqual({
    connection: 'a connection to server',
    isHere: false,
  });
  expect(locator.primaryOf('main')?.computeId).toBe('server');
});

it.each([[[]], [['program']]])('fails with its own reason among %j', async (others) => {
  await expect(locatorAmong(...others).connect('main', 'admin')).rejects.toBe(REFUSAL);
});

it('waits for an unreachable primary once, not once for each of its volumes', async () => {
  let dials = 0;
  const locator = new VolumeLocator({
    volumes: {
      stateOf: () => ({ kind: 'closed' }),
      peek: () => null,
      getFor: async () => ({ log: {}, engine: { connect: () => 'a local connection' } }),
    },
    names,
    peers: { to: () => Promise.reject(new TidemarkError('UNAVAILABLE', `dial ${++dials}`)) },
    clock: { now: () => ({ monotonicMs: 0 }) },
    timers: nodeTimers,
  } as unknown as ConstructorParameters<typeof VolumeLocator>[0]);
  for (const name of ['a', 'b']) locator.hasMoved(name, { computeId: 'lost', url: '' });
  locator.hasMoved('c', { computeId: 'alive', url: '' });
  for (const name of ['a', 'b']) expect((await locator.connect(name, 'admin')).isHere).toBe(true);
  expect([dials, locator.primaryOf('c')?.computeId]).toEqual([1, 'alive']);
});

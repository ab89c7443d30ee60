import { expect, it } from 'vitest';
import {
  PlannedFailovers,
  type PlannedFailoversOptions,
} from '../../../../../compute-node/volumes/routing/planned-failovers.ts';
import { silentLogger } from '../../../../../src/adapters/logger.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { ManualTimers } from '../../../../support/manual-timers.ts';

it.each([
  [null, { a: 3, b: 3, c: 3 }],
  ['c', { a: 6, b: 3 }],
])('spreads the volumes of a stopping node over the others, of which %s is down', async (down, expected) => {
  const taken: Record<string, number> = {};
  const done = async () => {};
  const guard = { current: async () => ({}), directTo: () => {}, drain: done, close: done };
  const failovers = new PlannedFailovers({
    incarnation: 'stopping',
    volumes: {
      names: () => [...'123456789'],
      transition: (_name: string, _by: string, work: (held: typeof guard) => unknown) => work(guard),
    },
    computeNodes: {
      leave: async () => true,
      others: async () => [...'abc'].map((incarnation) => ({ incarnation, url: '' })),
    },
    peers: {
      to: async ({ computeId }: { computeId: string }) => {
        if (computeId === down) throw new TidemarkError('UNAVAILABLE', 'the node is down');
        taken[computeId] = (taken[computeId] ?? 0) + 1;
        return { take: () => ({ hasBegun: done(), isOver: done() }) };
      },
    },
    locator: { leaveTo: () => {} },
    timers: new ManualTimers(),
    logger: silentLogger,
  } as unknown as PlannedFailoversOptions);
  await failovers.leave();
  expect(taken).toEqual(expected);
});

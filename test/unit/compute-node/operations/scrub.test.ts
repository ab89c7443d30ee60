import { expect, it } from 'vitest';
import {
  type ScrubProgress,
  type ScrubOptions,
  scrubNodes,
} from '../../../../compute-node/operations/scrub.ts';
import { nodeClock } from '../../../../src/adapters/clock.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';

/** A storage node that scrubbed once before, at time 1, and misses its first requests. */
function storageNode(missed: number) {
  let startedMicros = 1;
  return {
    call: async (_: string, { start }: { start: boolean }) => {
      if (missed-- > 0) throw new TidemarkError('UNAVAILABLE', 'no connection');
      if (start) startedMicros += 1;
      return { refusal: null, running: false, pagesInDoubt: 0, startedMicros };
    },
  };
}

it('starts the scrub on a node that missed the first request, and does not report its earlier one', async () => {
  const clients = new Map([
    ['az1-a', storageNode(0)],
    ['az1-b', storageNode(1)],
  ]);
  const options = { clusterId: 'c', nodeIds: [...clients.keys()], onlyVolume: null, clients };
  let last: ScrubProgress | undefined;
  const all = { ...options, clock: nodeClock, timers: nodeTimers } as unknown as ScrubOptions;
  for await (const progress of scrubNodes(all, () => false)) last = progress;
  expect(last?.nodes.map(({ scrub }) => scrub?.startedMicros)).toEqual([2, 2]);
});

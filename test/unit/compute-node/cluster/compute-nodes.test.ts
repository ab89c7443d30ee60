import { expect, it } from 'vitest';
import { ComputeNodes } from '../../../../compute-node/cluster/io/compute-nodes.ts';
import { nodeClock } from '../../../../src/adapters/clock.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import type { Timers } from '../../../../src/env/env.ts';

it('shuts down without its last announcement if no storage node responds', async () => {
  const never = new Promise<never>(() => {});
  const due: (() => void)[] = [];
  const timer = { cancel: () => {} };
  const timers: Timers = {
    after: (_delayMs, run) => {
      due.push(run);
      return timer;
    },
    every: () => timer,
    soon: () => timer,
  };
  const nodes = new ComputeNodes({
    self: { incarnation: 'c1.1', url: 'http://c1:8080' } as never,
    registers: { change: () => never, read: () => never },
    members: [],
    storageStart: { before: async () => 0 },
    isReporting: () => false,
    clock: nodeClock,
    timers,
    logger: silentLogger,
  });
  const leaving = nodes.leave();
  for (const run of due) run();
  expect(await leaving).toBe(false);
});

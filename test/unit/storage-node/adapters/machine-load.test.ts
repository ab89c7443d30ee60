import { expect, it } from 'vitest';
import { MachineLoad } from '../../../../storage-node/adapters/machine-load.ts';

it('is saturated while a recent sample has almost no idle time', () => {
  const times = { idle: 0, total: 0 };
  const load = new MachineLoad(() => ({ ...times }));
  const after = (ms: number, idleShare: number) => {
    times.total += ms;
    times.idle += ms * idleShare;
    return load.isSaturated(times.total);
  };
  expect(after(200, 0), 'the first sample has nothing to compare with').toBe(false);
  expect([after(200, 0.05), after(10, 1), after(200, 0.3), after(200, 0)]).toEqual([true, true, false, true]);
  expect(after(60_000, 0), 'a sample of a whole minute is stale').toBe(false);
});

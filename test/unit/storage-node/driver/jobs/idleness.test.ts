import { expect, it } from 'vitest';
import { MIB } from '../../../../../src/base/limits.ts';
import { Idleness } from '../../../../../storage-node/driver/jobs/idleness.ts';

it('is idle after a quiet period, and busy as soon as writes begin', () => {
  const idleness = new Idleness();
  const write = () => idleness.noteWritten(1 * MIB);
  const tick = (nowMs: number) => () => idleness.onTick(nowMs);
  const steps = [write, tick(2_000), tick(3_000), tick(4_000), write, tick(6_000), tick(8_000)];
  const states = steps.map((step) => {
    step();
    return idleness.isIdle;
  });
  expect(states).toEqual([false, false, false, true, false, false, true]);
});

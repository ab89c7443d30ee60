import { expect, it } from 'vitest';
import { StaleCache } from '../../../../compute-node/monitoring/stale-cache.ts';
import type { Timers } from '../../../../src/env/env.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { ManualTimers } from '../../../support/manual-timers.ts';

it('waits for a fast source, and returns the cached value of a slow one', async () => {
  const clock = new ManualClock();
  const timers = new ManualTimers();
  const cached = new StaleCache(clock, timers as unknown as Timers);
  let respond: (value: string) => void = () => {};
  let questions = 0;
  const request = (): Promise<string> =>
    cached.get('node', () => {
      questions += 1;
      return new Promise((resolve) => {
        respond = resolve;
      });
    });
  const pass = async (ms: number): Promise<void> => {
    clock.advance(ms);
    await timers.pass(ms);
  };

  // Nothing is known yet.
  const first = request();
  await pass(1_500);
  respond('gone');
  expect(await first).toBe('gone');
  // The source was slow, so requests no longer wait for it.
  const second = request();
  await pass(60);
  expect(await second).toBe('gone');
  const third = request();
  expect(questions).toBe(2);
  await pass(60);
  expect(await third).toBe('gone');
  respond('back');
  await pass(0);
  // A response that arrives in time is returned immediately.
  const fourth = request();
  respond('well');
  expect(await fourth).toBe('well');
  // Requests now wait for the source again.
  const fifth = request();
  await pass(100);
  respond('busy');
  expect(await fifth).toBe('busy');
});

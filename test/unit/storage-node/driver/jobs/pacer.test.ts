import { expect, it } from 'vitest';
import { Pacer } from '../../../../../storage-node/driver/jobs/pacer.ts';

it('rests eleven times as long as a step took while there are rivals, and lets two tasks rest together', () => {
  const pacer = new Pacer();
  expect([pacer.restMs(0, 'none'), pacer.restMs(10, 'some')]).toEqual([0, 110]);
  expect([pacer.restMs(30, 'some'), pacer.restMs(30, 'none')]).toEqual([90, 0]);
  expect(pacer.restMs(9_000, 'some'), 'a step that has mostly waited').toBe(550);
  expect(pacer.restMs(9_560, 'bulk')).toBe(5);
});

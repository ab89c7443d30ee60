import { expect, it } from 'vitest';
import { deadlinesOf, MAX_DEADLINE_FACTOR, scaledDeadlines } from '../../../../src/base/deadlines.ts';

it('gives timers without deadlines the documented defaults', () => {
  expect(deadlinesOf({})).toEqual({
    factor: 1,
    silentMs: 1_500,
    stalledMs: 3_500,
    confirmMs: 5_000,
    drainMs: 2_000,
    catchUpMs: 3_000,
  });
});

it('lets a confirmation outlast the silence at every factor, so that a cut-off primary still gives up', () => {
  for (let factor = 1; factor <= MAX_DEADLINE_FACTOR; factor += 1) {
    const { confirmMs, silentMs } = scaledDeadlines(factor);
    expect(confirmMs).toBeGreaterThan(silentMs + 1_000);
  }
});

it.each([0, -1, 1.5, MAX_DEADLINE_FACTOR + 1, Number.NaN])('refuses the factor %d', (factor) => {
  expect(() => scaledDeadlines(factor)).toThrow(expect.objectContaining({ code: 'BAD_REQUEST' }));
});

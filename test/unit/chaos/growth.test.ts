import { describe, expect, it } from 'vitest';
import { growthOf } from '../../chaos/soak/growth.ts';

const series = (at: (minute: number) => number): number[] => Array.from({ length: 90 }, (_, i) => at(i));

describe('the growth of a resource', () => {
  it.each<[string, (minute: number) => number, boolean]>([
    ['a warm-up', (minute) => Math.min(100 + 20 * minute, 600), true],
    ['a sawtooth', (minute) => 100 + 50 * (minute % 10), true],
    ['a peak at the end', (minute) => (minute > 85 ? 5_000 : 100), true],
    ['a step within the slack', (minute) => (minute < 60 ? 2 : 12), true],
    ['a steady leak', (minute) => 200 + 3 * minute, false],
    ['a leak under a sawtooth', (minute) => 100 + 20 * (minute % 10) + 4 * minute, false],
    ['a late leak', (minute) => 100 + 5 * Math.max(0, minute - 60), false],
  ])('judges %s', (_, at, levelsOff) => {
    expect(growthOf(series(at), 10).levelsOff).toBe(levelsOff);
  });

  it('does not pass without a sample in each third', () => {
    expect(growthOf([], 10).levelsOff).toBe(false);
    expect(growthOf([1, 1], 10).levelsOff).toBe(false);
  });
});

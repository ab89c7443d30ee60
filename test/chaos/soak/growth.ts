/** Decides whether a resource has levelled off. */
import { percentile } from '../report.ts';

/** The last third of a run may exceed the middle third by this share, plus the resource's slack. */
export const TOLERANCE = 0.15;

export interface Growth {
  /** The medians of the first, middle and last third of the samples. */
  readonly thirds: readonly [number, number, number];
  /** The highest median that the last third may have. */
  readonly limit: number;
  readonly levelsOff: boolean;
}

/** The first third is the warm-up. Medians ignore the peaks of faults and compactions. */
export function growthOf(samples: readonly number[], slack: number): Growth {
  const edge = (third: number): number => Math.round((samples.length * third) / 3);
  const median = (third: number): number => percentile(samples.slice(edge(third), edge(third + 1)), 0.5);
  const limit = median(1) * (1 + TOLERANCE) + slack;
  return {
    thirds: [median(0), median(1), median(2)],
    limit,
    levelsOff: samples.length >= 3 && median(2) <= limit,
  };
}

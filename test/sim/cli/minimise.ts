/** Minimises a failing run: removes faults one at a time, as long as the run still violates the same rule. */
import type { FaultWeights } from '../faults/plan.ts';
import { runSeed, type SeedOptions } from '../run-seed.ts';
import { inMacrotask } from './macrotask.ts';

export interface Minimised {
  /** The faults that the failure does not need. */
  readonly without: ReadonlySet<number>;
}

export async function minimise(seed: number, weights: FaultWeights | null): Promise<Minimised> {
  const first = await inMacrotask(() => runSeed(seed, biasOf(weights)));
  let without = new Set<number>();
  for (const { index } of first.plan) {
    const fewer = new Set(without).add(index);
    const result = await inMacrotask(() => runSeed(seed, { ...biasOf(weights), without: fewer }));
    if (result.violation?.rule === first.violation?.rule) without = fewer;
  }
  return { without };
}

export function biasOf(weights: FaultWeights | null): SeedOptions {
  return weights === null ? {} : { weights };
}

/** A sample of `npm run fuzz`: a few thousand inputs for every target, with a fixed seed. */
import { expect, it } from 'vitest';
import { sampleSeed } from '../support/sample-seed.ts';
import { fuzz } from './run.ts';

const INPUTS = 20_000;

it('handles any input without a crash, a stall or growing memory', { timeout: 400_000 }, async () => {
  const seed = sampleSeed();
  const { reports, findings } = await fuzz({ inputs: INPUTS, seed, only: null, at: null });
  expect(findings, `npm run fuzz -- --seed ${seed}`).toEqual([]);
  expect(reports.reduce((sum, { inputs }) => sum + inputs, 0)).toBeGreaterThanOrEqual(INPUTS);
});

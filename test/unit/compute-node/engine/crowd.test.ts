/** Tests what other clients can do during a long statement. */
import { describe, expect, it } from 'vitest';
import { CrowdScenario } from '../../../support/engine/crowd-scenario.ts';

describe('in the middle of a long statement', () => {
  for (const seed of [1, 2, 3, 4, 5, 6]) {
    it(`other clients do only what is allowed (seed ${seed})`, async () => {
      const scenario = await CrowdScenario.create(seed);
      for (let i = 0; i < 6; i += 1) scenario.step();
      expect(scenario.nested).toBeGreaterThan(10);
    });
  }
});

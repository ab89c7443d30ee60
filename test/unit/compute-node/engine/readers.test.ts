/** Reads in another thread see what they would have seen in the writer's, whatever happens meanwhile. */
import { describe, it } from 'vitest';
import { ReaderScenario } from '../../../support/engine/reader-scenario.ts';

describe('reads in another thread', () => {
  for (const seed of [1, 2, 3, 4, 5, 6, 7, 8]) {
    it(`are complete, and see their own read point (seed ${seed})`, async () => {
      const scenario = await ReaderScenario.create(seed);
      for (let i = 0; i < 60; i += 1) scenario.step();
    });
  }
});

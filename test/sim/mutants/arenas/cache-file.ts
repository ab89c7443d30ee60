/** Tests the page cache with its file. See test/support/engine/cache-file-scenario.ts. */
import { CacheFileScenario } from '../../../support/engine/cache-file-scenario.ts';
import type { Arena } from './arena.ts';

export const cacheFile: Arena = {
  async runSeed(seed) {
    await CacheFileScenario.run(seed);
    return [];
  },
};

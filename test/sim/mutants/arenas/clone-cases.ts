/** Runs one of the fixed cases of clone groups in test/sim/clones/cases.ts. */
import { CLONE_CASES, type CloneCaseTitle } from '../../clones/cases.ts';
import { withCluster } from '../../clones/cluster.ts';
import type { Arena } from './arena.ts';

export function cloneCases({ title }: Readonly<Record<string, unknown>>): Arena {
  return {
    async runSeed(seed) {
      if (seed > 1) return [];
      return withCluster(CLONE_CASES[title as CloneCaseTitle]).then(
        () => [],
        (error: unknown) => [String(error)],
      );
    },
  };
}

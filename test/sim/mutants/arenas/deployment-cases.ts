/** Runs the fixed cases of deployments (test/support/deployment-cases). They do not depend on the seed. */
import { DEPLOYMENT_CASES } from '../../../support/deployment-cases/cases.ts';
import type { Arena } from './arena.ts';

let hasRun = false;

export const deploymentCases: Arena = {
  async runSeed() {
    if (hasRun) return [];
    hasRun = true;
    for (const [title, run] of Object.values(DEPLOYMENT_CASES).flatMap((cases) => Object.entries(cases))) {
      try {
        await run();
      } catch (error) {
        return [`${title}: ${String(error)}`];
      }
    }
    return [];
  },
};

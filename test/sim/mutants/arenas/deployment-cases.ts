/** Runs the fixed cases of deployments (test/support/features/deployment-cases). Seed N is the Nth case. */
import { DEPLOYMENT_CASES } from '../../../support/features/deployment-cases/cases.ts';
import type { Arena } from './arena.ts';

const CASES = Object.values(DEPLOYMENT_CASES).flatMap((cases) => Object.entries(cases));

export const deploymentCases: Arena = {
  async runSeed(seed) {
    const [title, run] = CASES[seed - 1] ?? [];
    try {
      await run?.();
      return [];
    } catch (error) {
      return [`${title}: ${String(error)}`];
    }
  },
};

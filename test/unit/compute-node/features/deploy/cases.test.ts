/** Runs the cases that also catch the mutants of deployments. */
import { describe, it } from 'vitest';
import { DEPLOYMENT_CASES } from '../../../../support/features/deployment-cases/cases.ts';

for (const [subject, cases] of Object.entries(DEPLOYMENT_CASES))
  describe(subject, () => {
    for (const [title, run] of Object.entries(cases)) it(title, run);
  });

/** Runs the cases that also catch the mutants of deployments. */
import { describe, it } from 'vitest';
import { APPLYING_CASES as applying } from '../../../../support/features/deploy/deployment-cases/applying.ts';
import { CONTINUING_CASES as continuing } from '../../../../support/features/deploy/deployment-cases/continuing.ts';
import { PLANNING_CASES as planning } from '../../../../support/features/deploy/deployment-cases/planning.ts';
import { SWITCHING_CASES as switching } from '../../../../support/features/deploy/deployment-cases/switching.ts';

for (const [subject, cases] of Object.entries({ planning, applying, switching, continuing }))
  describe(subject, () => {
    for (const [title, run] of Object.entries(cases)) it(title, run);
  });

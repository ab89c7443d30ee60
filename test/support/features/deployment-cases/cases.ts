/**
 * The rules of deployments as cases that need no cluster. They run as unit tests, and as the arena of the mutants in
 * test/sim/mutants/table/deployment-apply.ts, which has no Vitest.
 */
import { APPLYING } from './applying.ts';
import { CONTINUING } from './continuing.ts';
import { PLANNING } from './planning.ts';
import { SWITCHING } from './switching.ts';

export const DEPLOYMENT_CASES = {
  planning: PLANNING,
  applying: APPLYING,
  switching: SWITCHING,
  continuing: CONTINUING,
};

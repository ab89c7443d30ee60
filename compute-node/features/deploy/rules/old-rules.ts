/** Converts the rules that release 0.3.0 stored, which do not list the diverged indexes. */
import type { FollowRules } from '../../../../src/register/deployment.ts';
import type { Connectable } from '../plan/sql.ts';
import { completeRules, type Schemas } from './planning.ts';

/** Completes such rules, and checks again whether a rollback keeps writes. */
export async function upgradeRules(
  engine: Connectable,
  schemas: Schemas,
  rules: FollowRules,
): Promise<FollowRules> {
  if (rules.divergedIndexes !== undefined) return rules;
  const complete = await completeRules(
    engine,
    schemas,
    { ...rules, divergedIndexes: [] },
    Object.keys(rules.mapsBack),
  );
  return { ...complete.rules, rollbackObstacle: rules.rollbackObstacle ?? complete.rules.rollbackObstacle };
}

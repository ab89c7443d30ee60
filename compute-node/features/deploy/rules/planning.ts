/** Plans both directions of a deployment by given rules, and completes the rules with what the plans show. */
import { closing } from '../../../../src/base/cleanup.ts';
import { isTidemarkError, type TidemarkError } from '../../../../src/base/errors.ts';
import { type FollowRules, otherSide, type Side } from '../../../../src/register/deployment.ts';
import { type SideSchema, virtualTables } from '../plan/inspect.ts';
import { Mapper } from '../plan/mapper.ts';
import { InvalidMap } from '../plan/maps.ts';
import { type ApplyPlan, makePlan, type PlanRequest, type PlanRules } from '../plan/plan.ts';
import { type Connectable, cannotFollow, hasName } from '../plan/sql.ts';
import { requireWayBack } from './way-back.ts';

export type Schemas = Readonly<Record<Side, SideSchema>>;

export interface CompletedRules {
  readonly rules: FollowRules;
  readonly forward: ApplyPlan;
  /** The error whose text the rules store as `rollbackObstacle`. */
  readonly obstacle: TidemarkError | null;
}

/**
 * Plans both directions. If either plan does not copy an index's shadow tables, the index counts as diverged in
 * both, and they are planned again.
 */
export async function completeRules(
  engine: Connectable,
  schemas: Schemas,
  given: PlanRules,
  userMapsBack: readonly string[],
): Promise<CompletedRules> {
  const planFor = (side: Side, rules: PlanRules): Promise<ApplyPlan> =>
    planning(engine, schemas, side, rules, makePlan);
  const shared = sharedIndexes(schemas, given.own);
  for (let divergedIndexes = given.divergedIndexes ?? []; ;) {
    const rules = { ...given, divergedIndexes, own: [...given.own, ...divergedIndexes] };
    const forward = await planFor('green', rules);
    const plans = [forward];
    let obstacle: TidemarkError | null = null;
    try {
      const back = await planFor('blue', rules);
      plans.push(back);
      const known = rules.online?.rollbackObstacle;
      if (known != null) throw cannotFollow(known.message, known.nextStep);
      requireWayBack(forward, back, userMapsBack);
    } catch (error) {
      // An invalid map fails `follow`. Otherwise a typo in `--map-back` would silently make rollbacks lose writes.
      if (!isTidemarkError(error, 'UNSUPPORTED') || error instanceof InvalidMap) throw error;
      obstacle = error;
    }
    const rollbackObstacle = obstacle && `${obstacle.message}. ${obstacle.nextStep}`;
    const maintained = plans.flatMap(({ indexes }) =>
      indexes.filter(({ follows }) => follows !== 'shadow-tables').map(({ name }) => name),
    );
    const more = shared.filter((name) => hasName(maintained, name) && !divergedIndexes.includes(name));
    if (more.length === 0) return { rules: { ...rules, rollbackObstacle }, forward, obstacle };
    divergedIndexes = [...divergedIndexes, ...more];
  }
}

export function sharedIndexes({ blue, green }: Schemas, own: readonly string[]): readonly string[] {
  const ofBlue = virtualTables(blue).map(({ name }) => name);
  return virtualTables(green)
    .map(({ name }) => name)
    .filter((name) => hasName(ofBlue, name) && !hasName(own, name));
}

export function planning<T>(
  engine: Connectable,
  schemas: Schemas,
  targetSide: Side,
  rules: PlanRules,
  work: (request: PlanRequest) => Promise<T>,
): Promise<T> {
  const [source, target] = [schemas[otherSide(targetSide)], schemas[targetSide]];
  return withMapper(engine, (mapper) => work({ source, target, targetSide, rules, mapper }));
}

export async function withMapper<T>(engine: Connectable, work: (mapper: Mapper) => Promise<T>): Promise<T> {
  await using mapper = closing(await Mapper.open(engine));
  return await work(mapper);
}

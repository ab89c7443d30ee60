/** Finds the migrations of both sides, and decides from which state a merge takes the changes of its source. */
import type { ResolvedPoint } from '../../../timelines/point-in-time-resolver.ts';
import type { DiffEvent } from '../diff.ts';
import { hasSchemaStatements, type MigrationSteps } from '../migration/migration-commits.ts';
import type { Unshared } from '../migration/missed-rows.ts';
import type { Branch, ByBranch } from '../migration/table-plan.ts';
import { hasMigrations, isSameVersion } from '../migration/versions.ts';
import { findSharedRuns, readState, type SharedInputs, type SharedRuns, type State } from '../shared/runs.ts';
import { SharedMigrations } from '../shared/shared-migrations.ts';
import { UnmatchedRows } from '../shared/unmatched-rows.ts';
import type { MergeHistory } from './history.ts';

export interface StartInputs extends SharedInputs {
  readonly history: MergeHistory;
  /** True if the user has named columns of the base, which a later state may lack. */
  readonly hasDeclarations: boolean;
}

export interface StartingPoint {
  /** The base, or the source's state after the migrations that both sides have run. */
  readonly start: State;
  readonly unshared: ByBranch<Unshared | null>;
  readonly shared: SharedMigrations | null;
  /** Turns the comparison of `start` with the source into the changes to apply, and completes the conflicts. */
  ownChanges(events: AsyncIterable<DiffEvent>): AsyncIterable<DiffEvent>;
}

export async function findStartingPoint(inputs: StartInputs): Promise<StartingPoint> {
  const { states, hasDeclarations, history, asIs } = inputs;
  const steps = await stepsSince(inputs, states.base.point);
  const areMigrated = [states.source, states.target].every(
    ({ version }) => !isSameVersion(states.base.version, version),
  );
  const runs =
    areMigrated && !history.isUndo
      ? await findSharedRuns(inputs, { source: steps.source.steps, target: steps.target.steps })
      : null;
  const shared = runs === null ? null : new SharedMigrations(inputs, runs);
  const unmatched =
    steps.target.isDirect || steps.target.steps.length === 0 ? null : await unmatchedInBase(inputs);
  const unsharedOf = async (side: Branch): Promise<Unshared | null> =>
    !asIs && (await hasUnshared(inputs, side, steps[side], runs)) ? { steps: steps[side].steps } : null;
  return {
    shared,
    unshared: { source: await unsharedOf('source'), target: await unsharedOf('target') },
    start: (hasDeclarations ? null : await shared?.skip()) ?? states.base,
    ownChanges: (events) => {
      const own = shared?.ownChanges(events) ?? events;
      return unmatched?.filter(own) ?? own;
    },
  };
}

/** Returns true if the side has changed the schema or `user_version` outside the migrations that both have recorded. */
async function hasUnshared(
  { states, journals }: StartInputs,
  side: Branch,
  { steps, isDirect }: MigrationSteps,
  runs: SharedRuns | null,
): Promise<boolean> {
  const [from, to] = [states.base.version, states[side].version];
  if (steps.length === 0) return false;
  if (runs === null) return !isSameVersion(from, to) || (isDirect && hasSchemaStatements(steps, journals));
  const { spans, end } = runs[side];
  const own = [...spans.filter(({ kind }) => kind === 'own'), { before: end, after: states[side] }];
  return (
    !hasMigrations(states[side === 'source' ? 'target' : 'source'].version, { from, to }) ||
    own.some(({ before, after }) => !isSameVersion(before.version, after.version))
  );
}

async function stepsSince(
  { history, states, journals }: StartInputs,
  since: ResolvedPoint,
): Promise<ByBranch<MigrationSteps>> {
  return {
    source: await history.migrationSteps(since, states.source.point, journals),
    target: await history.migrationSteps(since, states.target.point, journals),
  };
}

/** After an earlier merge, the base is a state of the source, and still has the rows of the source's runs. */
async function unmatchedInBase(inputs: StartInputs): Promise<UnmatchedRows | null> {
  const { history, reader, journals } = inputs;
  const { base, target } = inputs.states;
  const common = await history.commonPoint(base.point, target.point);
  if (common === null) return null;
  const states = { base: await readState(reader, journals, common), source: base, target };
  const steps = await stepsSince({ ...inputs, states }, common);
  const single = (side: MigrationSteps) => side.steps.filter(({ isOneCommit }) => isOneCommit);
  const earlier = { ...inputs, states };
  const runs = await findSharedRuns(earlier, { source: single(steps.source), target: single(steps.target) });
  return runs === null ? null : new UnmatchedRows(inputs, runs, [target, base]);
}

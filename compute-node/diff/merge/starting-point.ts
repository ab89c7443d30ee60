/** Finds the migrations of both sides, and decides from which state a merge takes the changes of its source. */
import type { ConflictPolicy } from '../../engine/api.ts';
import type { ResolvedPoint } from '../../timelines/point-in-time-resolver.ts';
import type { DiffEvent } from '../diff.ts';
import { Conflicts } from '../migration/conflicts.ts';
import type { Journals } from '../migration/journals.ts';
import type { CommitComparer, MigrationSteps } from '../migration/migrated-rows.ts';
import type { ByBranch, BySide } from '../migration/table-plan.ts';
import { isSameVersion } from '../migration/versions.ts';
import type { SchemaOnSide } from '../schema.ts';
import { findSharedRuns, readState, type State } from '../shared/runs.ts';
import { type SharedInputs, SharedMigrations } from '../shared/shared-migrations.ts';
import { UnmatchedRows } from '../shared/unmatched-rows.ts';
import type { MergeHistory } from './history.ts';

export interface StartInputs {
  readonly history: MergeHistory;
  readonly reader: CommitComparer;
  readonly journals: Journals;
  readonly states: BySide<State>;
  readonly source: SchemaOnSide;
  readonly policy: ConflictPolicy;
  readonly asIs: boolean;
  /** True if the user has named columns of the base, which a later state may lack. */
  readonly hasDeclarations: boolean;
}

export interface StartingPoint {
  /** The base, or the source's state after the migrations that both sides have run. */
  readonly start: State;
  readonly steps: ByBranch<MigrationSteps>;
  readonly shared: SharedMigrations | null;
  /** The conflicts that shared migrations cause. They are complete once `ownChanges` has ended. */
  readonly conflicts: Conflicts;
  /** Turns the comparison of `start` with the source into the changes to apply. */
  ownChanges(events: AsyncIterable<DiffEvent>): AsyncIterable<DiffEvent>;
}

export async function findStartingPoint(given: StartInputs): Promise<StartingPoint> {
  const { states, hasDeclarations } = given;
  const inputs = { ...given, conflicts: new Conflicts() };
  const steps = await stepsSince(given, states.base.point);
  const areMigrated = [states.source, states.target].every(
    ({ version }) => !isSameVersion(states.base.version, version),
  );
  const runs = areMigrated
    ? await findSharedRuns({ ...inputs, steps: { source: steps.source.steps, target: steps.target.steps } })
    : null;
  const shared = runs === null ? null : new SharedMigrations(inputs, runs);
  const unmatched =
    steps.target.isDirect || steps.target.steps.length === 0 ? null : await unmatchedInBase(inputs);
  return {
    ...{ steps, shared, conflicts: inputs.conflicts },
    start: (hasDeclarations ? null : await shared?.skip()) ?? states.base,
    ownChanges: (events) => {
      const own = shared?.ownChanges(events) ?? events;
      return unmatched?.filter(own) ?? own;
    },
  };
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
async function unmatchedInBase(inputs: StartInputs & SharedInputs): Promise<UnmatchedRows | null> {
  const { history, reader, journals } = inputs;
  const { base, target } = inputs.states;
  const common = await history.commonPoint(base.point, target.point);
  if (common === null) return null;
  const states = { base: await readState(reader, journals, common), source: base, target };
  const steps = await stepsSince({ ...inputs, states }, common);
  const single = (side: MigrationSteps) => side.steps.filter(({ isOneCommit }) => isOneCommit);
  const runs = await findSharedRuns({
    ...inputs,
    states,
    steps: { source: single(steps.source), target: single(steps.target) },
  });
  return runs === null ? null : new UnmatchedRows(inputs, runs, [target, base]);
}

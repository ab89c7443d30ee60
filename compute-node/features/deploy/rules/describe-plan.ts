/** Describes for users how green follows blue. */
import type { FollowRules } from '../../../../src/register/deployment.ts';
import { describeIdentity } from '../../diff/identity/identify.ts';
import { warningsOf } from '../check/warnings.ts';
import { columnNames } from '../plan/inspect.ts';
import type { ApplyPlan } from '../plan/plan.ts';
import { hasName } from '../plan/sql.ts';
import { defaultedColumns } from '../plan/table-plan.ts';
import type { FollowPlan, FollowRequest, PlannedTable } from './follow.ts';
import type { Migration } from './migration.ts';

export function describePlan(
  plan: ApplyPlan,
  { rollbackObstacle, uncovered = [] }: FollowRules,
  migration: Migration,
  request: FollowRequest,
): FollowPlan {
  const other = (kind: PlannedTable['kind'], table: string): PlannedTable => ({
    table,
    kind,
    source: null,
    defaulted: [],
  });
  const followed = plan.tables.map(
    (table): PlannedTable => ({
      table: table.target.name,
      kind: hasName(Object.keys(request.maps), table.target.name) ? 'mapped' : 'copied',
      source: table.source.name,
      defaulted: defaultedColumns(table).map(({ name }) => name),
    }),
  );
  const indexes = plan.indexes
    .filter(({ follows }) => follows !== 'shadow-tables' && follows !== 'rows')
    .map(({ name, follows }) => ({
      ...other('own', name),
      ...(follows !== 'nothing' && { isMaintained: true }),
    }));
  return {
    tables: [
      ...followed,
      ...indexes,
      ...plan.own.map((name) => other('own', name)),
      ...plan.unread.map((name) => other('dropped', name)),
    ],
    recognized: [
      ...migratedLines(plan, migration),
      ...plan.tables.filter(({ key }) => key.length === 0).map(byValuesLine),
    ],
    triggers: plan.triggers.fired,
    warnings: warningsOf({ ...plan, unproven: uncovered }),
    rollback: { keepsWrites: rollbackObstacle === null, reason: rollbackObstacle },
  };
}

function migratedLines({ tables }: ApplyPlan, migration: Migration): readonly string[] {
  return migration.tables.flatMap(({ table, columns, isRebuilt }) => {
    const followed = tables.find(({ source, target }) => source.name === table && target.name === table);
    if (followed === undefined) return [];
    const read = [...followed.origins.values()].flatMap(({ reads }) => reads);
    return [
      ...describeIdentity(table, { columns: new Map(columns), isRebuilt }),
      ...columnNames(followed.source)
        .filter((column) => !read.includes(column))
        .map((column) => `column ${table}.${column} dropped`),
    ];
  });
}

function byValuesLine({ target }: ApplyPlan['tables'][number]): string {
  return `table ${target.name} has no key and other rowids than in blue, so each update or delete searches all its rows`;
}

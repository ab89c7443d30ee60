/** Checks, for `follow`, that green can follow blue and whether blue can follow green, and derives the rules. */
import { TidemarkError } from '../../../../src/base/errors.ts';
import { isJournalTable } from '../../../../src/base/journal-tables.ts';
import { KIB, sizeText } from '../../../../src/base/limits.ts';
import type { FollowRules, Side } from '../../../../src/register/deployment.ts';
import type { Declarations } from '../../diff/identity/declarations.ts';
import { upgradeRules } from './old-rules.ts';
import { findTable, inspect, userTables } from '../plan/inspect.ts';
import { parseMap } from '../plan/maps.ts';
import { type PlanRequest, planOrdinaryTables, planShadowTables } from '../plan/plan.ts';
import { type Connectable, cannotFollow, hasName } from '../plan/sql.ts';
import { planTable } from '../plan/table-plan.ts';
import { refuseStaleData } from '../plan/triggers.ts';
import { mapsWithRenames } from './columns.ts';
import { describePlan } from './describe-plan.ts';
import type { FollowPlan, FollowRequest } from './follow.ts';
import { refuseStaleIndexes } from './index-inputs.ts';
import { examineMigration, type Migration, type MigrationStates, recallMigration } from './migration.ts';
import { refuseFilledTables, refuseMovedData, refuseRenamedColumns } from './moved-data.ts';
import { type CompletedRules, completeRules, planning, sharedIndexes, withMapper } from './planning.ts';
import { seededRows } from './seeded-rows.ts';
import { uncoveredStatements } from './uncovered.ts';

/** The rules are stored in the volume's mode, which must keep room for the record of its switches. */
const MAX_RULES_BYTES = 128 * KIB;

export interface CheckedRules extends CompletedRules {
  readonly plan: FollowPlan;
}

/** For the first `follow`. Throws UNSUPPORTED if green cannot follow, or if a given reverse map is invalid. */
export async function checkRules(
  engine: Connectable,
  states: MigrationStates,
  request: FollowRequest,
): Promise<CheckedRules> {
  requireRoom({ ...request, writes: [] });
  return deriveRules(engine, await examineMigration(states, declarationsOf(request)), request);
}

/** For a repeated `follow`, which replaces the `stored` rules. */
export async function recheckRules(
  engines: Readonly<Record<Side, Connectable>>,
  stored: FollowRules,
  request: FollowRequest,
): Promise<CheckedRules> {
  requireRoom({ ...request, writes: [] });
  if (stored.online !== undefined && JSON.stringify(stored.online) !== JSON.stringify(request.online))
    throw cannotFollow(
      'green follows by the statements of an online migration, which maps cannot replace',
      'Run `tidemark migrate --online` again, or end the deployment with `tidemark deploy finish`.',
    );
  const [blue, green] = await Promise.all([inspect(engines.blue), inspect(engines.green)]);
  const earlier = await upgradeRules(engines.green, { blue, green }, stored);
  const followed = await planning(engines.green, { blue, green }, 'green', earlier, planOrdinaryTables);
  const migration = recallMigration(blue, green, earlier, followed, declarationsOf(request));
  return deriveRules(engines.green, migration, request);
}

async function deriveRules(
  engine: Connectable,
  migration: Migration,
  asked: FollowRequest,
): Promise<CheckedRules> {
  const { blue, green } = migration;
  const journals = await withMapper(engine, (mapper) => ownJournals(migration, asked, mapper));
  const { online } = asked;
  const request = { ...asked, own: [...asked.own, ...journals] };
  for (const [table, sql] of Object.entries(request.mapsBack)) parseMap(table, sql);
  const maps = mapsWithRenames(blue, green, migration.tables, request);
  const given = {
    ...maps,
    own: request.own,
    migrated: migration.tables,
    rebuilt: [],
    ...(online && { online }),
  };
  const rebuilt: string[] = [];
  const divergedIndexes: string[] = [];
  const ordinary = await planning(engine, migration, 'green', given, async (planRequest) => {
    const tables = await planOrdinaryTables(planRequest);
    for (const table of tables)
      if (table.copiedRowid !== null && !(await migration.hasSameRowids(table)))
        rebuilt.push(table.target.name);
    for (const index of sharedIndexes(migration, request.own))
      for (const table of await planShadowTables(planRequest, index))
        if (!divergedIndexes.includes(index) && !(await migration.hasSameRows(table)))
          divergedIndexes.push(index);
    return tables;
  });
  const seeded = await seededRows(ordinary, migration, request.seeded ?? []);
  const { rules, forward, obstacle } = await completeRules(
    engine,
    migration,
    { ...given, rebuilt, divergedIndexes, seeded },
    Object.keys(request.mapsBack),
  );
  refuseMovedData(forward, migration, request);
  refuseRenamedColumns(forward, migration, request);
  refuseStaleData(green, forward.tables, request.own);
  refuseStaleIndexes(forward, migration, request.own);
  await refuseFilledTables(forward, migration, request);
  await migration.refuseBackfills(ordinary);
  const uncovered =
    online === undefined ? uncoveredStatements(request.writes ?? [], migration, forward, request) : [];
  const complete = { ...rules, ...(uncovered.length > 0 && { uncovered }) };
  requireRoom(complete);
  return { rules: complete, forward, obstacle, plan: describePlan(forward, complete, migration, request) };
}

/** Returns the journals of migration tools that the migration has created or written, unless an option names them. */
async function ownJournals(
  migration: Migration,
  request: FollowRequest,
  mapper: PlanRequest['mapper'],
): Promise<readonly string[]> {
  const named = [
    ...request.own,
    ...Object.keys({ ...request.maps, ...request.mapsBack }),
    ...(request.seeded ?? []),
  ];
  const own: string[] = [];
  for (const target of userTables(migration.green)) {
    if (!isJournalTable(target.name, migration.green.objects) || hasName(named, target.name)) continue;
    const source = findTable(migration.blue, target.name);
    const isSame =
      source?.sql === target.sql &&
      (await migration.hasSameRows(
        await planTable({ target, source, targetSide: 'green', map: null, hasSameRowids: true, mapper }),
      ));
    if (!isSame) own.push(target.name);
  }
  return own;
}

function declarationsOf({ renames = [], drops = [] }: FollowRequest): Declarations {
  return { renames, drops };
}

function requireRoom(rules: object): void {
  if (Buffer.byteLength(JSON.stringify(rules)) <= MAX_RULES_BYTES) return;
  throw new TidemarkError(
    'TOO_LARGE',
    `the ${'online' in rules ? 'statements and maps' : 'maps'} of a deployment exceed ${sizeText(MAX_RULES_BYTES)}`,
    {
      nextStep: 'Shorten them, or migrate in several deployments.',
    },
  );
}

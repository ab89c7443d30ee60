/** Checks, for `follow`, that green can follow blue and whether blue can follow green, and describes the plan. */
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import { KIB, sizeText } from '../../src/base/limits.ts';
import type { FollowRules } from '../../src/register/deployment.ts';
import type { Schema } from '../diff/schema.ts';
import type { Engine } from '../engine/api.ts';
import { isSameName } from '../engine/sql/names.ts';
import type { FollowPlan, FollowRequest, PlannedTable } from './api.ts';
import { inspect } from './follower.ts';
import { Mapper } from './mapper.ts';
import { InvalidMap, parseMap } from './maps.ts';
import { makePlan, type ApplyPlan, type FollowedTable, type PlanRequest } from './plan.ts';
import { cannotFollow } from './sql.ts';

type Connectable = Pick<Engine, 'connect'>;

/** The rules are stored in the volume's mode, which must keep room for the record of its switches. */
const MAX_RULES_BYTES = 128 * KIB;

export interface CheckedRules {
  readonly rules: FollowRules;
  readonly plan: FollowPlan;
}

/** Throws UNSUPPORTED if green cannot follow, or if a given reverse map is invalid. */
export async function checkRules(
  blue: Connectable,
  green: Connectable,
  request: FollowRequest,
): Promise<CheckedRules> {
  if (Buffer.byteLength(JSON.stringify(request)) > MAX_RULES_BYTES)
    throw new TidemarkError('TOO_LARGE', `the maps of a deployment exceed ${sizeText(MAX_RULES_BYTES)}`, {
      nextStep: 'Shorten them, or migrate in several deployments.',
    });
  const [{ schema: ofBlue }, { schema: ofGreen }] = await Promise.all([inspect(blue), inspect(green)]);
  const forward = await tryPlan(green, {
    source: ofBlue,
    target: ofGreen,
    targetSide: 'green',
    rules: request,
  });
  refuseRenamedColumns(forward);
  refuseMovedData(forward, request, { ofBlue, ofGreen });
  const rebuilt = forward.tables.filter(({ isRebuilt }) => isRebuilt).map(({ target }) => target.name);
  for (const [table, sql] of Object.entries(request.mapsBack)) parseMap(table, sql);
  const back = {
    source: ofGreen,
    target: ofBlue,
    targetSide: 'blue',
    rules: { ...request, rebuilt },
  } as const;
  const rollbackObstacle = await tryPlan(green, back).then(
    () => null,
    (error: unknown) => {
      // A mistake in a reverse map must not silently cost the way back.
      if (!isTidemarkError(error, 'UNSUPPORTED') || error instanceof InvalidMap) throw error;
      return `${error.message}. ${error.nextStep}`;
    },
  );
  const other =
    (kind: PlannedTable['kind']) =>
    (table: string): PlannedTable => ({ table, kind, source: null, defaulted: [] });
  const followed = forward.tables.map(
    ({ target, source, map, unmapped }): PlannedTable => ({
      table: target.name,
      kind: map === null ? 'copied' : 'mapped',
      source: source.name,
      defaulted: unmapped,
    }),
  );
  return {
    rules: { ...request, rebuilt, rollbackObstacle },
    plan: {
      tables: [...followed, ...forward.own.map(other('own')), ...forward.unread.map(other('dropped'))],
      triggers: forward.triggers.map(({ name }) => name),
      rollback: { keepsWrites: rollbackObstacle === null, reason: rollbackObstacle },
    },
  };
}

async function tryPlan(engine: Connectable, request: Omit<PlanRequest, 'mapper'>): Promise<ApplyPlan> {
  const mapper = await Mapper.open(engine);
  try {
    return await makePlan({ ...request, mapper });
  } finally {
    await mapper.close();
  }
}

/**
 * A renamed column without a map would get its default in place of blue's later writes. Verification does not
 * notice that if the column held no values at the time of the migration, or if its default is not constant.
 */
function refuseRenamedColumns({ tables }: ApplyPlan): void {
  for (const table of tables) {
    const [[added], [dropped]] = [table.unmapped, droppedColumns(table)];
    if (table.map !== null || added === undefined || dropped === undefined) continue;
    const { name } = table.target;
    throw cannotFollow(
      `green's table '${name}' has a new column '${added}' and lacks column '${dropped}', which may be a renamed column`,
      `Pass --map '${name}=SELECT *, ${dropped} AS ${added} FROM ${name}' if it is, or --map '${name}=SELECT * FROM ${name}' if it is not.`,
    );
  }
}

/**
 * A new table without a map misses blue's later writes. If it replaces a dropped table or column, `finish` would
 * destroy the only copy of them. Even an empty table may replace one that had no rows yet.
 */
function refuseMovedData(
  { own, unread, tables }: ApplyPlan,
  request: FollowRequest,
  { ofBlue, ofGreen }: { readonly ofBlue: Schema; readonly ofGreen: Schema },
): void {
  const [added] = own.flatMap((name) =>
    request.own.some((one) => isSameName(one, name)) ? [] : (ofGreen.tables.get(name) ?? []),
  );
  if (added === undefined) return;
  const { name } = added;
  const dropped = unread.flatMap((one) => ofBlue.tables.get(one) ?? []);
  const old = dropped.find(({ rootPage }) => rootPage === added.rootPage) ?? dropped[0];
  if (old !== undefined) {
    throw cannotFollow(
      `green has a new table '${name}' and lacks blue's table '${old.name}', which may be a renamed table`,
      `Pass --map '${name}=SELECT * FROM ${old.name}' if it is, or --own ${name} if it is not.`,
    );
  }
  for (const table of tables) {
    const [column] = droppedColumns(table);
    if (column === undefined) continue;
    throw cannotFollow(
      `green has a new table '${name}' and lacks column '${column}' of table '${table.source.name}', whose values may have moved there`,
      `Pass --map '${name}=SELECT … FROM ${table.source.name}' if they have, or --own ${name} if they have not.`,
    );
  }
}

function droppedColumns({ source, target }: FollowedTable): readonly string[] {
  return source.columns
    .map(({ name }) => name)
    .filter((name) => !target.columns.some((column) => isSameName(column.name, name)));
}

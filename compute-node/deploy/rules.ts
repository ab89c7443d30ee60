/** Checks, for `follow`, that green can follow blue and whether blue can follow green, and describes the plan. */
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import { KIB, sizeText } from '../../src/base/limits.ts';
import type { FollowRules } from '../../src/register/deployment.ts';
import { isSameName } from '../diff/migration/definitions.ts';
import { runQueries } from '../diff/engine-side.ts';
import type { Schema } from '../diff/schema.ts';
import type { Engine } from '../engine/api.ts';
import { quoted } from '../engine/sql/names.ts';
import type { FollowPlan, FollowRequest, PlannedTable } from './api.ts';
import { inspect } from './follower.ts';
import { Mapper } from './mapper.ts';
import { InvalidMap, parseMap } from './maps.ts';
import { makePlan, type ApplyPlan, type PlanRequest } from './plan.ts';
import { cannotFollow } from './sql.ts';

type Connectable = Pick<Engine, 'connect'>;

/** The rules are stored in the volume's mode, which must keep room for the record of its switches. */
const MAX_RULES_BYTES = 128 * KIB;

/** Throws UNSUPPORTED if green cannot follow, or if a given reverse map is invalid. */
export async function checkRules(
  blue: Connectable,
  green: Connectable,
  request: FollowRequest,
): Promise<{ readonly rules: FollowRules; readonly plan: FollowPlan }> {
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
  await refuseMovedData(green, forward, request, { ofBlue, ofGreen });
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
 * A new table without a map misses blue's later writes. If it replaces a dropped table or column, `finish` would
 * destroy the only copy of them.
 */
async function refuseMovedData(
  green: Connectable,
  { own, unread, tables }: ApplyPlan,
  request: FollowRequest,
  { ofBlue, ofGreen }: { readonly ofBlue: Schema; readonly ofGreen: Schema },
): Promise<void> {
  const dropped = unread.flatMap((name) => ofBlue.tables.get(name) ?? []);
  const added = own.flatMap((name) =>
    request.own.some((one) => isSameName(one, name)) ? [] : (ofGreen.tables.get(name) ?? []),
  );
  const [droppedColumn] = tables.flatMap(({ source, target }) =>
    source.columns
      .filter(({ name }) => !target.columns.some((column) => isSameName(column.name, name)))
      .map(({ name }) => ({ table: source.name, name })),
  );
  if ((dropped.length === 0 && droppedColumn === undefined) || added.length === 0) return;
  const connection = await green.connect({ readonly: true, isInternal: true });
  try {
    const rows = await runQueries(
      connection,
      added.map(({ name }) => ({ sql: `SELECT 1 FROM ${quoted(name)} LIMIT 1`, args: [] })),
    );
    for (const [index, { name, rootPage }] of added.entries()) {
      const same = dropped.find((table) => table.rootPage === rootPage);
      if (same === undefined && rows[index]?.length === 0) continue;
      const old = (same ?? dropped[0])?.name;
      if (old === undefined)
        throw cannotFollow(
          `green has a new table '${name}' with rows and lacks column '${droppedColumn?.name}' of table '${droppedColumn?.table}', whose values may have moved there`,
          `Pass --map '${name}=SELECT … FROM ${droppedColumn?.table}' if they have, or --own ${name} if they have not.`,
        );
      throw cannotFollow(
        `green has a new table '${name}' and lacks blue's table '${old}', which may be a renamed table`,
        `Pass --map '${name}=SELECT * FROM ${old}' if it is, or --own ${name} if it is not.`,
      );
    }
  } finally {
    await connection.close();
  }
}

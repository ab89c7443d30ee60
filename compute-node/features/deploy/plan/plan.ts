/**
 * Derives from two schemas and the rules how the standby (the target) follows the live volume (the source). Each
 * followed table is a row-by-row function of one source table. Anything else is refused with the reason.
 */
import type { FollowRules, Side, UnprovenStatement } from '../../../../src/register/deployment.ts';
import { isJournalTable } from '../../../../src/base/journal-tables.ts';
import type { TableShape } from '../../diff/schema.ts';
import { ONLINE_MARK } from './old-online-mark.ts';
import { isSameName } from '../../../engine/sql/names.ts';
import { type GuardedKey, guardedKeys } from './guarded-keys.ts';
import { type PlannedIndex, planIndexes, storedRows } from './indexes.ts';
import { findTable, ownerOf, type SideSchema, userTables } from './inspect.ts';
import { type KeyReference, keyReferences } from './key-references.ts';
import type { Mapper } from './mapper.ts';
import { InvalidMap, parseMap } from './maps.ts';
import { outlineOf } from './recipe-runner.ts';
import { cannotFollow, hasName } from './sql.ts';
import { type FollowedTable, planTable } from './table-plan.ts';
import { planTriggers, type TriggerPlan } from './triggers.ts';

export interface ApplyPlan {
  /** In the order in which their rows are inserted. */
  readonly tables: readonly FollowedTable[];
  readonly indexes: readonly PlannedIndex[];
  readonly foreignKeys: readonly GuardedKey[];
  readonly keyReferences: readonly KeyReference[];
  readonly triggers: Omit<TriggerPlan, 'ordered'>;
  /** The target's ordinary tables that do not follow. */
  readonly own: readonly string[];
  /** The target's journals of migrations. */
  readonly journals: readonly string[];
  /** The source's tables that nothing in the target follows. */
  readonly unread: readonly string[];
  /** The source's tables to which a write halts the deployment. */
  readonly forbidden: readonly TableShape[];
  readonly unproven: readonly UnprovenStatement[];
  /** The input of an unproven statement to which each of the source's tables belongs, also as a shadow table. */
  readonly inputs: ReadonlyMap<string, string>;
  /**
   * True if a step must read commits one by one, to tell a replaced row from an updated one. That matters if the
   * target has its own data for a row, or finds rows by their values.
   */
  readonly needsCommits: boolean;
}

export type PlanRules = Omit<FollowRules, 'rollbackObstacle'>;

export interface PlanRequest {
  readonly source: SideSchema;
  readonly target: SideSchema;
  readonly targetSide: Side;
  readonly rules: PlanRules;
  readonly mapper: Pick<Mapper, 'prepare'>;
  /** True once green has been live. */
  readonly hasSwitched?: boolean | undefined;
}

/** Throws UNSUPPORTED if the target cannot follow. */
export async function makePlan(request: PlanRequest): Promise<ApplyPlan> {
  const { source, target, targetSide, rules } = request;
  const declaredOwn = declaredOwnOf(rules);
  const ordinary = await planOrdinaryTables(request);
  const diverged = rules.divergedIndexes ?? [];
  const written =
    rules.online === undefined
      ? []
      : [...Object.keys(rules.seeded ?? {}), ...rules.online.recipes.map(({ table }) => table)];
  const indexes = planIndexes({ source, target, tables: ordinary, declaredOwn, diverged, written });
  const tables = [...ordinary];
  for (const index of indexes) {
    if (index.follows === 'rows') tables.push(...storedRows(index, source));
    if (index.follows === 'shadow-tables') tables.push(...(await planShadowTables(request, index.name)));
  }
  const rest = userTables(source).filter((table) => !tables.some((plan) => plan.source === table));
  const accounted = [...declaredOwn, ...indexes.map(({ name }) => name)];
  const { ordered, ...triggers } = planTriggers({ source, target, tables, indexes });
  const online = targetSide === 'green' ? rules.online : undefined;
  // The migration counts as coming after blue's writes, so those cannot act on the rows that it adds.
  const foreignKeys = guardedKeys(source, target, ordinary).map((key) =>
    online === undefined || request.hasSwitched
      ? key
      : { ...key, isLocal: false, onDelete: 'NO ACTION', onUpdate: 'NO ACTION' },
  );
  const unproven = online?.unproven ?? (targetSide === 'green' ? rules.uncovered : undefined) ?? [];
  const inputs = unproven.flatMap((statement) => statement.inputs);
  const owners = userTables(source).map((table) => [table.name, ownerOf(source, table)] as const);
  return {
    ...{ unproven, inputs: new Map(owners.filter(([, owner]) => inputs.includes(owner))) },
    ...{ tables: ordered, indexes, foreignKeys, triggers },
    keyReferences: keyReferences(source),
    own: userTables(target)
      .filter((table) => !table.isShadow && !ordinary.some((plan) => plan.target === table))
      .map(({ name }) => name),
    journals: [...target.tables.keys()].filter((name) => isJournalTable(name, target.objects)),
    unread: [...new Set(rest.map((table) => ownerOf(source, table)))].filter(
      (name) => !hasName(accounted, name),
    ),
    forbidden: rest.filter((table) => targetSide === 'green' && hasName(declaredOwn, ownerOf(source, table))),
    needsCommits:
      ordinary.some(({ unmapped, key }) => unmapped.length > 0 || key.length === 0) ||
      foreignKeys.some(({ isLocal }) => isLocal),
  };
}

/** Returns the tables that the user named with `--own`. */
function declaredOwnOf({ own, divergedIndexes = [] }: PlanRules): readonly string[] {
  return own.filter((name) => !hasName(divergedIndexes, name));
}

export async function planOrdinaryTables(request: PlanRequest): Promise<readonly FollowedTable[]> {
  const { source, target, targetSide, rules, mapper } = request;
  const isForward = targetSide === 'green';
  const maps = Object.entries(isForward ? rules.maps : rules.mapsBack);
  checkNames(request, maps);
  const tables: FollowedTable[] = [];
  for (const table of userTables(target)) {
    if (table.isShadow || hasName(rules.own, table.name)) continue;
    const sql = maps.find(([name]) => isSameName(name, table.name))?.[1];
    const recipe = isForward ? rules.online?.recipes.find((one) => one.table === table.name) : undefined;
    const map =
      recipe !== undefined ? outlineOf(recipe) : sql === undefined ? null : parseMap(table.name, sql);
    const from = findTable(source, map?.source ?? table.name);
    if (map !== null && from === undefined) {
      throw new InvalidMap(
        table.name,
        `reads '${map.source}', which is not an ordinary table of ${isForward ? 'blue' : 'green'}`,
        'Correct the name. A map cannot read a view or a virtual table.',
      );
    }
    if (from === undefined) continue;
    const hasSameRowids = !rules.rebuilt.includes((isForward ? table : from).name);
    const seededRows = seededIn(rules, (isForward ? table : from).name);
    tables.push(
      await planTable({ target: table, source: from, targetSide, map, hasSameRowids, seededRows, mapper }),
    );
  }
  return tables;
}

/** Returns how many rows the migration has added to green's table. */
export function seededIn({ seeded = {} }: PlanRules, table: string): number {
  return Object.hasOwn(seeded, table) ? (seeded[table] as number) : 0;
}

/** Plans to copy the shadow tables that an index has in the same form on both sides. */
export async function planShadowTables(
  { source, target, targetSide, mapper }: PlanRequest,
  index: string,
): Promise<readonly FollowedTable[]> {
  const tables: FollowedTable[] = [];
  for (const shadow of userTables(target).filter(
    (table) => table.isShadow && ownerOf(target, table) === index,
  )) {
    const from = findTable(source, shadow.name);
    if (from?.columns.length !== shadow.columns.length) continue;
    tables.push(
      await planTable({ target: shadow, source: from, targetSide, map: null, hasSameRowids: true, mapper }),
    );
  }
  return tables;
}

function checkNames(
  { target, targetSide, rules }: PlanRequest,
  maps: readonly (readonly [string, string])[],
): void {
  for (const [name] of maps) {
    if (findTable(target, name)?.isShadow !== false)
      throw new InvalidMap(
        name,
        `is of no use, because ${targetSide} has no such ordinary table`,
        'Correct the name before "=".',
      );
    if (hasName(rules.own, name)) throw new InvalidMap(name, 'contradicts --own', 'Use only one of the two.');
  }
  if (targetSide === 'blue') return;
  const tables = target.objects.filter(({ type }) => type === 'table').map(({ name }) => name);
  const unknown = rules.own.find((name) => name !== ONLINE_MARK && !hasName(tables, name));
  if (unknown !== undefined)
    throw cannotFollow(`--own names '${unknown}', but green has no such table`, 'Correct the name.');
}

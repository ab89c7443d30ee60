/**
 * Derives from two schemas and the maps how the standby (the target) follows the live volume (the source). Each
 * followed table is a row-by-row function of one source table. Anything else is refused with the reason.
 */
import { CURSOR_TABLE, type FollowRules, type Side } from '../../src/register/deployment.ts';
import type { Schema, SchemaObject, TableShape } from '../diff/schema.ts';
import { isSameName, quoted } from '../engine/sql/names.ts';
import { tokensOf } from '../engine/sql/tokens.ts';
import { hiddenRowid, type Mapper } from './mapper.ts';
import { InvalidMap, type ParsedMap, parseMap } from './maps.ts';
import { cannotFollow, keywordOf } from './sql.ts';
import { type TempTrigger, tempTriggers } from './triggers.ts';

export interface FollowedTable {
  readonly target: TableShape;
  readonly source: TableShape;
  /** The user's map, or null if the columns of the same name are copied. */
  readonly map: string | null;
  /** Reads the source. Without a map, its result has the layout of a `ReplayRow`. */
  readonly select: string;
  /** The target's columns that get a value, which may include its rowid. */
  readonly columns: readonly string[];
  /** For each of `columns`, its position in a result row of `select`. */
  readonly positions: readonly number[];
  /** The indexes in `columns` of those that find a row, and of those that identify it for users. */
  readonly findBy: readonly number[];
  readonly key: readonly number[];
  /** The other columns. A new row gets their defaults, and an updated row keeps their values. */
  readonly unmapped: readonly string[];
  /** The name of the target's rowid if the target assigns it, otherwise null. */
  readonly ownRowid: string | null;
  readonly isRebuilt: boolean;
  readonly hasCounter: boolean;
}

export interface ApplyPlan {
  readonly tables: readonly FollowedTable[];
  /** The target's tables and virtual tables that do not follow. */
  readonly own: readonly string[];
  /** The source's tables that no table of the target reads. */
  readonly unread: readonly string[];
  /** The source's tables to which a write halts the deployment. */
  readonly forbidden: readonly string[];
  readonly triggers: readonly TempTrigger[];
}

export interface PlanRequest {
  readonly source: Schema;
  readonly target: Schema;
  readonly targetSide: Side;
  /** Without `rebuilt`, the schemas show which tables were rebuilt. */
  readonly rules: Pick<FollowRules, 'maps' | 'mapsBack' | 'own'> & Partial<Pick<FollowRules, 'rebuilt'>>;
  readonly mapper: Pick<Mapper, 'prepare'>;
}

const SOURCE_ROWID = '_tidemark_rowid_';

/** Throws UNSUPPORTED if the target cannot follow. */
export async function makePlan(request: PlanRequest): Promise<ApplyPlan> {
  const { source, target, targetSide, rules } = request;
  const isForward = targetSide === 'green';
  const maps = Object.entries(isForward ? rules.maps : rules.mapsBack);
  const virtual = virtualTables(target);
  checkNames(request, maps);
  const isDeclaredOwn = (name: string): boolean => rules.own.some((own) => isSameName(own, name));
  const newVirtual = virtual.filter((table) => isDeclaredOwn(table.name) || !isShared(table, source));
  const ownerOf = ({ name, isShadow }: TableShape, owners: readonly SchemaObject[]): string =>
    (isShadow ? owners.find((owner) => isSameName(owner.name, name.replace(/_[^_]*$/, '')))?.name : name) ??
    name;
  const own = newVirtual.map(({ name }) => name);
  const tables: FollowedTable[] = [];
  for (const table of userTables(target)) {
    if (own.includes(ownerOf(table, virtual))) continue;
    const map = maps.find(([name]) => isSameName(name, table.name))?.[1] ?? null;
    const parsed = map === null ? null : parseMap(table.name, map);
    const from = findTable(source, parsed?.source ?? table.name);
    if (parsed !== null && from === undefined) {
      throw new InvalidMap(
        table.name,
        `reads '${parsed.source}', which is not an ordinary table of ${isForward ? 'blue' : 'green'}`,
        'Correct the name. A map cannot read a view or a virtual table.',
      );
    }
    if (!isForward && map === null) requireNoMapBack(request, table, from);
    if (from === undefined || isDeclaredOwn(table.name)) own.push(table.name);
    else tables.push(await planTable(request, table, from, map, parsed));
  }
  const rest = userTables(source).filter((table) => !tables.some((plan) => plan.source === table));
  const sourceVirtual = virtualTables(source);
  const isForbidden = (table: TableShape): boolean => isDeclaredOwn(ownerOf(table, sourceVirtual));
  const unread = rest.filter((table) => !isForbidden(table)).map((table) => ownerOf(table, sourceVirtual));
  return {
    tables,
    own,
    unread: [...new Set(unread)],
    forbidden: isForward ? rest.filter(isForbidden).map(({ name }) => name) : [],
    triggers: tempTriggers({
      source: source.objects,
      target: target.objects,
      followed: tables.map((plan) => plan.target.name),
      newVirtualTables: newVirtual.map(({ name }) => name),
      isLenient: !isForward,
    }),
  };
}

async function planTable(
  { targetSide, rules, mapper, source: schema }: PlanRequest,
  target: TableShape,
  source: TableShape,
  map: string | null,
  parsed: ParsedMap | null,
): Promise<FollowedTable> {
  const flag = targetSide === 'green' ? '--map' : '--map-back';
  const example = `${flag} '${target.name}=SELECT *, … AS COLUMN FROM ${source.name}'`;
  const isRebuilt =
    rules.rebuilt?.includes((targetSide === 'green' ? target : source).name) ??
    (target.rootPage !== source.rootPage && target.sql !== source.sql && !isRowidIndexed(schema, source));
  const [targetRowid, sourceRowid] = [hiddenRowid(target), hiddenRowid(source)];
  const isRowidCopied = targetRowid !== null && sourceRowid !== null && !isRebuilt;
  const rowid = `${isRowidCopied ? sourceRowid : 'NULL'} AS ${SOURCE_ROWID}`;
  const sourceNames = source.columns.map(({ name }) => name);
  const select =
    parsed === null
      ? `SELECT ${sourceNames.map(quoted).join()}, ${rowid} FROM ${quoted(source.name)}`
      : `SELECT ${rowid}, ${parsed.afterSelect}`;
  const results =
    parsed === null
      ? [...sourceNames, SOURCE_ROWID]
      : await mapper.prepare(target.name, source, select, parsed.functions);
  // In `SELECT *, trim(name) AS name`, the later column counts.
  const positionOf = (name: string): number => results.findLastIndex((result) => isSameName(result, name));
  const stray = parsed?.computed.find(
    (name) => positionOf(name) >= 0 && !target.columns.some((column) => isSameName(column.name, name)),
  );
  if (stray !== undefined) {
    throw new InvalidMap(
      target.name,
      `computes '${stray}', which is not an ordinary column of that table`,
      'Correct the name after AS.',
    );
  }
  const names = target.columns.map(({ name }) => name);
  const columns = names.filter((name) => positionOf(name) >= 0);
  const positions = columns.map(positionOf);
  const unmapped = names.filter((name) => !columns.includes(name));
  const keyless = target.keyColumns.find((name) => unmapped.includes(name));
  if (keyless !== undefined) {
    throw cannotFollow(
      `column '${keyless}' is part of the primary key of table '${target.name}', but no column of '${source.name}' provides its value`,
      `Compute it with ${example}.`,
    );
  }
  if (target.keyColumns.length === 0 && !isRowidCopied) {
    throw cannotFollow(
      `table '${target.name}' was rebuilt and has no primary key, so its rows cannot be matched with those of '${source.name}'`,
      'Give the table a primary key, or change it with ALTER TABLE, which keeps its rowids.',
    );
  }
  const required = target.columns.find(
    ({ name, isNotNull, defaultSql }) => isNotNull === true && defaultSql === null && unmapped.includes(name),
  );
  if (required !== undefined) {
    throw cannotFollow(
      `column '${required.name}' of table '${target.name}' is NOT NULL and has no default, and no column of '${source.name}' provides its value`,
      `Compute it with ${example}.`,
    );
  }
  const key = target.keyColumns.map((name) => columns.indexOf(name));
  const findBy = isRowidCopied ? [columns.length] : key;
  return {
    ...{ target, source, map, select, unmapped, findBy, isRebuilt },
    columns: isRowidCopied ? [...columns, targetRowid] : columns,
    positions: isRowidCopied ? [...positions, results.indexOf(SOURCE_ROWID)] : positions,
    key: key.length > 0 ? key : findBy,
    ownRowid: isRowidCopied ? null : targetRowid,
    hasCounter: tokensOf(target.sql).some((token) => keywordOf(token) === 'AUTOINCREMENT'),
  };
}

/** Returns true if a virtual table may refer to the table's rowids, which even a rebuild must then preserve. */
function isRowidIndexed(schema: Schema, { name }: TableShape): boolean {
  const mentions = (sql: string, word: string): boolean =>
    tokensOf(sql).some(({ text }) => isSameName(text, word));
  const triggers = schema.objects.filter(({ type, table }) => type === 'trigger' && isSameName(table, name));
  return virtualTables(schema).some((index) =>
    triggers.some(
      ({ sql }) => mentions(sql, index.name) && /\b(?:new|old)\s*\.\s*(?:_?rowid_?|oid)\b/i.test(sql),
    ),
  );
}

function checkNames(
  { source, target, targetSide, rules }: PlanRequest,
  maps: readonly (readonly [string, string])[],
): void {
  for (const [name] of maps) {
    if (findTable(target, name)?.isShadow !== false)
      throw new InvalidMap(
        name,
        `is of no use, because ${targetSide} has no such ordinary table`,
        'Correct the name before "=".',
      );
    if (rules.own.some((own) => isSameName(own, name)))
      throw new InvalidMap(name, 'contradicts --own', 'Use only one of the two.');
  }
  if (targetSide === 'blue') return;
  const isTable = (name: string): boolean =>
    target.objects.some((object) => object.type === 'table' && isSameName(object.name, name));
  const unknown = rules.own.find((name) => !isTable(name));
  if (unknown !== undefined)
    throw cannotFollow(`--own names '${unknown}', but green has no such table`, 'Correct the name.');
  for (const table of virtualTables(target)) {
    const isChanged =
      !isShared(table, source) && source.objects.some(({ name }) => isSameName(name, table.name));
    if (!isChanged) continue;
    throw cannotFollow(
      `virtual table '${table.name}' has another definition in green than in blue`,
      'Create it under a new name in green, with new triggers that fill it.',
    );
  }
}

/** Throws unless copying green's columns of the same name restores blue's table. */
function requireNoMapBack({ rules }: PlanRequest, table: TableShape, from: TableShape | undefined): void {
  if (rules.own.some((own) => isSameName(own, table.name))) return;
  const refusal = (reason: string, greenTable: string): Error =>
    cannotFollow(
      reason,
      `Pass --map-back '${table.name}=SELECT … FROM ${greenTable}' to \`tidemark deploy follow\`.`,
    );
  const forward = Object.entries(rules.maps).map(([name, sql]) => ({ name, ...parseMap(name, sql) }));
  const reader = forward.find(({ source }) => isSameName(source, table.name));
  if (from === undefined) {
    if (reader !== undefined)
      throw refusal(`the rows of blue's table '${table.name}' are in '${reader.name}' in green`, reader.name);
    return;
  }
  const map = forward.find(({ name }) => isSameName(name, table.name));
  if (map !== undefined && !isSameName(map.source, table.name))
    throw refusal(`green's table '${from.name}' is computed from '${map.source}'`, reader?.name ?? from.name);
  const part = forward.find((other) => other !== map && isSameName(other.source, table.name));
  if (map?.hasFilter === true && part !== undefined)
    throw refusal(`some rows of blue's table '${table.name}' are only in '${part.name}' in green`, from.name);
  for (const { name } of table.columns) {
    if (!from.columns.some((column) => isSameName(column.name, name)))
      throw refusal(`green lacks column '${name}' of table '${table.name}'`, from.name);
    if (map?.computed.includes(name.toLowerCase()) === true)
      throw refusal(`the map for table '${table.name}' changes the values of column '${name}'`, from.name);
  }
}

function userTables({ tables }: Schema): readonly TableShape[] {
  return [...tables.values()].filter(({ name }) => !/^sqlite_/i.test(name) && name !== CURSOR_TABLE);
}

function findTable(schema: Schema, name: string): TableShape | undefined {
  return userTables(schema).find((table) => isSameName(table.name, name));
}

function virtualTables({ objects, tables }: Schema): readonly SchemaObject[] {
  return objects.filter(({ type, name }) => type === 'table' && !tables.has(name));
}

/** A virtual table that both sides define alike follows through its shadow tables. */
function isShared({ sql }: SchemaObject, other: Schema): boolean {
  return other.objects.some((object) => object.sql === sql);
}

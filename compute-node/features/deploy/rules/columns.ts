/**
 * Turns what is known about renamed and dropped columns into maps. Later steps then need only the maps.
 */
import type { MigratedTable } from '../../../../src/register/deployment.ts';
import { type Fate, openQuestion } from '../../diff/identity/identify.ts';
import type { Schema, TableShape } from '../../diff/schema.ts';
import { isSameName, quoted } from '../../../engine/sql/names.ts';
import type { FollowRequest } from './follow.ts';
import { columnNames, findTable } from '../plan/inspect.ts';
import { type ParsedMap, parseMap } from '../plan/maps.ts';
import { cannotFollow, hasName } from '../plan/sql.ts';

type Maps = Pick<FollowRequest, 'maps' | 'mapsBack'>;
/** A column of the source, and its name in the target. */
type ColumnPair = readonly [from: string, to: string];

/** Returns the user's maps, extended by the renames. Throws UNSUPPORTED if a column's reading is ambiguous. */
export function mapsWithRenames(
  blue: Schema,
  green: Schema,
  migrated: readonly MigratedTable[],
  request: FollowRequest,
): Maps {
  const [maps, mapsBack] = [new Map(Object.entries(request.maps)), new Map(Object.entries(request.mapsBack))];
  const questions: { readonly message: string; readonly nextStep: string }[] = [];
  for (const { table, columns } of migrated) {
    const [old, now] = [findTable(blue, table), findTable(green, table)];
    if (old === undefined || now === undefined || columns.length === 0 || hasName(request.own, table))
      continue;
    const map = mapOf(maps, table);
    if (map !== null && !isSameName(map.source, table)) continue;
    const pairs = columnNames(old).flatMap((column): readonly ColumnPair[] => {
      const possible = columns.find(([name]) => name === column)?.[1] ?? [column];
      const fate = settle(column, possible, map);
      if (fate === undefined) questions.push(openQuestion(table, column, possible));
      return fate == null ? [] : [[column, fate]];
    });
    extend(maps, old, now, pairs);
    extend(
      mapsBack,
      now,
      old,
      pairs.map(([from, to]) => [to, from]),
    );
  }
  if (questions.length > 0) {
    throw cannotFollow(
      questions.map(({ message }) => message).join('; '),
      questions.map(({ nextStep }) => nextStep).join(' '),
    );
  }
  return { maps: Object.fromEntries(maps), mapsBack: Object.fromEntries(mapsBack) };
}

/**
 * Returns the column's name in green, null if it was dropped, or undefined if neither the evidence nor the user's
 * map decides that.
 */
function settle(column: string, possible: readonly Fate[], map: ParsedMap | null): Fate | undefined {
  if (possible.length === 1) return possible[0];
  if (map === null) return undefined;
  const resultFor = (fate: string) =>
    map.results.findLast(({ name }) => name !== null && isSameName(name, fate));
  const names = possible.filter((fate) => fate !== null);
  const heir = names.find((fate) => hasName(resultFor(fate)?.mentions ?? [], column));
  if (heir !== undefined) return heir;
  const open = names.filter((fate) => resultFor(fate) === undefined);
  const kept = map.results.some(({ name }) => name === '*')
    ? open.find((fate) => isSameName(fate, column))
    : undefined;
  if (open.length === (kept === undefined ? 0 : 1)) return kept ?? null;
  // A plain `SELECT *` changes nothing, so the user can only mean that columns are matched by name.
  return map.results.length === 1 && map.results[0]?.name === '*' && !map.hasFilter
    ? (kept ?? null)
    : undefined;
}

/** Extends the target's map so that it copies each pair of columns, unless the map already computes that column. */
function extend(
  maps: Map<string, string>,
  source: TableShape,
  target: TableShape,
  pairs: readonly ColumnPair[],
): void {
  const map = mapOf(maps, target.name);
  const isByName = columnNames(target).every((column) => {
    const from = pairs.find(([, to]) => isSameName(to, column))?.[0];
    return from === undefined ? !hasName(columnNames(source), column) : isSameName(from, column);
  });
  if (isByName || (map !== null && !isSameName(map.source, source.name))) return;
  const given = map?.results.filter(({ name }) => name !== '*') ?? [];
  const hasAll = map === null || given.length < map.results.length;
  const copied = pairs.filter(([from, to]) => hasAll || !isSameName(from, to));
  // Of two result columns with one name, the later counts.
  const list = [
    ...copied.map(([from, to]) => `${quoted(from)} AS ${quoted(to)}`),
    ...given.map(({ sql }) => sql),
  ];
  const key = [...maps.keys()].find((name) => isSameName(name, target.name)) ?? target.name;
  maps.set(key, `SELECT ${list.join(', ') || 'NULL'} ${map?.from ?? `FROM ${quoted(source.name)}`}`);
}

function mapOf(maps: ReadonlyMap<string, string>, table: string): ParsedMap | null {
  const sql = [...maps].find(([name]) => isSameName(name, table))?.[1];
  return sql === undefined ? null : parseMap(table, sql);
}

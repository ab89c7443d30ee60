/** Tells a diff which columns were renamed between its two sides. It follows only renames that the history proves. */
import { deferred } from '../../../../src/base/cleanup.ts';
import { isSameName } from '../../../engine/sql/names.ts';
import type { ComparedPoint, Comparer } from '../comparer.ts';
import type { OldNames } from '../diff.ts';
import type { Lineage } from '../../../timelines/changed-pages/lineage.ts';
import { readSchema, type TableShape } from '../schema.ts';
import { NO_DECLARATIONS } from './declarations.ts';
import { readCommonPoint, readSchemaHistory } from './history.ts';
import { identifyTables } from './identify.ts';

/** Returns the name that a column of a table provably has on the other side, or null. */
type Follow = (table: string, column: string) => string | null;

/** Returns the old names in each table whose columns differ by more than some at the end. */
export async function findOldNames(
  comparer: Comparer,
  lineage: Lineage,
  left: ComparedPoint,
  right: ComparedPoint,
  only: string | null,
): Promise<ReadonlyMap<string, OldNames>> {
  const altered = [...left.schema.tables.values()].flatMap((before) => {
    const after = right.schema.tables.get(before.name);
    if (after === undefined || (only !== null && !isSameName(before.name, only))) return [];
    const isAltered = before.columns.some(({ name }, at) => name !== (after.columns[at]?.name ?? name));
    return isAltered ? [{ before, after }] : [];
  });
  if (altered.length === 0) return new Map();
  const tables = new Set(altered.map(({ before }) => before.name));
  const follow = await followColumns(comparer, lineage, left, right, tables);
  return new Map(altered.map(({ before, after }) => [before.name, oldNamesOf(before, after, follow)]));
}

/** A name that both sides have means the same column, unless that column was renamed. */
function oldNamesOf(before: TableShape, after: TableShape, follow: Follow): OldNames {
  const old = before.columns.map(({ name }) => ({ name, now: follow(before.name, name) }));
  return new Map(
    after.columns.flatMap(({ name }) => {
      const source =
        old.find((one) => isSameName(one.name, name) && (one.now ?? name) === name) ??
        old.find(({ now }) => now === name);
      return source === undefined ? [] : [[name, source.name] as const];
    }),
  );
}

/** Follows the columns back to the state at which the two sides diverged, and from there forward. */
async function followColumns(
  comparer: Comparer,
  lineage: Lineage,
  left: ComparedPoint,
  right: ComparedPoint,
  names: ReadonlySet<string>,
): Promise<Follow> {
  const between = async (from: ComparedPoint, to: ComparedPoint): Promise<Follow> => {
    const history = await readSchemaHistory(comparer.context, lineage, from.point, to.point);
    const tables = new Map([...from.schema.tables].filter(([name]) => names.has(name)));
    const before = { side: from.side, schema: { ...from.schema, tables } };
    const identities = await identifyTables(history, before, to, NO_DECLARATIONS);
    return (table, column) => {
      const identity = identities.get(table);
      const [fate = null, ...others] = identity?.columns.get(column) ?? [];
      return others.length === 0 && identity?.movedTo === null ? fate : null;
    };
  };
  const point = await readCommonPoint(comparer.context, lineage, left.point, right.point);
  if (point === null || point === left.point || point === right.point) return between(left, right);
  const { side, close } = await comparer.openSide(point);
  await using _ = deferred(close);
  const common = { point, side, schema: await readSchema(side) };
  const [back, forward] = [await between(left, common), await between(common, right)];
  return (table, column) => {
    const original = back(table, column);
    return original === null ? null : forward(table, original);
  };
}

/**
 * Finds the writes that a rollback has left in green: those that clients made to its new tables and columns while it was
 * live. Blue has no place for them, so the end of the deployment would discard them.
 */
import { orElse } from '../../../src/base/errors.ts';
import { type LiveMember, namingOf } from '../../../src/register/deployment.ts';
import { isSameName, quoted } from '../../engine/sql/names.ts';
import { constantDefaultOf } from '../diff/defaults.ts';
import { Differences } from '../diff/differences.ts';
import { sqlSide } from '../diff/engine-side.ts';
import { Lineage } from '../../timelines/changed-pages/lineage.ts';
import { isSameValue } from '../diff/rows.ts';
import { readSchema, type Schema, type TableShape } from '../diff/schema.ts';
import { type RowDiff, rowsOf } from '../diff/shared/span-changes.ts';
import { type DiffSide, queryOne } from '../diff/side.ts';
import type { DeployContext } from './context.ts';
import { standbyNameOf } from './members.ts';
import { columnNames, findTable, ownerOf, userTables } from './plan/inspect.ts';
import type { ApplyPlan } from './plan/plan.ts';
import { hasName } from './plan/sql.ts';
import { withPoints } from './read-points.ts';

/** Returns the names of the tables. Without green's plan, as after a halt, tables and columns are matched by name. */
export async function leftWrites(
  context: DeployContext,
  member: LiveMember,
  plan: ApplyPlan | null,
): Promise<readonly string[]> {
  const { timelines, directory } = context;
  const green = standbyNameOf(member);
  const differences = new Differences(context, timelines);
  const lineage = new Lineage(directory);
  const { periods = [] } = namingOf(await directory.settings.readMode(member.standby)) ?? {};

  /** Returns true also if the history no longer says. */
  const wasWritten = async (table: string, isOwn: (diff: RowDiff) => boolean): Promise<boolean> => {
    for (const { from, to } of periods) {
      if (from === null || to === null) continue;
      const [start, end] = await Promise.all(
        [from, to].map(({ lsn }) =>
          timelines.resolve(green, { kind: 'lsn', lsn }).catch(orElse(null, 'GONE')),
        ),
      );
      if (start == null || end == null) return true;
      for await (const diff of rowsOf(differences.comparePoints(lineage, start, end, table)))
        if (isOwn(diff)) return true;
    }
    return false;
  };

  return withPoints(context, async (open) => {
    const side = sqlSide(await open(await timelines.resolve(green, null)));
    const schema = await readSchema(side);
    const blue = await readSchema(sqlSide(await open(await timelines.resolve(member.name, null))));
    const found = new Set<string>();
    for (const table of userTables(schema)) {
      const owner = ownerOf(schema, table);
      const columns = plan === null ? columnsMissingIn(blue, table) : unfollowedColumns(plan, table, owner);
      if (found.has(owner) || columns?.length === 0) continue;
      if ((await queryOne(side, `SELECT 1 FROM ${quoted(table.name)} LIMIT 1`)).length === 0) continue;
      const isOwn = columns === null ? () => true : await setsOneOf(side, table, columns);
      if (await wasWritten(table.name, isOwn)) found.add(owner);
    }
    return [...found];
  });
}

/** Returns null if the whole table does not follow blue. */
function unfollowedColumns(plan: ApplyPlan, table: TableShape, owner: string): readonly string[] | null {
  if (table.isShadow)
    return plan.indexes.some(({ name, follows }) => name === owner && follows === 'nothing') ? null : [];
  if (hasName(plan.journals, table.name)) return [];
  return plan.tables.find(({ target }) => isSameName(target.name, table.name))?.unmapped ?? null;
}

function columnsMissingIn(blue: Schema, table: TableShape): readonly string[] | null {
  const other = findTable(blue, table.name);
  return other === undefined ? null : columnNames(table).filter((name) => !hasName(columnNames(other), name));
}

/** Returns a test for a change that gives one of the columns a new value. A constant default is none. */
async function setsOneOf(
  side: DiffSide,
  table: TableShape,
  names: readonly string[],
): Promise<(diff: RowDiff) => boolean> {
  const defaults = await Array.fromAsync(
    table.columns.filter(({ name }) => names.includes(name)),
    async (column) => [column.name, await constantDefaultOf(side, table, column)] as const,
  );
  return ({ table: { columns }, change: { before, after } }) =>
    after !== null &&
    defaults.some(([name, initial]) => {
      const at = columns.indexOf(name);
      const old = before === null ? initial : before[at];
      return old === undefined || !isSameValue(old, after[at] ?? null);
    });
}

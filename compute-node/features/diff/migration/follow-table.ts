/**
 * Tells a row restore what has become of a table and its columns.
 *
 * Invariant: an old value is left out only if its column was dropped, and no new column may have taken its place.
 */
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { ResolvedPoint } from '../../../timelines/point-in-time-resolver.ts';
import type { Comparer, TableFollower } from '../comparer.ts';
import { type Declarations, declaredColumns } from '../identity/declarations.ts';
import { readSchemaHistory, type SchemaHistory } from '../identity/history.ts';
import { identifyTable, openQuestion, withDeclarations } from '../identity/identify.ts';
import { Lineage } from '../../../timelines/changed-pages/lineage.ts';
import { Journals } from './journals.ts';
import { hasSameRecords, readVersion } from './versions.ts';

/**
 * The follower rejects with MERGE_CONFLICT if a migration has been recorded since, or the history leaves a column's fate
 * open, and nothing declares it.
 */
export function tableFollower(
  comparer: Comparer,
  volume: string,
  declarations: Declarations & { readonly asIs?: boolean },
  historySince = async (point: ResolvedPoint): Promise<SchemaHistory> => {
    const { context } = comparer;
    return readSchemaHistory(context, new Lineage(context.directory), point, await comparer.resolve(volume));
  },
): TableFollower {
  return async (table, past, now) => {
    const journals = Journals.of([past, now], []);
    if (
      !declarations.asIs &&
      !hasSameRecords(await readVersion(past, journals), await readVersion(now, journals))
    )
      throw new TidemarkError(
        'MERGE_CONFLICT',
        'no rows were restored: a later migration has not seen them',
        {
          nextStep:
            'If they need no conversion, pass --as-is. Otherwise migrate a clone of that point in time, and copy its rows.',
        },
      );
    const declared = declaredColumns(declarations, past.schema).filter((one) => one.table === table.name);
    const same = now.schema.tables.get(table.name);
    if (
      same &&
      declared.length === 0 &&
      table.columns.every(({ name }, at) => name === same.columns[at]?.name)
    )
      return { present: same, names: new Map(table.columns.map(({ name }) => [name, name])) };

    const found = await identifyTable(await historySince(past.point), { side: past.side, shape: table }, now);
    if (found === null) return null;
    const { now: present, identity } = found;
    const { columns } = withDeclarations(identity, { ...present, name: table.name }, declared);
    const continued = new Set([...columns.values()].flat());
    const added = present.columns.map(({ name }) => name).filter((name) => !continued.has(name));
    const names = new Map<string, string>();
    for (const [column, fates] of columns) {
      const [fate = null] = fates;
      // The values may have been computed into a new column before the drop, which no commit shows.
      const isReplaceable = fate === null && !declared.some((one) => one.column === column);
      const readings = isReplaceable ? [...fates, ...added] : fates;
      if (readings.length > 1) {
        const { message, nextStep } = openQuestion(table.name, column, readings);
        throw new TidemarkError('MERGE_CONFLICT', `no rows were restored: ${message}`, { nextStep });
      }
      if (fate !== null) names.set(column, fate);
    }
    return { present, names };
  };
}

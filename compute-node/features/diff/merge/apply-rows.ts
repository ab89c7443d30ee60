/** Applies the source's row changes to the target as a changeset, in the open transaction. */
import type { ChangesetConflict, ConflictPolicy, MergeConnection } from '../../../engine/api.ts';
import { changesetColumns } from '../changeset.ts';
import { sqlSide } from '../engine-side.ts';
import { queryOne } from '../side.ts';
import { type MergeChanges, rowName } from './changes.ts';
import { MergeChangeset } from './merge-changeset.ts';
import type { Conflicts, MergeConflict } from '../migration/conflicts.ts';

export type AppliedRows = Omit<Conflicts, 'add'>;

const NO_CONFLICTS: AppliedRows = { listed: [], count: 0, unsettled: 0 };

export async function applyChanges(
  connection: MergeConnection,
  { changeset, tables, updated }: MergeChanges,
  { policy, isUndo }: { readonly policy: ConflictPolicy; readonly isUndo: boolean },
): Promise<AppliedRows> {
  if (changeset.isEmpty) return NO_CONFLICTS;
  const writtenBefore = isUndo ? await writtenRows(connection) : null;
  const reported = await changeset.apply(policy);
  // An undo that finds all its rows as they were before the commit has nothing to count twice.
  if (
    isUndo &&
    reported.conflictCount === reported.equalCount &&
    (await writtenRows(connection)) === writtenBefore
  )
    return NO_CONFLICTS;
  const byName = new Map([...tables.keys()].map((table) => [table.name, table]));
  let { conflictCount } = reported;
  let unsettled = policy === 'abort' ? conflictCount : count(reported.conflicts, UNSETTLED[policy]);
  // The kinds of conflicts beyond the reported list are unknown, so all conflicts count as unresolved.
  if (policy !== 'abort' && conflictCount - reported.equalCount > reported.conflicts.length)
    unsettled = conflictCount;
  if (policy === 'theirs' && unsettled === 0) {
    const again = new MergeChangeset(connection);
    for (const conflict of reported.conflicts) {
      if (conflict.kind !== 'gone' || conflict.table === null) continue;
      const row = updated.get(rowName(conflict.table, conflict.key));
      if (row !== undefined) again.writer.add(row.table, { ...row.change, kind: 'insert', before: null });
    }
    if (!again.isEmpty) {
      const more = await again.apply('abort');
      conflictCount += more.conflictCount;
      unsettled += more.conflictCount;
    }
  }
  const conflicts = reported.conflicts.map((conflict): MergeConflict => {
    const table = conflict.table === null ? undefined : byName.get(conflict.table);
    if (table === undefined) return { ...conflict, keyColumns: [], columns: [] };
    const columns = changesetColumns(table);
    const keyColumns =
      table.keyColumns.length === 0
        ? columns.slice(0, 1)
        : columns.filter((name) => table.keyColumns.includes(name));
    return { ...conflict, keyColumns, columns };
  });
  return { listed: conflicts, count: conflictCount, unsettled };
}

async function writtenRows(connection: MergeConnection): Promise<unknown> {
  return (await queryOne(sqlSide(connection), 'SELECT total_changes()'))[0]?.[0];
}

/** The kinds of conflict that each policy cannot resolve. */
const UNSETTLED: Readonly<Record<'ours' | 'theirs', readonly ChangesetConflict['kind'][]>> = {
  ours: ['foreign-key'],
  theirs: ['constraint', 'foreign-key'],
};

function count(conflicts: readonly ChangesetConflict[], kinds: readonly ChangesetConflict['kind'][]): number {
  return conflicts.filter(({ kind }) => kinds.includes(kind)).length;
}

/** Defines and collects the conflicts of a merge. */
import type { ChangesetConflict } from '../../../engine/api.ts';

export interface MergeConflict extends ChangesetConflict {
  /** The column names for `key`; `columns` has those for `ours` and `theirs`. Empty if there is no row. */
  readonly keyColumns: readonly string[];
  readonly columns: readonly string[];
  /** The referenced table, in a foreign key conflict. */
  readonly parent?: string;
  /** Set in a foreign key conflict if `parent` would have a row with that key, but the other side's row. */
  readonly isReassigned?: true;
  /** Set if one side wrote to a column that the other side dropped. */
  readonly droppedColumn?: string;
  /** Set if both sides have run a migration, and this row or its parent differed afterwards. */
  readonly isOfSharedMigration?: true;
  /** SQLite's message, if the row violates a constraint of a rebuilt table. */
  readonly reason?: string;
}

/** The maximum number of conflicts that one check lists. The rest are only counted. */
export const MAX_LISTED = 1_000;

/** The conflicts that one check found. */
export class Conflicts {
  readonly listed: MergeConflict[] = [];
  count = 0;
  unsettled = 0;

  static of(conflicts: readonly MergeConflict[], isSettled: boolean): Conflicts {
    const all = new Conflicts();
    for (const conflict of conflicts) all.add(conflict, isSettled);
    return all;
  }

  add(conflict: MergeConflict, isSettled: boolean): void {
    if (this.listed.length < MAX_LISTED) this.listed.push(conflict);
    this.count += 1;
    if (!isSettled) this.unsettled += 1;
  }
}

/** The fields of a conflict that names a row but shows none of its values. */
export const NO_VALUES = { operation: null, columns: [], ours: null, theirs: null } as const;

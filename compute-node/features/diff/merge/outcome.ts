/** Defines the result of a merge. */
import type { Lsn } from '../../../../src/log/lsn.ts';
import type { ConflictPolicy } from '../../../engine/api.ts';
import { type MergeConflict, NO_VALUES } from '../migration/conflicts.ts';
import type { NewId } from '../new-ids.ts';
import type { NumberChange } from '../numbers.ts';
import type { SeenOutcome } from '../seen.ts';
import type { DanglingRow } from './dangling-rows.ts';
import type { ReassignedRow } from './reassigned-rows.ts';

export interface TableCounts {
  readonly table: string;
  readonly inserts: number;
  readonly updates: number;
  readonly deletes: number;
}

export interface MergeOutcome {
  /** True if the merge was committed. False after a dry run, or if unresolved conflicts prevented it. */
  readonly applied: boolean;
  readonly policy: ConflictPolicy;
  /** The volume and LSN of the merge base: the point of divergence or of the last merge, or the one given in the request. */
  readonly base: { readonly volume: string; readonly lsn: Lsn };
  /** The LSN of `from` that was merged. It is the base for merging that volume's later changes. */
  readonly fromLsn: Lsn;
  /** The number of row changes in each table of `from` since the base. */
  readonly tables: readonly TableCounts[];
  readonly schema: readonly { readonly kind: string; readonly type: string; readonly name: string }[];
  /** The renames and rebuilds that the merge recognised or was told about, as sentences. */
  readonly migrations: readonly string[];
  /** The metadata numbers, such as `user_version`, that the merge sets. */
  readonly numbers: readonly NumberChange[];
  /** The conflicts, with at most 1,000 from each check. */
  readonly conflicts: readonly MergeConflict[];
  readonly conflictCount: number;
  /** The number of conflicts that the policy cannot resolve. If there are any, nothing is applied. */
  readonly unsettled: number;
  /** Always empty, because a merge whose result is in doubt is refused. A node of the previous release may send some. */
  readonly warnings: readonly string[];
  /** Set if the conflicts of a migration that both sides have run prevent the merge. */
  readonly nextStep?: string;
  /** True if the merge was recorded, so that the next one between these volumes needs no `base`. */
  readonly isRecorded: boolean;
  /** The LSN of the merge's commit, or null if there is none. */
  readonly lsn: Lsn | null;
  /** How many of the rows to insert have a rowid that another row has taken. */
  readonly takenIds: number;
  /** The first 1,000 ids that an undo gave to those rows, if it was asked to. */
  readonly newIds?: readonly NewId[];
  readonly seen: SeenOutcome;
  /** Set if an undo was applied, but found nothing left to change. */
  readonly wroteNothing?: true;
}

export function numberConflict({ name, before, after }: NumberChange): MergeConflict {
  return {
    kind: 'changed',
    table: 'PRAGMA',
    operation: 'update',
    keyColumns: ['name'],
    columns: ['value'],
    key: [name],
    ours: [before],
    theirs: [after],
  };
}

export function danglingConflict({ table, rowid, parent }: DanglingRow): MergeConflict {
  return { kind: 'foreign-key', table, keyColumns: ['rowid'], key: [rowid], parent, ...NO_VALUES };
}

export function reassignedConflict(row: ReassignedRow): MergeConflict {
  return { kind: 'foreign-key', ...row, isReassigned: true, ...NO_VALUES };
}

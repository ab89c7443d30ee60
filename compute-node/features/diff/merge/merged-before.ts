/**
 * Finds the source's updates that an earlier merge has brought to the target. They are among the changes only if the
 * user has chosen a base from before that merge. If the target still has their result, they are no conflict.
 */
import type { ResolvedPoint } from '../../../timelines/point-in-time-resolver.ts';
import type { CommitComparer } from '../migration/migration-commits.ts';
import { type RowChange, textOfRow } from '../rows.ts';
import { rowsOf } from '../shared/span-changes.ts';

export type MergedBefore = (table: string, change: RowChange) => Promise<boolean>;

/** `merged` has the states that both sides have through a merge, and the base lacks. */
export function mergedBefore(
  reader: CommitComparer,
  merged: readonly ResolvedPoint[],
  source: ResolvedPoint,
): MergedBefore {
  // The changes arrive table by table, so one table's keys are enough to hold.
  let current: { readonly table: string; readonly changedSince: readonly ReadonlySet<string>[] } | null =
    null;
  return async (table, { key }) => {
    if (current?.table !== table) {
      const changedSince: Set<string>[] = [];
      for (const state of merged) {
        const changes = rowsOf(reader.compare(state, source, table));
        changedSince.push(new Set(await Array.fromAsync(changes, ({ change }) => textOfRow(change.key))));
      }
      current = { table, changedSince };
    }
    return current.changedSince.some((keys) => !keys.has(textOfRow(key)));
  };
}

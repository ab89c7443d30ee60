/** What the engine asks of the feature that applies changesets for a merge. */
import type { ChangesetOutcome, ChangesetPart, ConflictPolicy } from '../api.ts';
import type { SqlHandle } from './handle/sql-handle.ts';

/** The changesets of one connection. */
export interface Changesets {
  /** False while it has parts, which keep the connection in its thread. */
  readonly isEmpty: boolean;
  /** Keeps a part that is not the last. */
  add(part: ChangesetPart): void;
  /** Applies the changeset that ends with `last` in the handle's open transaction, and then discards it. */
  apply(handle: SqlHandle, last: ChangesetPart, policy: ConflictPolicy): ChangesetOutcome;
  close(): void;
}

/** Reports a commit made in the console, and offers to show or undo its changes. */
import { admin } from '../api/admin.ts';
import { ApiError } from '../api/request.ts';
import { openAction } from '../state/actions.ts';
import { notify, notifyFailure } from '../state/notices.ts';
import { reloadData } from '../state/revision.ts';
import { currentRights } from '../state/rights.ts';

/** `lsn` is the commit's LSN, or null if nothing had to be written. */
export function notifyCommit(volume: string, text: string, lsn: number | null): void {
  reloadData();
  if (lsn === null) {
    notify(text);
    return;
  }
  const [from, to] = pointsAround(volume, lsn);
  notify(text, [
    {
      label: 'What changed',
      run: () => openAction({ kind: 'changes', from, to, title: 'What changed' }),
    },
    // Undo is a merge, so it needs the role that merges need.
    ...(currentRights().has('branch', volume)
      ? [{ label: 'Undo', run: () => void undo(volume, lsn).catch(notifyFailure) }]
      : []),
  ]);
}

/** Returns the points in time just before and at the commit. */
export function pointsAround(volume: string, lsn: number): readonly [string, string] {
  return [`${volume}@lsn:${lsn - 1}`, `${volume}@lsn:${lsn}`];
}

/** Reverts only this commit. Later commits are kept; the undo fails if they changed the same rows. */
export async function undo(volume: string, lsn: number): Promise<void> {
  const [before, with_] = pointsAround(volume, lsn);
  const outcome = await admin.merge({ from: before, base: with_, into: volume }).catch((error) => {
    if (!(error instanceof ApiError) || error.code !== 'MERGE_CONFLICT') throw error;
    throw new ApiError(error.status, {
      code: error.code,
      message: `this commit cannot be undone on its own (reversing it failed: ${error.message})`,
      nextStep: 'reverse it in SQL, or backtrack the whole volume to the previous commit in History',
    });
  });
  if (outcome.unsettled > 0) {
    const rows = outcome.unsettled === 1 ? 'a row has' : `${outcome.unsettled} rows have`;
    throw new Error(`${rows} changed again since that commit; nothing was undone`);
  }
  notifyCommit(volume, outcome.lsn === null ? 'Nothing is left to undo' : 'Undone', outcome.lsn);
}

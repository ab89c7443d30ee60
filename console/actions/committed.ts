/** After a write that was made here: what it changed can be seen, and taken back. */
import { admin } from '../api/admin.ts';
import { ApiError } from '../api/request.ts';
import { openAction } from '../state/actions.ts';
import { tell, tellFailure } from '../state/notices.ts';
import { readAgain } from '../state/revision.ts';
import { currentRights } from '../state/rights.ts';

/** `lsn`: of the commit; null: nothing had to be written. */
export function tellCommit(volume: string, text: string, lsn: number | null): void {
  readAgain();
  if (lsn === null) {
    tell(text);
    return;
  }
  const [from, to] = around(volume, lsn);
  tell(text, [
    {
      label: 'What changed',
      run: () => openAction({ kind: 'changes', from, to, title: 'What changed' }),
    },
    // Undoing is a merge, and takes its role.
    ...(currentRights().has('branch', volume)
      ? [{ label: 'Undo', run: () => void undo(volume, lsn).catch(tellFailure) }]
      : []),
  ]);
}

/** Before the commit, and with it. */
export function around(volume: string, lsn: number): readonly [string, string] {
  return [`${volume}@lsn:${lsn - 1}`, `${volume}@lsn:${lsn}`];
}

/** Only that commit is taken back; what came after it stays, and stops it where both touched the same rows. */
export async function undo(volume: string, lsn: number): Promise<void> {
  const [before, with_] = around(volume, lsn);
  const outcome = await admin.merge({ from: before, base: with_, into: volume }).catch((error) => {
    if (!(error instanceof ApiError) || error.code !== 'MERGE_CONFLICT') throw error;
    throw new ApiError(error.status, {
      code: error.code,
      message: `that commit cannot be undone by itself (on the way back, ${error.message})`,
      nextStep: 'reverse it in SQL, or take the whole volume back to the commit before it, in History',
    });
  });
  if (outcome.unsettled > 0) {
    const rows = outcome.unsettled === 1 ? 'a row has' : `${outcome.unsettled} rows have`;
    throw new Error(`${rows} changed again since that commit; nothing was undone`);
  }
  tellCommit(volume, outcome.lsn === null ? 'Nothing is left to undo' : 'Undone', outcome.lsn);
}

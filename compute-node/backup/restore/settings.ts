/** Restores the volume setting that loading a database does not carry. */
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { RebuiltState } from './messages.ts';

/**
 * Turns on concurrent transactions if the original had them on. The data is complete by now, so a refusal, as
 * by a cluster at a lower level, becomes a note. An older release ignores the field in `change`.
 */
export async function restoreConcurrency(
  rebuilt: RebuiltState,
  change: (settings: { concurrentTransactions: true }) => Promise<{ concurrentTransactions?: boolean }>,
): Promise<RebuiltState> {
  if (rebuilt.concurrentTransactions !== true) return rebuilt;
  let why = 'this compute node has no such setting';
  try {
    if ((await change({ concurrentTransactions: true })).concurrentTransactions === true) return rebuilt;
  } catch (error) {
    if (!isTidemarkError(error)) throw error;
    why = error.message;
  }
  const note = `concurrent transactions were on in the original, but could not be turned on (${why}); use \`tidemark volumes set\``;
  return { ...rebuilt, notes: [...rebuilt.notes, note] };
}
